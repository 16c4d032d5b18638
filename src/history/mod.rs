//! The history: what all nodes reported, kept for 30 days.
//!
//! Nodes forget their windows after a day, and when they restart. So a recorder asks them for the newest windows once per
//! step, and the history stores the merged columns in one `SQLite` file. The web page and the API read old columns from
//! the file, and ask nodes only for what is newer.
//!
//! 1. `codec` packs a [`Table`](crate::matrix::Table) for the file, and `file` stores it. `ranges` has the descriptions of its
//!    rows.
//! 2. `nodes` knows up to where each node is recorded. So no window is stored twice, and none is forgotten.
//!    `leaders` knows who led. `notes` stores what people noted, a `note_set`.
//! 3. `answer` joins the file with the nodes' newest windows, and keeps the hottest rows.
//! 4. `copies` takes in what other daemons have recorded. `inventory` tells what that is, and which copy is better.
//! 5. `upkeep` packs, downsamples and deletes. `retention` says what is too old, and `space` keeps the limit on the disk. `keys`
//!    limits the number of user keys.

mod answer;
mod codec;
mod copies;
mod file;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;
mod inventory;
mod keys;
mod leaders;
mod nodes;
mod note_set;
mod notes;
mod ranges;
mod retention;
mod space;
#[cfg(test)]
mod speed;
#[cfg(test)]
pub(crate) mod tests;
mod upkeep;

use std::{
    ops::Range,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{AtomicBool, Ordering},
    },
};

use async_std::task;

use crate::times::DAY_MS;

pub(crate) use answer::{Answer, Live, Rows, Wanted};
pub(crate) use copies::{Copied, Members, Taken};
pub(crate) use file::{Counted, HistoryError, Store, file_size};
pub(crate) use inventory::{Fingerprint, Inventory};
#[cfg(test)]
pub(crate) use inventory::{Progress, Quality, better_columns};
pub(crate) use keys::{is_key, measured_window, other_keys};
pub(crate) use leaders::Leader;
pub(crate) use nodes::{Event, NodeEventKind, Recorded, Roster};
pub(crate) use note_set::{NOTE_IDS, NoteSet, Notes, UserNote};
pub(crate) use retention::{CutOff, preview};
pub(crate) use upkeep::Group;

/// Nodes and callers can send any time. The history has only these, until the year 37,000. So sums can't overflow. Unix
/// milliseconds.
pub(crate) const TIMES: Range<i64> = 0..1 << 50;

/// How many columns a part can have.
const COLUMNS_PER_PART: i64 = 60;

/// Wider windows are not recorded. Milliseconds.
pub(crate) const MAX_STEP_MS: i64 = DAY_MS;

/// The memory for a cell while it is added up, and later as JSON.
pub(crate) const BYTES_PER_CELL: u64 = 32;

/// With so much free space, the disk is not full any more. Bytes.
const MIN_FREE: u64 = 1 << 20;

/// The open history.
pub(crate) struct History {
    /// The folder with the file.
    pub(crate) folder: PathBuf,
    path: PathBuf,
    /// Tells the open file from another one at the same path.
    identity: Option<(u64, u64)>,
    store: Mutex<Store>,
    is_exclusive: bool,
    /// What is wrong with the file, once that is known.
    damage: Mutex<Option<String>>,
    is_checked: AtomicBool,
}

impl History {
    /// Opens the history in `folder`, or begins a new one. If `damage` was found in the file, it is renamed.
    pub(crate) fn open(folder: &Path, damage: Option<String>) -> Result<Self, HistoryError> {
        let store = Store::open(folder, damage.map(HistoryError::Damaged))?;
        Ok(Self {
            folder: folder.to_owned(),
            identity: file::identity(&store.path),
            path: store.path.clone(),
            is_exclusive: store.is_exclusive,
            store: Mutex::new(store),
            damage: Mutex::default(),
            is_checked: AtomicBool::new(false),
        })
    }

    /// Looks for damage in the whole file, which can take minutes. Others can use the history meanwhile, and close it.
    pub(crate) fn check(this: &Weak<Self>) {
        let Some(path) = this.upgrade().map(|history| history.path.clone()) else { return };
        let found = file::check(&path, || this.strong_count() > 0);
        let Some(history) = this.upgrade() else { return };
        history.is_checked.store(true, Ordering::Relaxed);
        match found {
            Err(error) if error.is_damage() => history.note_damage(&error),
            Err(error) => log::warn!("{} could not be checked: {error}", path.display()),
            Ok(()) => {}
        }
    }

    /// Whether [`History::check`] has ended.
    pub(crate) fn is_checked(&self) -> bool {
        self.is_checked.load(Ordering::Relaxed)
    }

    /// Gives the file to `work`, where blocking is allowed. Others wait meanwhile.
    pub(crate) async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&mut Store) -> Result<T, HistoryError> + Send + 'static,
    ) -> Result<T, HistoryError> {
        let history = Arc::clone(self);
        let result = task::spawn_blocking(move || work(&mut history.store())).await;
        if let Err(error) = &result
            && error.is_damage()
        {
            self.note_damage(error);
        }
        result
    }

    fn note_damage(&self, error: &HistoryError) {
        let text = if let HistoryError::Damaged(text) = error { text.clone() } else { error.to_string() };
        self.damage.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert(text);
    }

    /// Whether the history must be opened again: its file is damaged, another one or none is in its place, or it was opened on
    /// a full disk that has space now.
    pub(crate) fn is_stale(&self) -> bool {
        self.damage().is_some() || !self.is_in_place() || self.is_exclusive && space::free_bytes(&self.path) > MIN_FREE
    }

    /// Whether the disk has space for more than new windows.
    pub(crate) fn has_space(&self) -> bool {
        space::has_spare_space(&self.path)
    }

    /// What is wrong with the file in the folder.
    pub(crate) fn damage(&self) -> Option<String> {
        self.damage.lock().unwrap_or_else(PoisonError::into_inner).clone().filter(|_| self.is_in_place())
    }

    /// Whether the open file is still in its folder. People delete it to begin a new history.
    pub(crate) fn is_in_place(&self) -> bool {
        file::identity(&self.path) == self.identity
    }

    /// The file. Reading and writing take time, so use this where blocking is allowed.
    pub(crate) fn store(&self) -> MutexGuard<'_, Store> {
        // Changes are transactions, so a panic can't leave half of one.
        self.store.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
