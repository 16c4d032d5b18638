//! An oracle: a second, simple check of configurations. Tests compare the loader with it.

use std::time::Duration;

use keyviz_fanout::config::{
    AuthMode, Config, Loaded, OpenError, PeerEntry, Problem, Step, effective_toml, load, open,
};
use serde_json::Value as Json;
use url::Url;

/// The rule for every text: either it is refused, with a position and a reason for each mistake. Or its configuration
/// is valid, and is the same after saving and loading it.
pub(crate) fn compare(text: &str) {
    match load(text, None) {
        Ok(loaded) => check_accepted(text, &loaded),
        Err(problems) => check_problems(text, &problems),
    }
}

/// Like [`compare`], for any bytes. If they are not UTF-8, the error must be at the first invalid byte. `file` is
/// overwritten.
pub(crate) fn compare_bytes(bytes: &[u8], file: &std::path::Path) {
    if let Err(error) = std::str::from_utf8(bytes) {
        std::fs::write(file, bytes).unwrap();
        let opened = open(Some(file), &|_| None);
        let Err(OpenError::Invalid { problems, .. }) = opened else { panic!("accepted: {opened:?}") };
        check_problems(&String::from_utf8_lossy(&bytes[..error.valid_up_to()]), &problems);
        assert_eq!(problems.len(), 1);
    }
    compare(&String::from_utf8_lossy(bytes));
}

fn check_accepted(text: &str, loaded: &Loaded) {
    assert_eq!(violations(&loaded.config), [""; 0], "{:?}", loaded.config);
    let effective = loaded.effective();
    let public_url = effective["server"]["public_url"].as_str().unwrap();
    if !public_url.is_empty() {
        let url: Url = public_url.parse().unwrap();
        let has_plain_path = url.path().chars().all(|c| c.is_ascii_alphanumeric() || "/-._~".contains(c));
        assert!(has_plain_path && !url.path().contains("//") && is_plain(&url.join("/").unwrap()), "{public_url}");
    }
    check_kept(text, &effective);
    let printed = effective_toml(loaded);
    let again = load(&printed, None).map(|loaded| (loaded.effective(), loaded.config));
    assert_eq!(again.as_ref(), Ok(&(effective, loaded.config.clone())), "{printed}");
}

/// The keys whose rules the configuration breaks.
pub(crate) fn violations(config: &Config) -> Vec<&'static str> {
    let Config { server, local, fanout, merge, auth, log, .. } = config;
    let ms = Duration::from_millis;
    let https = server.tls_cert_file.is_some();
    let open = auth.mode == AuthMode::None;
    let needs_allow_insecure = !server.listen.ip().to_canonical().is_loopback() && (open || !https);
    let here = |host: &str| ["localhost", "0.0.0.0", "[::]", "[::1]"].contains(&host) || host.starts_with("127.");
    let asks_itself = local.node().is_some_and(|url| {
        let (host, own) = (url.host_str().unwrap(), Url::parse(&format!("http://{}", server.listen)).unwrap());
        let same = own.host_str() == Some(host) || (here(host) && here(own.host_str().unwrap()));
        same && own.port_or_known_default() == url.port_or_known_default()
    });
    let step_fits = matches!(merge.step, Step::Auto | Step::Off | Step::Millis(100..=3_600_000));
    let rules = [
        ("server.tls_key_file", https == server.tls_key_file.is_some()),
        ("server.allow_insecure", server.allow_insecure || !needs_allow_insecure),
        ("server.allowed_hosts", server.allowed_hosts.iter().all(|host| is_host(host))),
        ("local.source", local.node().is_some() || !fanout.peers.is_empty() || !config.membership.raft.is_empty()),
        ("local.url", local.node().is_none_or(is_plain) && !asks_itself),
        ("fanout.peers", fanout.peers.len() <= 1024 && fanout.peers.iter().all(is_entry)),
        ("fanout.timeout", (ms(10)..=ms(300_000)).contains(&fanout.timeout)),
        ("fanout.connect_timeout", fanout.connect_timeout <= fanout.timeout),
        ("fanout.body_cap", (1 << 10..=4 << 30).contains(&fanout.body_cap)),
        ("fanout.memory_budget", fanout.memory_budget >= fanout.body_cap),
        ("merge.step", step_fits),
        ("auth.signing_key_file", auth.mode != AuthMode::Mint || auth.signing_key_file.is_some()),
        ("log.level", is_filter(&log.level)),
    ];
    rules.into_iter().filter(|(_, is_kept)| !is_kept).map(|(key, _)| key).collect()
}

/// Whether the URL has only scheme, host and port.
fn is_plain(url: &Url) -> bool {
    let bare = [url.username(), url.password().unwrap_or_default(), url.path().trim_start_matches('/')];
    ["http", "https"].contains(&url.scheme())
        && url.has_host()
        && url.port() != Some(0)
        && bare.concat().is_empty()
        && url.query().is_none()
        && url.fragment().is_none()
}

fn is_entry(peer: &PeerEntry) -> bool {
    is_plain(&peer.url)
        && is_one_line(&peer.entry)
        && !peer.entry.contains(['@', '?', '#', ' '])
        && peer.entry.parse().as_ref() == Ok(peer)
}

/// Whether the text is a name or an address as in a `Host` header, without a port.
fn is_host(host: &str) -> bool {
    let inner = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    match inner {
        Some(address) => address.parse::<std::net::Ipv6Addr>().is_ok(),
        None => !host.is_empty() && !host.contains([':', '/', '@', ' ', '*']) && host.to_lowercase() == host,
    }
}

fn is_one_line(text: &str) -> bool {
    !text.is_empty() && !text.contains(char::is_control)
}

fn is_filter(text: &str) -> bool {
    let words = text.split('/').next().unwrap_or_default().split(',').map(str::trim);
    let mut bare = words.filter(|word| !word.is_empty() && !word.contains('=') && !word.contains("::"));
    !text.trim().is_empty()
        && env_filter::Builder::new().try_parse(text).is_ok()
        && bare.all(|word| word.parse::<log::LevelFilter>().is_ok() || word.starts_with("keyviz_fanout"))
}

/// Checks that numbers, booleans and words have the values in the file, and that the file has no unknown keys.
fn check_kept(text: &str, effective: &Json) {
    let written: toml::Table = toml::from_str(text.trim_start_matches('\u{feff}')).unwrap();
    for (table, keys) in &written {
        for (key, value) in keys.as_table().unwrap() {
            let actual = effective.get(table).and_then(|table| table.get(key));
            let actual = actual.unwrap_or_else(|| panic!("{table}.{key} is unknown, but was accepted"));
            match value {
                toml::Value::Integer(number) => assert_eq!(actual, &Json::from(*number), "{table}.{key}"),
                toml::Value::Boolean(flag) => assert_eq!(actual, &Json::from(*flag), "{table}.{key}"),
                toml::Value::Array(list) => {
                    assert_eq!(actual.as_array().unwrap().len(), list.len(), "{table}.{key}");
                }
                toml::Value::String(word) if ["mode", "dedupe", "source", "level"].contains(&key.as_str()) => {
                    assert_eq!(actual, word, "{table}.{key}");
                }
                toml::Value::String(_) => {}
                other => panic!("{table}.{key} = {other} was accepted"),
            }
        }
    }
}

/// Checks that there is at least one problem, and that they are in file order. Each must have a position in the text
/// and a message of one line.
fn check_problems(text: &str, problems: &[Problem]) {
    assert!(!problems.is_empty());
    assert!(problems.is_sorted_by_key(|problem| (problem.line, problem.column)), "{problems:?}");
    let lines: Vec<_> = text.split('\n').collect();
    for problem in problems {
        let Problem { line, column, key, message } = problem;
        let (line, column) = (line.unwrap(), column.unwrap());
        let width = line.checked_sub(1).and_then(|line| lines.get(line)).map(|line| line.chars().count());
        assert!(width.is_some_and(|width| (1..=width + 1).contains(&column)), "{problem} is outside the text");
        assert!(!message.is_empty() && !message.contains(is_hostile), "{message:?}");
        assert!(!key.contains(is_hostile), "{key:?}");
    }
}

/// Whether the character could change how a terminal or an editor shows the line.
fn is_hostile(c: char) -> bool {
    c.is_control() || ('\u{2028}'..='\u{202e}').contains(&c) || ('\u{2066}'..='\u{2069}').contains(&c)
}
