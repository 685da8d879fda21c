//! Hashes of API key secrets.

use tanda_model::ApiKeyHash;

#[test]
fn it_is_sha_256() {
    // The example of FIPS 180-2, appendix B.1.
    let expected = [
        0xba, 0x78, 0x16, 0xbf, 0x8f, 0x01, 0xcf, 0xea, 0x41, 0x41, 0x40, 0xde, 0x5d, 0xae, 0x22,
        0x23, 0xb0, 0x03, 0x61, 0xa3, 0x96, 0x17, 0x7a, 0x9c, 0xb4, 0x10, 0xff, 0x61, 0xf2, 0x00,
        0x15, 0xad,
    ];
    assert_eq!(ApiKeyHash::of(b"abc").bytes(), &expected);
}

#[test]
fn hashes_differing_in_one_bit_are_unequal_and_debug_is_redacted() {
    let hash = ApiKeyHash::of(b"secret");
    assert!(hash.is_same(&ApiKeyHash::of(b"secret")));
    for index in 0..32 {
        let mut bytes = *hash.bytes();
        bytes[index] ^= 0x80;
        assert!(
            !hash.is_same(&ApiKeyHash::from_bytes(bytes)),
            "byte {index}"
        );
    }
    assert_eq!(format!("{hash:?}"), "ApiKeyHash(..)");
}
