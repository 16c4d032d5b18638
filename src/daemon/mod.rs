//! The running service: the configuration in use, what the caller of a request may see, reloads, and the control socket.

mod access;
mod configuration;
pub(crate) mod control;
mod drift;
mod hints;
mod in_use;
mod matrices;
mod peer_view;
mod reload;
mod running;
mod service;
mod status;
mod watch;

pub(crate) use access::{Access, Denied, Rights, UserKeys};
pub use configuration::Candidate;
pub(crate) use configuration::{Active, CERTIFICATE, Counts, Trigger, Verdict};
pub(crate) use drift::SETTINGS_HEADER;
pub(crate) use hints::Hint;
pub(crate) use peer_view::PeerView;
pub use reload::Report;
pub(crate) use reload::{FollowedFile, Handle, Step, Taken};
pub(crate) use running::{Background, Task};
pub use running::{Running, start};
pub use service::{Applied, Builder, Service};
pub use status::Status;
pub(crate) use status::{Traffic, status_line};
pub(crate) use watch::{Mode, Watching, explain_lost};
