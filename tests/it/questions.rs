//! A new question to all nodes, as an example: its path, how to read an answer, and how to combine the answers.

use std::{collections::BTreeMap, sync::Arc};

use async_std::task;
use async_trait::async_trait;
use keyviz_fanout::{
    api, config,
    http::Trust,
    nodes::{
        Answers, Caller, Context, Credentials, Failure, FanoutBlock, GUARD_HEADER, Nodes, Question, Reason, Reply,
    },
};
use serde::Serialize;
use serde_json::{Value, json};
use surf::http::Response;

use crate::{
    daemon::{Daemon, config as file, get},
    network::{A, B, C, D, Network, NodeAnswer},
};

/// How many keys does each table have?
#[derive(Default)]
struct TableSizes;

type Sizes = BTreeMap<String, u64>;

#[async_trait]
impl Question for TableSizes {
    type Answer = Sizes;

    fn path(&self) -> &'static str {
        "/admin/api/v1/tables"
    }

    async fn read(&self, reply: &mut Reply, _: &Context) -> Result<Sizes, Failure> {
        serde_json::from_slice(&reply.body().await?).map_err(|error| Failure::new(Reason::Decode, error.to_string()))
    }
}

/// Adds up the answers of all nodes.
fn combine(answers: &Answers<Sizes>) -> Sizes {
    let mut sum = Sizes::new();
    for (table, keys) in answers.nodes.iter().filter_map(|node| node.answer.as_ref()).flatten() {
        let sum = sum.entry(table.clone()).or_default();
        *sum = sum.saturating_add(*keys);
    }
    sum
}

/// Asks four nodes. A is the local node.
fn ask(network: &Network) -> Answers<Sizes> {
    let config = config::load(&file(Some(A), &[B, C, D], ""), None).unwrap().config;
    let nodes = Arc::new(Nodes::default().with_client(surf::Client::with_http_client(network.clone())));
    let snapshot = Arc::new(nodes.snapshot(1, Arc::new(config), Trust::default(), None));
    let caller = Caller { credentials: Credentials::session("somebody"), ..Caller::default() };
    task::block_on(async { Context::new(&snapshot, caller).await.unwrap().ask(TableSizes).await })
}

#[test]
fn a_new_question_counts_each_node_once_and_names_the_missing_ones() {
    let network = Network::of(&[A, B, C]);
    // D is the same node as A.
    network.set_answer(D, "/admin/api/v1/cluster", NodeAnswer::new(200, r#"{"node_id":"n1"}"#));
    for (node, node_answer) in
        [(A, r#"{"users":2}"#), (B, r#"{"users":3,"carts":1}"#), (C, "no JSON"), (D, r#"{"users":2}"#)]
    {
        network.set_answer(node, TableSizes.path(), NodeAnswer::new(200, node_answer));
    }
    let answers = ask(&network);
    assert_eq!(combine(&answers), Sizes::from([("users".into(), 5), ("carts".into(), 1)]));
    let block = answers.into_block();
    let reasons: Vec<_> = block.nodes.iter().map(|node| (&*node.node, node.reason)).collect();
    assert_eq!(reasons, [(A, None), (B, None), (C, Some(Reason::Decode))]);
    assert_eq!((block.responded, block.expected), (2, 3));
}

#[test]
fn answers_that_can_not_be_compared_are_not_complete_while_an_id_is_missing() {
    let network = Network::of(&[A, B, C]);
    for node in [A, B, C, D] {
        network.set_answer(node, TableSizes.path(), NodeAnswer::new(200, r#"{"users":2}"#));
    }
    let block = ask(&network).into_block();
    let unsure: Vec<_> = block.nodes.iter().filter(|node| node.may_be_duplicate).map(|node| &*node.node).collect();
    assert_eq!((block.responded, block.complete, unsure), (4, false, vec![D]));
}

#[test]
fn if_the_local_node_refuses_a_session_no_question_is_answered() {
    let network = Network::of(&[A, B]);
    network.set_answer(A, TableSizes.path(), NodeAnswer::error(403, "forbidden"));
    network.set_answer(B, TableSizes.path(), NodeAnswer::new(200, r#"{"users":3}"#));
    let answers = ask(&network);
    assert_eq!((answers.refused, combine(&answers)), (Some(403), Sizes::new()));
}

/// The answer for the whole cluster.
#[derive(Serialize)]
struct ClusterTables {
    tables: Sizes,
    fanout: FanoutBlock,
}

impl From<Answers<Sizes>> for ClusterTables {
    fn from(answers: Answers<Sizes>) -> Self {
        Self { tables: combine(&answers), fanout: answers.into_block() }
    }
}

#[test]
fn a_new_path_answers_with_the_sums_and_only_for_those_who_may_read() {
    let network = Network::of(&[A, B]);
    network.set_answer(A, TableSizes.path(), NodeAnswer::new(200, r#"{"users":2}"#));
    network.set_answer(B, TableSizes.path(), NodeAnswer::new(200, r#"{"users":3}"#));
    let daemon = Daemon::with_client(network.clone(), &file(Some(A), &[B], ""));
    let mut app = api::app(Arc::clone(&daemon.service));
    app.at(TableSizes.path()).get(api::ask_all::<TableSizes, ClusterTables>);
    let ask = |headers: &[(&str, &str)]| -> (u16, Value) {
        task::block_on(async {
            let mut answer: Response = app.respond(get(TableSizes.path(), headers)).await.unwrap();
            (answer.status().into(), answer.body_json().await.unwrap())
        })
    };
    let session = ("Cookie", "admin_session=somebody");
    let (status, answer) = ask(&[session]);
    assert_eq!((status, &answer["tables"], &answer["fanout"]["responded"]), (200, &json!({"users": 5}), &json!(2)));
    assert_eq!(ask(&[]).0, 401, "without a session");
    assert_eq!(
        ask(&[session, (GUARD_HEADER, "1")]),
        (200, json!({"users": 2})),
        "another daemon asks all nodes itself"
    );
    network.set_answer(A, TableSizes.path(), NodeAnswer::error(403, "forbidden"));
    assert_eq!(ask(&[session]).0, 403);
}
