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

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn encoded(bytes: &[u8]) -> String {
        let mut out = Vec::new();
        encode(&mut out, bytes);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn rfc_4648_test_vectors_pass() {
        // RFC 4648, section 10.
        for (text, bytes) in [
            ("", ""),
            ("Zg==", "f"),
            ("Zm8=", "fo"),
            ("Zm9v", "foo"),
            ("Zm9vYg==", "foob"),
            ("Zm9vYmE=", "fooba"),
            ("Zm9vYmFy", "foobar"),
        ] {
            assert_eq!(decode(text).as_deref(), Ok(bytes.as_bytes()), "{text}");
            assert_eq!(encoded(bytes.as_bytes()), text);
        }
    }

    #[test]
    fn invalid_base64_is_rejected() {
        for (text, error) in [
            ("Zg", Base64Error::Length { len: 2 }),
            ("Zg=", Base64Error::Length { len: 3 }),
            ("====", Base64Error::Digit { at: 0 }),
            ("Z===", Base64Error::Digit { at: 1 }),
            ("Zg==Zg==", Base64Error::Digit { at: 2 }),
            ("Zm9v\n", Base64Error::Length { len: 5 }),
            ("Zm-_", Base64Error::Digit { at: 2 }),
            ("Zh==", Base64Error::UnusedBits),
            ("Zm9=", Base64Error::UnusedBits),
        ] {
            assert_eq!(decode(text), Err(error), "{text}");
        }
    }

    #[test]
    fn lenient_decoding_accepts_missing_padding() {
        for (text, bytes) in [
            ("Zm9vYmE", "fooba"),
            ("Zg=", "f"),
            ("Zh", "f"),
            ("Zg====", "f"),
        ] {
            let bytes = Some(bytes.as_bytes());
            assert_eq!(decode_leniently(text).as_deref(), bytes, "{text}");
        }
        assert_eq!(decode_leniently("+/+/"), Some(vec![0xfb, 0xff, 0xbf]));
        for bad in ["Z", "Zm9vY", "Zm9 v", "Z-==", "\u{e9}"] {
            assert_eq!(decode_leniently(bad), None, "{bad}");
        }
    }

    proptest! {
        #[test]
        fn bytes_round_trip(bytes: Vec<u8>) {
            let text = encoded(&bytes);
            let bare = decode_leniently(text.trim_end_matches('='));
            prop_assert_eq!(bare.as_ref(), Some(&bytes));
            prop_assert_eq!(decode(&text), Ok(bytes));
        }

        #[test]
        fn accepted_text_round_trips(text in "[A-Za-z0-9+/=]{0,12}") {
            if let Ok(bytes) = decode(&text) {
                prop_assert_eq!(encoded(&bytes), text);
            }
        }
    }
}
