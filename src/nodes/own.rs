//! This daemon as a caller in its own name, for the calls that no user asked for.

use std::sync::Arc;

use super::{Caller, Context, Credentials, Deadline, Snapshot, own_timeout};
use crate::session::{Role, Sessions};

/// What this daemon needs to ask nodes and other daemons for itself.
pub(crate) struct Own {
    pub(crate) snapshot: Arc<Snapshot>,
    /// `None` without a signing key.
    pub(crate) sessions: Option<Arc<Sessions>>,
}

impl Own {
    /// Nodes get a session of this daemon, if it has a signing key.
    pub(crate) fn caller(&self, role: Role) -> Caller {
        let session = self.sessions.as_ref().map(|sessions| sessions.own(role));
        let session_is_ours = session.is_some();
        Caller { credentials: session.map(Credentials::session).unwrap_or_default(), session_is_ours, guard: None }
    }

    /// For calls to single nodes.
    pub(crate) fn context(&self) -> Context {
        let context = Context::for_single_nodes(&self.snapshot, self.caller(Role::ReadOnly));
        Context { deadline: Deadline::within(own_timeout(&self.snapshot.config)), ..context }
    }
}
