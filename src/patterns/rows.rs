//! The rows of the series of patterns. Each request is in exactly one of them.
//!
//! | `bucket_id` | `start` | `end` | where |
//! |---|---|---|---|
//! | `pattern:<text>` | the text | | history and answers |
//! | `given:<text>` | the text | | history: a pattern of the configuration |
//! | `hot:<base64>` | the key | the pattern that would have it otherwise | history |
//! | `key:<base64>` | the key | as in `by=key` | answers |
//! | `other:keys` | | | history and answers |

use base64::{Engine, prelude::BASE64_STANDARD};

use crate::{
    elastickv::{PATTERN_ROW, REST_ROW},
    matrix::RowMeta,
};

const GIVEN: &str = "given:";
const HOT: &str = "hot:";
const KEY: &str = "key:";

/// What a row counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Row<'a> {
    Learned(&'a str),
    Given(&'a str),
    Hot { key: &'a [u8], pattern: Option<&'a str> },
    Rest,
}

impl<'a> Row<'a> {
    pub(super) fn of(meta: &'a RowMeta) -> Self {
        let (id, key) = (&meta.bucket_id, meta.start_bytes());
        if id.starts_with(HOT) {
            Self::Hot { key, pattern: meta.end.as_deref().and_then(|pattern| str::from_utf8(pattern).ok()) }
        } else if id.starts_with(KEY) {
            Self::Hot { key, pattern: None }
        } else {
            id.strip_prefix(PATTERN_ROW)
                .map(Self::Learned)
                .or_else(|| id.strip_prefix(GIVEN).map(Self::Given))
                .unwrap_or(Self::Rest)
        }
    }

    /// Its description in the history. `label` is the protocol.
    pub(super) fn recorded(self, label: Option<&str>) -> RowMeta {
        let (bucket_id, start, end) = match self {
            Self::Learned(text) => (format!("{PATTERN_ROW}{text}"), text.as_bytes(), None),
            Self::Given(text) => (format!("{GIVEN}{text}"), text.as_bytes(), None),
            Self::Hot { key, pattern } => {
                (format!("{HOT}{}", BASE64_STANDARD.encode(key)), key, pattern.map(Vec::from))
            }
            Self::Rest => return RowMeta { bucket_id: REST_ROW.to_owned(), ..RowMeta::default() },
        };
        RowMeta { bucket_id, label: label.map(str::to_owned), start: Some(start.to_vec()), end, ..RowMeta::default() }
    }

    /// Its description in an answer.
    pub(super) fn shown(self, label: Option<&str>) -> RowMeta {
        match self {
            Self::Given(text) => Self::Learned(text).recorded(label),
            Self::Hot { key, .. } => RowMeta {
                bucket_id: format!("{KEY}{}", BASE64_STANDARD.encode(key)),
                end: Some([key, &[0]].concat()),
                ..self.recorded(label)
            },
            Self::Learned(_) | Self::Rest => self.recorded(label),
        }
    }
}
