//! Finds a few fields in a body of JSON or in a form, as it arrives.
//!
//! A parser such as `serde_json` needs the whole body. That has up to 16 MB, with the table's name after the values, and thousands of
//! them can be on their way at once. These readers keep only the texts that are asked for.

use super::call::MAX_KEY;

/// Names of fields and tables are cut after so many bytes. Those of tables have 255 at most.
const MAX_NAME: usize = 256;

/// DynamoDB allows 32 levels in an item, and each takes two in JSON.
const MAX_DEPTH: usize = 80;

/// Deeper fields are not asked for.
const MAX_PATH: usize = 6;

/// The names of the fields around a place, from the outside. Lists have no name.
pub(super) type Path = [Vec<u8>];

pub(super) trait Fields {
    fn wants(&self, path: &Path) -> bool;
    /// The text of a field that was wanted. Of a number, only the first character.
    fn text(&mut self, path: &Path, text: &[u8]);
    /// A field begins.
    fn name(&mut self, path: &Path);
}

#[derive(Debug, Default)]
pub(super) struct Json {
    /// For each open bracket, whether it is that of an object.
    brackets: Vec<bool>,
    /// How many of them are objects.
    depth: usize,
    /// Has a name for each open object, up to [`MAX_PATH`].
    path: Vec<Vec<u8>>,
    expects: Token,
    /// The string that is being read, as it is written, and how much of it to keep.
    string: Option<(Vec<u8>, usize)>,
    is_escaped: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Token {
    #[default]
    Value,
    Name,
    Punctuation,
    /// The body is nested too deeply.
    Nothing,
}

impl Json {
    pub(super) fn memory(&self) -> usize {
        self.path.iter().chain(self.string.iter().map(|(text, _)| text)).map(Vec::capacity).sum()
    }

    pub(super) fn read(&mut self, mut input: &[u8], fields: &mut impl Fields) {
        while let Some((&byte, rest)) = input.split_first().filter(|_| self.expects != Token::Nothing) {
            let Some((text, keep)) = &mut self.string else {
                self.read_outside(byte, fields);
                input = rest;
                continue;
            };
            if byte == b'"' && !self.is_escaped {
                self.end_string(fields);
                input = rest;
                continue;
            }
            self.is_escaped = byte == b'\\' && !self.is_escaped;
            let plain = if self.is_escaped { 0 } else { memchr::memchr2(b'"', b'\\', rest).unwrap_or(rest.len()) };
            text.extend_from_slice(&input[..(1 + plain).min(keep.saturating_sub(text.len()))]);
            input = &rest[plain..];
        }
    }

    fn read_outside(&mut self, byte: u8, fields: &mut impl Fields) {
        let is_near = self.depth <= MAX_PATH;
        match (byte, self.expects) {
            (b'{' | b'[', _) if self.brackets.len() >= MAX_DEPTH => self.expects = Token::Nothing,
            (b'{' | b'[', _) => {
                self.brackets.push(byte == b'{');
                self.depth += usize::from(byte == b'{');
                self.path.resize(self.depth.min(MAX_PATH), Vec::new());
                self.expects = if byte == b'{' { Token::Name } else { Token::Value };
            }
            (b'}' | b']', _) => {
                self.depth -= usize::from(self.brackets.pop() == Some(true));
                self.path.truncate(self.depth);
                self.expects = Token::Punctuation;
            }
            (b',', _) if self.brackets.last() == Some(&true) => self.expects = Token::Name,
            (b',' | b':', _) => self.expects = Token::Value,
            (b'"', Token::Name) if is_near => self.string = Some((Vec::new(), MAX_NAME)),
            (b'"', Token::Value) if is_near && fields.wants(&self.path) => self.string = Some((Vec::new(), MAX_KEY)),
            (b'"', _) => self.string = Some((Vec::new(), 0)),
            (b'0'..=b'9', Token::Value) => {
                if is_near && fields.wants(&self.path) {
                    fields.text(&self.path, &[byte]);
                }
                self.expects = Token::Punctuation;
            }
            _ => {}
        }
    }

    fn end_string(&mut self, fields: &mut impl Fields) {
        let token = std::mem::replace(&mut self.expects, Token::Punctuation);
        let Some((mut text, 1..)) = self.string.take() else { return };
        if text.contains(&b'\\') {
            let unescaped = serde_json::from_slice::<String>(&[b"\"", &text[..], b"\""].concat());
            text = unescaped.map_or(text, String::into_bytes);
        }
        match self.path.last_mut() {
            Some(name) if token == Token::Name => {
                *name = text;
                fields.name(&self.path);
            }
            _ => fields.text(&self.path, &text),
        }
    }
}

/// Reads `application/x-www-form-urlencoded`.
#[derive(Debug, Default)]
pub(super) struct Form {
    name: [Vec<u8>; 1],
    /// The value that is being read, and how much of it to keep.
    value: Option<(Vec<u8>, usize)>,
}

impl Form {
    pub(super) fn memory(&self) -> usize {
        self.name[0].capacity() + self.value.as_ref().map_or(0, |(value, _)| value.capacity())
    }

    pub(super) fn read(&mut self, input: &[u8], fields: &mut impl Fields) {
        for &byte in input {
            match (byte, &mut self.value) {
                (b'&', _) => self.end_field(fields),
                (b'=', None) => self.value = Some((Vec::new(), if fields.wants(&self.name) { MAX_KEY } else { 0 })),
                (_, None) if self.name[0].len() < MAX_NAME => self.name[0].push(byte),
                (_, Some((value, keep))) if value.len() < *keep => value.push(byte),
                _ => {}
            }
        }
    }

    pub(super) fn end_field(&mut self, fields: &mut impl Fields) {
        if let Some((value, 1..)) = self.value.take() {
            fields.text(&self.name, &percent_encoding::percent_decode(&value).collect::<Vec<_>>());
        }
        self.name[0].clear();
    }
}
