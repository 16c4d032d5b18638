//! Turns the text of a file into a checked configuration. It goes on after a mistake, so that `check` can report all of
//! them.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    ffi::OsString,
    fmt, mem, str,
};

use serde::{Serialize, Serializer};
use toml::{
    Spanned,
    de::{DeTable, DeValue, Error},
};

use super::{
    Additions, Adjusted, Config, KEYS, Key, Problem,
    keys::tables,
    kind::{ValueError, describe, parse_filter},
    patterns,
    problem::{Lines, Place, most_similar, printable},
    rules,
    secret::is_key,
};

/// A configuration and where each of its values is from.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Loaded {
    /// The checked values.
    pub config: Config,
    /// The checked values of keys that [`Config`] has no field for.
    pub(crate) additions: Additions,
    /// Every key of [`KEYS`].
    pub origins: BTreeMap<&'static str, Origin>,
    /// Where the values of the keys in the file are.
    pub(super) places: BTreeMap<&'static str, Place>,
    /// What has no effect in the file, and what to do about it. In the order of the file.
    pub(crate) warnings: Vec<Problem>,
    /// The values that are neither those of the file nor the usual defaults.
    pub(crate) adjusted: Vec<Adjusted>,
    /// [`Surroundings::has_nodes`].
    pub(super) has_nodes: bool,
}

/// What decides about a configuration besides the text of its file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Surroundings {
    /// The value of `RUST_LOG`.
    pub(crate) rust_log: Option<String>,
    /// Whether a program that embeds this crate brings a node or its own list of peers, so that the file need not name one.
    pub(crate) has_nodes: bool,
}

impl Surroundings {
    /// `env` returns an environment variable.
    pub(crate) fn of_daemon(env: &impl Fn(&str) -> Option<OsString>) -> Self {
        Self { rust_log: env("RUST_LOG").and_then(|value| value.into_string().ok()), has_nodes: false }
    }
}

impl Loaded {
    /// A problem with a key that only shows when its value is used.
    pub fn problem(&self, key: &str, message: impl Into<String>) -> Problem {
        Problem::at(self.places.get(key).copied().unwrap_or(Place::START), key, message)
    }
}

impl From<Config> for Loaded {
    /// Takes a configuration that was made in code. Does not check whether its values fit together.
    fn from(config: Config) -> Self {
        let loaded = Self { config, ..Self::default() };
        let origin = |key: &Key| if key.show(&loaded) == key.default_value() { Origin::Default } else { Origin::Code };
        let origins = KEYS.iter().map(|key| (key.name, origin(key))).collect();
        Self { origins, ..loaded }
    }
}

/// Where a value is from, written as `file:7`, `default`, `env` or `code`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The file, with the line of the value.
    File(usize),
    /// Not in the file.
    Default,
    /// An environment variable, which overrides the file.
    Env,
    /// The program that made the configuration in code.
    Code,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(line) => write!(f, "file:{line}"),
            Self::Default => f.write_str("default"),
            Self::Env => f.write_str("env"),
            Self::Code => f.write_str("code"),
        }
    }
}

impl Serialize for Origin {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Checks the text of a file and adds the defaults. `rust_log` is the value of `RUST_LOG`; it overrides `log.level` if
/// it is a valid filter. The error has all problems, in the order of the file.
pub fn load(text: &str, rust_log: Option<&str>) -> Result<Loaded, Vec<Problem>> {
    load_in(text, &Surroundings { rust_log: rust_log.map(Into::into), has_nodes: false })
}

fn load_in(text: &str, surroundings: &Surroundings) -> Result<Loaded, Vec<Problem>> {
    let Parsed { mut loaded, doubtful, mut problems } = parse(text);
    // A file without any key was most likely cut off, and must not take all peers away.
    loaded.has_nodes = surroundings.has_nodes && !loaded.places.is_empty();
    rules::adapt_defaults(&mut loaded);
    problems.extend(rules::check(&loaded, &doubtful));
    if !problems.is_empty() {
        problems.sort_by_key(|problem| (problem.line, problem.column));
        return Err(problems);
    }
    loaded.warnings.extend(patterns::doubts(&loaded));
    loaded.warnings.sort_by_key(|warning| warning.line);
    let origin = |key| loaded.places.get(key).map_or(Origin::Default, |place| Origin::File(place.line));
    loaded.origins = KEYS.iter().map(|key| (key.name, origin(key.name))).collect();
    if let Some(filter) = surroundings.rust_log.as_ref().and_then(|filter| parse_filter(filter).ok()) {
        let configured = mem::replace(&mut loaded.config.log.level, filter.clone());
        if configured != filter {
            loaded.adjusted.push(Adjusted::overruled("log.level", configured, filter, "$RUST_LOG overrides the file"));
        }
        loaded.origins.insert("log.level", Origin::Env);
    }
    Ok(loaded)
}

/// [`load`] for bytes that may not be UTF-8.
pub(super) fn load_bytes(bytes: &[u8], surroundings: &Surroundings) -> Result<Loaded, Vec<Problem>> {
    let text = str::from_utf8(bytes).map_err(|error| {
        let (valid, rest) = bytes.split_at(error.valid_up_to());
        let valid = String::from_utf8_lossy(valid);
        let place = Lines::new(valid.trim_start_matches('\u{feff}')).place(valid.len());
        vec![Problem::at(place, "", format!("byte 0x{:02x} is not UTF-8; save the file as UTF-8", rest[0]))]
    })?;
    load_in(text, surroundings)
}

/// What can be read of a configuration file's text. A key with a mistake has its default. `server.control_socket` is found even
/// if the file has mistakes elsewhere: `keyviz-fanout status`, which explains those mistakes, needs it.
pub(crate) fn readable_part(text: &str) -> Config {
    let mut config = parse(text).loaded.config;
    // After a syntax error the parser may miss the line with the key, so we also try that line alone.
    let alone = |line: &str| {
        let line = line.trim_start().trim_start_matches("server.");
        let text = line.starts_with("control_socket").then(|| format!("server.{line}"))?;
        parse(&text).loaded.config.server.control_socket
    };
    let socket = &mut config.server.control_socket;
    *socket = socket.take().or_else(|| text.lines().find_map(alone));
    config
}

/// The result of [`parse`].
#[derive(Default)]
pub(super) struct Parsed {
    /// The defaults, with every value of the text that could be read, and without origins.
    pub(super) loaded: Loaded,
    /// Keys whose value in `loaded` may not be the intended one, because the text has a mistake there.
    doubtful: BTreeSet<&'static str>,
    /// In no order.
    pub(super) problems: Vec<Problem>,
}

/// Most lines that are neither empty nor a comment. All keys together, with the longest lists, need half of this. For a file
/// of many short tables, the parser takes a hundred times the memory that the file has.
const USED_LINES_MAX: usize = 10_000;

/// Reads a text as TOML and checks the value of each key.
pub(super) fn parse(text: &str) -> Parsed {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let is_used = |line: &&str| !matches!(line.trim_start().chars().next(), None | Some('#'));
    let used = text.lines().filter(is_used).count();
    if used > USED_LINES_MAX {
        let message = format!("{used} lines are too many for a configuration; is this another file?");
        let doubtful = KEYS.iter().map(|key| key.name).collect();
        return Parsed { doubtful, problems: vec![Problem::at(Place::START, "", message)], ..Parsed::default() };
    }
    let (document, errors) = DeTable::parse_recoverable(text);
    let mut reader = Reader::new(text, &errors);
    for (name, value) in document.get_ref() {
        reader.table(name, value);
    }
    reader.finish()
}

type Name<'t> = Spanned<Cow<'t, str>>;
type Value<'t> = Spanned<DeValue<'t>>;

struct Reader<'t> {
    lines: Lines<'t>,
    /// Messages about the syntax that are not reported yet, by byte offset. The parser does not say in which key an error
    /// is, and one mistake often causes errors on many lines after it.
    errors: BTreeMap<usize, String>,
    /// All lines with such an error. The parser's value for a key there is only a guess.
    wrong_lines: BTreeSet<usize>,
    /// A table header has an error. The parser then puts the keys after it into another table.
    has_wrong_header: bool,
    parsed: Parsed,
}

impl<'t> Reader<'t> {
    fn new(text: &'t str, errors: &[Error]) -> Self {
        let lines = Lines::new(text);
        let mut messages = BTreeMap::new();
        for error in errors {
            let offset = error.span().map_or(text.len(), |span| span.start);
            messages.entry(offset).or_insert_with(|| syntax_message(text, error));
        }
        let wrong_lines: BTreeSet<_> = messages.keys().map(|&offset| lines.place(offset).line).collect();
        let has_wrong_header = wrong_lines.iter().any(|&line| lines.text_from(line).trim_start().starts_with('['));
        Self { lines, errors: messages, wrong_lines, has_wrong_header, parsed: Parsed::default() }
    }

    fn table(&mut self, name: &Name<'_>, value: &Value<'_>) {
        let table = name.get_ref().as_ref();
        let keys = tables().find(|(known, _)| *known == table).map(|(_, keys)| keys);
        match (value.get_ref(), keys) {
            (DeValue::Table(entries), Some(_)) => {
                for (key, value) in entries {
                    self.entry(table, key, value);
                }
            }
            (DeValue::Table(_), None) => self.unknown(table, name, value),
            _ if self.report_syntax_error(table, name, value) => {}
            (other, Some(keys)) => {
                self.parsed.doubtful.extend(keys.iter().map(|key| key.name));
                self.report(value.span().start, table, format!("expected a table, got {}", describe(other)));
            }
            (_, None) => self.unknown(table, name, value),
        }
    }

    fn entry(&mut self, table: &str, name: &Name<'_>, value: &Value<'_>) {
        let path = format!("{table}.{}", name.get_ref());
        let key = KEYS.iter().find(|key| key.name == path);
        if let Some(key) = key {
            self.parsed.loaded.places.insert(key.name, self.lines.place(value.span().start));
        }
        if self.report_syntax_error(&path, name, value) {
            self.parsed.doubtful.extend(key.map(|key| key.name));
            return;
        }
        if let Some((_, instead)) = RETIRED.iter().find(|(name, _)| *name == path) {
            let message = format!("has no effect, because {instead}; delete this line");
            self.parsed.loaded.warnings.push(Problem::at(self.lines.place(name.span().start), path, message));
            return;
        }
        let Some(key) = key else { return self.unknown(&path, name, value) };
        let read =
            refuse_keys(key, value.get_ref()).and_then(|()| (key.read)(&mut self.parsed.loaded, value.get_ref()));
        let Err(error) = read else { return };
        self.parsed.doubtful.insert(key.name);
        match error {
            ValueError::Whole(message) => self.report(value.span().start, key.name, message),
            ValueError::Elements(elements) => {
                for (index, offset, message) in elements {
                    self.report(offset, &format!("{}[{index}]", key.name), message);
                }
            }
        }
    }

    /// Reports the first syntax error inside an entry, which caused the others, under the entry's name. Returns whether its
    /// lines have any syntax error.
    fn report_syntax_error(&mut self, path: &str, name: &Name<'_>, value: &Value<'_>) -> bool {
        let (start, end) = (name.span().start, value.span().end.max(name.span().end));
        let first = self.errors.extract_if(start..=end, |_, _| true).reduce(|first, _| first);
        if let Some((offset, message)) = first {
            self.report(offset, path, message);
        }
        let lines = self.lines.place(start).line..=self.lines.place(end).line;
        self.wrong_lines.range(lines).next().is_some()
    }

    fn unknown(&mut self, path: &str, name: &Name<'_>, value: &Value<'_>) {
        // After a wrong table header, keys are in another table. So this one may be a known key.
        if self.has_wrong_header {
            return;
        }
        let (message, meant) = suggest(path, value.get_ref().is_table());
        self.parsed.doubtful.extend(meant);
        self.report(name.span().start, path, message);
    }

    fn report(&mut self, offset: usize, key: &str, message: String) {
        self.parsed.problems.push(Problem::at(self.lines.place(offset), printable(key), message));
    }

    fn finish(self) -> Parsed {
        let Self { lines, errors, wrong_lines, mut parsed, .. } = self;
        if !wrong_lines.is_empty() {
            // The parser may have skipped a key.
            let skipped = KEYS.iter().map(|key| key.name).filter(|key| !parsed.loaded.places.contains_key(key));
            parsed.doubtful.extend(skipped);
        }
        // The errors that belong to no key, one for each line.
        let mut rest: Vec<_> = errors.into_iter().map(|(offset, message)| (lines.place(offset), message)).collect();
        rest.dedup_by_key(|(place, _)| place.line);
        parsed.problems.extend(rest.into_iter().map(|(place, message)| Problem::at(place, "", message)));
        parsed
    }
}

/// Some keys accept almost any text, and their values are shown. So none may be a signing key or a private key.
fn refuse_keys(key: &Key, value: &DeValue<'_>) -> Result<(), ValueError> {
    let is_secret = |value: &DeValue<'_>| value.as_str().is_some_and(is_key);
    let in_list = value.as_array().is_some_and(|list| list.iter().any(|element| is_secret(element.get_ref())));
    if !is_secret(value) && !in_list {
        return Ok(());
    }
    let help = if key.name.ends_with("_file") { "save it in a file, and write its path here" } else { "remove it" };
    Err(format!("is the content of a key, a token or a certificate; {help}").into())
}

/// How far from an error a no-break space can be its cause, bytes. The parser stops at the start of such a value.
const NEAR: usize = 16;

/// The parser's message, in plainer words where it speaks of its grammar. The error's `Display` is of no use: it quotes
/// the line, which may contain a password.
fn syntax_message(text: &str, error: &Error) -> String {
    let span = error.span().unwrap_or(text.len()..text.len());
    let quoted = "text must stand in quotes";
    let message = match error.message() {
        "duplicate key" => format!("duplicate key `{}`", printable(text.get(span.clone()).unwrap_or_default())),
        "string values must be quoted, expected literal string" if span.is_empty() => "no value after the =".into(),
        "string values must be quoted, expected literal string" => quoted.into(),
        message => match message.strip_suffix(", expected nothing") {
            Some(message) => format!("{message}; {quoted}"),
            None => message.into(),
        },
    };
    let [start, end] = [span.start.saturating_sub(NEAR), span.start + NEAR].map(|at| text.floor_char_boundary(at));
    // Word processors and web pages write this character, and it can't be seen.
    if text[start..end].contains('\u{a0}') {
        return format!("{message}; near it is a no-break space, which looks like a normal one");
    }
    message
}

/// Keys that an earlier version had, and the fixed value that took the place of each. A file with them is valid: after an
/// upgrade, the daemon must start with the file that is there.
const RETIRED: [(&str, &str); 4] = [
    ("server.max_connections", "there can always be 1,024 connections"),
    ("fanout.max_cells", "fanout.memory_budget limits the size of an answer"),
    ("fanout.max_concurrent", "all nodes are always asked at the same time"),
    ("fanout.row_limit", "each node is always asked for its 1,024 hottest rows"),
];

/// What to tell about an unknown name, `table.key` or a name outside any table. Then the keys that were probably meant.
fn suggest(path: &str, is_table: bool) -> (String, Vec<&'static str>) {
    let what = if is_table { "table" } else { "key" };
    let path = path.to_lowercase().replace('-', "_");
    let (table, name) = path.rsplit_once('.').map_or((None, path.as_str()), |(table, name)| (Some(table), name));
    if is_table
        && table.is_none()
        && let Some((table, keys)) = most_similar(name, tables(), |(table, _)| table)
    {
        let message = format!("unknown {what}; did you mean `[{table}]`?");
        return (message, keys.iter().map(|key| key.name).collect());
    }
    if let Some(key) = most_similar(name, KEYS, |key| key.parts().1) {
        return (format!("unknown {what}; did you mean `{}`?", key.name), vec![key.name]);
    }
    let siblings = KEYS.iter().map(Key::parts).filter(|(known, _)| Some(*known) == table).map(|(_, name)| name);
    let known: Vec<_> = if table.is_some() { siblings.collect() } else { tables().map(|(table, _)| table).collect() };
    (format!("unknown {what}; known are {}", known.join(", ")), Vec::new())
}
