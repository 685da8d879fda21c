//! JSON strings.

use std::borrow::Cow;

use super::scan::Scanner;
use super::{Json, JsonError, JsonKind, JsonProblem};

/// The length of the prefix without quotes, backslashes or control characters. Vectorized, because
/// a string is scanned once per nesting level.
#[inline]
pub(super) fn plain_bytes(bytes: &[u8]) -> usize {
    // Branch-free within a block, so that it vectorizes.
    let is_special = |byte: u8| (byte == b'"') | (byte == b'\\') | (byte < 0x20);
    let is_plain = |block: &&[u8; 16]| !block.iter().fold(false, |any, it| any | is_special(*it));
    let whole = 16 * bytes.as_chunks().0.iter().take_while(is_plain).count();
    whole + plain_bytes_by_words(bytes.get(whole..).unwrap_or_default())
}

#[inline]
fn plain_bytes_by_words(bytes: &[u8]) -> usize {
    const ONES: u64 = u64::MAX / 255;
    const HIGHS: u64 = ONES << 7;
    // The lowest set high bit marks the first byte below `limit`; higher ones may be wrong.
    let below = |word: u64, limit: u64| word.wrapping_sub(ONES * limit) & !word & HIGHS;
    let (words, rest) = bytes.as_chunks();
    for (index, word) in words.iter().enumerate() {
        let word = u64::from_le_bytes(*word);
        let quote = below(word ^ (ONES * u64::from(b'"')), 1);
        let backslash = below(word ^ (ONES * u64::from(b'\\')), 1);
        let found = quote | backslash | below(word, 0x20);
        if found != 0 {
            return index * 8 + found.trailing_zeros() as usize / 8;
        }
    }
    let is_plain = |byte: &&u8| !matches!(byte, b'"' | b'\\' | 0..=0x1f);
    words.len() * 8 + rest.iter().take_while(is_plain).count()
}

/// Validates and skips a string, including both quotes.
#[inline]
pub(super) fn skip(scanner: &mut Scanner<'_>) -> Result<(), JsonError> {
    scanner.at += 1;
    loop {
        scanner.at += plain_bytes(scanner.bytes.get(scanner.at..).unwrap_or_default());
        match scanner.peek() {
            None => return Err(scanner.problem(JsonProblem::End)),
            Some(b'"') => {
                scanner.at += 1;
                return Ok(());
            }
            Some(b'\\') => _ = escape(scanner)?,
            Some(found) => return Err(scanner.unexpected(found)),
        }
    }
}

/// Consumes an escape sequence and returns its character.
#[inline(never)]
fn escape(scanner: &mut Scanner<'_>) -> Result<char, JsonError> {
    let start = *scanner;
    scanner.at += 1;
    let Some(byte) = scanner.peek() else {
        return Err(scanner.problem(JsonProblem::End));
    };
    scanner.at += 1;
    Ok(match byte {
        b'"' => '"',
        b'\\' => '\\',
        b'/' => '/',
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        b'u' => {
            let unit = unit(scanner)?;
            let mut second = None;
            if (0xd800..0xdc00).contains(&unit) {
                if scanner.bytes.get(scanner.at..scanner.at + 2) != Some(b"\\u") {
                    return Err(start.problem(JsonProblem::Surrogate));
                }
                scanner.at += 2;
                second = Some(self::unit(scanner)?);
            }
            let mut decoded = char::decode_utf16([Some(unit), second].into_iter().flatten());
            match (decoded.next(), decoded.next()) {
                (Some(Ok(character)), None) => character,
                _ => return Err(start.problem(JsonProblem::Surrogate)),
            }
        }
        _ => return Err(start.problem(JsonProblem::Escape)),
    })
}

/// Four hexadecimal digits.
fn unit(scanner: &mut Scanner<'_>) -> Result<u16, JsonError> {
    let mut unit = 0;
    for _ in 0..4 {
        let Some(byte) = scanner.peek() else {
            return Err(scanner.problem(JsonProblem::End));
        };
        let digit = match byte {
            b'0'..=b'9' => byte - b'0',
            b'a'..=b'f' => byte - b'a' + 10,
            b'A'..=b'F' => byte - b'A' + 10,
            _ => return Err(scanner.problem(JsonProblem::Escape)),
        };
        unit = unit << 4 | u16::from(digit);
        scanner.at += 1;
    }
    Ok(unit)
}

/// Decodes a validated, quoted string.
#[inline]
pub(super) fn unquote(quoted: &str) -> Cow<'_, str> {
    let inner = quoted.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
    let inner = inner.unwrap_or_default();
    if inner.bytes().fold(false, |any, byte| any | (byte == b'\\')) {
        Cow::Owned(unescape(inner))
    } else {
        Cow::Borrowed(inner)
    }
}

#[inline(never)]
fn unescape(inner: &str) -> String {
    let (plain, rest) = inner.split_at(inner.find('\\').unwrap_or(inner.len()));
    let mut text = String::with_capacity(inner.len());
    text.push_str(plain);
    let mut scanner = Scanner {
        bytes: rest.as_bytes(),
        at: 0,
        limits_numbers: false,
    };
    while scanner.peek().is_some() {
        // The scanner is at an escape that was already validated.
        let Ok(character) = escape(&mut scanner) else {
            break;
        };
        text.push(character);
        let left = rest.get(scanner.at..).unwrap_or_default();
        let plain = left.find('\\').unwrap_or(left.len());
        text.push_str(left.get(..plain).unwrap_or_default());
        scanner.at += plain;
    }
    text
}

impl<'a> Json<'a> {
    /// Returns the value if it is a string.
    #[must_use]
    #[inline]
    pub fn as_str(self) -> Option<Cow<'a, str>> {
        (self.kind() == JsonKind::String).then(|| unquote(self.0))
    }
}
