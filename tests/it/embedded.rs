//! A node that embeds this crate, as in `examples/embedded.rs`, and a stub peer.

#[expect(dead_code, reason = "the example's own main is not called here")]
#[path = "../../examples/embedded.rs"]
mod example;

/// The same program as it was written for an earlier version of the library.
#[expect(dead_code, reason = "the example's own main is not called here")]
#[expect(deprecated, reason = "the old names must still work")]
#[path = "../fixtures/released/c54217f/embedded.rs"]
mod earlier_example;

use std::{fs, net::SocketAddr, sync::Arc};

use async_std::{net::TcpListener, task};
use keyviz_fanout::{
    Config, LocalSource, Running, Service,
    config::{AuthMode, OpenError},
    http::{HyperClient, ServeOptions, serve},
    matrix::{Identities, Matrix, Row, RowMeta, Series, encode},
    mount,
    nodes::{Caller, Deadline, Failure},
    questions::NodeQuery,
};
use serde_json::{Value, json};
use surf::http::Method;
use tempfile::TempDir;

use crate::support::eventually;

const MATRIX: &str = "/admin/api/v1/keyviz/matrix?series=reads";
const CONFIG: &str = "/admin/api/v1/keyviz/config";
const COOKIE: &str = "admin_session=open-sesame";

async fn start(app: impl FnOnce(SocketAddr) -> tide::Server<()>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    task::spawn(serve(listener, app(address), ServeOptions::default, std::future::pending()));
    address
}

/// The example node, and the folder with its configuration file.
struct Embedded {
    address: SocketAddr,
    keyviz: Running,
    folder: TempDir,
}

impl Embedded {
    async fn start(text: &str) -> Self {
        let (folder, listener) = (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap());
        let (file, address) = (folder.path().join("config.toml"), listener.local_addr().unwrap());
        fs::write(&file, text).unwrap();
        let (app, keyviz) = example::node(address, Some(&file)).await.unwrap();
        task::spawn(serve(listener, app, ServeOptions::default, std::future::pending()));
        Self { address, keyviz, folder }
    }

    /// Edits the file, and waits until `holds` is true for introspection.
    async fn edit(&self, text: &str, holds: impl Fn(&Value) -> bool) -> Value {
        fs::write(self.folder.path().join("config.toml"), text).unwrap();
        eventually("the edit", async || Some(get(self.address, CONFIG).await.json()).filter(&holds)).await
    }
}

fn with_peers(peers: &[SocketAddr]) -> String {
    format!("fanout.peers = {:?}\n", peers.iter().map(ToString::to_string).collect::<Vec<_>>())
}

/// Starts the example node with these peers, for tests that don't edit its file.
async fn node(peers: &[SocketAddr]) -> SocketAddr {
    Embedded::start(&with_peers(peers)).await.address
}

/// A peer with one row. It accepts only [`COOKIE`].
fn peer(_: SocketAddr) -> tide::Server<()> {
    let mut app = tide::new();
    app.at("/admin/api/v1/cluster").get(async |_| Ok(json!({ "node_id": "stub", "groups": [] })));
    app.at("/admin/api/v1/keyviz/matrix").get(async |request: tide::Request<()>| {
        if request.header("cookie").is_none_or(|cookie| cookie.as_str() != COOKIE) {
            return Ok(tide::Response::new(401));
        }
        let now = jiff::Timestamp::now();
        let columns = (1..=3).rev().map(|ago| now.as_millisecond() - ago * 1000).collect();
        let identities = Some(Identities::constant(1, 3));
        let meta = RowMeta { bucket_id: "route:1".into(), route_count: 1, ..RowMeta::default() };
        let row = Row { meta, values: vec![5, 6, 7], raft_group_ids: identities.clone(), leader_terms: identities };
        let body = encode(&Matrix {
            series: Series::Reads,
            column_unix_ms: columns,
            rows: vec![row],
            generated_at: Some(now.to_string()),
            fanout_expected: None,
        });
        Ok(tide::Response::builder(200).body(body).content_type("application/json").build())
    });
    app
}

struct Answer {
    status: u16,
    allow: Option<String>,
    instance: Option<String>,
    body: String,
}

impl Answer {
    fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap()
    }
}

async fn ask(method: Method, address: SocketAddr, path: &str, cookie: &str) -> Answer {
    let url = format!("http://{address}{path}").parse().unwrap();
    let mut request = surf::http::Request::new(method, surf::http::Url::clone(&url));
    request.insert_header("Cookie", cookie);
    let mut response = surf::Client::with_http_client(HyperClient).send(request).await.unwrap();
    let header = |name| response.header(name).map(|values| values.last().as_str().to_owned());
    let (allow, instance) = (header("Allow"), header("X-Keyviz-Instance"));
    Answer { status: response.status().into(), allow, instance, body: response.body_string().await.unwrap() }
}

async fn get(address: SocketAddr, path: &str) -> Answer {
    ask(Method::Get, address, path, COOKIE).await
}

fn sum(answer: &Value, bucket: &str) -> Option<u64> {
    let row = answer["rows"].as_array()?.iter().find(|row| row["bucket_id"] == bucket)?;
    row["values"].as_array()?.iter().map(Value::as_u64).sum()
}

#[test]
fn the_merged_answer_has_the_rows_of_the_node_and_of_the_peer() {
    task::block_on(async {
        let node = node(&[start(peer).await]).await;
        for _ in 0..5 {
            assert_eq!(get(node, "/hello").await.body, "hello\n");
        }
        let answer = eventually("the window with the five requests", async || {
            let answer = get(node, MATRIX).await;
            assert_eq!(answer.status, 200, "{}", answer.body);
            Some(answer.json()).filter(|answer| sum(answer, "path:/hello") == Some(5))
        })
        .await;
        assert_eq!(sum(&answer, "route:1"), Some(18));
        let nodes = answer["fanout"]["nodes"].as_array().unwrap();
        assert_eq!((&nodes[0]["role"], &nodes[0]["ok"]), (&"self".into(), &true.into()));
        assert_eq!(nodes[0]["node"], node.to_string());
        assert_eq!((&nodes[1]["role"], &nodes[1]["ok"]), (&"peer".into(), &true.into()));
        assert_eq!((&answer["fanout"]["complete"], &answer["fanout"]["expected"]), (&true.into(), &2.into()));
    });
}

#[test]
fn without_peers_the_node_is_the_whole_cluster() {
    task::block_on(async {
        let node = node(&[]).await;
        ask(Method::Post, node, "/echo", "").await;
        let writes = "/admin/api/v1/keyviz/matrix?series=writes";
        let answer = eventually("the window with the request", async || {
            Some(get(node, writes).await.json()).filter(|answer| sum(answer, "path:/echo") == Some(1))
        })
        .await;
        assert_eq!((&answer["fanout"]["complete"], &answer["fanout"]["expected"]), (&true.into(), &1.into()));
    });
}

#[test]
fn the_node_gets_a_peer_from_an_edit_and_keeps_it_if_the_file_is_wrong() {
    task::block_on(async {
        let node = Embedded::start(include_str!("../../examples/embedded.toml")).await;
        let of_peer = async || sum(&get(node.address, MATRIX).await.json(), "route:1");
        assert_eq!(of_peer().await, None);
        let config = node.edit(&with_peers(&[start(peer).await]), |config| config["generation"] == 2).await;
        assert_eq!((of_peer().await, &config["counts"]["applied"]), (Some(18), &json!(2)));
        assert_eq!(config["watch"]["paths"], json!([config["source"]["path"]]));

        // An empty file names no peer either, but most likely because the disk is full.
        for (count, wrong) in [(1, "fanout.peers = ['no-port']\n"), (2, "")] {
            let config = node.edit(wrong, |config| config["counts"]["rejected"] == count).await;
            assert_eq!((of_peer().await, &config["generation"]), (Some(18), &json!(2)));
            assert!(config["last_attempt"]["errors"][0]["key"].as_str().unwrap().starts_with("fanout.peers"));
        }
    });
}

#[test]
fn the_node_records_a_history_until_it_is_stopped() {
    task::block_on(async {
        let node = Embedded::start("history.dir = 'history'\nlog.level = 'debug'\n").await;
        let has_recorded = |config: &Value| !config["watch"].is_null() && !config["history"]["dir"].is_null();
        let config =
            eventually("the tasks", async || Some(get(node.address, CONFIG).await.json()).filter(has_recorded)).await;
        assert!(node.folder.path().join("history/history.db").exists());
        let mut adjusted = config["adjusted"].as_array().unwrap().iter();
        assert!(adjusted.any(|value| value["key"] == "log.level" && value["in_use"].is_null()), "{config}");

        node.keyviz.stop().await;
        assert_eq!(get(node.address, CONFIG).await.json()["watch"], Value::Null);
    });
}

#[test]
fn the_tasks_end_when_the_handle_is_dropped() {
    task::block_on(async {
        let file = tempfile::NamedTempFile::new().unwrap();
        let started = async || keyviz_fanout::start(Some(file.path()), |service| service).await;
        assert!(matches!(started().await, Err(OpenError::Invalid { .. })), "an empty file names nobody to ask");
        fs::write(&file, "fanout.peers = ['127.0.0.1:1']").unwrap();
        let service = Arc::downgrade(&started().await.unwrap().service());
        eventually("the end of all tasks", async || service.upgrade().is_none().then_some(())).await;
    });
}

#[test]
fn a_node_that_was_written_for_an_earlier_version_still_works() {
    task::block_on(async {
        let peers = vec![start(peer).await.to_string().parse().unwrap()];
        let node = start(|address| earlier_example::node(&address.to_string(), peers)).await;
        assert_eq!(get(node, "/hello").await.body, "hello\n");
        let answer = eventually("the window with the request", async || {
            Some(get(node, MATRIX).await.json()).filter(|answer| sum(answer, "path:/hello") == Some(1))
        })
        .await;
        assert_eq!((sum(&answer, "route:1"), &answer["fanout"]["complete"]), (Some(18), &true.into()));
        let config = get(node, CONFIG).await.json();
        assert_eq!((&config["origins"]["fanout.peers"], &config["source"]), (&"code".into(), &Value::Null));
    });
}

/// A list of peers as programs for an earlier version have it.
struct OldMembership;

impl keyviz_fanout::Membership for OldMembership {
    fn entries(&self, _: &Config) -> Vec<keyviz_fanout::config::PeerEntry> {
        vec!["a:1".parse().unwrap(), "b:2".parse().unwrap()]
    }
}

#[test]
fn an_old_list_of_peers_is_used() {
    let service = Service::builder(Config::default()).membership(OldMembership).build();
    let names: Vec<_> = service.snapshot().peers.iter().map(|peer| peer.name.clone()).collect();
    assert_eq!(names, ["a:1", "b:2"]);
}

#[test]
fn the_node_decides_which_sessions_are_valid() {
    task::block_on(async {
        let node = node(&[start(peer).await]).await;
        for cookie in ["admin_session=stolen", "theme=dark"] {
            for path in [MATRIX, "/admin/api/v1/keyviz/config", "/admin/api/v1/cluster"] {
                let answer = ask(Method::Get, node, path, cookie).await;
                assert_eq!((answer.status, &answer.json()["error"]), (401, &"unauthenticated".into()), "{path}");
            }
        }
    });
}

#[test]
fn the_node_serves_all_paths_of_the_api() {
    task::block_on(async {
        let node = node(&[start(peer).await]).await;
        for path in [
            MATRIX,
            "/admin/api/v1/cluster",
            "/admin/api/v1/keyviz/config",
            "/admin/healthz",
            "/admin/readyz",
            "/metrics",
        ] {
            let answer = get(node, path).await;
            assert_eq!(answer.status, 200, "{path}: {}", answer.body);
            assert!(answer.instance.is_some(), "{path}");
            let head = ask(Method::Head, node, path, COOKIE).await;
            assert_eq!((head.status, head.body.as_str()), (200, ""), "HEAD {path}");
            let post = ask(Method::Post, node, path, COOKIE).await;
            assert_eq!((post.status, post.allow.as_deref()), (405, Some("GET, HEAD")), "POST {path}");
            assert_eq!(post.json()["error"], "method_not_allowed");
        }
        assert_eq!(get(node, "/admin/keyviz").await.status, 302);
    });
}

#[cfg(feature = "page")]
#[test]
fn the_node_serves_the_page_and_its_assets() {
    task::block_on(async {
        let node = node(&[]).await;
        let page = get(node, "/admin/keyviz/").await;
        assert_eq!(page.status, 200, "{}", page.body);
        let asset = page.body.split('"').find(|text| text.starts_with("./assets/")).unwrap();
        let asset = &asset.replacen('.', "/admin/keyviz", 1);
        assert_eq!(get(node, asset).await.status, 200, "{asset}");
        assert_eq!(ask(Method::Head, node, asset, "").await.status, 200, "{asset}");
        let unknown = get(node, "/admin/keyviz/assets/none.js").await;
        assert_eq!((unknown.status, &unknown.json()["error"]), (404, &"not_found".into()));
    });
}

#[test]
fn the_nodes_own_routes_still_work() {
    task::block_on(async {
        let node = node(&[]).await;
        assert_eq!(get(node, "/").await.body, "this is the node\n");
        assert_eq!(ask(Method::Head, node, "/hello", "").await.status, 200);
        assert_eq!(ask(Method::Post, node, "/hello", "").await.status, 405);
        for path in ["/nothing", "/admin/nothing", "/admin/api/v1/auth/login"] {
            let answer = ask(Method::Post, node, path, "").await;
            assert_eq!((answer.status, answer.instance), (404, None), "{path}");
        }
    });
}

/// A local source that never answers calls for its id. The reference count is the number of open calls, plus 2.
struct Silent(Arc<()>);

#[async_trait::async_trait]
impl LocalSource for Silent {
    fn name(&self) -> &'static str {
        "silent"
    }

    async fn matrix(&self, query: &NodeQuery, _: &Caller, _: Deadline) -> Result<Matrix, Failure> {
        let series = query.series;
        let (column_unix_ms, rows) = (Vec::new(), Vec::new());
        let matrix = Matrix { series, column_unix_ms, rows, generated_at: None, fanout_expected: None };
        Ok(matrix)
    }

    async fn cluster(&self, _: &Caller, _: Deadline) -> Result<Value, Failure> {
        let _asking = Arc::clone(&self.0);
        std::future::pending().await
    }
}

#[test]
fn calls_for_an_id_end_even_if_the_source_never_answers() {
    task::block_on(async {
        let asking = Arc::new(());
        let mut config = Config::default();
        config.auth.mode = AuthMode::None;
        config.fanout.timeout = std::time::Duration::from_millis(100);
        config.fanout.peers = vec!["127.0.0.1:1".parse().unwrap()];
        let mut app = tide::new();
        mount(&mut app, Service::builder(config).local(Silent(Arc::clone(&asking))).build());
        let node = start(|_| app).await;
        for _ in 0..3 {
            assert_eq!(get(node, MATRIX).await.status, 200);
        }
        // The test and the source each hold one reference.
        eventually("all calls for the id to end", async || (Arc::strong_count(&asking) == 2).then_some(())).await;
    });
}
