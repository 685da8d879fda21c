//! The encoding of strings passed to a script.
//!
//! ```text
//! names    u16 name_bytes (little-endian) of each header, then all names
//! values   u16 value_bytes of each header, then all values, then the hook's other strings
//! ```
//!
//! The Lua driver reads lengths from a buffer and slices one string, which is much cheaper than one
//! host call per string. Names are passed only when their shape is not cached.

/// A message's packed strings, in reusable buffers.
#[derive(Debug, Default)]
pub(crate) struct Packed {
    names: Vec<u8>,
    values: Vec<u8>,
    headers: usize,
}

impl Packed {
    /// Resets to the headers of `content`: big-endian `u16 count`, then `u16 length, name, u16
    /// length, value` each. Stops at a malformed header and ignores trailing bytes.
    pub(crate) fn begin(&mut self, content: &[u8]) {
        self.names.clear();
        self.values.clear();
        self.headers = 0;
        for (name, value) in headers(content) {
            self.names.extend_from_slice(&name.bytes.to_le_bytes());
            self.values.extend_from_slice(&value.bytes.to_le_bytes());
            self.headers += 1;
        }
        for (name, value) in headers(content) {
            self.names.extend_from_slice(name.text);
            self.values.extend_from_slice(value.text);
        }
    }

    /// Appends a string to the values. The caller passes its length separately.
    pub(crate) fn push(&mut self, text: &[u8]) {
        self.values.extend_from_slice(text);
    }

    pub(crate) fn names(&self) -> &[u8] {
        &self.names
    }

    pub(crate) fn values(&self) -> &[u8] {
        &self.values
    }

    pub(crate) const fn headers(&self) -> usize {
        self.headers
    }

    /// Offset of the first value, after the lengths.
    pub(crate) const fn values_at(&self) -> usize {
        2 * self.headers
    }
}

#[derive(Clone, Copy)]
struct Text<'a> {
    bytes: u16,
    text: &'a [u8],
}

fn headers(content: &[u8]) -> impl Iterator<Item = (Text<'_>, Text<'_>)> {
    let (mut left, mut rest) = take_u16(content).unwrap_or((0, content));
    std::iter::from_fn(move || {
        left = left.checked_sub(1)?;
        let (name, after_name) = take_text(rest)?;
        let (value, after_value) = take_text(after_name)?;
        rest = after_value;
        Some((name, value))
    })
}

fn take_u16(bytes: &[u8]) -> Option<(u16, &[u8])> {
    let (head, rest) = bytes.split_first_chunk::<2>()?;
    Some((u16::from_be_bytes(*head), rest))
}

fn take_text(bytes: &[u8]) -> Option<(Text<'_>, &[u8])> {
    let (bytes, rest) = take_u16(bytes)?;
    let (text, rest) = rest.split_at_checked(usize::from(bytes))?;
    Some((Text { bytes, text }, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_headers_end_early_and_lengths_still_agree() {
        let content = [0, 3, 0, 1, b'a', 0, 2, b'b', b'c', 0, 9, b'd'];
        for end in 0..=content.len() {
            let mut packed = Packed::default();
            packed.begin(&content[..end]);
            packed.push(b"key");
            assert_eq!(packed.headers(), usize::from(end >= 9), "{end}");
            let texts = packed.values().get(packed.values_at()..).unwrap();
            let expected: &[u8] = if end >= 9 { b"bckey" } else { b"key" };
            assert_eq!(texts, expected, "{end}");
        }
    }
}
