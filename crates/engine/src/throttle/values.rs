//! Encodes the values of a throttle key as length-prefixed bytes.

use data_encoding::HEXLOWER;
use sha2::{Digest, Sha256};

use crate::record::put_short;

/// Longer values are hashed, because producers choose them and buckets outlive the messages.
const VALUE_BYTES_MAX: usize = 255;
/// A hashed value keeps this prefix, followed by `#` and its SHA-256.
const SHOWN_BYTES: usize = 32;

pub(crate) fn push(out: &mut Vec<u8>, value: &[u8]) {
    if value.len() <= VALUE_BYTES_MAX {
        return put_short(out, value);
    }
    let shown = String::from_utf8_lossy(value.get(..SHOWN_BYTES).unwrap_or_default());
    let short = format!("{shown}#{}", HEXLOWER.encode(&Sha256::digest(value)));
    put_short(out, short.as_bytes());
}

pub(crate) fn encode(texts: &[String]) -> Vec<u8> {
    let mut out = Vec::new();
    for text in texts {
        push(&mut out, text.as_bytes());
    }
    out
}

pub(crate) fn iter(mut rest: &[u8]) -> impl Iterator<Item = &[u8]> {
    core::iter::from_fn(move || {
        let (len, after) = rest.split_first_chunk::<2>()?;
        let (value, after) = after.split_at_checked(usize::from(u16::from_be_bytes(*len)))?;
        rest = after;
        Some(value)
    })
}

/// The values as strings, for statistics.
pub(crate) fn texts(values: &[u8]) -> Vec<String> {
    iter(values)
        .map(|value| String::from_utf8_lossy(value).into_owned())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kept(value: &str) -> String {
        let mut out = Vec::new();
        push(&mut out, value.as_bytes());
        texts(&out).concat()
    }

    #[test]
    fn long_values_stay_distinct_and_match_their_displayed_form() {
        let long = "\u{20ac}".repeat(30_000);
        let [a, b] = ["a", "b"].map(|end| kept(&format!("{long}{end}")));
        assert_ne!(a, b);
        assert!(a.len() <= VALUE_BYTES_MAX, "{a}");
        assert_eq!(kept(&a), a);
    }
}
