//! Reads arrays of numbers.

use super::{Result, blocks, cursor::Cursor};
use crate::matrix::{Identities, IdentitiesBuilder};

/// Reads an array. `expected` is its probable length, to reserve memory. But never more is reserved than the rest of
/// the body can need.
pub(super) fn values(cursor: &mut Cursor<'_>, expected: usize) -> Result<Vec<u64>> {
    let mut numbers = Vec::with_capacity(expected.min(cursor.rest().len() / 2));
    cursor.expect(b'[')?;
    if !cursor.take(b']') {
        read_rest(cursor, &mut numbers)?;
    }
    Ok(numbers)
}

/// Reads the rest of an array, up to its `]`. The cursor must be at a number.
fn read_rest(cursor: &mut Cursor<'_>, numbers: &mut Vec<u64>) -> Result<()> {
    loop {
        numbers.push(cursor.u64()?);
        if !cursor.take(b',') {
            return cursor.expect(b']');
        }
        cursor.advance(blocks::read(cursor.rest(), numbers));
    }
}

/// Searching for runs is worth it only if they are long. After this many runs, their average length is checked.
const MIN_TRIES: usize = 4;
/// If runs are shorter than this on average, the rest of the array is read number by number.
const LONG_RUN: usize = 16;

/// Reads an array of numbers that mostly repeat, such as `[7,7,7,7,8,8]`. `expected` is its probable length.
///
/// To find the end of a run, the text is compared with itself, shifted by one number. As long as both are equal, the
/// number repeats. This is much faster than parsing each number.
pub(super) fn identities(cursor: &mut Cursor<'_>, expected: usize) -> Result<Identities> {
    let mut identities = IdentitiesBuilder::default();
    cursor.expect(b'[')?;
    if cursor.take(b']') {
        return Ok(identities.finish());
    }
    for tries in 0.. {
        if tries >= MIN_TRIES && identities.len() < tries * LONG_RUN {
            break;
        }
        cursor.peek();
        let text = cursor.rest();
        let value = cursor.u64()?;
        let mut count = 1;
        if let Some(second) = after_comma(cursor) {
            let period = text.len() - second.len();
            if tries == 0 && is_repeated(text, period, expected) {
                cursor.advance((expected - 1) * period);
                cursor.expect(b']')?;
                return Ok(Identities::constant(value, expected));
            }
            let more = common_prefix(text, second) / period;
            cursor.advance(more * period);
            count += more;
        }
        identities.push_run(value, count);
        if !cursor.take(b',') {
            cursor.expect(b']')?;
            return Ok(identities.finish());
        }
    }
    let mut cells = identities.finish().cells().into_owned();
    cells.reserve(expected.min(cursor.rest().len() / 2));
    read_rest(cursor, &mut cells)?;
    Ok(Identities::from(cells))
}

/// Whether the whole array is its first number, `count` times. That number and its comma are `period` bytes.
fn is_repeated(text: &[u8], period: usize, count: usize) -> bool {
    let Some([all @ .., b']']) = text.get(..count.saturating_mul(period)) else { return false };
    count > 1 && text[period - 1] == b',' && all[period..] == all[..all.len() - period]
}

/// The text that begins with the next number, if there is a comma before it. Without this check, the invalid `1 1 ]`
/// would be accepted, because it repeats, too.
fn after_comma<'a>(cursor: &Cursor<'a>) -> Option<&'a [u8]> {
    let mut next = cursor.clone();
    next.take(b',').then(|| {
        next.peek();
        next.rest()
    })
}

/// How many bytes at the beginning of `a` and `b` are equal.
fn common_prefix(a: &[u8], b: &[u8]) -> usize {
    let equal = 64 * a.as_chunks::<64>().0.iter().zip(b.as_chunks::<64>().0).take_while(|(a, b)| a == b).count();
    let (a, b) = (&a[equal..], &b[equal..]);
    for (word, (a, b)) in a.as_chunks::<8>().0.iter().zip(b.as_chunks::<8>().0).enumerate() {
        let differences = u64::from_le_bytes(*a) ^ u64::from_le_bytes(*b);
        if differences != 0 {
            return equal + 8 * word + differences.trailing_zeros() as usize / 8;
        }
    }
    let words = a.len().min(b.len()) / 8 * 8;
    equal + words + a[words..].iter().zip(&b[words..]).take_while(|(a, b)| a == b).count()
}
