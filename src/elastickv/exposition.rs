//! Reads Prometheus's text format line by line, as it arrives. A node's metrics can have megabytes, and little of it is used.

use std::borrow::Cow;

use memchr::{memchr, memchr2};

/// Longer lines are skipped. The longest ones of a node have the name of a table, which is at most 255 bytes.
const MAX_LINE: usize = 4096;

/// Puts lines together that arrive in pieces.
#[derive(Default)]
pub(super) struct Lines {
    begun: Vec<u8>,
}

impl Lines {
    /// Gives each line that ends in `piece` to `work`.
    pub(super) fn push(&mut self, mut piece: &[u8], mut work: impl FnMut(&str)) {
        while let Some(end) = memchr(b'\n', piece) {
            let mut line = &piece[..end];
            if !self.begun.is_empty() {
                self.keep(line);
                line = &self.begun;
            }
            if let Some(line) = std::str::from_utf8(line).ok().filter(|line| line.len() <= MAX_LINE) {
                work(line);
            }
            self.begun.clear();
            piece = &piece[end + 1..];
        }
        self.keep(piece);
    }

    fn keep(&mut self, part: &[u8]) {
        self.begun.extend_from_slice(&part[..part.len().min(MAX_LINE + 1 - self.begun.len())]);
    }
}

/// The name of the metric in a line.
pub(super) fn name(line: &str) -> &str {
    &line[..memchr2(b'{', b' ', line.as_bytes()).unwrap_or(line.len())]
}

/// What follows the name in a line.
pub(super) struct Sample<'a> {
    labels: Vec<(&'a str, Cow<'a, str>)>,
    pub(super) value: f64,
}

impl<'a> Sample<'a> {
    /// `None` if the line is something else.
    pub(super) fn parse(line: &'a str) -> Option<Self> {
        let (mut rest, mut labels) = (&line[name(line).len()..], Vec::with_capacity(8));
        if let Some(within) = rest.strip_prefix('{') {
            rest = within;
            while !rest.starts_with('}') {
                let equals = memchr(b'=', rest.as_bytes())?;
                let (value, after) = quoted(rest[equals + 1..].strip_prefix('"')?)?;
                labels.push((rest[..equals].trim_ascii(), value));
                rest = after.strip_prefix(',').unwrap_or(after);
            }
            rest = &rest[1..];
        }
        Some(Self { labels, value: rest.split_ascii_whitespace().next()?.parse().ok()? })
    }

    pub(super) fn label(&self, name: &str) -> Option<&str> {
        self.labels.iter().find(|(known, _)| *known == name).map(|(_, value)| &**value)
    }
}

/// The text up to the closing quote, and what follows that.
fn quoted(mut rest: &str) -> Option<(Cow<'_, str>, &str)> {
    let mut text = String::new();
    loop {
        let end = memchr2(b'"', b'\\', rest.as_bytes())?;
        let (plain, after) = (&rest[..end], &rest[end + 1..]);
        if rest.as_bytes()[end] == b'"' {
            return Some((if text.is_empty() { plain.into() } else { (text + plain).into() }, after));
        }
        let mut letters = after.chars();
        text.push_str(plain);
        text.push(letters.next().map(|letter| if letter == 'n' { '\n' } else { letter })?);
        rest = letters.as_str();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_can_have_any_text() {
        let sample = Sample::parse(r#"a_total{table="a,b=\"c\"} \\ é\n",id="n1",} 1.5e3 17"#).unwrap();
        assert_eq!((sample.label("table"), sample.label("id")), (Some("a,b=\"c\"} \\ é\n"), Some("n1")));
        assert_eq!(sample.value.to_string(), "1500");
        assert!(
            ["a{b=\"c} 1", "a{b=c} 1", "a{b=\"c\"}", "a{b=\"\\", ""].map(Sample::parse).iter().all(Option::is_none)
        );
    }

    #[test]
    fn lines_are_the_same_wherever_the_text_is_cut() {
        let text = format!("a 1\n{}\nb{{c=\"é\"}} 2\n", "x".repeat(2 * MAX_LINE));
        for length in [1, 2, 7, MAX_LINE, text.len()] {
            let (mut lines, mut read) = (Lines::default(), Vec::new());
            text.as_bytes().chunks(length).for_each(|piece| lines.push(piece, |line| read.push(line.to_owned())));
            assert_eq!(read, ["a 1", "b{c=\"é\"} 2"]);
        }
    }
}
