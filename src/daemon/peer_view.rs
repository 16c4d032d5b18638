//! What `status` and the introspection tell about one node.

use std::sync::Arc;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    nodes::{Context, Failure, FoundIn, LastError, Node, Position, Reach, Reason, Role},
    questions::{KEYVIZ_DISABLED, check_node},
};

/// What to say instead of a node's own text.
const MORE: &str = "`keyviz-fanout peers` shows what it answers";

/// A peer, and what is known about it.
#[derive(Serialize, Deserialize)]
pub(crate) struct PeerView {
    /// As written in the file. If it is not there, host and port.
    pub(crate) entry: String,
    /// Where we know it from. A daemon of an earlier version does not say it.
    #[serde(default)]
    from: FoundIn,
    url: String,
    pub(crate) role: Role,
    /// Why it has that role.
    pub(crate) why: String,
    /// The IP addresses of its name, as far as known.
    addresses: Vec<String>,
    pub(crate) breaker: Position,
    /// How many times in a row it could not be reached.
    consecutive_failures: u32,
    pub(crate) last_success: Option<Timestamp>,
    pub(crate) last_error: Option<LastError>,
    /// Whether it answers now. Only `status` finds out, and then `last_error` is the reason if it does not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) answers: Option<bool>,
    /// Whether it has just said that it runs without `--keyvizEnabled`.
    #[serde(skip)]
    pub(super) counts_nothing: bool,
    /// The node that is asked for this entry.
    #[serde(skip)]
    asked: Option<Arc<Node>>,
}

impl PeerView {
    /// The entry `peer`. Its node is called as `asked`.
    pub(super) fn new(peer: &Node, asked: &Arc<Node>, role: Role, why: String) -> Self {
        let known = asked.state.get();
        Self {
            entry: peer.name.clone(),
            from: peer.from,
            url: peer.url().map_or_else(String::new, |url| url.as_str().trim_end_matches('/').to_owned()),
            role,
            why,
            addresses: known.addresses.iter().map(|at| at.ip().to_string()).collect(),
            breaker: known.breaker.position(),
            consecutive_failures: known.breaker.failures(),
            last_success: known.last_success,
            last_error: known.last_error,
            answers: None,
            counts_nothing: false,
            asked: Some(Arc::clone(asked)),
        }
    }

    /// Whether this is the node with this id or name, and it was just not reached.
    pub(super) fn is_unreached(&self, id_or_name: &str) -> bool {
        let is_outage = self.last_error.as_ref().is_some_and(|error| error.reason.is_outage());
        is_outage && self.asked.as_ref().is_some_and(|node| node.id_or_name() == id_or_name)
    }

    /// Asks the node for a small matrix, and replaces the last known error by the result.
    pub(super) async fn check(&mut self, context: &Context) {
        let Some(node) = self.asked.as_ref().filter(|_| self.role != Role::Duplicate) else { return };
        let failure = check_node(context, node).await.err();
        self.counts_nothing = failure.as_ref().is_some_and(|failure| failure.code.as_deref() == Some(KEYVIZ_DISABLED));
        // Without a session of our own, a refusal only shows that the node answers.
        let failure = failure.filter(|failure| !context.refuses_caller(failure) && !failure.ourselves);
        let failure = failure.map(|failure| {
            // The text of a node may contain a session that it got from somebody else.
            let message = match failure.status {
                _ if failure.reason.reach() != Reach::Answered => failure.message,
                Some(status) => format!("status {status}; {MORE}"),
                None => MORE.to_owned(),
            };
            context.explained(Failure { message, ..failure }, node, self.role)
        });
        let failure = failure.or_else(|| node.left_out(context.snapshot.all()));
        self.answers = match &failure {
            Some(Failure { reason: Reason::Overload, .. }) => None,
            failure => Some(failure.is_none()),
        };
        self.last_error = failure.as_ref().map(LastError::now);
    }
}
