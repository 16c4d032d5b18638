//! Two daemons tell each other their notes.

use std::sync::Arc;

use serde::Serialize;
use surf::http::Method;

use super::other::{NotTold, Other};
use crate::{
    history::{History, HistoryError, NoteSet, Notes, UserNote},
    nodes::Own,
};

/// The path of the notes.
pub(crate) const NOTES_PATH: &str = "/admin/api/v1/keyviz/notes";

/// With this parameter, a daemon gets everything. Without it, it gets what version 0.1.0 can read.
pub(crate) const ALL: &str = "all";

/// So many of the newest changes are sent at once, each in a request of its own. The other daemon fetches the rest.
const SENT_AT_ONCE: usize = 50;

/// Version 0.1.0 lists only the newest so many notes of a time.
const LISTED_BY_EARLIER: usize = 1000;

/// Why the notes of another daemon are not here.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotShared {
    #[error(transparent)]
    NotTold(#[from] NotTold),
    #[error(transparent)]
    History(#[from] HistoryError),
}

/// The body of a POST.
#[derive(Serialize)]
struct Change {
    #[serde(flatten)]
    note: UserNote,
    deleted: bool,
}

/// Takes the notes of `other`, and sends it what it lacks. `is_first`: it is the first daemon that records.
pub(crate) async fn share_notes(
    own: &Own,
    history: &Arc<History>,
    other: &Other,
    is_first: bool,
) -> Result<(), NotShared> {
    let theirs = fetch(own, other).await?;
    let (is_set, theirs) = (theirs.is_set, NoteSet::from(theirs));
    let merged = history.run(move |store| {
        let (oldest, merge) = (store.copied_from_ms(), if is_set { NoteSet::merge } else { NoteSet::merge_earlier });
        store.edit_notes(|notes| merge(notes, &theirs, oldest))?;
        Ok((store.note_set()?, theirs))
    });
    let (ours, theirs) = merged.await?;
    if is_set {
        let Notes { notes, deleted, .. } = ours.news_for(&theirs).to_copy();
        let newest = |all: Vec<UserNote>, deleted| {
            all.into_iter().rev().take(SENT_AT_ONCE).map(move |note| Change { note, deleted })
        };
        for change in newest(notes, false).chain(newest(deleted, true)) {
            post(own, other, &change).await?;
        }
    } else if is_first {
        tell_earlier(own, history, other, ours.news_for_earlier(&theirs)).await?;
    }
    Ok(())
}

async fn fetch(own: &Own, other: &Other) -> Result<Notes, NotTold> {
    let mut all: Notes = other.get(own, (NOTES_PATH, &format!("{ALL}=1"))).await?;
    let (mut listed, mut to) = (all.notes.len(), i64::MAX);
    while !all.is_set
        && listed >= LISTED_BY_EARLIER
        && let Some(oldest) =
            all.notes.iter().map(|note| note.unix_ms.saturating_add(1)).min().filter(|oldest| *oldest < to)
    {
        let older: Notes = other.get(own, (NOTES_PATH, &format!("to_unix_ms={oldest}"))).await?;
        (listed, to) = (older.notes.len(), oldest);
        all.notes.extend(older.notes);
    }
    Ok(all)
}

/// Daemons of 0.1.0 all show the notes of the first one, which fetches nothing, and gives each note a number of its own.
async fn tell_earlier(
    own: &Own,
    history: &Arc<History>,
    other: &Other,
    (lacking, deleted): (Vec<UserNote>, Vec<i64>),
) -> Result<(), NotShared> {
    for note in lacking.into_iter().rev().take(SENT_AT_ONCE) {
        if let Some(numbered) = post(own, other, &Change { note, deleted: false }).await? {
            history.run(|store| store.edit_notes(|notes| notes.insert(numbered, false))).await?;
        }
    }
    for id in deleted.into_iter().take(SENT_AT_ONCE) {
        other.exchange(own, (Method::Delete, Vec::new()), (NOTES_PATH, &format!("id={id}"))).await?;
    }
    Ok(())
}

/// Returns the note as the other daemon has stored it. It refuses one that is older than its retention.
async fn post(own: &Own, other: &Other, change: &Change) -> Result<Option<UserNote>, NotTold> {
    let body = serde_json::to_vec(change).unwrap_or_default();
    match other.exchange(own, (Method::Post, body), (NOTES_PATH, "")).await {
        Err(NotTold::Status(400..500)) => Ok(None),
        answer => Ok(serde_json::from_slice(&answer?).ok()),
    }
}
