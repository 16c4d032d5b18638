//! Writes any text into Markdown and XML so that it stays text. Applications put what their users typed into keys.

use crate::text::escape;

/// Text without the signs that Markdown would read, with the extensions of GitHub.
pub(super) fn text(text: &str) -> String {
    let (text, mut safe) = (escape(text), String::new());
    for (place, letter) in text.char_indices() {
        let (before, after) = (&text[..place], &text[place + letter.len_utf8()..]);
        let is_sign = match letter {
            '\\' | '`' | '*' | '[' | ']' | '<' | '>' | '&' | '#' | '|' | '~' | '$' | '@' => true,
            '_' => !(before.ends_with(char::is_alphanumeric) && after.starts_with(char::is_alphanumeric)),
            // These could begin a link or a list.
            ':' => after.starts_with("//"),
            '-' | '+' | '=' => before.trim().is_empty(),
            '.' | ')' => {
                before.ends_with("www") || !before.is_empty() && before.trim().bytes().all(|b| b.is_ascii_digit())
            }
            _ => false,
        };
        safe.extend(is_sign.then_some('\\').into_iter().chain([letter]));
    }
    safe
}

/// Text as code within a line.
pub(super) fn code(text: &str) -> String {
    let text = escape(text);
    let ticks = "`".repeat(longest_run(&text) + 1);
    // Markdown takes one space off both ends.
    let has_edge =
        text.contains('`') || text.starts_with(' ') && text.ends_with(' ') && !text.trim_matches(' ').is_empty();
    let space = if has_edge { " " } else { "" };
    if text.is_empty() { String::new() } else { format!("{ticks}{space}{text}{space}{ticks}") }
}

/// Our own sentences, which have commands between backticks, and names of any kind.
pub(super) fn sentences(all: &str) -> String {
    let parts: Vec<_> = all.split('`').collect();
    if parts.len() % 2 == 0 || all.contains("``") {
        return text(all);
    }
    parts.iter().enumerate().map(|(place, part)| if place % 2 == 0 { text(part) } else { code(part) }).collect()
}

/// Lines as a block of code.
pub(super) fn block(language: &str, lines: &str) -> String {
    let fence = "`".repeat(longest_run(lines).max(2) + 1);
    format!("{fence}{language}\n{}\n{fence}", lines.lines().map(escape).collect::<Vec<_>>().join("\n"))
}

fn longest_run(text: &str) -> usize {
    text.split(|letter| letter != '`').map(str::len).max().unwrap_or_default()
}

/// Text between two tags.
pub(super) fn xml(text: &str) -> String {
    let letter = |letter: char| match letter {
        '&' => "&amp;".to_owned(),
        '<' => "&lt;".to_owned(),
        '>' => "&gt;".to_owned(),
        // XML has no way to write these.
        '\u{fffe}' | '\u{ffff}' => letter.escape_default().to_string(),
        _ => letter.to_string(),
    };
    escape(text).chars().map(letter).collect()
}
