//! Makes text from nodes and callers safe to print in a terminal or a log. Without this, it could contain commands for
//! the terminal, fake log lines or invisible characters. Also writes numbers and days as text.

use std::{borrow::Cow, fmt::Write};

use jiff::Timestamp;

/// Whether `c` is unsafe to print: a control character, a line separator, a character that changes the direction of
/// text, or an invisible one.
pub(crate) fn is_unsafe(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{ad}' | '\u{61c}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}')
        || matches!(c, '\u{2060}'..='\u{206f}' | '\u{feff}' | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e007f}')
}

/// Replaces each unsafe character with its escape, such as `\u{1b}`.
pub(crate) fn escape(text: &str) -> Cow<'_, str> {
    if !text.contains(is_unsafe) {
        return Cow::Borrowed(text);
    }
    let mut safe = String::new();
    text.chars().for_each(|c| push_escaped(&mut safe, c));
    Cow::Owned(safe)
}

/// Appends `c`, or its escape if it is unsafe.
pub(crate) fn push_escaped(safe: &mut String, c: char) {
    if is_unsafe(c) { safe.extend(c.escape_default()) } else { safe.push(c) }
}

/// A key as text if it can be printed, otherwise in hexadecimal, such as `0x00ff`. Text that could be misread is
/// written in hexadecimal too: if it starts with `0x`, has spaces at its ends, or is an infinity sign.
pub(crate) fn key(bytes: &[u8]) -> String {
    let is_plain = |text: &str| {
        !text.contains(is_unsafe)
            && !text.starts_with("0x")
            && text.trim() == text
            && !["-∞", "−∞", "+∞"].contains(&text)
    };
    match std::str::from_utf8(bytes) {
        Ok(text) if is_plain(text) => text.to_owned(),
        _ => bytes.iter().fold("0x".to_owned(), |mut hex, byte| {
            let _infallible = write!(hex, "{byte:02x}");
            hex
        }),
    }
}

/// `1234567` as `1,234,567`.
pub(crate) fn thousands(number: &impl ToString) -> String {
    let digits = number.to_string();
    let groups: Vec<_> = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy).collect();
    groups.join(",")
}

/// `1 row`, `1,234 rows`.
pub(crate) fn plural(count: u64, noun: &str) -> String {
    format!("{} {noun}{}", thousands(&count), if count == 1 { "" } else { "s" })
}

/// Names of nodes in a sentence: `n1`, `n1 and n2`, or `n1, n2, n3, n4 and 96 more`.
pub(crate) fn listed(names: &[impl AsRef<str>]) -> String {
    /// So many still fit into a line of a terminal, with the sentence around them.
    const MOST: usize = 5;
    let names: Vec<_> = names.iter().map(|name| escape(name.as_ref())).collect();
    match &names[..] {
        [] | [_] => names.concat(),
        _ if names.len() > MOST => format!("{} and {} more", names[..MOST - 1].join(", "), names.len() - (MOST - 1)),
        [others @ .., last] => format!("{} and {last}", others.join(", ")),
    }
}

/// A Unix time as `YYYY-MM-DD` UTC.
pub(crate) fn date(unix_ms: i64) -> String {
    Timestamp::from_millisecond(unix_ms)
        .map_or_else(|_| "????-??-??".to_owned(), |time| time.strftime("%Y-%m-%d").to_string())
}

/// A Unix time as `YYYY-MM-DD HH:MM UTC`.
pub(crate) fn moment(unix_ms: i64) -> String {
    Timestamp::from_millisecond(unix_ms).unwrap_or_default().strftime("%Y-%m-%d %H:%M UTC").to_string()
}

/// `text` in quotes for a shell. Backslashes stand outside of them, because fish reads them inside, too.
pub(crate) fn quoted(text: &str) -> String {
    let parts = text.chars().map(|sign| if "\\'".contains(sign) { format!("'\\{sign}'") } else { sign.to_string() });
    format!("'{}'", parts.collect::<String>())
}

/// The same, unless it needs no quotes.
pub(crate) fn shell_word(text: &str) -> String {
    let is_plain = |sign: char| sign.is_ascii_alphanumeric() || ":_-./#".contains(sign);
    if text.starts_with(char::is_alphanumeric) && text.chars().all(is_plain) { text.to_owned() } else { quoted(text) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_list_of_names_is_cut() {
        let first = |count: usize| listed(&["a", "b", "c", "d", "e", "f"][..count]);
        assert_eq!([1, 2, 5, 6].map(first), ["a", "a and b", "a, b, c, d and e", "a, b, c, d and 2 more"]);
    }

    #[test]
    fn thousands_are_grouped_from_the_right() {
        let grouped = [0, 999, 1000, 123_456, 1_234_567, u64::MAX].map(|number| thousands(&number));
        assert_eq!(grouped, ["0", "999", "1,000", "123,456", "1,234,567", "18,446,744,073,709,551,615"]);
    }

    #[test]
    fn only_unsafe_characters_are_escaped() {
        let text = "é鍵 \u{1b}[31m\r\n\u{85}\u{202e}\u{2066}\u{200b}\u{ad}\u{feff}\u{e0041}\\";
        let shown = "é鍵 \\u{1b}[31m\\r\\n\\u{85}\\u{202e}\\u{2066}\\u{200b}\\u{ad}\\u{feff}\\u{e0041}\\";
        assert_eq!(escape(text), shown);
        assert!(matches!(escape("é鍵 e\u{301}\\"), Cow::Borrowed(_)));
    }

    #[test]
    fn a_shell_reads_a_quoted_key_as_one_word() {
        for key in ["route:1#2", "a b", r"\'; echo x #", "$(x) `y` *", "~", ""] {
            let said =
                std::process::Command::new("sh").arg("-c").arg(format!("printf '<%s>' {}", shell_word(key))).output();
            assert_eq!(String::from_utf8(said.unwrap().stdout).unwrap(), format!("<{key}>"));
        }
        assert_eq!(quoted(r"\'"), r"''\\''\'''");
    }
}
