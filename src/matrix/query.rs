//! The query parameters of the matrix and of the hot keys: those of a caller, and those that are sent to nodes.

use std::{fmt, str::FromStr};

use url::form_urlencoded;

use super::{Series, UnknownSeries};
use crate::{elastickv::RAW_KEYS, times::HOUR_MS};

/// Maximum number of rows in an answer, of this daemon and of all nodes.
pub const MAX_ROWS: usize = 1024;

/// The path of the matrix, on this daemon and on all nodes.
pub const MATRIX_PATH: &str = "/admin/api/v1/keyviz/matrix";

/// A caller's query for the matrix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct MatrixQuery {
    /// What to count.
    pub series: Series,
    /// Start of the range, Unix milliseconds, inclusive. `None`: no limit.
    pub from_unix_ms: Option<i64>,
    /// End of the range, Unix milliseconds, exclusive. `None`: no limit.
    pub to_unix_ms: Option<i64>,
    /// Maximum number of rows, from 1 to [`MAX_ROWS`], or `usize::MAX` for all.
    pub rows: usize,
    /// Whether it is an error if a node does not answer.
    pub require_all: bool,
    /// Whether the answer has the Raft group and term of each cell.
    pub identity: bool,
    /// Whether each row is a user key instead of a key range. Only the history has them.
    pub by_key: bool,
}

impl Default for MatrixQuery {
    fn default() -> Self {
        Self {
            series: Series::default(),
            from_unix_ms: None,
            to_unix_ms: None,
            rows: MAX_ROWS,
            require_all: false,
            identity: true,
            by_key: false,
        }
    }
}

/// How many rows an answer by pattern has by default. So many fit on a screen.
const PATTERN_ROWS: usize = 30;

/// What the rows of a matrix are. [`MatrixQuery`] was released with `by_key`, which is true for keys and for patterns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum By {
    Range,
    Key,
    Pattern,
}

/// A query parameter has an invalid value. The message names the parameter and the valid values.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidQuery(pub(crate) String);

impl MatrixQuery {
    /// Parses the query string of a URL. An empty value means the default. If a parameter comes twice, the first one is
    /// used, as on a node. Unknown parameters are ignored.
    pub fn parse(query: &str) -> Result<Self, InvalidQuery> {
        let first = |name: &str| first(query, name);
        let parsed = Self {
            series: series(query)?,
            from_unix_ms: time("from_unix_ms", first("from_unix_ms"))?,
            to_unix_ms: time("to_unix_ms", first("to_unix_ms"))?,
            rows: row_limit(first("rows").as_deref())?,
            require_all: is_second("require", ["any", "all"], first("require").as_deref())?,
            identity: !is_second("identity", ["true", "false"], first("identity").as_deref())?,
            by_key: is_second("by", ["range", "key"], first("by").as_deref())?,
        };
        if parsed.by_key && parsed.series != Series::Writes {
            return Err(InvalidQuery("by=key needs series=writes: nodes count only the keys of writes".into()));
        }
        match (parsed.from_unix_ms, parsed.to_unix_ms) {
            (Some(from), Some(to)) if from > to => {
                Err(InvalidQuery(format!("from_unix_ms {from} is after to_unix_ms {to}")))
            }
            _ => Ok(parsed),
        }
    }

    /// Like [`MatrixQuery::parse`], but `by` can also be `pattern`.
    pub(crate) fn parse_by(query: &str) -> Result<(Self, By), InvalidQuery> {
        let by = match first(query, "by").as_deref() {
            None | Some("range") => return Ok((Self::parse(query)?, By::Range)),
            Some("key") => return Ok((Self::parse(query)?, By::Key)),
            Some("pattern") => By::Pattern,
            Some(_) => return Err(InvalidQuery("by must be range, key or pattern".into())),
        };
        let parsed = Self::parse(&format!("by=&{query}"))?;
        if parsed.series != Series::Writes {
            return Err(InvalidQuery("by=pattern needs series=writes: nodes count only the keys of writes".into()));
        }
        let rows = if first(query, "rows").is_some() { parsed.rows.min(MAX_ROWS) } else { PATTERN_ROWS };
        Ok((Self { rows, by_key: true, ..parsed }, by))
    }

    /// The same query for one node, with the caller's number of rows and time range.
    pub fn as_asked(&self) -> NodeQuery {
        NodeQuery {
            series: self.series,
            from_unix_ms: self.from_unix_ms,
            to_unix_ms: self.to_unix_ms,
            rows: self.rows.min(MAX_ROWS),
        }
    }
}

/// The nodes that a caller selects with `node=`, by name or id. Empty: all nodes.
pub fn selected_nodes(query: &str) -> Vec<String> {
    all(query, "node")
}

/// All parameters with this name that are not empty.
pub(crate) fn all(query: &str, name: &str) -> Vec<String> {
    let values = form_urlencoded::parse(query.as_bytes()).filter(|(key, value)| key == name && !value.is_empty());
    values.map(|(_, value)| value.into_owned()).collect()
}

/// The first parameter with this name. `None` if it is empty.
pub(crate) fn first(query: &str, name: &str) -> Option<String> {
    let value = form_urlencoded::parse(query.as_bytes()).find(|(key, _)| key == name)?.1;
    (!value.is_empty()).then(|| value.into_owned())
}

pub(crate) fn series(query: &str) -> Result<Series, InvalidQuery> {
    let name = first(query, "series");
    name.map_or(Ok(Series::default()), |name| name.parse())
        .map_err(|error: UnknownSeries| InvalidQuery(error.to_string()))
}

/// Numbers that are out of range mean the maximum.
fn row_limit(text: Option<&str>) -> Result<usize, InvalidQuery> {
    let Some(text) = text else { return Ok(MAX_ROWS) };
    if text == "all" {
        return Ok(usize::MAX);
    }
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(InvalidQuery("rows must be an integer".into()));
    }
    Ok(text.parse().ok().filter(|rows| (1..=MAX_ROWS).contains(rows)).unwrap_or(MAX_ROWS))
}

pub(crate) fn time(name: &str, text: Option<String>) -> Result<Option<i64>, InvalidQuery> {
    let ms = text.map(|text| text.parse()).transpose();
    let ms = ms.map_err(|_| InvalidQuery(format!("{name} must be an integer (unix milliseconds)")))?;
    Ok(ms.filter(|&ms| ms != 0))
}

/// Whether `text` is the second of two allowed words. The first one is the default.
fn is_second(name: &str, [default, other]: [&str; 2], text: Option<&str>) -> Result<bool, InvalidQuery> {
    match text {
        None => Ok(false),
        Some(text) if text == default => Ok(false),
        Some(text) if text == other => Ok(true),
        Some(_) => Err(InvalidQuery(format!("{name} must be {default} or {other}"))),
    }
}

/// A query for one node. It has only values that were parsed, so no other text of the caller's query is sent to the
/// node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeQuery {
    /// What to count.
    pub series: Series,
    /// Start of the range, Unix milliseconds, inclusive. `None`: no limit.
    pub from_unix_ms: Option<i64>,
    /// End of the range, Unix milliseconds, exclusive. `None`: no limit.
    pub to_unix_ms: Option<i64>,
    /// Maximum number of rows.
    pub rows: usize,
}

/// How much the range is extended on both sides for a node whose step is not known yet.
const UNKNOWN_STEP_MARGIN_MS: i64 = HOUR_MS;

impl NodeQuery {
    /// A question that costs a node almost nothing: one row, and a time range of one millisecond in 1970.
    pub(crate) const SMALL: Self = Self { series: Series::Writes, from_unix_ms: Some(1), to_unix_ms: Some(2), rows: 1 };

    /// All columns, but only one row.
    pub(crate) const ONE_ROW: Self = Self { series: Series::Writes, from_unix_ms: None, to_unix_ms: None, rows: 1 };

    /// Extends the time range, so that the first and the last merged column have complete data.
    ///
    /// A merged column can contain windows that end a little outside the range. So the range is extended by three of
    /// the node's own steps on both sides, and at the start by at least one merged column.
    #[must_use]
    pub(crate) fn widened(self, own_step_ms: Option<i64>, merge_step_ms: Option<i64>) -> Self {
        let (before, after) = match own_step_ms {
            Some(own) => {
                let three = own.saturating_mul(3);
                (three.max(merge_step_ms.unwrap_or(0).saturating_add(own)), three)
            }
            None => (merge_step_ms.unwrap_or(0).saturating_add(UNKNOWN_STEP_MARGIN_MS), UNKNOWN_STEP_MARGIN_MS),
        };
        Self {
            // For nodes, 0 means no limit. A negative start has the same effect.
            from_unix_ms: self.from_unix_ms.map(|from| from.saturating_sub(before)).filter(|&from| from > 0),
            to_unix_ms: self.to_unix_ms.map(|to| to.saturating_add(after)).map(|to| if to == 0 { 1 } else { to }),
            ..self
        }
    }
}

impl fmt::Display for NodeQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "series={}&rows={}", self.series, self.rows)?;
        if let Some(from) = self.from_unix_ms {
            write!(f, "&from_unix_ms={from}")?;
        }
        if let Some(to) = self.to_unix_ms {
            write!(f, "&to_unix_ms={to}")?;
        }
        Ok(())
    }
}

/// Maximum number of keys in an answer, of this daemon and of all nodes.
const MAX_HOT_KEYS: usize = 256;

/// The default number of keys in an answer. Nodes have the same.
const DEFAULT_HOT_KEYS: usize = 20;

/// A row of the matrix that stands for one route, or for a part of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowName {
    /// The route.
    pub route_id: u64,
    /// The protocol of the keys, such as `redis`.
    pub label: Option<String>,
    /// The number of the sub-range in the route.
    pub sub_bucket: Option<u32>,
}

/// A caller's query for hot keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HotKeysQuery {
    /// The row whose keys are wanted.
    pub row: RowName,
    /// Maximum number of keys, from 1 to 256.
    pub top: usize,
    /// The start and the end of a time range, Unix milliseconds. `None`: the newest window of each node. Other times need
    /// the history.
    pub times: Option<(Option<i64>, Option<i64>)>,
}

/// Why a query can't be answered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidHotKeysQuery {
    /// A parameter has an invalid value.
    #[error(transparent)]
    Invalid(#[from] InvalidQuery),
    /// The row stands for several routes.
    #[error("{0} stands for several routes, and nodes count keys only for single ones")]
    Virtual(String),
}

impl HotKeysQuery {
    /// Parses the query string of a URL. An empty value means the default, and unknown parameters are ignored.
    pub fn parse(query: &str) -> Result<Self, InvalidHotKeysQuery> {
        let first = |name| first(query, name);
        if first("series").is_some_and(|series| series != Series::Writes.as_str()) {
            return Err(invalid("series must be writes: nodes count only the keys of writes"));
        }
        let times = (time("from_unix_ms", first("from_unix_ms"))?, time("to_unix_ms", first("to_unix_ms"))?);
        let row = match first("bucket_id") {
            Some(id) if id.starts_with("virtual:") => return Err(InvalidHotKeysQuery::Virtual(id)),
            Some(id) => id.parse()?,
            None => RowName {
                route_id: number("route_id", first("route_id"))?.ok_or_else(|| invalid("route_id is missing"))?,
                label: first("label").map(|label| checked_label(&label)).transpose()?,
                sub_bucket: number("sub_bucket", first("sub_bucket"))?,
            },
        };
        match number("top", first("top"))? {
            Some(0) => Err(invalid("top must be at least 1")),
            top => Ok(Self {
                row,
                top: top.unwrap_or(DEFAULT_HOT_KEYS).min(MAX_HOT_KEYS),
                times: Some(times).filter(|times| *times != (None, None)),
            }),
        }
    }

    /// The hottest keys of a route, now.
    pub(crate) fn of_route(route_id: u64) -> Self {
        Self { row: RowName { route_id, label: None, sub_bucket: None }, top: DEFAULT_HOT_KEYS, times: None }
    }

    /// The query for a node whose answer is merged.
    pub(crate) fn for_each_node(&self) -> String {
        let row = RowName { sub_bucket: None, ..self.row.clone() };
        Self { row, top: MAX_HOT_KEYS, times: None }.as_asked()
    }

    /// The same query for a node whose answer is passed on.
    pub(crate) fn as_asked(&self) -> String {
        let Self { row: RowName { route_id, label, sub_bucket }, top, .. } = self;
        let label = label.as_ref().map_or_else(String::new, |label| format!("&label={label}"));
        let sub_bucket = sub_bucket.map_or_else(String::new, |number| format!("&sub_bucket={number}"));
        format!("route_id={route_id}{label}{sub_bucket}&series=writes&top={top}")
    }
}

impl RowName {
    /// Whether the row counts only the stored keys in its range. Rows of Redis and of the other adapters don't: all their
    /// traffic is in one sub-range, whatever the keys are.
    pub(crate) fn counts_its_range(&self) -> bool {
        self.sub_bucket.is_some() && self.label.as_deref().is_none_or(|label| label == RAW_KEYS)
    }
}

impl FromStr for RowName {
    type Err = InvalidQuery;

    /// Parses a `bucket_id`, such as `route:2:redis#3`.
    fn from_str(bucket_id: &str) -> Result<Self, InvalidQuery> {
        let parse = || {
            let name = bucket_id.strip_prefix("route:")?;
            let (name, sub_bucket) = name.split_once('#').map_or((name, None), |(name, number)| (name, Some(number)));
            let (route_id, label) = name.split_once(':').map_or((name, None), |(id, label)| (id, Some(label)));
            Some(Self {
                route_id: route_id.parse().ok()?,
                label: label.map(checked_label).transpose().ok()?,
                sub_bucket: sub_bucket.map(str::parse).transpose().ok()?,
            })
        };
        let message = || "bucket_id must be that of a row of the matrix, such as route:2:redis".to_owned();
        parse().ok_or_else(|| InvalidQuery(message()))
    }
}

impl fmt::Display for RowName {
    /// The row's `bucket_id`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "route:{}", self.route_id)?;
        self.label.iter().try_for_each(|label| write!(f, ":{label}"))?;
        self.sub_bucket.iter().try_for_each(|number| write!(f, "#{number}"))
    }
}

fn invalid(message: &str) -> InvalidHotKeysQuery {
    InvalidQuery(message.to_owned()).into()
}

/// Nodes know which labels exist. But the text becomes a part of URLs.
fn checked_label(label: &str) -> Result<String, InvalidQuery> {
    let is_word = (1..=32).contains(&label.len()) && label.bytes().all(|byte| byte.is_ascii_alphanumeric());
    is_word.then(|| label.to_owned()).ok_or_else(|| InvalidQuery("label must be one word, such as redis".to_owned()))
}

fn number<N: FromStr>(name: &str, text: Option<String>) -> Result<Option<N>, InvalidQuery> {
    let number = text.map(|text| text.parse()).transpose();
    number.map_err(|_| InvalidQuery(format!("{name} must be a whole number")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_and_empty_parameters_mean_the_defaults() {
        assert_eq!(MatrixQuery::parse("").unwrap(), MatrixQuery::default());
        let empty = "series=&from_unix_ms=&to_unix_ms=0&rows=&require=&identity=&unknown=1";
        assert_eq!(MatrixQuery::parse(empty).unwrap(), MatrixQuery::default());
    }

    #[test]
    fn rows_out_of_range_mean_the_maximum() {
        let within = [("1024", 1024), ("1", 1), ("%2B7", 7), ("007", 7)];
        let out = ["0", "-0", "-1", "1025", "99999999999999999999999", "-99999999999999999999999"];
        for (text, rows) in out.into_iter().map(|text| (text, 1024)).chain(within) {
            assert_eq!(MatrixQuery::parse(&format!("rows={text}")).unwrap().rows, rows, "{text}");
        }
    }

    #[test]
    fn errors_name_the_parameter() {
        let bad = [
            ("series=nope", "series must be one of: reads, writes, read_bytes, write_bytes"),
            ("from_unix_ms=x", "from_unix_ms must be an integer (unix milliseconds)"),
            ("to_unix_ms=1.5", "to_unix_ms must be an integer (unix milliseconds)"),
            ("rows=abc", "rows must be an integer"),
            ("rows=99999999999999999999.", "rows must be an integer"),
            ("require=some", "require must be any or all"),
            ("identity=yes", "identity must be true or false"),
            ("from_unix_ms=2&to_unix_ms=1", "from_unix_ms 2 is after to_unix_ms 1"),
        ];
        for (query, message) in bad {
            assert_eq!(MatrixQuery::parse(query).unwrap_err().to_string(), message);
        }
    }

    #[test]
    fn the_range_is_extended_by_three_steps_or_an_hour() {
        let query = MatrixQuery::parse("from_unix_ms=10000000&to_unix_ms=20000000").unwrap().as_asked();
        let bounds = |query: NodeQuery| (query.from_unix_ms.unwrap(), query.to_unix_ms.unwrap());
        assert_eq!(bounds(query.widened(Some(10_000), Some(10_000))), (9_970_000, 20_030_000));
        assert_eq!(bounds(query.widened(None, None)), (6_400_000, 23_600_000));
        assert_eq!(bounds(query.widened(None, Some(60_000))), (6_340_000, 23_600_000));
        assert_eq!(bounds(query.widened(Some(10_000), Some(60_000))), (9_930_000, 20_030_000));
    }

    #[test]
    fn a_start_before_1970_is_left_out() {
        let query = MatrixQuery::parse("from_unix_ms=5&to_unix_ms=-3600000").err();
        assert!(query.is_some());
        let query = MatrixQuery::parse("from_unix_ms=5").unwrap().as_asked();
        assert_eq!(query.widened(None, None).to_string(), "series=writes&rows=1024");
    }

    #[test]
    fn nodes_get_only_parsed_values() {
        let query = MatrixQuery::parse("series=reads&rows=5&from_unix_ms=7&evil=%26x&identity=false").unwrap();
        assert_eq!(query.as_asked().to_string(), "series=reads&rows=5&from_unix_ms=7");
    }

    fn parse_hot_keys(query: &str) -> Result<HotKeysQuery, String> {
        HotKeysQuery::parse(query).map_err(|error| error.to_string())
    }

    #[test]
    fn a_bucket_id_stands_for_the_three_names() {
        for (id, names) in [
            ("route:2", "route_id=2"),
            ("route:2:redis", "route_id=2&label=redis"),
            ("route:2%233", "route_id=2&sub_bucket=3&label="),
            ("route:18446744073709551615:rawkv%230", "label=rawkv&sub_bucket=0&route_id=18446744073709551615"),
        ] {
            let query = parse_hot_keys(&format!("bucket_id={id}")).unwrap();
            assert_eq!(parse_hot_keys(names).unwrap(), query);
            assert_eq!(query.row.to_string(), id.replace("%23", "#"));
        }
    }

    #[test]
    fn nodes_are_asked_for_all_keys_of_the_route() {
        let query = parse_hot_keys("bucket_id=route:2:redis%233&top=5&evil=%26x").unwrap();
        assert_eq!(query.for_each_node(), "route_id=2&label=redis&series=writes&top=256");
        assert_eq!(query.as_asked(), "route_id=2&label=redis&sub_bucket=3&series=writes&top=5");
        assert_eq!(
            (parse_hot_keys("route_id=1").unwrap().top, parse_hot_keys("route_id=1&top=999").unwrap().top),
            (20, 256)
        );
    }

    #[test]
    fn errors_about_hot_keys_name_the_parameter() {
        for (query, message) in [
            ("", "route_id is missing"),
            ("route_id=x", "route_id must be a whole number"),
            ("route_id=1&sub_bucket=-1", "sub_bucket must be a whole number"),
            ("route_id=1&label=a%26b", "label must be one word, such as redis"),
            ("route_id=1&top=0", "top must be at least 1"),
            ("route_id=1&series=reads", "series must be writes: nodes count only the keys of writes"),
            ("bucket_id=route:x", "bucket_id must be that of a row of the matrix, such as route:2:redis"),
            ("bucket_id=virtual:7", "virtual:7 stands for several routes, and nodes count keys only for single ones"),
        ] {
            assert_eq!(parse_hot_keys(query).unwrap_err(), message);
        }
        assert_eq!(parse_hot_keys("route_id=1&from_unix_ms=5").unwrap().times, Some((Some(5), None)));
    }
}
