//! The kinds of values that keys have: how each is read from the file, and how it is shown.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    str::FromStr,
    time::Duration,
};

use bytesize::ByteSize;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value as Json, json};
use toml::de::DeValue;
use url::Url;

use super::{
    AdminUrl, PeerEntry, RaftAddress, Step,
    address::{
        parse_admin_url, parse_entry, parse_host, parse_listen, parse_metrics_url, parse_node_url, parse_public_url,
        parse_raft,
    },
    problem::{most_similar, printable, quote},
};
use crate::text::is_unsafe;

/// Reads and shows the values of a key. `read(show(value))` is `value`.
pub(super) struct Kind<T: 'static> {
    /// In a word or two, for documentation and messages.
    pub(super) word: &'static str,
    /// Such as `10ms…5m`. May be empty.
    pub(super) bounds: &'static str,
    read: Read<T>,
    /// Returns the value as it is written in the file.
    pub(super) show: fn(&T) -> Json,
}

enum Read<T: 'static> {
    /// The value is a string.
    Text(fn(&str) -> Result<T, String>),
    Value(fn(&Kind<T>, &DeValue<'_>) -> Result<T, ValueError>),
}

/// Why a value can't be used.
pub(super) enum ValueError {
    /// The whole value is wrong.
    Whole(String),
    /// Some elements of a list are wrong: index, byte offset and message of each.
    Elements(Vec<(usize, usize, String)>),
}

impl From<String> for ValueError {
    fn from(message: String) -> Self {
        Self::Whole(message)
    }
}

impl<T> Kind<T> {
    const fn text(word: &'static str, parse: fn(&str) -> Result<T, String>, show: fn(&T) -> Json) -> Self {
        Self { word, bounds: "", read: Read::Text(parse), show }
    }

    pub(super) fn read(&self, value: &DeValue<'_>) -> Result<T, ValueError> {
        match self.read {
            Read::Text(parse) => Ok(parse(value.as_str().ok_or_else(|| self.mistyped(value))?)?),
            Read::Value(read) => read(self, value),
        }
    }

    fn mistyped(&self, value: &DeValue<'_>) -> ValueError {
        format!("expected {}, got {}", self.word, describe(value)).into()
    }

    fn out_of_bounds(&self, value: &DeValue<'_>) -> ValueError {
        let value = value.as_str().map_or_else(|| describe(value), quote);
        format!("{value} is out of bounds, {}", self.bounds).into()
    }
}

/// A value for a message. Lists and tables are not repeated: they may be long and contain a password.
pub(super) fn describe(value: &DeValue<'_>) -> String {
    match value {
        DeValue::String(text) => format!("the string {}", quote(text)),
        DeValue::Integer(number) => printable(&number.to_string()),
        DeValue::Float(number) => printable(&number.to_string()),
        DeValue::Boolean(flag) => flag.to_string(),
        DeValue::Datetime(time) => time.to_string(),
        DeValue::Array(_) => "a list".into(),
        DeValue::Table(_) => "a table".into(),
    }
}

pub(super) const FLAG: Kind<bool> = Kind {
    word: "true or false",
    bounds: "",
    read: Read::Value(|kind, value| value.as_bool().ok_or_else(|| kind.mistyped(value))),
    show: |flag| json!(flag),
};

pub(super) const COUNT: Kind<u32> = Kind {
    word: "an integer",
    bounds: "0…4294967295",
    read: Read::Value(|kind, value| {
        let written = value.as_integer().ok_or_else(|| kind.mistyped(value))?;
        u32::from_str_radix(written.as_str(), written.radix()).map_err(|_| kind.out_of_bounds(value))
    }),
    show: |count| json!(count),
};

/// One of the words of an enum. `word` lists them.
pub(super) const fn choice<T: Serialize + DeserializeOwned>(word: &'static str) -> Kind<T> {
    let read = |kind: &Kind<T>, value: &DeValue<'_>| {
        let chosen = value.as_str().and_then(|word| serde_json::from_value(word.into()).ok());
        chosen.ok_or_else(|| kind.mistyped(value))
    };
    Kind { word, bounds: "", read: Read::Value(read), show: |choice| json!(choice) }
}

pub(super) const fn duration(bounds: &'static str) -> Kind<Duration> {
    let read = |kind: &Kind<_>, value: &DeValue<'_>| {
        quantity(kind, value, parse_duration, ["\"2s\"", "\"500ms\" or \"1m 30s\""])
    };
    Kind { word: "a duration", bounds, read: Read::Value(read), show: |duration| show_duration(*duration).into() }
}

pub(super) const fn size(bounds: &'static str) -> Kind<u64> {
    let read = |kind: &Kind<_>, value: &DeValue<'_>| {
        quantity(kind, value, parse_size, ["\"64MiB\"", "\"64MiB\" or \"1500kB\""])
    };
    Kind { word: "a size", bounds, read: Read::Value(read), show: |size| show_size(*size).into() }
}

/// Reads a number with a unit. The first example is for a number without one, the others are for any other text.
fn quantity<T: PartialOrd + Copy>(
    kind: &Kind<T>,
    value: &DeValue<'_>,
    parse: fn(&str) -> Option<T>,
    [example, examples]: [&str; 2],
) -> Result<T, ValueError> {
    let without_unit = match value {
        DeValue::String(text) => text.trim().parse::<f64>().is_ok().then(|| quote(text)),
        DeValue::Integer(_) | DeValue::Float(_) => Some(describe(value)),
        _ => None,
    };
    if let Some(number) = without_unit {
        return Err(format!("{number}: {} needs a unit, such as {example}", kind.word).into());
    }
    let text = value.as_str().ok_or_else(|| kind.mistyped(value))?;
    // The parser's own message repeats the value, which may contain a password.
    let quantity = parse(text).ok_or_else(|| format!("{} is not {}, such as {examples}", quote(text), kind.word))?;
    let (min, max) = kind.bounds.split_once('…').unwrap_or_default();
    if (parse(min)..=parse(max)).contains(&Some(quantity)) { Ok(quantity) } else { Err(kind.out_of_bounds(value)) }
}

pub(super) fn parse_duration(text: &str) -> Option<Duration> {
    humantime::parse_duration(text).ok()
}

pub(crate) fn show_duration(duration: Duration) -> String {
    humantime::format_duration(duration).to_string()
}

pub(super) fn parse_size(text: &str) -> Option<u64> {
    ByteSize::from_str(text).ok().map(|size| size.as_u64())
}

/// Bytes in the largest unit that needs no fraction, so that the text reads back as the same number.
pub(crate) fn show_size(bytes: u64) -> String {
    let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
    let unit = units.into_iter().find(|(shift, _)| bytes > 0 && bytes.trailing_zeros() >= *shift);
    unit.map_or_else(|| format!("{bytes}B"), |(shift, name)| format!("{}{name}", bytes >> shift))
}

pub(super) const STEP: Kind<Step> = Kind {
    word: "\"auto\", \"off\" or a duration",
    bounds: "100ms…1h",
    read: Read::Value(read_step),
    show: |step| match step {
        Step::Auto => "auto".into(),
        Step::Off => "off".into(),
        Step::Millis(ms) => show_duration(Duration::from_millis(ms.unsigned_abs())).into(),
    },
};

fn read_step(kind: &Kind<Step>, value: &DeValue<'_>) -> Result<Step, ValueError> {
    match value.as_str() {
        Some("auto") => return Ok(Step::Auto),
        Some("off") => return Ok(Step::Off),
        Some(text) if !text.contains(|c: char| c.is_ascii_digit()) => return Err(kind.mistyped(value)),
        _ => {}
    }
    let step = duration(kind.bounds).read(value)?;
    let millis = i64::try_from(step.as_millis()).ok().filter(|_| step.subsec_nanos() % 1_000_000 == 0);
    let text = value.as_str().unwrap_or_default();
    Ok(Step::Millis(millis.ok_or_else(|| format!("{} is not a whole number of milliseconds", quote(text)))?))
}

/// Most elements of a list. A longer one is a mistake.
const LIST_MAX: usize = 1024;
const AT_MOST: &str = "at most 1024";

pub(super) const HOSTS: Kind<Vec<String>> = Kind {
    word: "a list of host names",
    bounds: AT_MOST,
    read: Read::Value(|kind, value| list(kind, value, parse_host, "[\"n1\", \"n2\"]")),
    show: |hosts| json!(hosts),
};

pub(super) const PEERS: Kind<Vec<PeerEntry>> = Kind {
    word: "a list of addresses",
    bounds: AT_MOST,
    read: Read::Value(|kind, value| list(kind, value, parse_entry, "[\"n1:8080\", \"n2:8080\"]")),
    show: |peers| peers.iter().map(|peer| &*peer.entry).collect(),
};

/// Raft addresses of nodes.
pub(super) const RAFT: Kind<Vec<RaftAddress>> = Kind {
    word: "a list of addresses",
    bounds: AT_MOST,
    read: Read::Value(|kind, value| list(kind, value, parse_raft, "[\"n1:50051\", \"n2:50051\"]")),
    show: |addresses| addresses.iter().map(RaftAddress::as_str).collect(),
};

pub(super) const PATTERNS: Kind<Vec<String>> = Kind {
    word: "a list of key patterns",
    bounds: AT_MOST,
    read: Read::Value(|kind, value| list(kind, value, parse_pattern, "[\"user:*\", \"cart:*\"]")),
    show: |patterns| json!(patterns),
};

pub(super) const LIMITS: Kind<Vec<super::Limit>> = Kind {
    word: "a list of key patterns with rates",
    bounds: AT_MOST,
    read: Read::Value(|kind, value| list(kind, value, parse_limit, "[\"job:*=500\", \"stats:today=50\"]")),
    show: |limits| limits.iter().map(|limit| format!("{}={}", limit.pattern, limit.rate)).collect(),
};

/// Such as `500` or `500/s`.
pub(super) fn parse_rate(text: &str) -> Option<u64> {
    text.trim().trim_end_matches("/s").parse().ok()
}

fn parse_limit(text: &str) -> Result<super::Limit, String> {
    match text.rsplit_once('=').and_then(|(pattern, text)| Some((pattern, parse_rate(text).filter(|rate| *rate > 0)?)))
    {
        Some((pattern, rate)) => Ok(super::Limit { pattern: parse_pattern(pattern.trim_end())?, rate }),
        None => Err(format!(
            "{} must end with `=` and whole requests per second, at least 1 and without a comma, as in \"job:*=500\"",
            quote(text)
        )),
    }
}

/// Most bytes of a key pattern. It is the name of a row.
const PATTERN_MAX: usize = 256;

fn parse_pattern(text: &str) -> Result<String, String> {
    let problem = match text {
        _ if text.len() > PATTERN_MAX => &format!("is longer than {PATTERN_MAX} bytes; write `*` for a part of it"),
        _ if text.trim_matches('*').is_empty() => "has no fixed text; write a pattern such as \"cache:user:*\"",
        _ if text.trim() != text => "has white space at its start or end; remove it, or write `*` for it",
        _ if text.contains("**") => "has two stars in a row; one stands for any text, also with separators",
        _ if text.starts_with('^') || [".+", "\\d+", "\\w+", "]+"].iter().any(|sign| text.contains(sign)) => {
            "looks like a regular expression; write `*` for what varies, as in \"cache:user:*\""
        }
        _ => return parse_printable(text),
    };
    Err(format!("{} {problem}", quote(text)))
}

/// Reads a list of strings. Messages show the example, and not a text that may contain a password.
fn list<T>(
    kind: &Kind<Vec<T>>,
    value: &DeValue<'_>,
    parse: fn(&str) -> Result<T, String>,
    example: &str,
) -> Result<Vec<T>, ValueError> {
    if value.is_str() {
        return Err(format!("a list needs brackets: {example}").into());
    }
    let list = value.as_array().ok_or_else(|| kind.mistyped(value))?;
    if list.len() > LIST_MAX {
        return Err(format!("{} entries are too many, {AT_MOST}", list.len()).into());
    }
    let (mut values, mut errors) = (Vec::with_capacity(list.len()), Vec::new());
    for (index, element) in list.iter().enumerate() {
        let parsed = match element.get_ref() {
            DeValue::String(text) if has_several(text) => {
                Err(format!("there are several in one string; each needs its own quotes: {example}"))
            }
            DeValue::String(text) => parse(text),
            other => Err(format!("expected a string, got {}", describe(other))),
        };
        match parsed {
            Ok(value) => values.push(value),
            Err(message) => errors.push((index, element.span().start, message)),
        }
    }
    if errors.is_empty() { Ok(values) } else { Err(ValueError::Elements(errors)) }
}

/// Whether people wrote the whole list into this string, as other programs take it.
fn has_several(text: &str) -> bool {
    let parts: Vec<_> =
        text.split(|c: char| ",;".contains(c) || c.is_whitespace()).filter(|part| !part.is_empty()).collect();
    // `n1 :8080` is one address with a space too many, and `job:* = 500` and `job:*=1,000` are one limit each.
    let is_rest =
        |pair: &[&str]| pair[1].starts_with([':', '=']) || pair[0].contains('=') && parse_rate(pair[1]).is_some();
    !parts.windows(2).all(is_rest)
}

pub(super) const LISTEN: Kind<SocketAddr> = Kind::text("an address", parse_listen, |address| json!(address));

/// Text that people read.
pub(super) const NAME: Kind<String> = Kind::text("a text", parse_printable, |name| json!(name));

/// The base URL of a node. The URL type adds a slash, but the file may not have a path.
pub(super) const NODE_URL: Kind<Option<Url>> = Kind::text(
    "a URL",
    |text| unless_empty(text, parse_node_url),
    |url| url.as_ref().map_or("", Url::as_str).trim_end_matches('/').into(),
);

pub(super) const PUBLIC_URL: Kind<Option<Url>> =
    Kind::text("a URL", |text| unless_empty(text, parse_public_url), NODE_URL.show);

pub(super) const ADMIN_URL: Kind<Option<AdminUrl>> =
    Kind::text("a URL", |text| unless_empty(text, parse_admin_url), |url| url.as_ref().map_or("", |url| &url.0).into());

pub(super) const METRICS_URL: Kind<Option<AdminUrl>> =
    Kind::text("a URL", |text| unless_empty(text, parse_metrics_url), ADMIN_URL.show);

pub(super) const FILE: Kind<Option<PathBuf>> = Kind::text(
    "a path",
    |text| unless_empty(text, parse_path),
    |path| path.as_deref().map(Path::to_string_lossy).unwrap_or_default().into(),
);

pub(super) const SOCKET: Kind<Option<PathBuf>> = Kind::text("a path", parse_socket, FILE.show);

/// An `env_logger` filter.
pub(super) const FILTER: Kind<String> = Kind::text("a log filter", parse_filter, |filter| json!(filter));

/// Empty text means that the key is not set.
fn unless_empty<T>(text: &str, parse: fn(&str) -> Result<T, String>) -> Result<Option<T>, String> {
    if text.is_empty() { Ok(None) } else { parse(text).map(Some) }
}

fn parse_printable(text: &str) -> Result<String, String> {
    if text.contains(is_unsafe) {
        return Err(format!("{} has control or invisible characters in it", quote(text)));
    }
    Ok(text.to_owned())
}

/// Refuses what only a shell or a browser would understand. Otherwise, the daemon would create a folder with such a name.
fn parse_path(text: &str) -> Result<PathBuf, String> {
    let text = parse_printable(text)?;
    if text.trim() != text {
        return Err(format!("{} has white space at its start or end", quote(&text)));
    }
    if text.contains("://") {
        return Err(format!("{} is a URL; write the path alone, such as \"/var/lib/keyviz-fanout\"", quote(&text)));
    }
    if text.starts_with('$') || (text.starts_with('~') && !Path::new(&text).starts_with("~")) {
        return Err(format!("{} begins with what only a shell replaces; write the whole path", quote(&text)));
    }
    Ok(text.into())
}

/// Most bytes of a socket's path. The system's limit is 108, with a zero at the end.
pub(crate) const SOCKET_PATH_MAX: usize = 107;

fn parse_socket(text: &str) -> Result<Option<PathBuf>, String> {
    if text.len() > SOCKET_PATH_MAX {
        return Err(format!("a path of {} bytes is too long for a socket, at most {SOCKET_PATH_MAX}", text.len()));
    }
    unless_empty(text, parse_path)
}

const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];

/// Checks a filter with the parser of `env_logger`. That parser accepts an empty filter, which logs nothing, and takes
/// a misspelt level for the name of a module, so we check for both.
pub(crate) fn parse_filter(text: &str) -> Result<String, String> {
    if text.trim().is_empty() {
        return Err("is empty; write a filter such as \"info\", or \"off\" to log nothing".into());
    }
    // The parser's own message repeats the value, which may contain a password.
    if env_filter::Builder::new().try_parse(text).is_err() {
        return Err(format!("{} is not a log filter, such as \"info\" or \"warn,keyviz_fanout=debug\"", quote(text)));
    }
    let is_level_or_module = |word: &&str| {
        let is_module = word.contains('=') || word.contains("::") || word.starts_with("keyviz_fanout");
        word.is_empty() || is_module || LEVELS.iter().any(|level| word.eq_ignore_ascii_case(level))
    };
    let mut directives = text.split('/').next().unwrap_or_default().split(',').map(str::trim);
    let Some(word) = directives.find(|word| !is_level_or_module(word)) else { return Ok(text.to_owned()) };
    let hint = most_similar(&word.to_ascii_lowercase(), LEVELS, |level| level).map_or_else(
        || format!("write one of {}, or what a module is to log as in \"info,module=debug\"", LEVELS.join(", ")),
        |level| format!("did you mean \"{level}\"?"),
    );
    Err(format!("{} is not a level; {hint}", quote(word)))
}
