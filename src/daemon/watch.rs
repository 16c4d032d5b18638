//! How edits of the files reach the daemon: whether inotify reports them, and whether they can arrive at all.
//!
//! A mount shows a file, not a name. If the file is replaced where it was mounted from, as most editors do it, the mount keeps
//! showing the old one. The daemon can't get at the new file, but it can see that its own has lost its name.

use std::{
    collections::{BTreeSet, HashMap},
    ffi::OsString,
    fs,
    os::unix::fs::MetadataExt,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
};

use async_std::channel::Sender;
use notify::{EventKind, RecommendedWatcher, RecursiveMode, Watcher, event::AccessKind};
use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags, statx};
use serde::{Deserialize, Serialize};

use crate::{config::in_time, text::escape};

/// How the daemon notices changes of its files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Watching {
    pub(crate) mode: Mode,
    /// The configuration file and the files that it names.
    pub(crate) paths: Vec<String>,
    /// Those that are mounted without their folder. Only edits in place reach them.
    #[serde(default)]
    pub(crate) mounted: Vec<String>,
    /// Mounted files and folders that were replaced, so that no edit reaches them.
    #[serde(default)]
    pub(crate) lost: Vec<String>,
}

/// How changes of the files are noticed. `/admin/api/v1/keyviz/config` shows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Mode {
    /// The kernel reports most changes, and the files are read regularly as well.
    #[default]
    Inotify,
    /// The files are only read regularly.
    Poll,
}

/// What to tell about a path of [`Watching::lost`].
pub(crate) fn explain_lost(path: &str) -> String {
    format!(
        "edits don't arrive: {path} is a mount of something that was replaced or deleted on the host; restart the container, \
         and mount a folder that stays in place"
    )
}

/// Watches the files of a configuration.
pub(super) struct Watch {
    /// `None` if the kernel can't watch all files.
    inotify: Option<RecommendedWatcher>,
    /// Told when a file may have changed.
    hints: Sender<()>,
    /// The source that each mount had when it was first seen, by device and inode.
    first_sources: HashMap<(u64, u64), String>,
    state: Watching,
}

impl Watch {
    pub(super) fn new(hints: Sender<()>) -> Self {
        Self { inotify: None, hints, first_sources: HashMap::new(), state: Watching::default() }
    }

    pub(super) fn state(&self) -> &Watching {
        &self.state
    }

    /// Watches these files, and no others. Blocks.
    ///
    /// If one `has_changed`, inotify starts anew. A symlink may then lead to another folder, and inotify does not notice when
    /// another folder takes the place of a watched one.
    pub(super) fn update(&mut self, files: &[PathBuf], has_changed: bool) {
        let paths: Vec<_> = files.iter().map(|path| path.to_string_lossy().into_owned()).collect();
        let places: Vec<_> = files.iter().filter_map(|file| in_time(file, Place::of).ok()).collect();
        if has_changed || self.inotify.is_none() || paths != self.state.paths {
            self.restart_inotify(&places);
        }
        self.state.paths = paths;
        self.note_mounts(&places);
    }

    fn restart_inotify(&mut self, places: &[Place]) {
        let had_failed = self.state.mode == Mode::Poll;
        // Free the old inotify instance first: the kernel limits their number.
        self.inotify = None;
        let files: BTreeSet<_> = places.iter().flat_map(|place| [place.file.clone(), place.target.clone()]).collect();
        let folder = places.first().and_then(|place| place.file.parent()).unwrap_or(Path::new("/"));
        let hints = self.hints.clone();
        let started = in_time(folder, move |_| start_inotify(&files, hints));
        match started.unwrap_or_else(|error| Err(notify::Error::io(error))) {
            Ok(inotify) => {
                if had_failed {
                    log::info!("all files are watched again");
                }
                (self.inotify, self.state.mode) = (Some(inotify), Mode::Inotify);
            }
            Err(error) => {
                if !had_failed {
                    log::info!("can't watch all files, so an edit may take effect a second later: {error}");
                }
                self.state.mode = Mode::Poll;
            }
        }
    }

    fn note_mounts(&mut self, places: &[Place]) {
        let (mut mounted, mut lost) = (BTreeSet::new(), BTreeSet::new());
        for (place, mount) in places.iter().filter_map(|place| Some((place, place.mount.as_ref()?))) {
            let first_source = self.first_sources.entry(mount.inode).or_insert_with(|| mount.source.clone());
            // Some editors rename the old file to keep it as a backup.
            if mount.is_deleted || *first_source != mount.source {
                lost.insert(mount.point.to_string_lossy().into_owned());
            } else if mount.point == place.target {
                mounted.insert(place.file.to_string_lossy().into_owned());
            }
        }
        for path in lost.iter().filter(|path| !self.state.lost.contains(path)) {
            log::error!("{}", escape(&explain_lost(path)));
        }
        let is_mounted =
            |inode: &(u64, u64)| places.iter().flat_map(|place| &place.mount).any(|mount| mount.inode == *inode);
        self.first_sources.retain(|inode, _| is_mounted(inode));
        (self.state.mounted, self.state.lost) = (Vec::from_iter(mounted), Vec::from_iter(lost));
    }
}

/// Watches the folder of each file.
fn start_inotify(files: &BTreeSet<PathBuf>, hints: Sender<()>) -> notify::Result<RecommendedWatcher> {
    let folders: BTreeSet<_> = files.iter().filter_map(|file| file.parent()).collect();
    let names: BTreeSet<OsString> = files.iter().filter_map(|file| file.file_name()).map(Into::into).collect();
    let mut watcher = notify::recommended_watcher(move |event: notify::Result<notify::Event>| {
        let Ok(event) = event else { return };
        // The daemon itself opens the files all the time.
        let is_change = !matches!(event.kind, EventKind::Access(AccessKind::Open(_)));
        if is_change && event.paths.iter().filter_map(|path| path.file_name()).any(|name| names.contains(name)) {
            let _ = hints.try_send(());
        }
    })?;
    let watch = || folders.iter().try_for_each(|folder| watcher.watch(folder, RecursiveMode::NonRecursive));
    // notify panics if it could not start its thread: first when it is used, then when it is dropped.
    if let Ok(watched) = catch_unwind(AssertUnwindSafe(watch)) {
        return watched.map(|()| watcher);
    }
    let _ = catch_unwind(AssertUnwindSafe(|| drop(watcher)));
    Err(notify::Error::generic("can't start the thread that watches"))
}

/// Where a file really is.
struct Place {
    file: PathBuf,
    /// The same without symlinks.
    target: PathBuf,
    /// The mount of the target itself, or else of its folder.
    mount: Option<Mount>,
}

impl Place {
    fn of(file: &Path) -> Self {
        let target = file.canonicalize().unwrap_or_else(|_| file.to_owned());
        let mount = target.ancestors().take(2).find_map(Mount::at);
        Self { file: file.to_owned(), target, mount }
    }
}

struct Mount {
    point: PathBuf,
    /// Device and inode of what is mounted.
    inode: (u64, u64),
    /// Its present path in its own file system.
    source: String,
    is_deleted: bool,
}

impl Mount {
    fn at(point: &Path) -> Option<Self> {
        // A host with many containers has thousands of mounts, so their table is read only if the kernel does not rule it out.
        let flag = StatxAttributes::MOUNT_ROOT;
        let known = statx(CWD, point, AtFlags::empty(), StatxFlags::empty());
        if known.is_ok_and(|known| known.stx_attributes_mask.contains(flag) && !known.stx_attributes.contains(flag)) {
            return None;
        }
        let about = point.metadata().ok()?;
        let table = fs::read("/proc/self/mountinfo").ok()?;
        let source = source_in(&String::from_utf8_lossy(&table), point)?.to_owned();
        let is_deleted = source.ends_with("//deleted");
        Some(Self { point: point.to_owned(), inode: (about.dev(), about.ino()), source, is_deleted })
    }
}

/// What is mounted at `point`, by the text of `/proc/self/mountinfo`. A later mount hides an earlier one.
fn source_in<'a>(table: &'a str, point: &Path) -> Option<&'a str> {
    let escaped = point.to_string_lossy().replace('\\', r"\134").replace(' ', r"\040").replace('\t', r"\011");
    table.lines().rev().find_map(|line| {
        let mut fields = line.split(' ').skip(3);
        fields.next().filter(|_| fields.next() == Some(&escaped))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_source_is_that_of_the_last_mount_at_the_path() {
        let table = "21 1 8:1 / / rw - ext4 /dev/sda1 rw\n\
                     40 21 8:1 /srv/old.toml /etc/my\\040app/config.toml ro - ext4 /dev/sda1 rw\n\
                     41 40 8:1 /srv/new.toml//deleted /etc/my\\040app/config.toml ro - ext4 /dev/sda1 rw\n";
        assert_eq!(source_in(table, Path::new("/etc/my app/config.toml")), Some("/srv/new.toml//deleted"));
        assert_eq!(source_in(table, Path::new("/etc/my app")), None);
    }
}
