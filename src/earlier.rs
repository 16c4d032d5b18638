//! Names of an earlier version of this library. Programs that use them keep compiling, with a hint to the new name.

use crate::matrix::Matrix;

/// What [`LocalSource::matrix`](crate::LocalSource::matrix) returns.
#[deprecated(note = "write `Matrix`")]
pub type LocalMatrix = Matrix;

impl Matrix {
    /// The matrix itself. `LocalMatrix` was an enum, and this was one of its variants.
    #[deprecated(note = "return the matrix itself")]
    #[expect(non_snake_case, reason = "it has the name of a variant")]
    pub fn Decoded(matrix: Self) -> Self {
        matrix
    }
}

/// Asking all nodes.
#[deprecated(note = "use the modules `nodes` and `questions`")]
pub mod fanout {
    #[expect(deprecated, reason = "it is a part of the old module")]
    pub use super::LocalMatrix;
    pub use crate::{
        nodes::{
            Caller, Credentials, Deadline, Failure, FanoutBlock, GUARD_HEADER, Guard, INSTANCE_HEADER, NodeReport,
            Reason, Redactor, Reply, Snapshot, Warning, WarningCode,
        },
        questions::{CLUSTER_PATH, InvalidQuery, LocalSource, MATRIX_PATH, MAX_ROWS, MatrixQuery, NodeQuery},
    };
}

/// Who the peers are.
#[deprecated(note = "use the module `nodes`")]
pub mod peers {
    pub use crate::nodes::{
        Assignment, Breaker, Identity, Known as Memory, LastError, Membership, NodeState, Peer, Position, Reason, Role,
        interface_addresses,
        roles::{Anchor, Facts, assign},
    };

    /// The list `fanout.peers` alone, without DNS and Raft.
    #[derive(Clone, Copy, Debug, Default)]
    pub struct FileMembership;

    impl Membership for FileMembership {}
}

/// Earlier names in [`crate::http`].
pub(crate) mod http {
    /// Counts the connections of a server.
    #[deprecated(note = "write `Connections`")]
    pub type Tally = crate::http::Connections;

    /// One of these counts.
    #[deprecated(note = "write `prometheus_client::metrics::counter::Counter`")]
    pub type Count = prometheus_client::metrics::counter::Counter;

    /// Why a text has no root certificates.
    #[deprecated(note = "write `String`")]
    pub type NotRoots = String;
}

/// Earlier names in [`crate::cli::view`].
pub(crate) mod view {
    pub use super::status::*;
    pub use crate::{cli::view::warnings as caveats, nodes::Warning};
    use crate::{daemon, nodes};

    /// What happened with each node.
    #[deprecated(note = "write `nodes::FanoutBlock`")]
    pub type Fanout = nodes::FanoutBlock;

    /// What happened with one node.
    #[deprecated(note = "write `nodes::NodeReport`")]
    pub type Node = nodes::NodeReport;

    /// The answer to `reload`.
    #[deprecated(note = "write `Report`")]
    pub type Verdict = daemon::Report;

    /// Why an answer is not one to `reload`.
    #[deprecated(note = "write `serde_json::Error`")]
    pub type NoVerdict = serde_json::Error;
}

/// Earlier names in [`crate::cli::view::status`].
pub(crate) mod status {
    /// Why an answer is not one to `status`.
    #[deprecated(note = "write `serde_json::Error`")]
    pub type NoStatus = serde_json::Error;
}
