//! What is wrong with a configuration file, where, and how a message repeats what is there.

use std::{fmt, path::Path};

use serde::{Deserialize, Serialize};

use super::secret::hide;
use crate::text::escape;

/// One thing that is wrong with a configuration file, as `check` prints it and as introspection lists it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// Line, from 1. `None` if the problem is the whole file, for example because it is missing.
    pub line: Option<usize>,
    /// Column in characters, from 1.
    pub column: Option<usize>,
    /// The key, `fanout.timeout` or `fanout.peers[3]`. Empty if the problem belongs to no key.
    pub key: String,
    /// What is wrong and what to write instead. It never contains a secret.
    pub message: String,
}

impl Problem {
    pub(super) fn at(Place { line, column }: Place, key: impl Into<String>, message: impl Into<String>) -> Self {
        Self { line: Some(line), column: Some(column), key: key.into(), message: message.into() }
    }

    /// A problem with the whole file, which the message names.
    pub(crate) fn of_file(message: String) -> Self {
        Self { line: None, column: None, key: String::new(), message }
    }

    /// `path:line:column: key: message`, a form that editors can jump to.
    pub fn in_file(&self, path: impl AsRef<Path>) -> String {
        if self.line.is_none() { self.to_string() } else { format!("{}:{self}", path.as_ref().display()) }
    }
}

/// `line:column: key: message`, or the message alone for a whole file.
impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { line: Some(line), column: Some(column), key, message } = self else {
            return f.write_str(&self.message);
        };
        let key = if key.is_empty() { "syntax" } else { key };
        write!(f, "{line}:{column}: {key}: {message}")
    }
}

/// A position in the file: line and column in characters, both from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) line: usize,
    pub(super) column: usize,
}

impl Place {
    pub(super) const START: Self = Self { line: 1, column: 1 };
}

/// The lines of a text, to turn byte offsets into places.
pub(super) struct Lines<'t> {
    text: &'t str,
    /// Offset of the first byte of each line.
    starts: Vec<usize>,
}

impl<'t> Lines<'t> {
    pub(super) fn new(text: &'t str) -> Self {
        let starts = std::iter::once(0).chain(text.match_indices('\n').map(|(newline, _)| newline + 1)).collect();
        Self { text, starts }
    }

    pub(super) fn place(&self, offset: usize) -> Place {
        let offset = self.text.floor_char_boundary(offset);
        let line = self.starts.partition_point(|&start| start <= offset);
        Place { line, column: self.text[self.starts[line - 1]..offset].chars().count() + 1 }
    }

    /// The text from the start of a line on. Lines count from 1.
    pub(super) fn text_from(&self, line: usize) -> &'t str {
        &self.text[self.starts[line - 1]..]
    }
}

/// Most characters that a message repeats.
const QUOTED_MAX: usize = 80;

/// `text` in quotes: escaped, shortened, and without what may be a secret.
pub(crate) fn quote(text: &str) -> String {
    let text = hide(text);
    match text.char_indices().nth(QUOTED_MAX) {
        Some((end, _)) => format!("{:?}", format!("{}…", &text[..end])),
        None => format!("{text:?}"),
    }
}

/// The same without quotes, for numbers and for names of keys. A name may be a whole URL by mistake.
pub(super) fn printable(text: &str) -> String {
    let text = hide(text);
    let end = text.char_indices().nth(QUOTED_MAX).map_or(text.len(), |(end, _)| end);
    escape(&text[..end]).into_owned()
}

/// How similar two names have to be, from 0 to 1. `time_out` and `timeout` are, `retries` and any known key are not.
const SIMILAR: f64 = 0.85;

/// Longest name that is compared with the known ones, bytes.
const NAME_MAX: usize = 64;

/// What `wanted` was probably meant to be.
pub(super) fn most_similar<T>(
    wanted: &str,
    known: impl IntoIterator<Item = T>,
    name: impl Fn(&T) -> &'static str,
) -> Option<T> {
    let rated = known.into_iter().map(|known| (strsim::jaro_winkler(wanted, name(&known)), known));
    let best = rated.filter(|_| wanted.len() <= NAME_MAX).max_by(|(a, _), (b, _)| a.total_cmp(b));
    best.filter(|(similarity, _)| *similarity > SIMILAR).map(|(_, known)| known)
}
