//! Reads and checks one row.

use std::borrow::Cow;

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};

use super::{
    DecodeError, Result,
    cursor::{self, Cursor},
    numbers,
};
use crate::matrix::{Identities, Row, RowMeta};

/// Reads the field `rows`, and adds them to those that were read before. `null` means that there are no rows.
pub(super) fn read_all(cursor: &mut Cursor<'_>, columns: usize, mut rows: Vec<Row>) -> Result<Vec<Row>> {
    cursor.optional(|cursor| {
        cursor.array(|cursor| {
            rows.push(read(cursor, rows.len(), columns)?);
            Ok(())
        })
    })?;
    Ok(rows)
}

/// The name of a row in errors: its index, and its id if it is known.
pub(super) fn row_name(index: usize, bucket_id: &str) -> String {
    if bucket_id.is_empty() {
        return format!("rows[{index}]");
    }
    format!("rows[{index}] ({})", cursor::quoted(bucket_id.as_bytes()).trim_matches('"'))
}

/// Reads one row.
pub(super) fn read(cursor: &mut Cursor<'_>, index: usize, columns: usize) -> Result<Row> {
    let mut row = Unchecked { columns, ..Unchecked::default() };
    row.fields(cursor)
        .and_then(|()| row.check())
        .map_err(|error| error.within(row_name(index, &row.meta.bucket_id)))?;
    Ok(Row {
        meta: row.meta,
        values: row.values.unwrap_or_default(),
        raft_group_ids: row.raft_group_ids,
        leader_terms: row.leader_terms,
    })
}

/// Declares the fields of a row, in the order in which nodes send them.
macro_rules! fields {
    ($first:literal, $($name:literal,)+) => {
        const FIELDS: &[&str] = &[$first, $($name),+];

        impl Unchecked {
            /// Reads fields as long as they are written as nodes do, and the others by the general rules. Comparing each name
            /// with a constant needs far fewer instructions than searching for it.
            fn fields(&mut self, cursor: &mut Cursor<'_>) -> Result<()> {
                cursor.expect(b'{')?;
                let (mut seen, mut bit) = (0, 1);
                if cursor.take_text(concat!("\"", $first, "\":")) {
                    seen = bit;
                    self.field(cursor, $first).map_err(|error| error.within($first))?;
                    $(
                        bit <<= 1;
                        if cursor.take_text(concat!(",\"", $name, "\":")) {
                            seen |= bit;
                            self.field(cursor, $name).map_err(|error| error.within($name))?;
                        }
                    )+
                }
                cursor.rest_of_object(FIELDS, seen, |cursor, field| self.field(cursor, field))
            }
        }
    };
}

fields! {
    "bucket_id",
    "label",
    "start",
    "end",
    "aggregate",
    "route_ids",
    "route_ids_truncated",
    "route_count",
    "values",
    "raft_group_ids",
    "leader_terms",
    "conflict",
    "conflicts",
}

/// The fields of a row that were read so far.
#[derive(Default)]
struct Unchecked {
    /// How many columns the matrix has.
    columns: usize,
    meta: RowMeta,
    values: Option<Vec<u64>>,
    raft_group_ids: Option<Identities>,
    leader_terms: Option<Identities>,
    /// The length of `conflicts`. Its values are not needed.
    conflicts: Option<usize>,
}

impl Unchecked {
    #[expect(clippy::inline_always, reason = "for a constant name, only one arm is left")]
    #[inline(always)]
    fn field(&mut self, cursor: &mut Cursor<'_>, field: &str) -> Result<()> {
        let meta = &mut self.meta;
        match field {
            "bucket_id" => meta.bucket_id = cursor.optional(Cursor::string)?.map(Cow::into_owned).unwrap_or_default(),
            "label" => meta.label = cursor.optional(Cursor::string)?.map(Cow::into_owned),
            "start" => meta.start = cursor.optional(base64)?,
            "end" => meta.end = cursor.optional(base64)?,
            "aggregate" => meta.aggregate = cursor.optional(Cursor::boolean)?.unwrap_or_default(),
            "route_ids" => meta.route_ids = cursor.optional(|cursor| numbers::values(cursor, 1))?,
            "route_ids_truncated" => meta.route_ids_truncated = cursor.optional(Cursor::boolean)?,
            "route_count" => meta.route_count = cursor.optional(Cursor::u64)?.unwrap_or_default(),
            "values" => {
                self.values =
                    Some(cursor.optional(|cursor| numbers::values(cursor, self.columns))?.unwrap_or_default());
            }
            "raft_group_ids" => {
                self.raft_group_ids = cursor.optional(|cursor| numbers::identities(cursor, self.columns))?;
            }
            "leader_terms" => {
                self.leader_terms = cursor.optional(|cursor| numbers::identities(cursor, self.columns))?;
            }
            "conflict" => drop(cursor.optional(Cursor::boolean)?),
            _ => self.conflicts = cursor.optional(count_booleans)?,
        }
        Ok(())
    }

    fn check(&self) -> Result<()> {
        if self.meta.bucket_id.is_empty() {
            return Err(DecodeError::new("bucket_id: missing or empty"));
        }
        let values = self.values.as_ref().ok_or_else(|| DecodeError::new("values: missing"))?;
        self.check_length("values", Some(values.len()), "numbers")?;
        self.check_length("raft_group_ids", self.raft_group_ids.as_ref().map(Identities::len), "numbers")?;
        self.check_length("leader_terms", self.leader_terms.as_ref().map(Identities::len), "numbers")?;
        self.check_length("conflicts", self.conflicts, "booleans")
    }

    fn check_length(&self, field: &str, length: Option<usize>, what: &str) -> Result<()> {
        match length {
            Some(length) if length != self.columns => {
                Err(DecodeError::new(format!("{field}: {length} {what} for {} columns", self.columns)))
            }
            _ => Ok(()),
        }
    }
}

/// Keys up to this length are decoded on the stack, which spares the allocator's slow path for zeroed memory. Bytes.
const SHORT_KEY: usize = 96;

fn base64(cursor: &mut Cursor<'_>) -> Result<Vec<u8>> {
    // Base64 has neither escapes nor control characters. So if the text up to the next quote is base64, it is the whole string.
    let mut key = [0; SHORT_KEY];
    if let [b'"', rest @ ..] = cursor.rest()
        && let Some(end) = memchr::memchr(b'"', rest)
        && let Ok(length) = BASE64.decode_slice(&rest[..end], &mut key)
    {
        cursor.advance(end + 2);
        return Ok(key[..length].to_vec());
    }
    let text = cursor.string_bytes()?;
    BASE64.decode(&text).map_err(|error| DecodeError::new(format!("{} is not base64: {error}", cursor::quoted(&text))))
}

fn count_booleans(cursor: &mut Cursor<'_>) -> Result<usize> {
    let mut count = 0;
    cursor.array(|cursor| {
        count += 1;
        cursor.boolean().map(drop)
    })?;
    Ok(count)
}
