//! Reads a node's answer, and checks it completely.
//!
//! An answer has up to millions of numbers, and a general JSON parser would need most of a request's time for them. So
//! this parser is written for speed where it matters:
//!
//! - `cursor` reads JSON from left to right. It leaves rare things, such as strings with escapes and unknown fields, to
//!   `serde_json`.
//! - `row` reads and checks one row.
//! - `numbers` reads arrays of numbers. Groups and terms mostly repeat, so whole runs of them are found by comparing
//!   bytes.
//! - `blocks` converts 64 bytes of digits at a time.
//! - `stream` reads rows while an answer still arrives.

mod blocks;
mod cursor;
mod numbers;
mod row;
mod stream;

use std::{borrow::Cow, collections::HashSet, mem};

use self::cursor::Cursor;
pub use self::stream::Decoder;
use super::{Matrix, Row, Series};

/// Why an answer was refused. The message names the row and the field, if the problem is in one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct DecodeError(String);

type Result<T> = std::result::Result<T, DecodeError>;

impl DecodeError {
    fn new(message: impl Into<String>) -> Self {
        Self(message.into())
    }

    /// Adds the name of the row or field that has the problem. Does nothing if the message already begins with an
    /// element of it, such as `rows[3]` for `rows`.
    #[cold]
    fn within(self, place: impl std::fmt::Display) -> Self {
        let place = place.to_string();
        if self.0.strip_prefix(&place).is_some_and(|rest| rest.starts_with('[')) {
            return self;
        }
        Self(format!("{place}: {self}"))
    }
}

/// Decodes a node's answer to a request for `series`. If anything in it is invalid, the whole answer is refused.
/// Unknown fields are ignored. For optional fields, `null` means that the field is missing.
///
/// The memory needed is limited by the length of the body, whatever its content is.
pub fn decode(body: &[u8], series: Series) -> Result<Matrix> {
    read(Cursor::new(body), Vec::new(), series)
}

/// Reads an answer whose `first_rows` were read before.
fn read(mut cursor: Cursor<'_>, first_rows: Vec<Row>, series: Series) -> Result<Matrix> {
    let mut answer = Answer { first_rows, ..Answer::default() };
    cursor.object(FIELDS, |cursor, field| answer.field(cursor, field))?;
    cursor.end()?;
    answer.check(series)
}

const FIELDS: &[&str] = &["column_unix_ms", "rows", "series", "generated_at", "fanout"];

/// The fields that were read so far.
#[derive(Default)]
struct Answer<'a> {
    /// Rows that are no longer in the text.
    first_rows: Vec<Row>,
    column_unix_ms: Option<Vec<i64>>,
    rows: Option<Rows<'a>>,
    series: Option<Cow<'a, str>>,
    generated_at: Option<String>,
    fanout_expected: Option<u64>,
}

/// To check a row, we must know the number of columns. If `rows` comes before `column_unix_ms`, it is skipped at first,
/// and read at the end.
enum Rows<'a> {
    Read(Vec<Row>),
    /// The position of the skipped rows.
    Skipped(Cursor<'a>),
}

impl<'a> Answer<'a> {
    fn field(&mut self, cursor: &mut Cursor<'a>, field: &str) -> Result<()> {
        match field {
            "column_unix_ms" => self.column_unix_ms = Some(cursor.optional(Cursor::i64_array)?.unwrap_or_default()),
            "rows" => self.rows = Some(self.rows(cursor)?),
            "series" => self.series = cursor.optional(Cursor::string)?,
            "generated_at" => self.generated_at = cursor.optional(Cursor::string)?.map(Cow::into_owned),
            _ => self.fanout_expected = cursor.optional(fanout_expected)?.flatten(),
        }
        Ok(())
    }

    fn rows(&mut self, cursor: &mut Cursor<'a>) -> Result<Rows<'a>> {
        if let Some(columns) = &self.column_unix_ms {
            return row::read_all(cursor, columns.len(), mem::take(&mut self.first_rows)).map(Rows::Read);
        }
        let rows = cursor.clone();
        cursor.skip()?;
        Ok(Rows::Skipped(rows))
    }

    fn check(self, expected: Series) -> Result<Matrix> {
        let missing = |field| DecodeError::new("missing").within(field);
        let column_unix_ms = self.column_unix_ms.ok_or_else(|| missing("column_unix_ms"))?;
        let rows = match self.rows.ok_or_else(|| missing("rows"))? {
            Rows::Read(rows) => rows,
            Rows::Skipped(mut cursor) => {
                row::read_all(&mut cursor, column_unix_ms.len(), Vec::new()).map_err(|error| error.within("rows"))?
            }
        };
        check_unique(&rows)?;
        let series = self.series.ok_or_else(|| missing("series"))?;
        if series != expected.as_str() {
            let message = format!("expected {expected}, found {}", cursor::quoted(series.as_bytes()));
            return Err(DecodeError::new(message).within("series"));
        }
        let Self { generated_at, fanout_expected, .. } = self;
        Ok(Matrix { series: expected, column_unix_ms, rows, generated_at, fanout_expected })
    }
}

/// Reads `fanout.expected`. It tells merged answers from those of a single node, so it is accepted in any form: `2`,
/// `2.0` and `"2"`. The other fields of `fanout` are ignored.
fn fanout_expected(cursor: &mut Cursor<'_>) -> Result<Option<u64>> {
    let mut expected = None;
    cursor.object(&["expected"], |cursor, _| {
        let token = str::from_utf8(cursor.skip()?).unwrap_or_default();
        if !token.starts_with('"') && token.parse().is_ok_and(f64::is_infinite) {
            return Err(DecodeError::new("the number is too large"));
        }
        expected = parse_count(token);
        Ok(())
    })?;
    Ok(expected)
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "numbers over the maximum become the maximum"
)]
fn parse_count(token: &str) -> Option<u64> {
    let digits = token.trim_matches('"');
    digits
        .parse()
        .ok()
        .or_else(|| digits.parse::<f64>().ok().filter(|count| *count >= 0.0).map(|count| count.ceil() as u64))
}

fn check_unique(rows: &[Row]) -> Result<()> {
    let mut seen = HashSet::with_capacity(rows.len());
    match rows.iter().position(|row| !seen.insert(row.meta.bucket_id.as_str())) {
        None => Ok(()),
        Some(index) => {
            Err(DecodeError::new("bucket_id: not unique").within(row::row_name(index, &rows[index].meta.bucket_id)))
        }
    }
}
