//! The requests of each node by command, result and time, as the history stores them.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use super::growth::Share;
use crate::{
    counts::add_to,
    elastickv::{Requests, Scope},
    matrix::{Note, RowMeta, Table},
};

/// Requests by the node that counted them. `None` stands for all requests of the node.
type Counts = HashMap<(Arc<str>, Option<Requests>), u64>;

/// The columns that are not stored yet, by their ends.
#[derive(Debug, Default)]
pub(crate) struct RequestColumns {
    columns: BTreeMap<i64, Counts>,
}

impl RequestColumns {
    pub(crate) fn add(&mut self, share: &Share<'_>) {
        let (column, node) = (self.columns.entry(share.end).or_default(), Arc::<str>::from(share.node));
        // With no requests, too, so that the column says that the node has answered.
        let mut all = 1;
        let mut add = |key, count| add_to(column.entry(key).or_default(), count);
        for &(requests, count) in &share.requests {
            // Only the leader counts requests to tables.
            let by = if matches!(requests.scope, Scope::Table(_)) { Arc::default() } else { Arc::clone(&node) };
            add((by, Some(requests.clone())), count);
            add_to(&mut all, count);
        }
        add((node, None), all);
    }

    /// The columns that are over. A node that answers late adds to them once more, as the history allows.
    pub(crate) fn finished(&self, now_ms: i64) -> Table {
        let columns = self.columns.range(..=now_ms).count();
        let mut rows: BTreeMap<String, (Arc<str>, Vec<u64>)> = BTreeMap::new();
        for (column, counts) in self.columns.values().take(columns).enumerate() {
            for ((node, requests), count) in counts {
                let requests = requests.as_ref().map_or_else(String::new, ToString::to_string);
                let row = rows.entry(format!("{requests}@{node}"));
                row.or_insert_with(|| (Arc::clone(node), vec![0; columns])).1[column] = *count;
            }
        }
        let meta = |(bucket_id, (node, _)): (&String, &(Arc<str>, _))| {
            let (bucket_id, label) = (bucket_id.clone(), Some(node.to_string()));
            Arc::new(RowMeta { bucket_id, label, ..RowMeta::default() })
        };
        Table {
            ends: self.columns.keys().take(columns).copied().collect(),
            nodes: vec![Vec::new(); columns],
            rows: rows.iter().map(meta).collect(),
            marks: vec![0; rows.len() * columns],
            values: rows.into_values().flat_map(|(_, counts)| counts).collect(),
            notes: vec![Note::default()],
        }
    }

    /// The ids of the nodes that have answered for each column of `table`.
    pub(crate) fn answered(table: &Table) -> Vec<Vec<&str>> {
        let all = || table.rows.iter().enumerate().filter(|(_, meta)| meta.bucket_id.starts_with('@'));
        let nodes = |column: usize| {
            all().filter(move |(row, _)| table.counts(*row)[column] > 0).filter_map(|(_, meta)| meta.label.as_deref())
        };
        (0..table.ends.len()).map(|column| nodes(column).collect()).collect()
    }

    /// Forgets columns that are stored.
    pub(crate) fn forget(&mut self, stored: &[i64]) {
        self.columns.retain(|end, _| !stored.contains(end));
    }
}
