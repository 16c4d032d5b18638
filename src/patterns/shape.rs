//! The shape of a key: its text with a `*` for each part that is an id by its looks alone.
//!
//! This may miss ids, such as user names: `tree` finds those by their number. But it must not take a word for an id, because nothing
//! brings that back.

use std::net::Ipv6Addr;

use super::glob::push;
use crate::text::is_unsafe;

/// What follows after so many bytes of a key is taken for an id. This limits the memory, and the depth of the tree.
const MAX_LENGTH: usize = 256;

/// The punctuation inside of base64, in both of its alphabets.
const IN_TOKENS: [char; 5] = ['-', '_', '+', '/', '='];

pub(super) fn shape(key: &[u8]) -> String {
    let text = key[..key.len().min(MAX_LENGTH)].utf8_chunks().next().map_or("", |chunk| chunk.valid());
    let text = text.split(is_unsafe).next().unwrap_or_default();
    let (mut shape, mut rest) = (String::new(), text);
    while let Some(first) = rest.chars().next() {
        let word = &rest[..rest.find(|c: char| !c.is_alphanumeric()).unwrap_or(rest.len())];
        let (length, fixed) =
            match uuid(rest).or_else(|| ipv6(rest)).or_else(|| email(rest, word)).or_else(|| token(rest)) {
                Some(length) => (length, 0),
                None if word.is_empty() => (first.len_utf8(), first.len_utf8()),
                // One digit before the first word is a version or a database.
                None if word.len() == 1 && !shape.contains(|c: char| c.is_alphanumeric() || c == '*') => (1, 1),
                None => (word.len(), fixed_part(word)),
            };
        push(&mut shape, &rest[..fixed]);
        if fixed < length {
            push(&mut shape, "*");
        }
        rest = &rest[length..];
    }
    if text.len() < key.len() {
        // The first bytes of a binary id can be letters by chance.
        let without_word = shape.trim_end_matches(char::is_alphanumeric).len();
        shape.truncate(if without_word > 0 && shape.len() - without_word < 4 { without_word } else { shape.len() });
        push(&mut shape, "*");
    }
    shape
}

/// How many bytes at the start of a word are no id: all of `oauth2`, `i18n` and `2fa`, three of `day20260131`, none of `9f3a`.
fn fixed_part(word: &str) -> usize {
    let numbers = word.split(|c: char| !c.is_ascii_digit()).filter(|digits| !digits.is_empty()).count();
    let letters = word.trim_end_matches(|c: char| c.is_ascii_digit()).len();
    let is_hex = word.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_id = letters == 0
        || is_hex && word.len() >= if numbers > 0 { 4 } else { 8 }
        || word.len() >= 5 && (numbers > 1 || word.starts_with(|c: char| c.is_ascii_digit()))
        || word.len() >= 12 && is_random(word);
    match word.len() - letters {
        _ if is_id => 0,
        4.. => letters,
        _ => word.len(),
    }
}

/// Whether capitals, small letters and digits take turns as in random text. There, six of ten neighbours differ, and in
/// `OAuth2AccessToken` three.
fn is_random(text: &str) -> bool {
    let class = |byte: u8| (byte.is_ascii_uppercase(), byte.is_ascii_lowercase());
    let changes = text.as_bytes().windows(2).filter(|pair| class(pair[0]) != class(pair[1])).count();
    changes * 100 >= text.len() * 45
}

/// The length of the UUID at the start of `text`. Some of its groups can look like words.
fn uuid(text: &str) -> Option<usize> {
    let fits =
        |(at, byte): (usize, &u8)| if [8, 13, 18, 23].contains(&at) { *byte == b'-' } else { byte.is_ascii_hexdigit() };
    text.as_bytes().get(..36)?.iter().enumerate().all(fits).then_some(36)
}

fn ipv6(text: &str) -> Option<usize> {
    let run = &text[..text.find(|c: char| !c.is_ascii_hexdigit() && c != ':').unwrap_or(text.len())];
    // `cafe::12` is a valid address, but more likely a word and a number.
    if !run.starts_with(|c: char| c.is_ascii_digit() || c == 'f') || run.matches(':').count() < 3 {
        return None;
    }
    let mut ends = (1..=run.len()).rev().filter(|end| !text[*end..].starts_with(char::is_alphanumeric));
    ends.find(|end| run[..*end].parse::<Ipv6Addr>().is_ok())
}

/// The length of `word` with the domain after it. Earlier words can belong to the address or to the pattern, which only counts tell.
fn email(text: &str, word: &str) -> Option<usize> {
    let after = text[word.len()..].strip_prefix('@')?;
    let domain = after.split(|c: char| !c.is_alphanumeric() && c != '.' && c != '-').next()?;
    domain.contains('.').then_some(word.len() + 1 + domain.len())
}

/// The length of the base64 at the start of `text`. It ends before a word, as in `sess_Zk3-x9QbT0aLw_lock`.
fn token(text: &str) -> Option<usize> {
    let run = text.split(|c: char| !c.is_ascii_alphanumeric() && !IN_TOKENS.contains(&c)).next()?;
    let is_word = |part: &str| {
        let letters = part.trim_end_matches(IN_TOKENS);
        letters.len() >= 3 && letters.bytes().skip(usize::from(letters.len() > 3)).all(|byte| byte.is_ascii_lowercase())
    };
    let length = run.split_inclusive(IN_TOKENS).take_while(|part| !is_word(part)).map(str::len).sum();
    let token = if length < run.len() { run[..length].trim_end_matches(IN_TOKENS) } else { run };
    let has = |class: fn(&u8) -> bool| token.as_bytes().iter().filter(|byte| class(byte)).count() >= 3;
    let is_token = token.len() >= 16 && has(u8::is_ascii_uppercase) && has(u8::is_ascii_lowercase) && is_random(token);
    // A short prefix, as in `rt_`, must stay. If it is there by chance, the pattern without it has this key, too.
    let first = token.split(IN_TOKENS).next()?;
    (is_token && !first.bytes().all(|byte| byte.is_ascii_lowercase())).then_some(token.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_become_stars_and_words_stay() {
        for (key, expected) in [
            (&b"api:v2:oauth2:s3:i18n:2fa:sha256:42"[..], "api:v2:oauth2:s3:i18n:2fa:sha256:*"),
            (b"OAuth2AccessToken/9lw16kl", "OAuth2AccessToken/*"),
            (b":1:product:7:hits", ":1:product:*:hits"),
            (b"meta-0b1e5a52-abcd-4def-beef-0123456789ab.t", "meta-*.t"),
            (b"ip_2001:db8:beef::a:hits", "ip_*:hits"),
            (b"ip_192.0.2.1", "ip_*"),
            (b"user:12:feed:34", "user:*:feed:*"),
            (b"seen|2026-01-31T10:00|day20260131", "seen|*|day*"),
            (b"mail:ada@mail.example.org:sent", "mail:*:sent"),
            (b"sess_Zk3-x9QbT0aLw_p+Y7u_lock", "sess_*_lock"),
            (b"{42}:7", "{*}:*"),
            (b"blob:a\x00\xff", "blob:*"),
            ("город:7".as_bytes(), "город:*"),
            (b"", ""),
        ] {
            assert_eq!(shape(key), expected);
        }
    }
}
