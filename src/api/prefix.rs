//! The path under which a proxy serves this daemon, such as `/keyviz`. It is the path of `server.public_url`.
//!
//! The proxy removes it from requests, and the page finds it in its own address. So only redirects and cookies need it.

use tide::{Redirect, Request};

use super::{PAGE_PATH, State, active, observe::is_from_proxy};

/// The prefix in the browser's address. It is empty if the browser reaches this daemon directly, such as through a tunnel. A
/// request can only say whether the configured prefix applies; `X-Forwarded-Prefix` is never read, because anybody can send it.
pub(super) fn of(request: &Request<State>) -> String {
    let (active, asked) = (active(request), request.url());
    let is_used = |public: &&url::Url| {
        // Some proxies leave the port out.
        let has_port = asked.port().is_none_or(|port| public.port_or_known_default() == Some(port));
        (public.host() == asked.host() && has_port) || is_from_proxy(request)
    };
    let public = active.snapshot.additions.public_url.as_ref().filter(is_used);
    public.map_or("", |public| public.path().trim_end_matches('/')).to_owned()
}

/// Leads from `/` and from `/admin/keyviz` to the page.
pub(super) async fn redirect_to_page(request: Request<State>) -> tide::Result {
    Ok(Redirect::new(of(&request) + PAGE_PATH).into())
}

/// A node's cookie with the prefix before its path. Otherwise, the browser would send the session to whatever is at `/admin` on
/// the proxy's host, and not to us.
pub(super) fn moved_cookie(cookie: &str, prefix: &str) -> String {
    let moved = |(position, part): (usize, &str)| match part.split_once('=') {
        Some((name, path)) if position > 0 && name.trim().eq_ignore_ascii_case("path") => {
            format!("{name}={prefix}{path}")
        }
        _ => part.to_owned(),
    };
    cookie.split(';').enumerate().map(moved).collect::<Vec<_>>().join(";")
}

/// What to say if there is nothing at the path of `request`.
pub(super) fn not_found(request: &Request<State>) -> String {
    let (prefix, path) = (of(request), request.url().path());
    if !prefix.is_empty() && path.strip_prefix(&prefix).is_some_and(|rest| rest.is_empty() || rest.starts_with('/')) {
        return format!(
            "the proxy has to remove {prefix} from the path; with nginx, end the URL in proxy_pass with a slash"
        );
    }
    format!("there is nothing at this path; the web page is at {prefix}{PAGE_PATH}")
}
