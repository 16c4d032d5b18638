//! Which nodes have answered, while they are asked for one series after the other.

use std::collections::{BTreeMap, BTreeSet};

use crate::{findings::Presence, nodes::FanoutBlock};

#[derive(Default)]
pub(super) struct AskedNodes {
    /// The id of each node that did not answer, by its name. An id can become known between two series.
    missing: BTreeMap<String, Option<String>>,
    answering: BTreeSet<String>,
    /// Whether an answer may lack a node.
    pub(super) is_incomplete: bool,
    /// Then nothing is known about the time after the history.
    pub(super) no_node_answers: bool,
}

impl AskedNodes {
    /// Adds how it went with one series, in a cluster of so many `nodes`.
    pub(super) fn add(&mut self, block: &FanoutBlock, nodes: usize) {
        self.is_incomplete |= !block.complete;
        // Often only the nodes are asked whose windows are not recorded, and that can be just the one that is down.
        self.no_node_answers |= block.has_no_answer() && block.expected >= nodes;
        for node in block.nodes.iter().filter(|node| node.counts) {
            if node.ok {
                self.answering.insert(node.id_or_name());
            } else {
                let id = self.missing.entry(node.node.clone()).or_default();
                *id = node.node_id.clone().or(id.take());
            }
        }
    }

    /// A node is missing if one series lacks it.
    pub(super) fn presence(&self) -> Presence {
        let missing = self.missing.iter().map(|(name, id)| id.as_ref().unwrap_or(name).clone()).collect();
        Presence { answering: &self.answering - &missing, missing, no_node_answers: self.no_node_answers }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nodes::NodeReport;

    fn only_n3_fails(id: Option<&str>) -> FanoutBlock {
        let (node, node_id) = ("192.0.2.3:8080".to_owned(), id.map(str::to_owned));
        FanoutBlock::new(vec![NodeReport { node, node_id, counts: true, ..NodeReport::default() }], Vec::new())
    }

    #[test]
    fn a_node_is_missing_once_although_only_some_series_know_its_id() {
        let mut asked = AskedNodes::default();
        for id in [None, Some("n3"), None] {
            asked.add(&only_n3_fails(id), 3);
        }
        assert_eq!(asked.presence().missing, BTreeSet::from(["n3".to_owned()]));
    }

    #[test]
    fn nodes_that_were_not_asked_may_answer() {
        for (nodes, no_node_answers) in [(3, false), (1, true)] {
            let mut asked = AskedNodes::default();
            asked.add(&only_n3_fails(None), nodes);
            assert_eq!(asked.presence().no_node_answers, no_node_answers);
        }
    }
}
