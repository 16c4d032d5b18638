//! Reads JSON values from left to right.

use std::borrow::Cow;

use serde::de::{DeserializeOwned, IgnoredAny};

use super::{DecodeError, Result};

/// A position in a body. Each method that reads something moves it forward. White space before a value is skipped.
#[derive(Clone)]
pub(super) struct Cursor<'a> {
    body: &'a [u8],
    at: usize,
    cut: Option<Cut>,
}

/// Text that was cut out of the body before.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cut {
    pub(super) at: usize,
    pub(super) length: usize,
}

/// An error quotes at most this many bytes of the body.
const MAX_QUOTED: usize = 40;

/// Quotes text of a node in an error: shortened, and with control characters escaped.
pub(super) fn quoted(text: &[u8]) -> String {
    let (shown, more) = if text.len() > MAX_QUOTED { (&text[..MAX_QUOTED], "…") } else { (text, "") };
    format!("\"{}{more}\"", String::from_utf8_lossy(shown).escape_debug())
}

const fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\n' | b'\t' | b'\r')
}

const fn ends_token(byte: u8) -> bool {
    matches!(byte, b',' | b']' | b'}' | b':' | b'[' | b'{' | b'"') || is_space(byte)
}

impl<'a> Cursor<'a> {
    pub(super) fn new(body: &'a [u8]) -> Self {
        Self::with_cut(body, None)
    }

    /// For a body that had more text. Errors name positions in the original body.
    pub(super) fn with_cut(body: &'a [u8], cut: Option<Cut>) -> Self {
        Self { body, at: 0, cut }
    }

    /// The position in the original body.
    pub(super) fn position(&self) -> usize {
        self.at + self.cut.filter(|cut| cut.at <= self.at).map_or(0, |cut| cut.length)
    }

    /// The bytes not yet read.
    pub(super) fn rest(&self) -> &'a [u8] {
        self.body.get(self.at..).unwrap_or_default()
    }

    pub(super) fn advance(&mut self, bytes: usize) {
        self.at += bytes;
    }

    /// Skips white space and returns the next byte, without reading it.
    #[inline]
    pub(super) fn peek(&mut self) -> Option<u8> {
        loop {
            let next = self.body.get(self.at).copied();
            if !next.is_some_and(is_space) {
                return next;
            }
            self.at += 1;
        }
    }

    /// Reads `byte` if it comes next. Returns whether it did.
    #[inline]
    pub(super) fn take(&mut self, byte: u8) -> bool {
        let found = self.peek() == Some(byte);
        self.at += usize::from(found);
        found
    }

    #[inline]
    pub(super) fn expect(&mut self, byte: u8) -> Result<()> {
        if self.take(byte) { Ok(()) } else { Err(self.missing(byte)) }
    }

    #[cold]
    fn missing(&mut self, byte: u8) -> DecodeError {
        self.unexpected(format_args!("`{}`", char::from(byte)))
    }

    /// Reads `text` if it comes next, without any white space. Returns whether it did.
    #[inline]
    pub(super) fn take_text(&mut self, text: &str) -> bool {
        let found = self.rest().starts_with(text.as_bytes());
        self.at += if found { text.len() } else { 0 };
        found
    }

    /// Checks that only white space is left.
    pub(super) fn end(&mut self) -> Result<()> {
        if self.peek().is_none() { Ok(()) } else { Err(self.unexpected("the end of the answer")) }
    }

    /// The error for a value that is not what was expected.
    #[cold]
    pub(super) fn unexpected(&mut self, expected: impl std::fmt::Display) -> DecodeError {
        let found = match self.peek() {
            None => "the end of the answer".to_owned(),
            Some(_) => quoted(self.token()),
        };
        DecodeError::new(format!("expected {expected} at byte {}, found {found}", self.position()))
    }

    /// The text up to the next delimiter, at least one byte. For errors and for words such as `null`.
    fn token(&self) -> &'a [u8] {
        let rest = self.rest();
        let end = rest.iter().skip(1).position(|&byte| ends_token(byte)).map_or(rest.len(), |at| at + 1);
        &rest[..end]
    }

    /// Reads an object. Calls `field` for each field that is in `known`, with the cursor at its value. Skips all
    /// others. It is an error if a known field comes twice.
    pub(super) fn object(
        &mut self,
        known: &[&'static str],
        field: impl FnMut(&mut Self, &'static str) -> Result<()>,
    ) -> Result<()> {
        self.expect(b'{')?;
        self.rest_of_object(known, 0, field)
    }

    /// The same after the `{` and some fields. `seen` has a bit for each of these, by its index in `known`.
    pub(super) fn rest_of_object(
        &mut self,
        known: &[&'static str],
        mut seen: u32,
        mut field: impl FnMut(&mut Self, &'static str) -> Result<()>,
    ) -> Result<()> {
        let (mut next, mut is_first) = (0, seen == 0);
        while if is_first { self.peek() != Some(b'}') } else { self.take(b',') } {
            is_first = false;
            let index = self.field_name(known, next)?;
            self.expect(b':')?;
            match index {
                None => drop(self.skip()?),
                Some(index) if seen & (1 << index) != 0 => {
                    return Err(DecodeError::new("duplicate field").within(known[index]));
                }
                Some(index) => {
                    seen |= 1 << index;
                    next = index + 1;
                    field(self, known[index]).map_err(|error| error.within(known[index]))?;
                }
            }
        }
        self.expect(b'}')
    }

    /// Reads the name of a field. Returns its index in `known`. Nodes send fields in the order of `known`, so the
    /// search begins at `next`, the field after the last one.
    fn field_name(&mut self, known: &[&'static str], next: usize) -> Result<Option<usize>> {
        self.peek();
        let text = self.rest();
        let is_next = |name: &&str| {
            text.get(name.len() + 1) == Some(&b'"') && text[0] == b'"' && &text[1..=name.len()] == name.as_bytes()
        };
        if let Some(ahead) = known[next..].iter().position(is_next) {
            self.at += known[next + ahead].len() + 2;
            return Ok(Some(next + ahead));
        }
        let name = self.string()?;
        Ok(known.iter().position(|known| *known == name))
    }

    /// Reads an array. Calls `item` with the cursor at each element.
    pub(super) fn array(&mut self, mut item: impl FnMut(&mut Self) -> Result<()>) -> Result<()> {
        self.expect(b'[')?;
        if self.take(b']') {
            return Ok(());
        }
        loop {
            item(self)?;
            if !self.take(b',') {
                return self.expect(b']');
            }
        }
    }

    /// Reads `null` as `None`, and any other value with `read`.
    #[inline]
    pub(super) fn optional<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T>) -> Result<Option<T>> {
        if self.peek() == Some(b'n') && self.token() == b"null" {
            self.at += 4;
            return Ok(None);
        }
        read(self).map(Some)
    }

    pub(super) fn boolean(&mut self) -> Result<bool> {
        self.peek();
        let text = self.rest();
        let is = |word: &str| text.starts_with(word.as_bytes()) && text.get(word.len()).is_none_or(|&b| ends_token(b));
        let value = is("true");
        if !value && !is("false") {
            return Err(self.unexpected("true or false"));
        }
        self.at += if value { 4 } else { 5 };
        Ok(value)
    }

    /// Reads a string. It is copied only if it has escapes.
    pub(super) fn string(&mut self) -> Result<Cow<'a, str>> {
        if self.peek() != Some(b'"') {
            return Err(self.unexpected("a string"));
        }
        let Some(text) = self.plain_string() else {
            return self.read_with_serde::<String>().map(Cow::Owned);
        };
        let at = self.position();
        let text = str::from_utf8(text)
            .map_err(|error| DecodeError::new(format!("string at byte {at} is not UTF-8: {error}")))?;
        self.at += text.len() + 2;
        Ok(Cow::Borrowed(text))
    }

    /// Reads a string as bytes, without checking that it is UTF-8.
    pub(super) fn string_bytes(&mut self) -> Result<Cow<'a, [u8]>> {
        if let Some(text) = self.plain_string() {
            self.at += text.len() + 2;
            return Ok(Cow::Borrowed(text));
        }
        self.string().map(|text| Cow::Owned(text.into_owned().into_bytes()))
    }

    /// The next string, without reading it. `None` if it has escapes or control characters.
    fn plain_string(&mut self) -> Option<&'a [u8]> {
        if self.peek() != Some(b'"') {
            return None;
        }
        let text = &self.body[self.at + 1..];
        let end = text.iter().position(|&byte| byte == b'"' || byte == b'\\' || byte < b' ')?;
        (text[end] == b'"').then(|| &text[..end])
    }

    /// Skips one value of any type. Returns its text.
    pub(super) fn skip(&mut self) -> Result<&'a [u8]> {
        self.peek();
        let from = self.at;
        self.read_with_serde::<IgnoredAny>()?;
        Ok(&self.body[from..self.at])
    }

    /// Reads one value with `serde_json`.
    fn read_with_serde<T: DeserializeOwned>(&mut self) -> Result<T> {
        let mut values = serde_json::Deserializer::from_slice(self.rest()).into_iter();
        match values.next() {
            Some(Ok(value)) => {
                self.at += values.byte_offset();
                Ok(value)
            }
            Some(Err(error)) => Err(DecodeError::new(format!("after byte {}: {error}", self.position()))),
            None => Err(self.unexpected("a value")),
        }
    }

    #[inline]
    pub(super) fn u64(&mut self) -> Result<u64> {
        self.peek();
        match digits(self.rest()) {
            Some((value, length)) => {
                self.at += length;
                Ok(value)
            }
            None => Err(self.unexpected("an integer from 0 to 18446744073709551615")),
        }
    }

    fn i64(&mut self) -> Result<i64> {
        let negative = self.peek() == Some(b'-');
        let signed = |magnitude| match (negative, magnitude) {
            (false, _) => i64::try_from(magnitude).ok(),
            (true, 0) => None,
            (true, _) => 0i64.checked_sub_unsigned(magnitude),
        };
        let from = usize::from(negative);
        match digits(&self.rest()[from..]).and_then(|(magnitude, length)| Some((signed(magnitude)?, length))) {
            Some((value, length)) => {
                self.at += from + length;
                Ok(value)
            }
            None => Err(self.unexpected("a 64-bit integer")),
        }
    }

    pub(super) fn i64_array(&mut self) -> Result<Vec<i64>> {
        let mut numbers = Vec::new();
        self.array(|cursor| {
            numbers.push(cursor.i64()?);
            Ok(())
        })?;
        Ok(numbers)
    }
}

/// Reads the integer at the beginning of `text`. Returns it and its number of digits. `None` if it is not a valid
/// integer: it has a leading zero, needs more than 64 bits, or something like `.5` follows.
#[inline]
fn digits(text: &[u8]) -> Option<(u64, usize)> {
    let mut value = 0u64;
    let mut length = 0;
    while let Some(digit) = text.get(length).map(|byte| byte.wrapping_sub(b'0')).filter(|digit| *digit < 10) {
        value = value.checked_mul(10)?.checked_add(digit.into())?;
        length += 1;
    }
    let leading_zero = length > 1 && text[0] == b'0';
    let whole = text.get(length).is_none_or(|&byte| ends_token(byte));
    (length > 0 && whole && !leading_zero).then_some((value, length))
}
