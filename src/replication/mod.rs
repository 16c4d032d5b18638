//! Several daemons keep one history: `recorders` chooses those that record, and `exchange` copies what one of them has missed.
//!
//! Which of two copies of a column is kept is decided where the file is written, in `history::copies`.

mod exchange;
mod recorders;

pub(crate) use exchange::{HISTORY_PATH, copy_for_daemon, copy_hot_keys, copy_missed};
pub(crate) use recorders::{NOTES_PATH, READY_PATH, RECORDED_HEADER, Recorders, body, extras};
