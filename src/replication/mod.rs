//! Several daemons keep one history. `recorders` chooses those that record, by their `needs`. Each of them takes from every `other`
//! daemon that it reaches: `exchange` fetches columns and events, and `notes` what people noted.
//!
//! How two copies become one is decided where the file is written, in `history::copies` and `history::note_set`.

mod exchange;
mod needs;
mod notes;
mod other;
mod recorders;

pub(crate) use exchange::{Copying, HISTORY_PATH, Obstacle, copy_for_daemon, copy_from, copy_hot_keys};
pub(crate) use needs::Needs;
pub(crate) use notes::{ALL, NOTES_PATH, share_notes};
pub(crate) use other::{GET, Other, Sent};
#[cfg(test)]
pub(crate) use recorders::ENOUGH;
pub(crate) use recorders::{HISTORY_HEADER, RECORDED_HEADER, Recorders};
