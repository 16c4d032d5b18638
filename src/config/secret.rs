//! Recognizes a secret that was written into the configuration file by mistake, so that no message repeats it.
//!
//! Keys and tokens are random, and names that people choose are not. That is all there is to go by, so a short password of
//! plain words can't be told from a name. Hiding too much does little harm: each message also has the line and the column.

use std::{borrow::Cow, path::Path};

/// What is shown in the place of a secret.
pub(crate) const REDACTED: &str = "[redacted]";

/// No word of a name is this long.
const LONG_WORD: usize = 24;

/// A word of this length with [`CHANGES_IN_WORD`] is random, such as `7c1e9b04`. `node01` and `ec2Host` are not.
const RANDOM_WORD: usize = 8;
const CHANGES_IN_WORD: usize = 3;

/// Separators cut base64 and UUIDs into short words, so their changes count together. `n1-n2-n3-n4` has four.
const CHANGES_IN_RUN: usize = 6;

/// Base64 of 32 bytes.
const SHORTEST_KEY: usize = 44;

/// The longest name without a folder and an extension that is taken for one, and its longest word: `node-metrics-token`.
const BARE_NAME_MAX: usize = 20;
const BARE_WORD_MAX: usize = 11;

/// `text` without what may be a password, a key or a token.
pub(super) fn hide(text: &str) -> Cow<'_, str> {
    if is_key(text) {
        return REDACTED.into();
    }
    if let Some((_, host)) = text.rsplit_once('@') {
        return format!("{REDACTED}@{}", hide(host)).into();
    }
    if !has_random_run(text) {
        return text.into();
    }
    let pieces = text.split_inclusive(ends_run).flat_map(|piece| {
        let (run, end) = piece.split_at(piece.trim_end_matches(ends_run).len());
        [if is_random(run) { REDACTED } else { run }, end]
    });
    pieces.collect::<String>().into()
}

/// Whether `text` can only be a key or a certificate, and never a value: PEM, or padded base64 on one or more lines.
pub(super) fn is_key(text: &str) -> bool {
    let joined: String = text.split_whitespace().collect();
    let is_base64 = |text: &str| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/-_".contains(&byte));
    let is_padded = joined.ends_with('=') && joined.len().is_multiple_of(4) && is_base64(joined.trim_end_matches('='));
    text.contains("-----BEGIN") || (is_padded && joined.len() >= SHORTEST_KEY)
}

/// Whether a message may repeat `written`, the value of a key that names a file. What exists on the disk is a name, however it
/// looks. The rest is `missing`, and has to look like one.
pub(super) fn is_file_name(written: &Path, missing: &Path) -> bool {
    let missing = missing.to_string_lossy();
    let is_plain = missing.chars().all(|c| c.is_alphanumeric() || "/._-~ ".contains(c));
    let has_folder = written.components().count() > 1;
    let has_extension = written.extension().is_some_and(|extension| extension.len() <= "secret".len());
    let is_word = |word: &str| word.len() <= BARE_WORD_MAX && word.bytes().all(|byte| byte.is_ascii_lowercase());
    let is_words = missing.len() <= BARE_NAME_MAX && missing.split(['-', '_']).all(is_word);
    is_plain && !has_random_run(&missing) && (has_folder || has_extension || is_words)
}

fn has_random_run(text: &str) -> bool {
    text.split(ends_run).any(is_random)
}

/// Whether `c` is in no alphabet of base64.
fn ends_run(c: char) -> bool {
    !c.is_ascii_alphanumeric() && !"+/=_-".contains(c)
}

fn is_random(run: &str) -> bool {
    let words = || run.split(|c: char| !c.is_ascii_alphanumeric());
    let is_random_word = |word: &str| word.len() >= RANDOM_WORD && changes(word) >= CHANGES_IN_WORD;
    words().any(|word| word.len() >= LONG_WORD || is_random_word(word))
        || words().map(changes).sum::<usize>() >= CHANGES_IN_RUN
}

/// How often a word changes between letters and digits, or from a small letter to a capital.
fn changes(word: &str) -> usize {
    let is_change = |(a, b): &(u8, u8)| {
        a.is_ascii_digit() != b.is_ascii_digit() || (a.is_ascii_lowercase() && b.is_ascii_uppercase())
    };
    word.bytes().zip(word.bytes().skip(1)).filter(is_change).count()
}
