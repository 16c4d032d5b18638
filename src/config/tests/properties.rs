//! Property tests with random configurations and random texts.

use std::time::Duration;

use proptest::{prelude::*, strategy::ValueTree, test_runner::TestRunner};

use crate::config::*;

fn any_config() -> impl Strategy<Value = Config> {
    let server = (any_listen(), any::<bool>(), hosts(), millis(0, 86_400_000));
    let server = server.prop_map(|(listen, insecure, allowed_hosts, shutdown_grace)| Server {
        listen,
        allow_insecure: insecure || !listen.ip().is_loopback(),
        allowed_hosts,
        shutdown_grace,
        ..Server::default()
    });
    let log = prop::sample::select(vec!["info", "off", "warn,keyviz_fanout=trace", "DEBUG", "tide::log=off"]);
    let log = log.prop_map(|level| Log { level: level.into() });
    let auth = prop::sample::select(vec![AuthMode::Forward, AuthMode::None]);
    (server, any_nodes(), any_fanout(), any_membership(), (any_merge(), any_history()), auth, log).prop_map(
        |(server, (local, peers), fanout, membership, (merge, history), mode, log)| {
            // The history needs columns of equal width.
            let dir = history.dir.filter(|_| merge.step != Step::Off);
            let server = Server { allow_insecure: server.allow_insecure || mode == AuthMode::None, ..server };
            let auth = Auth { mode, ..Auth::default() };
            Config {
                server,
                local,
                fanout: Fanout { peers, ..fanout },
                membership,
                merge,
                history: History { dir, ..history },
                auth,
                tls: Tls::default(),
                log,
            }
        },
    )
}

fn any_listen() -> impl Strategy<Value = SocketAddr> {
    (any::<std::net::IpAddr>(), any::<u16>()).prop_map(SocketAddr::from)
}

fn millis(min: u64, max: u64) -> impl Strategy<Value = Duration> {
    (min..=max).prop_map(Duration::from_millis)
}

fn hosts() -> impl Strategy<Value = Vec<String>> {
    let host = prop_oneof![
        "[a-z]{1,8}(\\.[a-z]{2,5}){0,2}".prop_filter("a name", |name| address::parse_host(name).as_ref() == Ok(name)),
        any::<std::net::Ipv4Addr>().prop_map(|address| address.to_string()),
        any::<std::net::Ipv6Addr>().prop_map(|address| url::Host::<&str>::Ipv6(address).to_string()),
    ];
    prop::collection::vec(host, 0..4)
}

fn entry() -> impl Strategy<Value = PeerEntry> {
    let host = prop_oneof!["[a-z][a-z0-9]{0,6}\\.example", "10\\.0\\.0\\.[1-9]", "\\[::[1-9]\\]"];
    let entry = (prop::sample::select(vec!["", "http://", "HTTP://"]), host, 1..=u16::MAX);
    entry.prop_map(|(scheme, host, port)| {
        let entry = format!("{scheme}{host}:{port}");
        entry.parse().unwrap()
    })
}

fn any_nodes() -> impl Strategy<Value = (Local, Vec<PeerEntry>)> {
    let nodes = (prop::option::of(entry()), prop::collection::vec(entry(), 0..5));
    let nodes = nodes.prop_filter("at least one node", |(node, peers)| node.is_some() || !peers.is_empty());
    nodes.prop_map(|(node, peers)| (node.map_or_else(Local::default, |entry| Local::at(entry.url)), peers))
}

fn any_fanout() -> impl Strategy<Value = Fanout> {
    let times = (10..=300_000_u64).prop_flat_map(|timeout| (Just(timeout), 1..=timeout));
    let sizes = (1 << 10..=4_u64 << 30).prop_flat_map(|cap| (Just(cap), cap..=1 << 40));
    (times, sizes, any::<u32>()).prop_map(|((timeout, connect), (body_cap, memory_budget), breaker_failures)| {
        let (timeout, connect_timeout) = (Duration::from_millis(timeout), Duration::from_millis(connect));
        let peers = Vec::new();
        Fanout { peers, timeout, connect_timeout, body_cap, memory_budget, breaker_failures }
    })
}

fn any_membership() -> impl Strategy<Value = Membership> {
    let raft = prop::sample::subsequence(vec!["auto", "n1.test:50051", "192.0.2.1:50051", "[2001:db8::1]:1"], 0..=4);
    let raft = raft.prop_map(|all| all.into_iter().map(|text| address::parse_raft(text).unwrap()).collect());
    let admin_url = prop::sample::select(vec!["http://{host}:8080", "https://{host}", "http://{host}.internal:1"]);
    let admin_url = prop::option::of(admin_url.prop_map(|text| address::parse_admin_url(text).unwrap()));
    (raft, admin_url).prop_map(|(raft, admin_url)| Membership { raft, admin_url })
}

fn any_additions() -> impl Strategy<Value = Additions> {
    let url = |texts| prop::option::of(prop::sample::select(texts).prop_map(|text: &str| text.parse().unwrap()));
    let public = url(vec!["https://n1.example:8090", "http://[::1]", "https://ops.example/a/keyviz"]);
    let node_metrics = vec!["http://127.0.0.1:9090/metrics", "https://[::1]/a/b", "http://{host}/m"];
    let node_metrics = prop::sample::select(node_metrics).prop_map(|text| address::parse_metrics_url(text).unwrap());
    let record = prop::sample::select(vec![Record::Auto, Record::Always]);
    let all =
        (any::<bool>(), public, prop::option::of(node_metrics), record, prop::collection::vec("[a-z]{1,3}:[*]", 0..3));
    all.prop_map(|(metrics_user_keys, public_url, node_metrics_url, record, patterns)| Additions {
        local_name: String::new(),
        metrics_user_keys,
        public_url,
        node_metrics_url,
        node_metrics_token_file: None,
        record,
        ignored: patterns.clone(),
        limits: patterns.iter().map(|pattern| crate::config::Limit { pattern: pattern.clone(), rate: 5 }).collect(),
        patterns,
    })
}

fn any_merge() -> impl Strategy<Value = Merge> {
    let step = prop_oneof![Just(Step::Auto), Just(Step::Off), (100..=3_600_000_i64).prop_map(Step::Millis)];
    let dedupe = prop::sample::select(vec![Dedupe::Window, Dedupe::Slot]);
    (step, dedupe).prop_map(|(step, dedupe)| Merge { step, dedupe })
}

fn any_history() -> impl Strategy<Value = History> {
    let dir = prop::sample::select(vec![None, Some("/var/lib/keyviz-fanout"), Some("history")]);
    (dir, millis(1000, 3650 * 86_400_000), 1 << 16..=1_u64 << 40, any::<bool>())
        .prop_map(|(dir, keep, max_size, hot_keys)| History { dir: dir.map(PathBuf::from), keep, max_size, hot_keys })
}

/// Values near the limits of the key's type, and some values of other types.
fn values(key: &Key) -> Vec<&'static str> {
    let own: &[&str] = match key.kind().as_str() {
        "a duration" => &["0s", "999us", "1ms", "9ms", "10ms", "2s", "5m", "5m 1ns", "1day", "25h"],
        "a size" => &["1023B", "1KiB", "64MiB", "4GiB", "4.1GiB", "1TiB", "1025GiB"],
        "an integer" => return vec!["-1", "0", "1", "1023", "1024", "1025", "65535", "65537", "2147483649", "1e3"],
        "true or false" => return vec!["true", "false", "1"],
        "a list of addresses" => return vec!["[]", "['a:1', 'http://b']", "['a']", "['http://u:secret@h']"],
        "a list of host names" => return vec!["[]", "['a', '[::1]']", "['a:1']"],
        _ => &[
            "",
            "auto",
            "off",
            "99ms",
            "100ms",
            "1h",
            "61m",
            "http",
            "none",
            "forward",
            "mint",
            "slot",
            "window",
            "warn",
            "127.0.0.1:0",
            "[::1]:1",
            "0.0.0.0:1",
            "http://h",
            "http://u:secret@h:1",
            "u:secret@h",
            "h:1",
        ],
    };
    own.iter().copied().chain(["\\", "1"]).collect()
}

fn any_line(key: &'static Key) -> impl Strategy<Value = String> {
    let value = prop::sample::select(values(key));
    let quotes = if ["an integer", "true or false"].contains(&key.kind().as_str()) || key.kind().contains("list") {
        ""
    } else {
        "'"
    };
    value.prop_map(move |value| format!("{} = {quotes}{value}{quotes}\n", key.name))
}

/// A configuration file with valid and invalid values. Each key appears at most once. Some files also have a line of
/// random characters.
fn any_text() -> impl Strategy<Value = String> {
    let keys = prop::sample::subsequence(KEYS.iter().collect::<Vec<_>>(), 0..6);
    let lines = keys.prop_flat_map(|keys| keys.into_iter().map(any_line).collect::<Vec<_>>());
    let peers = prop_oneof![2 => Just("fanout.peers = ['a:1']\n"), 1 => Just("")];
    let noise = prop_oneof![8 => Just(String::new()), 1 => "\\PC{0,12}\n", 1 => "[\\[\\]{}=\"'\n.a-c#]{0,16}\n"];
    (peers, lines, noise).prop_map(|(peers, lines, noise)| {
        let peers = if lines.iter().any(|line| line.starts_with("fanout.peers")) { "" } else { peers };
        format!("{peers}{}{noise}", lines.concat())
    })
}

/// Otherwise, the property tests below would test only one of the two cases.
#[test]
fn the_random_texts_include_many_valid_and_many_invalid_ones() {
    let mut runner = TestRunner::deterministic();
    let texts = (0..500).map(|_| any_text().new_tree(&mut runner).unwrap().current());
    let accepted = texts.filter(|text| load(text, None).is_ok()).count();
    assert!((50..450).contains(&accepted), "{accepted} of 500");
}

proptest! {
    #[test]
    fn the_effective_configuration_can_be_loaded_again(config in any_config(), additions in any_additions()) {
        let loaded = Loaded { config, additions, ..Loaded::default() };
        for text in [effective_toml(&loaded), toml::to_string(&loaded.effective()).unwrap()] {
            let again = load(&text, None).map(|again| (again.config, again.additions));
            prop_assert_eq!(again, Ok((loaded.config.clone(), loaded.additions.clone())), "{}", text);
        }
    }

    #[test]
    fn loading_never_panics_and_errors_never_contain_a_password(text in prop_oneof![any_text(), any::<String>()]) {
        match load(&text, None) {
            Ok(loaded) => prop_assert!(within_bounds(&loaded.config), "{:?}", loaded.config),
            Err(problems) => {
                prop_assert!(!problems.is_empty());
                prop_assert!(problems.is_sorted_by_key(|problem| (problem.line, problem.column)));
                for problem in problems {
                    let line = text.split('\n').nth(problem.line.unwrap() - 1);
                    prop_assert!(line.is_some_and(|line| problem.column.unwrap() <= line.chars().count() + 1), "{}", problem);
                    prop_assert!(!problem.message.contains("secret"), "{}", problem);
                }
            }
        }
    }

    #[test]
    fn shown_durations_and_sizes_can_be_parsed_again(nanos in any::<u64>(), bytes in any::<u64>()) {
        let duration = Duration::from_nanos(nanos);
        prop_assume!(nanos > 0);
        prop_assert_eq!(kind::parse_duration(&kind::show_duration(duration)), Some(duration));
        prop_assert_eq!(kind::parse_size(&kind::show_size(bytes)), Some(bytes));
    }
}

/// Checks the limits of all keys, without the code that loads files.
fn within_bounds(config: &Config) -> bool {
    let Config { server, local, fanout, merge, auth, .. } = config;
    let ms = Duration::from_millis;
    let step = match merge.step {
        Step::Auto | Step::Off => true,
        Step::Millis(step) => (100..=3_600_000).contains(&step),
    };
    let plain =
        |url: &Url| url.path() == "/" && url.query().is_none() && url.username().is_empty() && url.port() != Some(0);
    (server.listen.ip().is_loopback() || server.allow_insecure)
        && fanout.timeout >= ms(10)
        && fanout.timeout <= ms(300_000)
        && fanout.connect_timeout <= fanout.timeout
        && (1024..=4 << 30).contains(&fanout.body_cap)
        && fanout.memory_budget >= fanout.body_cap
        && fanout.peers.len() <= 1024
        && fanout.peers.iter().all(|peer| plain(&peer.url))
        && local.node().is_none_or(plain)
        && (local.node().is_some() || !fanout.peers.is_empty())
        && (auth.mode != AuthMode::Mint || auth.signing_key_file.is_some())
        && step
}
