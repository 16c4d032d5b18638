//! The matrix of the cluster, from the nodes and from the history. Equal requests at the same time share one answer.

use std::{ptr, sync::Arc};

use bytes::Bytes;

use crate::{
    flights::Flights,
    history::History,
    metrics::Metrics,
    nodes::{Answers, Caller, Context, FanoutBlock, Snapshot},
    query::{NoRecorded, recorded_matrix},
    questions::{MatrixQuery, NoMatrix, cluster_matrix},
};

/// The JSON in parts and how it went with each node, or why there is none.
pub(crate) type MatrixAnswer = Result<(Vec<Bytes>, FanoutBlock), NoMatrix>;

pub(super) struct Matrices {
    running: Arc<Flights<Key, Arc<MatrixAnswer>>>,
    metrics: Arc<Metrics>,
}

/// Requests with the same key that come at the same time share one answer.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Key {
    /// The addresses in memory of the whole [`Snapshot`] and of the selected nodes. The running request keeps them, so
    /// nothing else has the same addresses.
    snapshot: usize,
    nodes: Vec<usize>,
    query: MatrixQuery,
    caller: Caller,
}

impl Matrices {
    pub(super) fn new(metrics: Arc<Metrics>) -> Self {
        Self { running: Arc::default(), metrics }
    }

    /// Asks the nodes. If the same request is already running, waits for its answer instead.
    pub(super) async fn get(
        &self,
        snapshot: &Arc<Snapshot>,
        caller: Caller,
        query: MatrixQuery,
        history: Option<Arc<History>>,
    ) -> Arc<MatrixAnswer> {
        // `require` changes only the answer to the caller, so it must not be part of the key.
        let query = MatrixQuery { require_all: false, ..query };
        let nodes = snapshot.all().map(|node| Arc::as_ptr(node).addr()).collect();
        let key = Key { snapshot: ptr::from_ref(snapshot.whole()).addr(), nodes, query, caller: caller.clone() };
        if let Some(under_way) = self.running.under_way(&key) {
            return under_way.await;
        }
        // This waits if too many requests run. It is not part of the shared work, so a client that disconnects stops waiting.
        let context = match Context::new(snapshot, caller).await {
            Ok(context) => context,
            Err(failure) => {
                let block = Answers::<()>::not_tried(snapshot, &failure).into_block();
                return Arc::new(Err(NoMatrix { refused: None, block, failure: None }));
            }
        };
        // The history is about all nodes together.
        let history = history.filter(|_| ptr::eq(snapshot.whole(), &raw const **snapshot));
        let metrics = Arc::clone(&self.metrics);
        let work = || async move {
            let answer = answer(&context, history, query).await;
            let block = answer.as_ref().map_or_else(|none| &none.block, |(_, block)| block);
            metrics.fanout(context.deadline.elapsed(), block.measured());
            Arc::new(answer)
        };
        self.running.join(key, work).await
    }
}

async fn answer(context: &Context, history: Option<Arc<History>>, query: MatrixQuery) -> MatrixAnswer {
    if let Some(history) = history {
        match recorded_matrix(context, &history, query).await {
            Ok(answer) => return Ok(answer),
            Err(NoRecorded::NoMatrix(none)) => return Err(none),
            Err(NoRecorded::History(error)) => log::error!("the answer is only from the nodes: {error}"),
        }
    }
    let matrix = cluster_matrix(context, query).await?;
    let block = matrix.block.clone();
    match matrix.encode(context, query.identity).await {
        Ok(parts) => Ok((parts, block)),
        Err(failure) => Err(NoMatrix { refused: None, block: block.without_answers(&failure), failure: None }),
    }
}
