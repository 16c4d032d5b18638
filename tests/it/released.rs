//! A program written against a released version of the library must compile and work with the next one, too.
//!
//! Such a program may construct every struct whose fields are all public. Each struct here has exactly the fields that it was
//! released with. If this file no longer compiles, don't add the new field here: put what is new into a type of its own, as
//! `config::Additions` and `findings::Background` do.

mod files;
mod names;

/// The example of `42c856e` to `2082c16`. That of `c54217f` runs in `embedded`.
#[expect(dead_code, reason = "it only has to compile")]
#[path = "../fixtures/released/2082c16/embedded.rs"]
mod example;

use std::{collections::BTreeMap, time::Duration};

use keyviz_fanout::{
    config::{
        Auth, AuthMode, Config, Dedupe, Fanout, History, Local, Log, Membership, Merge, NodeSource, PeerEntry, Server,
        Step, Tls,
    },
    demo, findings,
    http::ServeOptions,
    matrix::{Identities, Matrix, Row, RowMeta, Series},
    merge::{self, Merged, MergedRow},
    nodes::{Endpoint, FoundIn, Member, MemberSource, Peer, Route},
    questions::{CellQuery, Findings, FindingsQuery, HotKeys, HotKeysQuery, MatrixQuery, NodeQuery, RowName},
    raft,
};
use serde_json::json;

/// What each released version left, in a folder with the name of its commit.
const FIXTURES: &str = "tests/fixtures/released";

#[test]
fn a_configuration() {
    let written = Config {
        server: Server {
            listen: "127.0.0.1:8090".parse().unwrap(),
            control_socket: None,
            tls_cert_file: None,
            tls_key_file: None,
            allow_insecure: false,
            metrics_token_file: None,
            allowed_hosts: vec![],
            shutdown_grace: Duration::from_secs(10),
        },
        local: Local { source: NodeSource::None, url: None },
        fanout: Fanout {
            peers: vec![],
            timeout: Duration::from_secs(2),
            connect_timeout: Duration::from_millis(500),
            body_cap: 64 << 20,
            memory_budget: 256 << 20,
            breaker_failures: 3,
        },
        membership: Membership { raft: vec![], admin_url: None },
        merge: Merge { step: Step::Auto, dedupe: Dedupe::Window },
        history: History { dir: None, keep: Duration::from_hours(30 * 24), max_size: 1 << 30, hot_keys: true },
        auth: Auth { mode: AuthMode::Forward, signing_key_file: None, previous_key_file: None },
        tls: Tls { ca_file: None },
        log: Log { level: "info".into() },
    };
    assert_eq!(written, Config::default());
    let entry = PeerEntry { entry: "a:1".into(), url: "http://a:1".parse().unwrap(), each_address: false };
    assert_eq!(Ok(entry), "a:1".parse());
}

#[test]
fn the_input_of_findings() {
    let rows = [MergedRow {
        meta: meta(),
        values: vec![7],
        raft_group_ids: Identities::constant(1, 1),
        leader_terms: Identities::constant(1, 1),
        conflicts: None,
    }];
    let traffic = findings::Traffic {
        series: Series::Writes,
        column_unix_ms: &[60_000],
        column_nodes: &[1],
        step_ms: Some(60_000),
        rows: &rows,
    };
    let members = vec![findings::Member { node: "n1".into(), host: None }];
    let group = findings::Group { leader: Some("n1".into()), leaders: BTreeMap::new(), members };
    let cluster = findings::Cluster { nodes: 1, groups: [(1, group)].into() };
    let input = findings::Input { series: vec![traffic], hot_keys: None, cluster, is_past: false };
    assert_eq!(findings::find(&input), []);
}

fn meta() -> RowMeta {
    RowMeta {
        bucket_id: "route:1".into(),
        label: None,
        start: None,
        end: None,
        aggregate: false,
        route_ids: None,
        route_ids_truncated: None,
        route_count: 1,
        split_unix_ms: None,
        bookkeeping: false,
    }
}

#[test]
fn matrices_and_how_to_merge_them() {
    let row = Row { meta: meta(), values: vec![7], raft_group_ids: None, leader_terms: None };
    let _ = Matrix {
        series: Series::Writes,
        column_unix_ms: vec![60_000],
        rows: vec![row],
        generated_at: None,
        fanout_expected: None,
    };
    let _ = Merged {
        series: Series::Writes,
        column_unix_ms: vec![],
        column_nodes: vec![],
        step_ms: None,
        rows: vec![],
        rows_dropped: 0,
        findings: vec![],
    };
    let _ = merge::Options {
        step: Step::Auto,
        dedupe: Dedupe::Window,
        from_unix_ms: None,
        to_unix_ms: None,
        rows: 1,
        max_cells: 1,
    };
}

/// What an own implementation of `Membership` returns.
#[test]
fn members_and_routes() {
    let endpoint = Endpoint { url: "http://a:1".parse().unwrap(), certificate_name: None };
    let _ = Peer { name: "a:1".into(), endpoint, from: FoundIn::Raft, node_id: None };
    let member = Member { node_id: None, address: "a:1".into(), url: None };
    let _ = MemberSource { source: "list".into(), ok: true, at: None, error: None, members: vec![member] };
    let _ = raft::Member { id: "n1".into(), address: "a:1".into() };
    let route = raft::Route { id: 1, start: vec![], end: None, group: 1, is_active: true, parent: 0, split_unix_ms: 0 };
    let routes = keyviz_fanout::nodes::Routes::default().with(vec![route]);
    assert_eq!(routes.get(1), Some(&Route { start: vec![], end: None, split_unix_ms: None }));
}

#[test]
fn queries_and_options() {
    let series = Series::Writes;
    let _ = MatrixQuery {
        series,
        from_unix_ms: None,
        to_unix_ms: None,
        rows: 1,
        require_all: false,
        identity: false,
        by_key: false,
    };
    let _ = NodeQuery { series, from_unix_ms: None, to_unix_ms: None, rows: 1 };
    let _ = CellQuery { series, bucket_id: "route:1".into(), column_unix_ms: 0, step_ms: None };
    let _ = FindingsQuery { series: None, from_unix_ms: None, to_unix_ms: None };
    let row = RowName { route_id: 1, label: None, sub_bucket: None };
    let _ = HotKeysQuery { row, top: 1, times: None };
    let outages = demo::Outages { first: Duration::ZERO, every: Duration::ZERO, length: Duration::ZERO };
    let _ = demo::Options { nodes: 3, seed: 1, outages: Some(outages) };
    let _ = ServeOptions {
        max_connections: 1,
        always_answered: &[],
        header_timeout: Duration::ZERO,
        write_timeout: Duration::ZERO,
        grace: Duration::ZERO,
        tls: None,
        refusal_headers: vec![],
        metrics: ServeOptions::default().metrics,
    };
}

/// Names of `c54217f` whose items have moved or were renamed.
#[test]
#[expect(deprecated, reason = "the old names must still work")]
fn the_names_of_the_first_version() {
    use keyviz_fanout::{cli::view, http, matrix::IdentitiesBuilder, peers};

    let mut builder = IdentitiesBuilder::default();
    builder.push(7);
    builder.push_run(7, 2);
    assert_eq!(builder.finish(), Identities::constant(7, 3));

    let mut config = Config::default();
    config.fanout.peers = vec!["a:1".parse().unwrap()];
    assert_eq!(peers::Membership::peers(&peers::FileMembership, &config)[0].name, "a:1");
    assert_eq!(peers::Memory::default().identity, peers::Identity::Unasked);
    let node = || peers::Facts { node_id: Some("n1".into()), ..peers::Facts::default() };
    let anchors: [peers::Anchor; 0] = [];
    assert_eq!(peers::assign(None, &anchors, Vec::new, &[node(), node()])[1].role, peers::Role::Duplicate);

    let accepted: http::Count = http::Tally::default().accepted;
    assert_eq!(accepted.get(), 0);
    let _: http::NotRoots = http::Trust::with_roots(b"").unwrap_err();

    let node = json!({
        "node": "a:1", "ok": false, "role": "peer", "reason": "deadline", "warnings": [], "duration_ms": 2000.0, "bytes": 0,
    });
    let fanout = json!({ "nodes": [node], "responded": 0, "expected": 1, "complete": false });
    let answer = json!({ "column_unix_ms": [], "series": "writes", "fanout": fanout });
    let answer: view::Answer = serde_json::from_value(answer).unwrap();
    assert!(view::caveats(&answer).concat().contains("a:1"));
    let fanout: view::Fanout = answer.fanout.unwrap();
    let node: &view::Node = &fanout.nodes[0];
    let _: &[view::Warning] = &node.warnings;
    let _: view::status::NoStatus = serde_json::from_str::<view::status::Status>("").err().unwrap();
    let _: view::NoVerdict = serde_json::from_str::<view::Verdict>("").err().unwrap();
}

/// While a cluster is being upgraded, a new command may get the answer of a released daemon, which lacks the new fields.
#[test]
fn answers_of_a_released_daemon_can_be_read() {
    let finding = json!({
        "kind": "hot_key", "severity": "warning", "series": "writes", "since_unix_ms": 0, "until_unix_ms": null,
        "start": "", "end": "", "bucket_ids": [], "share": 0.5, "rate": 2.0, "usual_rate": 1.0, "raft_group_id": null,
        "leader": null, "shape": null, "top_keys": [], "part_of": null, "summary": "", "advice": [],
    });
    let at = "2026-12-23T12:00:00Z";
    let found = json!({ "generated_at": at, "step_ms": null, "complete": true, "findings": [finding] });
    assert_eq!(serde_json::from_value::<Findings>(found).unwrap().findings.len(), 1);

    let user = json!({ "key": "a", "key_b64": "YQ==", "count": 7, "stored_keys": 1 });
    let hot_keys = json!({
        "route_id": 1, "series": "writes", "keys": [], "approximate": true, "sample_rate": 1, "sampled_n": 7,
        "dropped_samples": 0, "skipped_long_keys": 0, "degraded": false, "error_bound": 0, "snapshot_at": at,
        "users": [user], "total": 7, "shape": "one_key",
        "fanout": { "nodes": [], "responded": 0, "expected": 0, "complete": true },
    });
    assert_eq!(serde_json::from_value::<HotKeys>(hot_keys).unwrap().users[0].count, 7);
}
