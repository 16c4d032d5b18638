//! Lines and values that arrive in pieces, and what is in them.

use super::call::Invalid;

/// Removes a line from the start of `input`, or all of `input` if the line goes on. Keeps the line in `line`, without its end and
/// up to a length of `keep`. Returns whether it is complete.
pub(super) fn line(input: &mut &[u8], line: &mut Vec<u8>, keep: usize) -> bool {
    let end = memchr::memchr(b'\n', input);
    let text = &input[..end.unwrap_or(input.len())];
    line.extend_from_slice(&text[..text.len().min(keep.saturating_sub(line.len()))]);
    *input = &input[end.map_or(input.len(), |end| end + 1)..];
    if end.is_some() && line.ends_with(b"\r") {
        line.pop();
    }
    end.is_some()
}

/// Removes up to `left` bytes from the start of `input`, and returns them.
pub(super) fn take<'a>(input: &mut &'a [u8], left: &mut u64) -> &'a [u8] {
    let (taken, rest) = input.split_at(usize::try_from(*left).unwrap_or(usize::MAX).min(input.len()));
    *left -= taken.len() as u64;
    *input = rest;
    taken
}

/// Like [`take`], for a value with CRLF after it. `left` includes these two bytes, but the result does not.
pub(super) fn take_value<'a>(input: &mut &'a [u8], left: &mut u64) -> Result<&'a [u8], Invalid> {
    let of_value = usize::try_from(left.saturating_sub(2)).unwrap_or(usize::MAX);
    let expected: &[u8] = if *left == 1 { b"\n" } else { b"\r\n" };
    let taken = take(input, left);
    let (value, end) = taken.split_at(of_value.min(taken.len()));
    if expected.starts_with(end) { Ok(value) } else { Err(Invalid) }
}

/// The value of the last header with this name.
pub(super) fn header<'a>(headers: &[httparse::Header<'a>], name: &str) -> Option<&'a [u8]> {
    headers.iter().rfind(|header| header.name.eq_ignore_ascii_case(name)).map(|header| header.value)
}

/// A decimal number without a sign. It has 32 bits, so that sums of such numbers don't overflow.
pub(super) fn number(digits: &[u8]) -> Option<u32> {
    let add = |number: u32, digit: &u8| number.checked_mul(10)?.checked_add(char::from(*digit).to_digit(10)?);
    digits.iter().try_fold(0, add).filter(|_| !digits.is_empty())
}
