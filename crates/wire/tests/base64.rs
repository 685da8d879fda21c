//! Strict and lenient base64.

use proptest::prelude::*;
use tanda_wire::base64::{Base64Error, decode, decode_leniently, encode};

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
