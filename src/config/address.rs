//! Parses addresses of nodes and names of hosts. Stricter than a URL: an address has a scheme, a host and a port, and
//! nothing else.

use std::{
    net::{IpAddr, Ipv6Addr, SocketAddr},
    str::FromStr,
};

use url::{Host, Url};

use super::{PeerEntry, problem::quote, secret::hide};
use crate::{
    elastickv::{ADMIN_PORT, RAFT_PORT},
    text::is_unsafe,
};

/// Most characters of a host name in DNS.
const HOST_MAX: usize = 253;

impl FromStr for PeerEntry {
    type Err = NotAnAddress;

    /// Parses an entry as it is written in the file.
    fn from_str(text: &str) -> Result<Self, NotAnAddress> {
        parse_entry(text).map_err(NotAnAddress)
    }
}

pub(super) fn parse_entry(text: &str) -> Result<PeerEntry, String> {
    let name = text.strip_prefix("dns+");
    let url = name.map_or_else(|| parse_peer(text), parse_name)?;
    Ok(PeerEntry { entry: text.to_owned(), url, each_address: name.is_some() })
}

/// Why a text is not an address of a node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct NotAnAddress(String);

/// Where a node speaks Raft.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RaftAddress {
    /// The default port on each address of this host.
    Auto,
    /// `host:port`.
    At(String),
}

impl RaftAddress {
    pub(super) fn as_str(&self) -> &str {
        match self {
            Self::Auto => "auto",
            Self::At(address) => address,
        }
    }
}

/// A URL that each node has, with `{host}` in the place of the node's host. Metrics can also have a URL without it: that is
/// the one of the node on this host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdminUrl(pub(crate) String);

impl AdminUrl {
    const HOST: &str = "{host}";

    /// With the scheme and port of another node, or the nodes' defaults.
    pub(crate) fn like(node: Option<&Url>) -> Self {
        let (scheme, port) = node.map_or(("http", None), |url| (url.scheme(), url.port_or_known_default()));
        Self(format!("{scheme}://{}:{}", Self::HOST, port.unwrap_or(ADMIN_PORT)))
    }

    pub(crate) fn is_for_all(&self) -> bool {
        self.0.contains(Self::HOST)
    }

    /// The URL of the node on `host`, a name or an IP address.
    pub(crate) fn of_node(&self, host: &str) -> Option<Url> {
        parse_with_path(&self.0.replace(Self::HOST, host)).ok()
    }
}

/// Parses a URL with the placeholder `{host}`.
pub(super) fn parse_admin_url(text: &str) -> Result<AdminUrl, String> {
    // Any host will do to check the rest.
    if text.contains("://") {
        parse_node_url(&text.replace(AdminUrl::HOST, "host"))?;
    }
    if !text.contains("://") || text.matches(AdminUrl::HOST).count() != 1 {
        return Err("needs {host} once, in the place of a member's host, such as \"http://{host}:8080\"".into());
    }
    Ok(AdminUrl(text.to_owned()))
}

/// Parses `http://host:port/metrics`, or the same with another path, or with the placeholder `{host}`.
pub(super) fn parse_metrics_url(text: &str) -> Result<AdminUrl, String> {
    let url = parse_with_path(&text.replacen(AdminUrl::HOST, "host", 1))?;
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/-._".contains(c);
    if url.path() == "/" || !url.path().chars().all(is_plain) {
        return Err("needs a path without special characters, such as \"http://127.0.0.1:9090/metrics\"".into());
    }
    Ok(AdminUrl(text.to_owned()))
}

/// Parses the URL of this daemon, with the path under which a proxy serves it.
pub(super) fn parse_public_url(text: &str) -> Result<Url, String> {
    let url = parse_with_path(text)?;
    // The path becomes a part of cookies and redirects. The parser would silently resolve `..` and encode other characters.
    let path = text.splitn(4, '/').nth(3).unwrap_or_default();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._~".contains(c);
    if !path.split_terminator('/').all(|part| !["", ".", ".."].contains(&part) && part.chars().all(is_plain)) {
        return Err("may have only a path without special characters, such as \"https://ops.example/keyviz\"".into());
    }
    if url.path().contains("/admin/keyviz") {
        return Err("has the path of the page, which the daemon adds itself; end it before /admin/keyviz".into());
    }
    parse_with_path(text.trim_end_matches('/'))
}

fn parse_with_path(text: &str) -> Result<Url, String> {
    let authority = text.find("://").map_or(0, |scheme| scheme + 3);
    let (node, path) = text.split_at(text[authority..].find('/').map_or(text.len(), |path| authority + path));
    let mut url = parse_node_url(node)?;
    url.set_path(path);
    Ok(url)
}

/// Parses `http://host[:port]` or `https://host[:port]`.
pub(super) fn parse_node_url(text: &str) -> Result<Url, String> {
    let parts = Parts::of(text)?;
    let scheme =
        parts.scheme.ok_or_else(|| format!("{} has no scheme; write \"http://{}\"", shown(text), hide(text)))?;
    parts.url(scheme)
}

/// Parses `host:port`, `[v6]:port`, `http://host[:port]` or `https://host[:port]`.
fn parse_peer(text: &str) -> Result<Url, String> {
    let parts = Parts::of(text)?;
    if parts.scheme.is_none() && parts.port.is_none() {
        return Err(format!("{} has no port, such as \"{}:{ADMIN_PORT}\"", shown(text), hide(parts.host)));
    }
    parts.url(parts.scheme.unwrap_or("http"))
}

/// Parses what follows `dns+`: `http://name[:port]` or `https://name[:port]`.
fn parse_name(text: &str) -> Result<Url, String> {
    if !text.contains("://") && !text.contains('@') {
        return Err("dns+ needs a scheme, such as \"dns+http://nodes.example:8080\"".into());
    }
    let url = parse_node_url(text)?;
    match url.host() {
        Some(Host::Domain(_)) => Ok(url),
        _ => Err("dns+ needs a name, not an IP address; leave out dns+".into()),
    }
}

/// Parses `auto`, `auto:port` or `host:port`.
pub(super) fn parse_raft(text: &str) -> Result<RaftAddress, String> {
    if text.eq_ignore_ascii_case("auto") {
        return Ok(RaftAddress::Auto);
    }
    if let Some((_, authority)) = text.split_once("://").filter(|_| !text.contains('@')) {
        return Err(format!("a Raft address has no scheme; write {}", shown(authority)));
    }
    let parts = Parts::of(text)?;
    if parts.port.is_none() {
        return Err(format!("{} has no port, such as \"{}:{RAFT_PORT}\"", shown(text), hide(parts.host)));
    }
    parts.url("http").map(|_| RaftAddress::At(text.to_owned()))
}

/// The parts of `[scheme://]host[:port]`. An IPv6 address keeps its brackets.
struct Parts<'t> {
    scheme: Option<&'static str>,
    authority: &'t str,
    host: &'t str,
    port: Option<u16>,
}

impl<'t> Parts<'t> {
    fn of(text: &'t str) -> Result<Self, String> {
        // This check has to be the first: other messages repeat the text, and the part before the `@` may be a password.
        if text.contains('@') {
            return Err(
                "has a user name or password; leave out all up to the @, credentials come from the caller".into()
            );
        }
        let (scheme, authority) = match text.split_once("://") {
            Some((scheme, authority)) => {
                let known = ["http", "https"].into_iter().find(|known| known.eq_ignore_ascii_case(scheme));
                (Some(known.ok_or_else(|| format!("scheme {} is neither http nor https", shown(scheme)))?), authority)
            }
            None => (None, text),
        };
        if scheme.is_some() && authority.is_empty() {
            return Err("has no host".into());
        }
        refuse_extras(authority)?;
        let (host, port) = split_port(authority)?;
        Ok(Self { scheme, authority, host, port })
    }

    fn url(&self, scheme: &str) -> Result<Url, String> {
        let authority = self.authority;
        let url = Url::parse(&format!("{scheme}://{authority}"))
            .map_err(|error| format!("{} is no address: {error}", shown(authority)))?;
        match url.host_str().map_or(0, str::len) {
            length if length > HOST_MAX => {
                Err(format!("a host name of {length} characters is too long, at most {HOST_MAX}"))
            }
            _ if !is_as_written(&url, authority) => {
                Err(format!("{} is not the name or address of a host", shown(authority)))
            }
            _ => Ok(url),
        }
    }
}

/// Whether the URL parser took the host as it is written. It also accepts `1.2.3` for 1.2.0.3, `%41` for `a`, and `*`.
fn is_as_written(url: &Url, authority: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    match url.host() {
        Some(Host::Ipv4(address)) => authority.starts_with(&address.to_string()),
        Some(Host::Domain(name)) => !authority.contains('%') && name.bytes().all(is_plain),
        Some(Host::Ipv6(_)) => true,
        None => false,
    }
}

fn refuse_extras(text: &str) -> Result<(), String> {
    if text.is_empty() {
        return Err("is empty; write \"host:port\"".into());
    }
    if text.contains(|c: char| c.is_whitespace() || is_unsafe(c)) {
        return Err(format!("{} has white space, control or invisible characters in it", shown(text)));
    }
    // A query may contain a token, so the message repeats only the part before it.
    let Some(end) = text.find(['/', '\\', '?', '#']) else { return Ok(()) };
    let what = match text.as_bytes()[end] {
        b'?' => "a query",
        b'#' => "a fragment",
        _ => "a path",
    };
    Err(format!("has {what}; end it after {}", shown(&text[..end])))
}

fn split_port(text: &str) -> Result<(&str, Option<u16>), String> {
    let end = match text.find(']') {
        Some(bracket) if text.starts_with('[') => bracket + 1,
        _ => text.find(':').unwrap_or(text.len()),
    };
    let (host, rest) = text.split_at(end);
    if rest.get(1..).is_some_and(|rest| rest.contains(':')) {
        return Err(format!("{} looks like an IPv6 address, which needs brackets: \"[::1]:8080\"", shown(text)));
    }
    if host.is_empty() {
        return Err(format!("{} has no host", shown(text)));
    }
    if host.starts_with('[') && host.contains('%') {
        return Err(format!("{} has a zone id, which is not supported; use an address without one", shown(text)));
    }
    match rest.strip_prefix(':') {
        Some("") => Err("has no port after the colon".into()),
        Some(port) if !is_number(port) => Err("what follows the colon is no port, a number in 1…65535".into()),
        Some(port) => match port.parse() {
            Ok(number @ 1..) => Ok((host, Some(number))),
            _ => Err(format!("port {} is not in 1…65535", shown(port))),
        },
        None if rest.is_empty() => Ok((host, None)),
        None => Err(format!("{}: after the brackets only a port may follow", shown(text))),
    }
}
/// `text` for a message. In `user:password` without the `@`, the password is in the place of the port. So what follows the
/// colon is shown only if it is a number, or a part of an IPv6 address.
fn shown(text: &str) -> String {
    match text.split_once(':') {
        Some((host, port)) if !is_number(port) && !text.starts_with('[') && text.parse::<Ipv6Addr>().is_err() => {
            quote(&format!("{host}:…"))
        }
        _ => quote(text),
    }
}

/// Whether `text` is a number as long as a port with a typing mistake.
fn is_number(text: &str) -> bool {
    text.len() <= 6 && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// The name of the node at `url`, `127.0.0.1:8080`.
pub(crate) fn host_and_port(url: &Url) -> String {
    format!("{}:{}", url.host_str().unwrap_or_default(), url.port_or_known_default().unwrap_or_default())
}

/// Parses an IP address with a port.
pub(super) fn parse_listen(text: &str) -> Result<SocketAddr, String> {
    text.parse().map_err(|_| {
        let port = text.rsplit_once(':').map(|(_, port)| port).filter(|port| port.parse::<u16>().is_ok());
        let meant = match text.parse::<IpAddr>() {
            Ok(address) => SocketAddr::new(address, 8090).to_string(),
            Err(_) => format!("127.0.0.1:{}", port.unwrap_or("8090")),
        };
        format!("{} is not an IP address with a port, such as \"{meant}\"", quote(text))
    })
}

/// Parses a host name or an IP address, and returns it as it is in a `Host` header: in lower case and without a port.
pub(super) fn parse_host(text: &str) -> Result<String, String> {
    if let Ok(address) = text.parse::<Ipv6Addr>() {
        return Ok(Host::<&str>::Ipv6(address).to_string());
    }
    if text.contains('*') {
        return Err(format!("{}: wildcards are not supported; name each host", quote(text)));
    }
    if text.contains("://") || text.contains('/') {
        return Err(format!("{} is a URL; write the host name alone", quote(text)));
    }
    if text.contains(':') && !text.starts_with('[') {
        return Err(format!("{} has a port; write the host name alone, it is valid for every port", quote(text)));
    }
    match Host::parse(text) {
        // The URL parser takes the number `1` for 0.0.0.1.
        Ok(Host::Ipv4(address)) if address.to_string() != text => Err(format!("{} is not a host name", quote(text))),
        Ok(host) if text.len() <= HOST_MAX => Ok(host.to_string()),
        _ => Err(format!("{} is not a host name", quote(text))),
    }
}
