//! TLS between clients and the daemon, and between the daemon and its nodes.

pub(crate) mod authority;
mod files;
mod listener;
mod nodes;
