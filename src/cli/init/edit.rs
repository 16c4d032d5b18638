//! Changes values in the text of a configuration file, and leaves everything else as the user wrote it.

use toml_edit::{DocumentMut, Item, Value};

use crate::config::Problem;

const BYTE_ORDER_MARK: &str = "\u{feff}";

/// A configuration file, and what has been changed in it.
pub(super) struct Edit {
    pub(super) original: String,
    document: DocumentMut,
    /// In the style of a diff, such as `+ local.source = "http"`.
    pub(super) changes: Vec<String>,
}

impl Edit {
    /// The error is that of our own loader, because the parser's quotes the line, which may contain a password.
    pub(super) fn new(original: String) -> Result<Self, Vec<Problem>> {
        match original.trim_start_matches(BYTE_ORDER_MARK).parse() {
            Ok(document) => Ok(Self { original, document, changes: Vec::new() }),
            Err(_) => Err(crate::config::load(&original, None).err().unwrap_or_default()),
        }
    }

    /// The value of a key such as `local.url`.
    pub(super) fn get(&self, key: &str) -> Option<&Value> {
        item(&self.document, key)?.as_value()
    }

    /// `None` if the key is missing or empty.
    pub(super) fn text_of(&self, key: &str) -> Option<&str> {
        self.get(key)?.as_str().filter(|text| !text.is_empty())
    }

    pub(super) fn set(&mut self, key: &str, value: impl Into<Value>) {
        let mut value = value.into();
        let (old, new) = (self.get(key).map(shown), shown(&value));
        if old.as_ref() == Some(&new) {
            return;
        }
        if old.is_none() {
            self.add_below_its_comment(key);
        }
        if let Some(old) = self.get(key) {
            *value.decor_mut() = old.decor().clone();
        }
        let (table, name) = key.split_once('.').unwrap_or_default();
        // If this is no table, the file has a mistake, which the check of the result reports.
        if let Some(table) = self.document.entry(table).or_insert_with(toml_edit::table).as_table_like_mut() {
            *table.entry(name).or_insert(Item::None) = Item::Value(value);
        }
        self.changes.extend(old.map(|old| format!("- {key} = {old}")));
        self.changes.push(format!("+ {key} = {new}"));
    }

    /// The sample files explain each key above a line such as `#ca_file = ""`. That is where people look for it.
    fn add_below_its_comment(&mut self, key: &str) {
        let name = key.split_once('.').unwrap_or_default().1;
        let is_sample = |line: &str| {
            let rest = line.trim_start().strip_prefix('#').and_then(|line| line.trim_start().strip_prefix(name));
            rest.is_some_and(|rest| rest.trim_start().starts_with('='))
        };
        let text = self.document.to_string();
        let lines: Vec<_> = text.lines().collect();
        let with_key = |at: usize| {
            let text = [&lines[..=at], &[&format!("{name} = \"\"")], &lines[at + 1..], &[""]].concat().join("\n");
            // Another table may have a key of the same name.
            text.parse().ok().filter(|document| item(document, key).is_some())
        };
        if let Some(document) = (0..lines.len()).filter(|at| is_sample(lines[*at])).find_map(with_key) {
            self.document = document;
        }
    }

    /// The whole file. The parser forgets the line ends of Windows, so they are put back.
    pub(super) fn text(&self) -> String {
        let mark = if self.original.starts_with(BYTE_ORDER_MARK) { BYTE_ORDER_MARK } else { "" };
        let text = format!("{mark}{}", self.document);
        if self.original.contains("\r\n") { text.replace("\r\n", "\n").replace('\n', "\r\n") } else { text }
    }
}

fn item<'d>(document: &'d DocumentMut, key: &str) -> Option<&'d Item> {
    let (table, name) = key.split_once('.')?;
    document.get(table)?.get(name)
}

/// A value on one line, the same however it is quoted, spaced or commented.
pub(super) fn shown(value: &Value) -> String {
    match value {
        Value::String(text) => format!("{:?}", text.value()),
        Value::Array(list) => format!("[{}]", list.iter().map(shown).collect::<Vec<_>>().join(", ")),
        other => other.type_name().to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_url(text: &str) -> String {
        let mut edit = Edit::new(text.to_owned()).unwrap();
        edit.set("local.url", "new");
        edit.text()
    }

    #[test]
    fn a_value_changes_in_its_place_in_every_style_of_table() {
        for text in [
            "# above\n[local] # table\n  url   =  'old'  # beside\n# below\n",
            "# above\nlocal.url = 'old' # beside\n",
            "local = { url = 'old', name = 'x' } # beside\n",
            "\u{feff}[local]\r\n# above\r\nurl = 'old'\r\n",
        ] {
            assert_eq!(with_url(text), text.replace("'old'", "\"new\""));
        }
    }

    #[test]
    fn a_new_key_goes_below_its_comment_in_the_right_table() {
        let text = "[node_metrics]\n#url = 'a'\n\n[local]\n# Why.\n#url = 'b'\n# More.\n[log]\n";
        assert_eq!(with_url(text), text.replace("'b'\n", "'b'\nurl = \"new\"\n"));
        assert_eq!(with_url("local.name = 'x'\n"), "local.name = 'x'\nlocal.url = \"new\"\n");
        assert_eq!(with_url(""), "[local]\nurl = \"new\"\n");
    }

    #[test]
    fn a_syntax_error_is_reported_without_the_line() {
        let problems = Edit::new("local.url = \"http://a:canary@b\n".into()).err().unwrap();
        assert!(!problems.is_empty() && !format!("{problems:?}").contains("canary"), "{problems:?}");
    }
}
