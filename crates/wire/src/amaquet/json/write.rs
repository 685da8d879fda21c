//! JSON serialization.

use super::text::plain_bytes;
use super::{Json, Number};

/// Appends JSON values to a buffer, inserting commas as needed.
#[derive(Debug)]
pub struct Writer<'a> {
    out: &'a mut Vec<u8>,
    /// Whether an entry precedes the next one.
    needs_comma: bool,
}

impl<'a> Writer<'a> {
    /// Creates a writer that appends one value to `out`.
    pub const fn new(out: &'a mut Vec<u8>) -> Self {
        Self {
            out,
            needs_comma: false,
        }
    }

    /// The entire buffer, including its earlier contents.
    #[must_use]
    pub const fn bytes(&self) -> &Vec<u8> {
        self.out
    }

    /// The offset in the buffer at which the next value starts.
    pub(crate) fn next_offset(&self) -> usize {
        self.out.len() + usize::from(self.needs_comma)
    }

    #[inline]
    fn comma(&mut self) {
        if self.needs_comma {
            self.out.push(b',');
        }
        self.needs_comma = true;
    }

    #[inline]
    fn put(&mut self, bytes: &[u8]) {
        self.comma();
        self.out.extend_from_slice(bytes);
    }

    /// Writes an object; `write` writes its fields.
    pub fn object(&mut self, write: impl FnOnce(&mut Self)) {
        self.between(b"{}", write);
    }

    /// Writes an array; `write` writes its items.
    pub fn array(&mut self, write: impl FnOnce(&mut Self)) {
        self.between(b"[]", write);
    }

    #[inline]
    pub(crate) fn between<R>(
        &mut self,
        brackets: &[u8; 2],
        write: impl FnOnce(&mut Self) -> R,
    ) -> R {
        let [open, close] = *brackets;
        self.put(&[open]);
        self.needs_comma = false;
        let result = write(self);
        self.out.push(close);
        self.needs_comma = true;
        result
    }

    /// Writes a field's key. Its value must follow.
    #[inline]
    pub fn key(&mut self, key: &str) -> &mut Self {
        self.str(key);
        self.colon()
    }

    /// Turns the string that was just written into a key.
    #[inline]
    pub(crate) fn colon(&mut self) -> &mut Self {
        self.out.push(b':');
        self.needs_comma = false;
        self
    }

    /// Writes `null`.
    pub fn null(&mut self) {
        self.put(b"null");
    }

    /// Writes a boolean.
    #[inline]
    pub fn bool(&mut self, value: bool) {
        self.put(if value { b"true" } else { b"false" });
    }

    /// Writes an unsigned integer.
    pub fn u64(&mut self, value: u64) {
        self.comma();
        self.digits(value);
    }

    fn digits(&mut self, mut value: u64) {
        let start = self.out.len();
        loop {
            self.out.push(b'0' + (value % 10) as u8);
            value /= 10;
            if value == 0 {
                break;
            }
        }
        self.out.get_mut(start..).unwrap_or_default().reverse();
    }

    /// Writes an unsigned integer or `null`.
    pub fn u64_or_null(&mut self, value: Option<u64>) {
        match value {
            Some(value) => self.u64(value),
            None => self.null(),
        }
    }

    /// Writes a signed integer.
    pub fn i64(&mut self, value: i64) {
        self.put(if value < 0 { b"-" } else { b"" });
        self.digits(value.unsigned_abs());
    }

    /// Writes a double with enough digits to round-trip, or `null` if it is not finite.
    pub fn f64(&mut self, value: f64) {
        if value.is_finite() {
            self.put(format!("{value:?}").as_bytes());
        } else {
            self.null();
        }
    }

    /// Writes a number.
    pub fn number(&mut self, number: Number) {
        match number {
            Number::Unsigned(value) => self.u64(value),
            Number::Negative(value) => self.i64(value),
            Number::Double(value) => self.f64(value),
        }
    }

    /// Writes a value verbatim.
    pub fn json(&mut self, value: Json<'_>) {
        self.put(value.text().as_bytes());
    }

    /// Writes text that is known to be one valid JSON value.
    pub(crate) fn raw(&mut self, json: &str) {
        self.put(json.as_bytes());
    }

    /// Writes a string whose contents `write` appends. They must need no escaping.
    pub(crate) fn quoted(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        self.put(b"\"");
        write(self.out);
        self.out.push(b'"');
    }

    /// Writes a string.
    #[inline]
    pub fn str(&mut self, text: &str) {
        self.put(b"\"");
        escape(self.out, text.as_bytes());
        self.out.push(b'"');
    }
}

/// Appends `text` as the contents of a string. A long text may be cut at any byte.
#[inline]
pub fn escape(out: &mut Vec<u8>, text: &[u8]) {
    for_escaped(text, |part| out.extend_from_slice(part));
}

/// The number of bytes that [`escape`] appends.
#[must_use]
pub fn escaped_len(text: &[u8]) -> usize {
    let mut len = 0;
    for_escaped(text, |part| len += part.len());
    len
}

#[inline]
fn for_escaped(mut left: &[u8], mut put: impl FnMut(&[u8])) {
    while let Some((plain, rest)) = left.split_at_checked(plain_bytes(left)) {
        put(plain);
        let Some((&byte, rest)) = rest.split_first() else {
            break;
        };
        match byte {
            b'"' | b'\\' => put(&[b'\\', byte]),
            0x08 => put(b"\\b"),
            0x0c => put(b"\\f"),
            b'\n' => put(b"\\n"),
            b'\r' => put(b"\\r"),
            b'\t' => put(b"\\t"),
            _ => {
                let digit = |half: u8| half + if half < 10 { b'0' } else { b'a' - 10 };
                put(&[b'\\', b'u', b'0', b'0', digit(byte >> 4), digit(byte & 15)]);
            }
        }
        left = rest;
    }
}
