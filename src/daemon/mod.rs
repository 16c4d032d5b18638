//! The running service: the configuration in use, what the caller of a request may see, reloads, and the control socket.

mod access;
mod configuration;
pub(crate) mod control;
mod hints;
mod matrices;
mod reload;
mod service;
mod status;

pub(crate) use access::{Access, Denied};
pub use configuration::Candidate;
pub(crate) use configuration::{Active, CERTIFICATE, Counts, Mode, Trigger, Verdict, Watching};
pub(crate) use hints::Hint;
pub use reload::Report;
pub(crate) use reload::{Handle, Reloader, Step, Taken};
pub use service::{Applied, Builder, Service};
pub use status::Status;
pub(crate) use status::{PeerView, Traffic, status_line};
