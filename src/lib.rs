//! keyviz-fanout shows the traffic of a whole cluster of elastickv, a key-value store, by key range and time.
//!
//! Each node counts only its own traffic, as a matrix of key ranges × time windows. This crate asks all nodes for their
//! matrices at the same time, checks and merges the answers, and says which nodes are missing. It serves the result as
//! a tide app.
//!
//! The binary `keyviz-fanout` only calls [`cli::main`]. A node that uses tide can add the same paths to its own app:
//!
//! ```
//! use keyviz_fanout::{LocalSource, Running, config::OpenError, mount};
//!
//! /// `sampler` provides the matrix of this node. Edits of the configuration file take effect until the result is dropped.
//! async fn add_keyviz(node: &mut tide::Server<()>, sampler: impl LocalSource) -> Result<Running, OpenError> {
//!     let keyviz = keyviz_fanout::start(None, |service| service.local(sampler)).await?;
//!     mount(node, keyviz.service());
//!     Ok(keyviz)
//! }
//! ```
//!
//! `examples/embedded.rs` is a complete program.
//!
//! # Layout
//! | module | what it does |
//! |---|---|
//! | [`cli`] | The commands of the binary. |
//! | [`api`] | The HTTP API and the web page, as a tide app. |
//! | [`demo`] | A simulated cluster. |
//! | [`metrics`] | Counters for Prometheus. |
//! | [`questions`] | What nodes can be asked, how to read an answer, and how to combine the answers. |
//! | [`findings`] | Says what is unusual. No I/O. |
//! | [`nodes`] | Who the nodes are, what we know about each, and how to ask all of them within `fanout.timeout`. |
//! | [`raft`] | Asks a node's Raft port for the members of the cluster and for the routes. |
//! | [`mod@merge`] | Many matrices become one. No I/O. |
//! | [`matrix`] | The matrix of one node and that of the cluster, their decoder and encoder, and the queries. No I/O. |
//! | [`http`] | HTTP server and client on top of hyper, and TLS. |
//! | [`config`] | The configuration file and its checks. |
//! | [`session`] | Sessions of the cluster: check them, make them. |
//!
//! `ARCHITECTURE.md` also has the private modules, and the rules that must always hold.

pub mod api;
pub mod cli;
mod clients;
mod compare;
pub mod config;
mod counts;
mod daemon;
pub mod demo;
mod earlier;
mod elastickv;
pub mod findings;
mod flights;
#[cfg(fuzzing)]
pub mod fuzzing;
#[cfg(all(test, not(fuzzing)))]
mod fuzzing;
mod history;
pub mod http;
mod incident;
mod lookup;
pub mod matrix;
pub mod merge;
pub mod metrics;
mod node_metrics;
pub mod nodes;
mod patterns;
mod process_limits;
mod query;
pub mod questions;
pub mod raft;
mod recorder;
#[cfg(test)]
mod replay;
mod replication;
mod report;
pub mod session;
mod signals;
mod text;
mod times;
mod words;

pub use api::{Service, app, mount};
#[doc(hidden)]
pub use clients::clients_of_capture;
pub use config::Config;
pub use daemon::{Running, start};
#[expect(deprecated, reason = "programs written against an earlier version use these names")]
pub use earlier::{LocalMatrix, fanout, peers};
pub use nodes::Membership;
pub use questions::LocalSource;
