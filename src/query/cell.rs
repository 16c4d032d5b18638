//! One cell of the cluster's matrix: what each node counted, and which of these counts are part of the cell.

use std::{slice, sync::Arc};

use bytes::Bytes;
use serde::Serialize;

use crate::{
    config::Step,
    history::{self, History, HistoryError, Rows, Store, Wanted},
    matrix::{InvalidQuery, MatrixQuery, Series, first, series},
    merge::CountedWindow,
    nodes::{Context, FanoutBlock},
    questions::{ClusterMatrix, NoMatrix, matrix::cluster_matrix_at, node_matrix::expected_step_ms},
};

/// The path of a single cell.
pub const CELL_PATH: &str = "/admin/api/v1/keyviz/cell";

/// The nodes are asked for at least so many windows before and after the column.
const WINDOWS_AROUND: i64 = 8;

/// A caller's query for one cell of the matrix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CellQuery {
    /// What to count.
    pub series: Series,
    /// The row.
    pub bucket_id: String,
    /// The column: its end, Unix milliseconds.
    pub column_unix_ms: i64,
    /// Width of the column, milliseconds. `None`: `merge.step`.
    pub step_ms: Option<i64>,
}

/// Why there is no such cell.
pub(crate) enum NoCell {
    /// There is no matrix.
    NoMatrix(NoMatrix),
    /// The answers of the nodes have no such row or column.
    Unknown(FanoutBlock),
}

/// The answer as JSON.
#[derive(Serialize)]
struct Cell<'a> {
    bucket_id: &'a str,
    series: Series,
    column_unix_ms: i64,
    step_ms: Option<i64>,
    value: u64,
    conflict: bool,
    windows: Vec<NodeWindow<'a>>,
    fanout: &'a FanoutBlock,
}

#[derive(Serialize)]
struct NodeWindow<'a> {
    node: &'a str,
    #[serde(flatten)]
    window: CountedWindow,
}

impl CellQuery {
    /// Parses the query string of a URL, by the rules of [`MatrixQuery::parse`].
    pub fn parse(query: &str) -> Result<Self, InvalidQuery> {
        let required = |name| first(query, name).ok_or_else(|| InvalidQuery(format!("{name} is missing")));
        let column = required("column_unix_ms")?.parse();
        let step = first(query, "step_ms").map(|step| step.parse().ok().filter(|&step| step > 0));
        Ok(Self {
            series: series(query)?,
            bucket_id: required("bucket_id")?,
            column_unix_ms: column
                .map_err(|_| InvalidQuery("column_unix_ms must be an integer (unix milliseconds)".into()))?,
            step_ms: step
                .map(|step| {
                    step.ok_or_else(|| InvalidQuery("step_ms must be an integer above 0 (milliseconds)".into()))
                })
                .transpose()?,
        })
    }

    /// The query for a matrix with this column and the time around it. With few windows, one that is missing would look
    /// like a longer step.
    fn around_column(&self, own_step_ms: Option<i64>) -> MatrixQuery {
        let around = own_step_ms.unwrap_or_default().saturating_mul(WINDOWS_AROUND);
        MatrixQuery {
            series: self.series,
            from_unix_ms: Some(self.column_unix_ms.saturating_sub(around)),
            to_unix_ms: self.column_unix_ms.saturating_add(around).checked_add(1),
            // The row may be cold at this time. So keep all rows.
            rows: usize::MAX,
            ..MatrixQuery::default()
        }
    }
}

/// Asks all nodes for the time around a column, and explains one of its cells. If the history has a larger count, some
/// nodes have forgotten theirs, and the history is right. The answer is JSON.
pub(crate) async fn cluster_cell(
    context: &Context,
    history: Option<&Arc<History>>,
    query: CellQuery,
) -> Result<Vec<Bytes>, NoCell> {
    let stored = match history {
        Some(history) => {
            let (query, now_ms) = (query.clone(), context.snapshot.clock().now_ms());
            history.run(move |store| stored_cell(store, &query, now_ms)).await.unwrap_or_else(|error| {
                log::error!("{error}");
                None
            })
        }
        None => None,
    };
    let step = query.step_ms.map_or(context.snapshot.config.merge.step, Step::Millis);
    let around_column = query.around_column(expected_step_ms(Step::Auto, &context.snapshot));
    let matrix = match (cluster_matrix_at(step, context, around_column).await, &stored) {
        (Ok(matrix), _) => Ok(matrix),
        (Err(none), Some(_)) if none.refused.is_none() => Err(none.block),
        (Err(none), _) => return Err(NoCell::NoMatrix(none)),
    };
    let json = context.compute(move || encode(&query, matrix, stored)).await;
    Ok(context.permit.memory().hold(vec![json.map_err(NoCell::Unknown)?]))
}

/// What the history knows about a cell.
struct StoredCell {
    step_ms: Option<i64>,
    value: u64,
    conflict: bool,
}

fn stored_cell(store: &mut Store, query: &CellQuery, now_ms: i64) -> Result<Option<StoredCell>, HistoryError> {
    let wanted = Wanted {
        from_unix_ms: Some(query.column_unix_ms),
        to_unix_ms: query.column_unix_ms.checked_add(1),
        min_step_ms: query.step_ms.unwrap_or(1),
        ..Wanted::all(query.series.into(), now_ms)
    };
    let history::Answer { table, step_ms, .. } =
        store.answer(&wanted, Rows::Only(slice::from_ref(&query.bucket_id)), &mut ())?;
    let row = table.rows.iter().position(|meta| meta.bucket_id == query.bucket_id);
    let cell = row.filter(|_| table.ends == [query.column_unix_ms]);
    Ok(cell.map(|cell| {
        let conflict = table.notes[table.marks[cell] as usize].conflict;
        StoredCell { step_ms, value: table.values[cell], conflict }
    }))
}

/// `matrix` is what the nodes know. Fails if neither they nor the history have such a cell.
fn encode(
    query: &CellQuery,
    matrix: Result<ClusterMatrix, FanoutBlock>,
    stored: Option<StoredCell>,
) -> Result<Bytes, FanoutBlock> {
    let (cell, step_ms, block) = match matrix {
        Ok(ClusterMatrix { merge, block }) => {
            (merge.breakdown(&query.bucket_id, query.column_unix_ms), merge.step_ms(), block)
        }
        Err(block) => (None, None, block),
    };
    let stored = stored.filter(|stored| cell.as_ref().is_none_or(|cell| cell.value < stored.value));
    let (value, conflict, step_ms) = match (&cell, stored) {
        (_, Some(stored)) => (stored.value, stored.conflict, stored.step_ms),
        (Some(cell), None) => (cell.value, cell.conflict, step_ms),
        (None, None) => return Err(block),
    };
    // Each node whose answer could be read is an input of the merge.
    let names: Vec<_> = block.nodes.iter().filter(|node| node.rows.is_some()).map(|node| &*node.node).collect();
    let windows = cell.into_iter().flat_map(|cell| cell.windows);
    let windows = windows.map(|window| NodeWindow { node: names[window.input], window });
    let answer = Cell {
        bucket_id: &query.bucket_id,
        series: query.series,
        column_unix_ms: query.column_unix_ms,
        step_ms,
        value,
        conflict,
        windows: windows.collect(),
        fanout: &block,
    };
    Ok(serde_json::to_vec(&answer).unwrap_or_default().into())
}
