//! The key or pattern that the user asks for, in any of the ways that findings write it.

use crate::{elastickv, patterns};

pub(super) const DYNAMODB: &str = "dynamodb://";
pub(super) const S3: &str = "s3://";
pub(super) const SQS: &str = "sqs://";

#[derive(Debug)]
pub(super) struct Wanted {
    /// A Redis key can look like a name, such as `queue mail`.
    as_written: Vec<u8>,
    /// Such as `sqs://mail`.
    meant: Glob,
    table: Option<Glob>,
    /// The partition key in `table`.
    item: Option<Glob>,
}

/// Bytes in which `*` stands for any. A binary key is no pattern, but it can be a prefix.
#[derive(Debug)]
struct Glob(Vec<u8>);

impl Glob {
    fn matches(&self, key: &[u8]) -> bool {
        match (str::from_utf8(&self.0), self.0.strip_suffix(b"*")) {
            (Ok(pattern), _) => patterns::matches(pattern, key),
            (Err(_), Some(prefix)) => key.starts_with(prefix),
            (Err(_), None) => key == self.0,
        }
    }
}

impl Wanted {
    pub(super) fn new(text: &str) -> Self {
        let group = elastickv::parse_group(text).map(|prefix| [&prefix[..], b"*"].concat());
        let meant = group.unwrap_or_else(|| elastickv::parse_name(text));
        let (table, item) = table_and_item(&meant).unzip();
        let item = item.flatten().filter(|item| !matches!(*item, b"" | b"*")).map(|item| Glob(item.to_vec()));
        Self { as_written: text.into(), table: table.map(|table| Glob(table.to_vec())), item, meant: Glob(meant) }
    }

    pub(super) fn key(&self) -> &[u8] {
        &self.meant.0
    }

    pub(super) fn matches(&self, key: &[u8]) -> bool {
        if key == self.as_written || self.meant.matches(key) || self.meant.matches(&elastickv::unwrapped(key)) {
            return true;
        }
        if let Some((table, item)) = table_and_item(key) {
            return self.has_table(table) && (!self.is_item() || item.is_some_and(|item| self.has_item(item)));
        }
        // A bucket or a queue, also by its bare name.
        [S3, SQS].iter().any(|scheme| {
            let name = key.strip_prefix(scheme.as_bytes()).and_then(|rest| rest.split(|byte| *byte == b'/').next());
            let whole = self.key().strip_prefix(scheme.as_bytes()).unwrap_or(self.key());
            name == Some(whole.strip_suffix(b"/*").or(whole.strip_suffix(b"/")).unwrap_or(whole))
        })
    }

    /// An index is written through its table, so it stands for the table here.
    pub(super) fn has_table(&self, name: &[u8]) -> bool {
        self.table.as_ref().map_or(self.key() == name, |table| table.matches(name))
    }

    /// Whether only some items of a table are wanted.
    pub(super) fn is_item(&self) -> bool {
        self.item.is_some()
    }

    pub(super) fn has_item(&self, partition_key: &[u8]) -> bool {
        self.item.as_ref().is_some_and(|item| item.matches(partition_key))
    }
}

/// The parts of `dynamodb://table#index/item`.
fn table_and_item(key: &[u8]) -> Option<(&[u8], Option<&[u8]>)> {
    let mut parts = key.strip_prefix(DYNAMODB.as_bytes())?.splitn(2, |byte| *byte == b'/');
    Some((parts.next()?.split(|byte| *byte == b'#').next()?, parts.next()))
}
