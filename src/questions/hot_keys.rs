//! The hot keys of one row of the matrix: asks all nodes, and merges their lists.
//!
//! Nodes count stored keys. One key of a Redis user is stored as several keys, so the answer also has the counts by user
//! key.

mod merge;

use std::{mem, sync::Arc};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::{OptionFuture, join};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

pub(crate) use merge::add_up;
pub use merge::{HotKeys, UserKey};

use super::{ClusterMatrix, HotKeysQuery, MatrixQuery, RowName, cluster_matrix, node_matrix::refuse_merged};
use crate::{
    matrix::{RowMeta, Series, base64_key},
    nodes::{Caller, Context, Failure, FanoutBlock, Likeness, Memory, Node, Question, Reason, Reply},
    times::MINUTE_MS,
};

/// The path of the hot keys, on this daemon and on all nodes.
pub const HOT_KEYS_PATH: &str = "/admin/api/v1/keyviz/hotkeys";

/// Error codes of nodes: no traffic in this row.
pub(crate) const NO_SNAPSHOT: &str = "no_snapshot";
/// The node does not count single keys.
pub(crate) const HOTKEYS_DISABLED: &str = "hotkeys_disabled";
/// The node does not know the row's label, for example.
const INVALID_QUERY: &str = "invalid_query";

/// A stored key, and how often it was written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredKey {
    /// The key as the node stores it.
    #[serde(rename = "key_b64", with = "base64_key")]
    pub key: Vec<u8>,
    /// An estimate.
    pub count: u64,
}

/// Why there are no hot keys.
pub struct NoHotKeys {
    /// The HTTP status if the nodes refused the caller, 401 or 403.
    pub refused: Option<u16>,
    /// The error that explains it best: hot keys are switched off, or all nodes gave the same error.
    pub error: Option<Failure>,
    /// What happened with each node.
    pub block: FanoutBlock,
}

/// Asks all nodes for the hot keys of one row and merges the answers. Nodes get the session of `caller`, which needs the
/// role `full`.
pub async fn hot_keys(context: &Context, caller: &Arc<Caller>, query: HotKeysQuery) -> Result<HotKeys, NoHotKeys> {
    let range = query.row.counts_its_range().then(|| row_range(context, &query.row));
    let (asked, range) = join(lists(context, caller, &query), OptionFuture::from(range)).await;
    let (lists, block) = asked?;
    let range = match range {
        Some(Err(block)) => return Err(NoHotKeys { refused: None, error: None, block }),
        Some(Ok(None)) => {
            let message = format!("no node has seen traffic in {} lately", query.row);
            return Err(NoHotKeys { refused: None, error: Some(Failure::status(404, NO_SNAPSHOT, message)), block });
        }
        Some(Ok(range)) => range,
        None => None,
    };
    let split_unix_ms = context.snapshot.routes().get(query.row.route_id).and_then(|route| route.split_unix_ms);
    Ok(context.compute(move || merge::merge(&query, range.as_ref(), split_unix_ms, &lists, block)).await)
}

/// How long ago a node may have counted something in a row. If its windows are longer than that, two windows.
const LATELY_MS: i64 = 15 * MINUTE_MS;

/// Where a row begins and ends: only the matrix says this. `None` if no node has counted anything there lately.
///
/// # Errors
///
/// No node has the row, but not all have answered. Then this says what happened with each.
async fn row_range(context: &Context, row: &RowName) -> Result<Option<RowMeta>, FanoutBlock> {
    let steps = context.snapshot.all().filter_map(|node| node.state.get().own_step_ms);
    let lately = steps.max().unwrap_or_default().saturating_mul(2).max(LATELY_MS);
    let from_unix_ms = Some(context.snapshot.clock().now_ms().saturating_sub(lately));
    let query = MatrixQuery { from_unix_ms, rows: usize::MAX, ..MatrixQuery::default() };
    let (range, block) = match cluster_matrix(context, query).await {
        Ok(ClusterMatrix { merge, block }) => (merge.row(&row.to_string()).cloned(), block),
        Err(none) => (None, none.block),
    };
    if range.is_none() && block.responded < block.expected { Err(block) } else { Ok(range) }
}

/// The lists of all nodes that have one for this row.
pub(crate) async fn lists(
    context: &Context,
    caller: &Arc<Caller>,
    query: &HotKeysQuery,
) -> Result<(Vec<NodeKeys>, FanoutBlock), NoHotKeys> {
    let mut answers = context.ask_for(caller, EachNode(query.clone())).await;
    let (mut lists, mut errors) = (Vec::new(), Vec::new());
    for node in &mut answers.nodes {
        match node.answer.take() {
            Some(Ok(list)) => lists.push(NodeKeys { node_id: node.report.node_id.clone(), ..list }),
            Some(Err(failure)) => {
                // A node without traffic there is well, and contributes nothing.
                if failure.code.as_deref() != Some(NO_SNAPSHOT) {
                    node.report.fail(&failure);
                }
                errors.push(failure);
            }
            None => {}
        }
    }
    let (refused, block) = (answers.refused, answers.into_block());
    if refused.is_none() && !lists.is_empty() {
        return Ok((lists, block));
    }
    let is_same = errors.len() == block.expected && errors.windows(2).all(|pair| pair[0].code == pair[1].code);
    // All nodes usually have the same flags. So one node is enough to tell what to do.
    let disabled = errors.iter().position(|failure| failure.code.as_deref() == Some(HOTKEYS_DISABLED));
    let error = disabled.map(|at| errors.swap_remove(at)).or_else(|| errors.pop().filter(|_| is_same));
    Err(NoHotKeys { refused, error, block })
}

/// A node's answer.
#[derive(Deserialize)]
pub(crate) struct NodeKeys {
    route_id: u64,
    label: Option<String>,
    series: Series,
    keys: Vec<StoredKey>,
    pub(crate) sample_rate: u64,
    sampled_n: u64,
    #[serde(default)]
    dropped_samples: u64,
    #[serde(default)]
    skipped_long_keys: u64,
    #[serde(default)]
    degraded: bool,
    error_bound: u64,
    pub(crate) snapshot_at: Timestamp,
    fanout: Option<Merged>,
    #[serde(skip)]
    pub(crate) node_id: Option<String>,
    #[serde(skip)]
    _memory: Option<Memory>,
}

/// Only in the answer of a program that merges answers.
#[derive(Deserialize)]
struct Merged {
    expected: u64,
}

impl NodeKeys {
    /// Refuses an answer to another question, and a merged one.
    fn check(&self, row: &RowName) -> Result<(), Failure> {
        refuse_merged(self.fanout.as_ref().map(|fanout| fanout.expected))?;
        let label = self.label.as_deref().filter(|label| !label.is_empty());
        if (self.route_id, label, self.series) != (row.route_id, row.label.as_deref(), Series::Writes) {
            let message = format!("it was asked for the keys of {row}, but answered for another row");
            return Err(Failure::new(Reason::Decode, message));
        }
        Ok(())
    }

    fn memory(&self) -> u64 {
        self.keys.iter().map(|stored| (size_of::<StoredKey>() + stored.key.len()) as u64).sum()
    }
}

/// Asks each node for all keys that it counts in this route. With a sub-range, nodes would filter by stored key and
/// leave out all keys of Redis.
struct EachNode(HotKeysQuery);

#[async_trait]
impl Question for EachNode {
    type Answer = Result<NodeKeys, Failure>;

    /// Nodes send at most 256 keys of 4 KiB. In base64 this is 1.4 MB.
    const BODY_CAP: u64 = 2 << 20;

    fn path(&self) -> &'static str {
        HOT_KEYS_PATH
    }

    fn query(&self, _: &Node) -> String {
        self.0.for_each_node()
    }

    async fn read(&self, reply: &mut Reply, context: &Context) -> Result<Self::Answer, Failure> {
        let list: Result<NodeKeys, _> = serde_json::from_slice(&reply.body().await?);
        let list = list.map_err(|error| Failure::new(Reason::Decode, format!("not a list of hot keys: {error}")))?;
        list.check(&self.0.row)?;
        let mut memory = mem::replace(&mut reply.memory, context.permit.memory());
        memory.shrink(list.memory());
        Ok(Ok(NodeKeys { _memory: Some(memory), ..list }))
    }

    fn read_error(&self, failure: &Failure) -> Option<Self::Answer> {
        is_about_the_question(failure).then(|| Err(failure.clone()))
    }

    fn likeness(&self, one: &Self::Answer, other: &Self::Answer) -> Likeness {
        match (one, other) {
            (Ok(one), Ok(other)) if one.snapshot_at == other.snapshot_at && one.keys == other.keys => {
                if one.keys.is_empty() { Likeness::Alike } else { Likeness::Equal }
            }
            // One node can end its window between two calls.
            (Ok(one), Ok(other)) if one.snapshot_at != other.snapshot_at => Likeness::Unknown,
            _ => Likeness::Different,
        }
    }
}

/// Asks one node for its hot keys, and returns the answer as the node sent it.
pub(crate) struct OwnHotKeys(pub(crate) HotKeysQuery);

#[async_trait]
impl Question for OwnHotKeys {
    type Answer = Result<Bytes, Failure>;

    const BODY_CAP: u64 = EachNode::BODY_CAP;

    fn path(&self) -> &'static str {
        HOT_KEYS_PATH
    }

    fn query(&self, _: &Node) -> String {
        self.0.as_asked()
    }

    async fn read(&self, reply: &mut Reply, _: &Context) -> Result<Self::Answer, Failure> {
        Ok(Ok(reply.body().await?.into()))
    }

    fn read_error(&self, failure: &Failure) -> Option<Self::Answer> {
        is_about_the_question(failure).then(|| Err(failure.clone()))
    }
}

/// Whether a node has no hot keys for us, but is well: it answers other questions.
fn is_about_the_question(failure: &Failure) -> bool {
    let code = failure.code.as_deref().unwrap_or_default();
    failure.status == Some(404) || [NO_SNAPSHOT, HOTKEYS_DISABLED, INVALID_QUERY].contains(&code)
}
