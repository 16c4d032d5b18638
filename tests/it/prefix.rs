//! The daemon behind a proxy that serves it under the path of `server.public_url`.

use keyviz_fanout::{config::load, questions::MATRIX_PATH};
use surf::http::{Method, Request};

use crate::{
    daemon::{Answer, Daemon, config},
    running::keyviz,
    sign_in::{LOGIN, LOGOUT},
    stub::{Stub, response, with_header},
};

const COOKIE: &str = "admin_session=path=/a; Path=/admin; HttpOnly";

fn daemon(public_url: &str) -> (Stub, Daemon) {
    let node = Stub::with_script("n1", Vec::new());
    for path in [LOGIN, LOGOUT] {
        node.answer(path, with_header("200 OK", &format!("Set-Cookie: {COOKIE}"), "{}"));
    }
    let keys = format!("fanout.timeout = '20s'\nserver.public_url = '{public_url}'\n");
    let daemon = Daemon::start(&config(Some(&node.name()), &[], &keys));
    (node, daemon)
}

fn send(daemon: &Daemon, method: Method, url: &str, headers: &[(&str, &str)]) -> Answer {
    let mut request = Request::new(method, url);
    request.insert_header("Content-Type", "application/json");
    for (name, value) in headers {
        request.insert_header(*name, *value);
    }
    daemon.send(request)
}

#[test]
fn redirects_and_cookies_have_the_configured_prefix_only_behind_the_proxy() {
    let forged = [("X-Forwarded-Prefix", "/other")];
    for (public_url, origin, headers, prefix) in [
        ("https://ops.example/keyviz", "http://ops.example", &[][..], "/keyviz"),
        ("https://ops.example:8443/a/b/", "http://ops.example:8443", &forged, "/a/b"),
        ("https://ops.example/keyviz", "http://localhost:8090", &[("X-Forwarded-For", "192.0.2.1")], "/keyviz"),
        ("https://ops.example/keyviz", "http://localhost:8090", &[], ""),
        ("https://ops.example/keyviz", "http://ops.example:8090", &[], ""),
        ("https://ops.example", "http://ops.example", &forged, ""),
    ] {
        let (_node, daemon) = daemon(public_url);
        for path in ["/", "/admin/keyviz"] {
            let answer = send(&daemon, Method::Get, &format!("{origin}{path}"), headers);
            assert_eq!(answer.header("Location"), Some(&*format!("{prefix}/admin/keyviz/")), "{public_url} {origin}");
        }
        for path in [LOGIN, LOGOUT] {
            let answer = send(&daemon, Method::Post, &format!("{origin}{path}"), headers);
            let expected = COOKIE.replace("/admin", &format!("{prefix}/admin"));
            assert_eq!(answer.header("Set-Cookie"), Some(&*expected), "{public_url} {origin}");
        }
    }
}

#[test]
fn a_proxy_that_keeps_the_prefix_is_told_to_remove_it() {
    let (_node, daemon) = daemon("https://ops.example/keyviz");
    let answer = send(&daemon, Method::Get, "http://ops.example/keyviz/admin/keyviz/", &[]);
    assert!(answer.status == 404 && answer.text().contains("the proxy has to remove /keyviz"), "{}", answer.text());
    let answer = send(&daemon, Method::Get, "http://ops.example/other", &[]);
    assert!(answer.text().contains("the web page is at /keyviz/admin/keyviz/"), "{}", answer.text());
}

#[test]
fn a_prefix_has_no_characters_that_mean_something_in_a_cookie_or_a_url() {
    for path in ["/a;Domain=example", "//other.example", "/a/../b", "/a?token=canary", "/a#b", "/a b", "/admin/keyviz/"]
    {
        let text = format!("fanout.peers = ['a:1']\nserver.public_url = 'https://ops.example{path}'");
        let problems = load(&text, None).unwrap_err();
        assert!(problems[0].key == "server.public_url" && !problems[0].message.contains("canary"), "{problems:?}");
    }
}

#[test]
fn commands_ask_below_the_path_of_their_url() {
    for (path, prefix) in
        [("/keyviz", "/keyviz"), ("/keyviz/admin/keyviz/#range=all", "/keyviz"), ("/admin/keyviz/", "")]
    {
        let (proxy, expected) = (Stub::with_script("proxy", Vec::new()), format!("{prefix}{MATRIX_PATH}"));
        proxy.answer(&expected, response("403 Forbidden", r#"{"error":"forbidden","message":"it arrived"}"#));
        let query = keyviz(&["query", "--url", &format!("http://{}{path}", proxy.name())]).output().unwrap();
        assert!(String::from_utf8_lossy(&query.stderr).contains("it arrived"), "{path}: {query:?}");
    }
}
