use super::*;

mod discovery;
mod properties;
mod reload;
mod secrets;

#[test]
fn an_empty_document_is_the_default_configuration() {
    let parsed = load::parse("");
    assert!(parsed.problems.is_empty());
    assert_eq!(parsed.loaded.config, Config::default());
}

#[test]
fn every_default_value_is_valid() {
    for key in KEYS.iter().filter(|key| key.name != "local.url") {
        let value = keys::inline_toml(&key.default_value());
        let parsed = load::parse(&format!("{} = {value}", key.name));
        assert!(parsed.problems.is_empty(), "{}: {:?}", key.name, parsed.problems);
    }
}

#[test]
fn the_keys_are_grouped_by_table_and_unique() {
    let tables: Vec<_> = keys::tables().map(|(table, _)| table).collect();
    assert_eq!(
        tables,
        [
            "server",
            "local",
            "fanout",
            "membership",
            "node_metrics",
            "merge",
            "history",
            "findings",
            "auth",
            "tls",
            "log"
        ]
    );
    let names: std::collections::BTreeSet<_> = KEYS.iter().map(|key| key.name).collect();
    assert_eq!(names.len(), 38);
}

#[test]
fn if_a_key_needs_another_key_the_error_names_it() {
    for (text, key, message) in [
        ("server.tls_cert_file = 'c'", "server.tls_cert_file", "needs server.tls_key_file too"),
        ("server.tls_key_file = 'k'", "server.tls_key_file", "needs server.tls_cert_file too"),
        ("auth.mode = 'mint'", "auth.mode", "\"mint\" needs auth.signing_key_file"),
        ("auth.previous_key_file = 'k'", "auth.previous_key_file", "needs auth.signing_key_file too"),
    ] {
        let problems = load(&format!("fanout.peers = ['a:1']\n{text}"), None).unwrap_err();
        let reported: Vec<_> = problems.iter().map(|problem| (&*problem.key, &*problem.message)).collect();
        assert_eq!(reported, [(key, message)], "{text}");
    }
}

#[test]
fn with_a_certificate_the_daemon_may_listen_beyond_loopback() {
    let text = "fanout.peers = ['a:1']\n[server]\nlisten = '0.0.0.0:1'\ntls_cert_file = 'c'\ntls_key_file = 'k'";
    assert!(load(text, None).is_ok());
}

#[test]
fn a_file_with_very_many_lines_gets_one_message() {
    let text: String = (0..20_000).map(|number| format!("[x{number}]\n")).collect();
    let problems = load(&text, None).unwrap_err();
    assert_eq!(problems.len(), 1);
    assert!(problems[0].message.starts_with("20000 lines are too many"), "{problems:?}");
    let comments = "# a comment\n\n".repeat(20_000);
    assert!(load(&format!("{comments}fanout.peers = ['a:1']"), None).is_ok());
}

#[test]
fn keys_without_effect_are_warnings() {
    let warnings = |text: &str| load(&format!("fanout.peers = ['a:1']\n{text}"), None).unwrap().warnings;
    assert_eq!(warnings("local.name = 'n1'"), []);
    let [warning] = &warnings("fanout.row_limit = 512")[..] else { panic!("one warning") };
    assert_eq!(
        warning.to_string(),
        "2:8: fanout.row_limit: has no effect, because each node is always asked for its 1,024 hottest rows; delete this line"
    );
}

#[test]
fn shown_sizes_can_be_parsed_again() {
    for (bytes, shown) in [(64 << 20, "64MiB"), (1536 << 20, "1536MiB"), (1234, "1234B"), (1 << 40, "1TiB"), (0, "0B")]
    {
        assert_eq!(kind::show_size(bytes), shown);
        assert_eq!(kind::parse_size(shown), Some(bytes));
    }
}

#[test]
fn messages_shorten_long_values_and_escape_unsafe_characters() {
    assert_eq!(quote("a\n\u{1b}"), "\"a\\n\\u{1b}\"");
    assert_eq!(quote("user:pass@w@host"), "\"[redacted]@host\"");
    assert_eq!(quote(&"é".repeat(81)).chars().count(), 83);
    for c in ('\0'..=char::MAX).filter(|&c| crate::text::is_unsafe(c)) {
        let piece = c.to_string();
        assert!(!quote(&piece).contains(c) && !problem::printable(&piece).contains(c), "{piece:?}");
    }
}

#[test]
fn a_local_url_that_leads_to_this_daemon_is_refused() {
    let is_refused = |listen: &str, url: &str| {
        let text = format!("server = {{ listen = '{listen}', allow_insecure = true }}\nlocal.source = 'http'\n");
        match load(&format!("{text}local.url = '{url}'"), None) {
            Ok(_) => false,
            Err(problems) => problems[0].key == "local.url" && problems[0].message.contains("would ask itself"),
        }
    };
    for (listen, url) in [
        ("127.0.0.1:8090", "http://127.0.0.1:8090"),
        ("127.0.0.1:8090", "http://localhost:8090"),
        ("0.0.0.0:8090", "https://127.0.0.1:8090"),
        ("[::]:80", "http://[::1]"),
        ("192.0.2.1:8090", "http://192.0.2.1:8090"),
        ("[::ffff:192.0.2.1]:8090", "http://192.0.2.1:8090"),
    ] {
        assert!(is_refused(listen, url), "{listen} {url}");
    }
    for (listen, url) in [
        ("127.0.0.1:8090", "http://127.0.0.1:8080"),
        ("127.0.0.1:0", "http://127.0.0.1:8080"),
        ("192.0.2.1:8090", "http://127.0.0.1:8090"),
        ("127.0.0.1:8090", "http://127.0.0.2:8090"),
        ("0.0.0.0:8090", "http://node.example:8090"),
    ] {
        assert!(!is_refused(listen, url), "{listen} {url}");
    }
}

#[test]
fn the_socket_is_found_even_if_the_file_has_mistakes_elsewhere() {
    let socket = |text: &str| readable_part(text).server.control_socket;
    for text in [
        "server.control_socket = '/run/x.sock'\n",
        "\u{feff}[server]\ncontrol_socket = \"/run/x.sock\"\nlisten = 'nowhere'\n[fanout]\ntimeuot = 3\n",
        "[server]\ncontrol_socket = '/run/x.sock'\n[fanout]\npeers = ['a:1'\ntimeout = '2s'\n",
        "fanout.timeout = 2s\n[server]\ncontrol_socket = '/run/x.sock'\n",
        "this is no TOML\n[server]\n  control_socket = '/run/x.sock' # here\n",
        "[fanout\nserver.control_socket = '/run/x.sock'\n",
    ] {
        assert_eq!(socket(text), Some("/run/x.sock".into()), "{text}");
    }
    for text in ["", "server.control_socket = ''", "server.control_socket = 7", "server = 'control_socket'"] {
        assert_eq!(socket(text), None, "{text}");
    }
}
