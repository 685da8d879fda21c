//! The Fila content layout: string header pairs, then the payload.

use core::ops::Range;

use tanda_base::encode::put_short;

#[derive(Clone, Copy, Debug)]
pub(super) struct Fila<'a>(pub(super) &'a [u8]);

impl<'a> Fila<'a> {
    pub(super) fn headers(self) -> Pairs<'a> {
        Pairs::new(self.0)
    }

    /// `None` if there is no room for another header.
    pub(super) fn with_header(self, name: &str, value: &str) -> Option<Vec<u8>> {
        let (count, rest) = take_u16(self.0)?;
        let mut out = count.checked_add(1)?.to_be_bytes().to_vec();
        put_short(&mut out, name.as_bytes());
        put_short(&mut out, value.as_bytes());
        out.extend_from_slice(rest);
        Some(out)
    }

    /// Where the payload is; its end may exceed the length of the bytes.
    pub(super) fn payload_range(self) -> Option<Range<usize>> {
        let rest = self.after_headers()?;
        let (len, rest) = rest.split_first_chunk::<4>()?;
        let payload_at = self.0.len() - rest.len();
        Some(payload_at..payload_at.checked_add(u32::from_be_bytes(*len) as usize)?)
    }

    /// Returns the payload and the bytes after it.
    pub(super) fn split(self) -> Option<(&'a [u8], &'a [u8])> {
        let (len, rest) = self.after_headers()?.split_first_chunk::<4>()?;
        rest.split_at_checked(u32::from_be_bytes(*len) as usize)
    }

    fn after_headers(self) -> Option<&'a [u8]> {
        let (count, mut rest) = take_u16(self.0)?;
        for _ in 0..u32::from(count) * 2 {
            rest = take_string(rest)?.1;
        }
        Some(rest)
    }
}

/// Iterates over count-prefixed string pairs (Fila headers, attributes). Stops at malformed bytes.
#[derive(Clone, Debug)]
pub struct Pairs<'a> {
    left: u16,
    rest: &'a [u8],
}

impl<'a> Pairs<'a> {
    /// Reads the pairs that follow the count at the start of `bytes`.
    pub fn new(bytes: &'a [u8]) -> Self {
        let (left, rest) = take_u16(bytes).unwrap_or((0, bytes));
        Self { left, rest }
    }

    /// The value of the last pair called `name`.
    pub fn named(self, name: &[u8]) -> Option<&'a [u8]> {
        let named = self.filter(|(n, _)| *n == name);
        named.last().map(|(_, value)| value)
    }
}

impl<'a> Iterator for Pairs<'a> {
    type Item = (&'a [u8], &'a [u8]);

    fn next(&mut self) -> Option<Self::Item> {
        self.left = self.left.checked_sub(1)?;
        let (name, after_name) = take_string(self.rest)?;
        let (value, after_value) = take_string(after_name)?;
        self.rest = after_value;
        Some((name, value))
    }
}

fn take_u16(bytes: &[u8]) -> Option<(u16, &[u8])> {
    let (head, rest) = bytes.split_first_chunk::<2>()?;
    Some((u16::from_be_bytes(*head), rest))
}

fn take_string(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (len, rest) = take_u16(bytes)?;
    rest.split_at_checked(usize::from(len))
}
