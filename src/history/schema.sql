-- The file of the history. docs/history.md explains how to query it.

-- Who answered. Nodes without an id are known by their address.
CREATE TABLE node (
    id INTEGER PRIMARY KEY, node_id TEXT, address TEXT NOT NULL, is_member INTEGER NOT NULL DEFAULT 1
) STRICT;

-- Up to where a node's windows are stored.
CREATE TABLE recorded (
    node INTEGER NOT NULL REFERENCES node, series TEXT NOT NULL, until_ms INTEGER NOT NULL, PRIMARY KEY (node, series)
) STRICT, WITHOUT ROWID;

-- Key ranges and user keys. If the description of a range changes, it gets another id.
CREATE TABLE range (
    id INTEGER PRIMARY KEY, bucket_id TEXT NOT NULL, label TEXT, first_key BLOB, end_key BLOB, aggregate INTEGER NOT NULL,
    route_count INTEGER NOT NULL, route_ids TEXT, route_ids_truncated INTEGER, split_ms INTEGER, bookkeeping INTEGER NOT NULL
) STRICT;
CREATE INDEX range_by_bucket ON range (bucket_id);

-- Counts: up to 60 columns of one series. `first_ms` and `last_ms` are the ends of the first and of the last one. If
-- several parts have the same column, its counts are their sum. The series are `writes`, `reads`, `write_bytes` and
-- `read_bytes` of ranges; `keys`, `patterns`, `repeated` and `measured` of user keys; `commands` and `health` of the metrics.
CREATE TABLE part (
    id INTEGER PRIMARY KEY, series TEXT NOT NULL, first_ms INTEGER NOT NULL, last_ms INTEGER NOT NULL, step_ms INTEGER NOT NULL,
    rows INTEGER NOT NULL, total INTEGER NOT NULL, columns TEXT NOT NULL, notes TEXT NOT NULL, ranges BLOB NOT NULL, marks BLOB NOT NULL,
    counts BLOB NOT NULL, crc INTEGER NOT NULL
) STRICT;
CREATE INDEX part_by_time ON part (series, first_ms, last_ms, step_ms);

-- Who led a Raft group in a term.
CREATE TABLE leader (
    raft_group_id INTEGER NOT NULL, leader_term INTEGER NOT NULL, node TEXT NOT NULL, PRIMARY KEY (raft_group_id, leader_term)
) STRICT, WITHOUT ROWID;

-- When a node joined, left or restarted. If the event is `note`, somebody noted the text in `node`. `notes.rs`, `leaders.rs` and
-- `retention.rs` describe the other events.
CREATE TABLE event (unix_ms INTEGER NOT NULL, node TEXT NOT NULL, event TEXT NOT NULL) STRICT;
CREATE INDEX event_by_time ON event (unix_ms);
