//! A pattern is a text in which `*` stands for any bytes. No other character is special.

use std::cmp::Reverse;

/// Whether `pattern` matches the whole `key`. With another pattern as the key, this tells whether it has all keys of that one.
pub(crate) fn matches(pattern: &str, key: &[u8]) -> bool {
    let mut parts = pattern.as_bytes().split(|byte| *byte == b'*');
    let Some(mut rest) = key.strip_prefix(parts.next().unwrap_or_default()) else { return false };
    let Some(last) = parts.next_back() else { return rest.is_empty() };
    for part in parts {
        let Some(at) = memchr::memmem::find(rest, part) else { return false };
        rest = &rest[at + part.len()..];
    }
    rest.ends_with(last)
}

/// Of the `patterns` that match `key`, the one with the most fixed characters.
pub(crate) fn most_specific<'a>(patterns: impl IntoIterator<Item = &'a str>, key: &[u8]) -> Option<&'a str> {
    patterns.into_iter().filter(|pattern| matches(pattern, key)).min_by_key(|pattern| {
        let stars = pattern.matches('*').count();
        (Reverse(pattern.chars().count() - stars), stars, *pattern)
    })
}

/// Whether `wider` is another pattern, and has all keys of `pattern`.
pub(super) fn covers(wider: &str, pattern: &str) -> bool {
    wider != pattern && matches(wider, pattern.as_bytes())
}

/// Whether some key matches both. If both have a star, anything can stand between their starts and their ends.
pub(super) fn overlap(a: &str, b: &str) -> bool {
    let ends = |pattern: &'_ str| Some((pattern.find('*')?, pattern.rfind('*')? + 1));
    let (Some((start_a, end_a)), Some((start_b, end_b))) = (ends(a), ends(b)) else {
        return matches(a, b.as_bytes()) || matches(b, a.as_bytes());
    };
    (a.starts_with(&b[..start_b]) || b.starts_with(&a[..start_a]))
        && (a.ends_with(&b[end_b..]) || b.ends_with(&a[end_a..]))
}

/// Appends `text` to a pattern. Stars with only punctuation between them become one, because nobody wants to read `*.*.*.*`, and the
/// number of parts can vary. Brackets stay, so that they remain pairs.
pub(super) fn push(pattern: &mut String, text: &str) {
    for c in text.chars() {
        if c == '*' {
            let kept = pattern.trim_end_matches(|c: char| !c.is_alphanumeric() && !"*{}[]()<>".contains(c));
            if let Some(before) = kept.strip_suffix('*') {
                pattern.truncate(before.len());
            }
        }
        pattern.push(c);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_star_is_special() {
        for (pattern, key, expected) in [
            ("a:*", "a:", true),
            ("a:*:b", "a:1:2:b", true),
            ("a:*:b", "a:b", false),
            ("*ab*ab", "ab", false),
            ("a", "ab", false),
            ("a?[b]\\*", "a?[b]\\1", true),
            ("a?", "ab", false),
        ] {
            assert_eq!(matches(pattern, key.as_bytes()), expected, "{pattern} {key}");
        }
    }

    #[test]
    fn a_key_belongs_to_the_pattern_with_the_most_fixed_characters() {
        let of = |key: &str| most_specific(["job:*", "job:*:lock", "*:lock"], key.as_bytes());
        assert_eq!(
            ["job:1", "job:1:lock", "a:lock", "a"].map(of),
            [Some("job:*"), Some("job:*:lock"), Some("*:lock"), None]
        );
    }
}
