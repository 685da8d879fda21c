//! Base64 with the standard alphabet (RFC 4648, section 4).
//!
//! Amaquet requires padding and zero unused bits, so that accepted text round-trips exactly. HTTP
//! input and imported password hashes are decoded leniently.

use std::sync::LazyLock;

use data_encoding::{BASE64, BASE64_NOPAD, DecodeKind, Encoding};

/// An error from decoding base64.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Base64Error {
    /// The length is not a multiple of four.
    #[error("{len} characters of base64 are not a multiple of 4 (padding is required)")]
    Length {
        /// The length in bytes.
        len: usize,
    },
    /// An invalid character or misplaced padding.
    #[error("invalid base64 character at position {at}")]
    Digit {
        /// The byte offset.
        at: usize,
    },
    /// The unused bits of the last digit are not zero.
    #[error("the unused bits of the last digit are not zero")]
    UnusedBits,
}

/// Decodes canonical, padded base64.
///
/// # Errors
/// Fails on any other input.
pub fn decode(text: &str) -> Result<Vec<u8>, Base64Error> {
    let text = text.as_bytes();
    if !text.len().is_multiple_of(4) {
        return Err(Base64Error::Length { len: text.len() });
    }
    let digits = text.strip_suffix(b"=").unwrap_or(text);
    let digits = digits.strip_suffix(b"=").unwrap_or(digits);
    BASE64_NOPAD.decode(digits).map_err(|error| {
        if error.kind == DecodeKind::Trailing {
            Base64Error::UnusedBits
        } else {
            Base64Error::Digit { at: error.position }
        }
    })
}

/// Decodes base64 with optional padding, ignoring unused bits. Returns `None` if it is invalid.
#[must_use]
pub fn decode_leniently(text: &str) -> Option<Vec<u8>> {
    static LENIENT: LazyLock<Option<Encoding>> = LazyLock::new(|| {
        let mut specification = BASE64_NOPAD.specification();
        specification.check_trailing_bits = false;
        specification.encoding().ok()
    });
    let digits = text.trim_end_matches('=');
    LENIENT.as_ref()?.decode(digits.as_bytes()).ok()
}

/// Appends the padded base64 encoding of `bytes`.
pub fn encode(out: &mut Vec<u8>, bytes: &[u8]) {
    let start = out.len();
    out.resize(start + BASE64.encode_len(bytes.len()), 0);
    BASE64.encode_mut(bytes, out.split_at_mut(start).1);
}
