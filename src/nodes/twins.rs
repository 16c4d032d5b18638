//! Entries whose answers may be of one node.
//!
//! Ids tell which entries are one node, but an id can be missing or out of date. The answers tell it, too: each node ends its
//! windows at a millisecond of its own. If two answers are alike, both entries are asked for their ids again. Unless these show
//! two nodes, the second answer is left out, and its report says why.

use std::{sync::Arc, time::Instant};

use super::{
    answers::NodeAnswer,
    ask::Question,
    failure::{Failure, Reason},
    node::Node,
};

/// What two answers say about whether they are of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Likeness {
    /// They don't tell.
    Unknown,
    /// Nothing is in both, so they can be added up.
    Different,
    /// They are about the same moments, but nothing was counted then.
    Alike,
    /// They have the same counts for the same moments.
    Equal,
}

/// Two entries that may be one node.
pub(super) struct Doubt {
    pub(super) first: Arc<Node>,
    pub(super) second: Arc<Node>,
    pub(super) likeness: Likeness,
}

/// The pairs of entries that neither their answers nor their ids show to be two nodes. The request `began` at this time.
pub(super) fn doubts<'a, Q: Question>(
    question: &Q,
    answers: impl Iterator<Item = &'a NodeAnswer<Q::Answer>>,
    began: Instant,
) -> Vec<Doubt> {
    let answered: Vec<_> = answers.filter_map(|answer| answer.node.as_ref().zip(answer.answer.as_ref())).collect();
    // An answer is compared only with those that are unlike all before them.
    let (mut firsts, mut doubts) = (Vec::<(&Arc<Node>, &Q::Answer, bool)>::new(), Vec::new());
    for &(second, answer) in &answered {
        let has_id = second.id().is_some();
        let (mut twin, mut unknown) = (None, None);
        for &(first, other, first_has_id) in &firsts {
            match question.likeness(other, answer) {
                Likeness::Unknown if !(has_id && first_has_id) => {
                    unknown = unknown.or(Some((first, Likeness::Unknown)));
                }
                Likeness::Unknown | Likeness::Different => {}
                likeness => {
                    twin = Some((first, likeness));
                    break;
                }
            }
        }
        if twin.is_none() {
            firsts.push((second, answer, has_id));
        }
        let doubt = |(first, likeness)| Doubt { first: Arc::clone(first), second: Arc::clone(second), likeness };
        doubts.extend(twin.or(unknown).map(doubt).filter(|doubt| !doubt.is_settled_by_ids(began)));
    }
    doubts
}

impl Doubt {
    /// Whether asking for the ids again can tell more.
    pub(super) fn needs_ids(&self) -> bool {
        let id = self.first.id();
        self.likeness != Likeness::Unknown && (id.is_none() || id != self.second.id())
    }

    /// Equal counts outweigh ids from before this request: the address may have gone to the other node since.
    fn is_settled_by_ids(&self, began: Instant) -> bool {
        let nodes = [&self.first, &self.second];
        let [Some(first), Some(second)] = nodes.map(|node| node.id()) else { return false };
        // An id can come at any moment, also just after the duplicates were taken out of the list.
        if first == second {
            return false;
        }
        if self.likeness != Likeness::Equal {
            return true;
        }
        let is_sure = |node: &&Arc<Node>| {
            node.state.update(|known| {
                known.identity.node_id().is_some() && (known.has_equal || known.identified >= Some(began))
            })
        };
        let are_two = nodes.iter().all(is_sure);
        for node in nodes.iter().filter(|_| are_two) {
            // Simulated nodes can be equal all the time. They need not prove it again with each answer.
            node.state.update(|known| known.has_equal = true);
        }
        are_two
    }

    /// Leaves out the second answer if it is like the first one. If the answers don't tell, marks it.
    pub(super) fn note_in<A>(&self, answers: &mut [NodeAnswer<A>]) {
        let is_second = |node: &Arc<Node>| Arc::ptr_eq(node, &self.second);
        let Some(answer) = answers.iter_mut().find(|answer| answer.node.as_ref().is_some_and(is_second)) else {
            return;
        };
        if self.likeness == Likeness::Unknown {
            answer.report.may_be_duplicate = true;
            return;
        }
        self.first.add_name_of(&self.second);
        self.second.add_name_of(&self.first);
        let silent = if self.first.id().is_none() && self.second.id().is_some() { "that one" } else { "it" };
        let message = format!(
            "left out, because it may be the same node as {}: their answers are alike, and {silent} does not tell its node_id",
            self.first.name
        );
        answer.leave_out(&Failure::new(Reason::Aggregate, message));
    }
}
