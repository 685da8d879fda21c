//! The first bytes from a trusted proxy, arriving in pieces.

use tanda_runtime::listen::proxy_header::{BYTES_MAX, ProxyHeader};

/// Checks that the result does not depend on how the bytes are split.
///
/// # Panics
/// If it does, or if the parser waits for more than its limit.
pub fn run(input: &[u8]) {
    let whole = ProxyHeader::parse(input);
    let mut is_decided = false;
    for start in (0..=input.len()).filter_map(|end| input.get(..end)) {
        let parsed = ProxyHeader::parse(start);
        if parsed == Ok(None) {
            assert!(!is_decided && start.len() < BYTES_MAX);
            continue;
        }
        assert_eq!(parsed, whole);
        if let (Ok(Some(header)), false) = (parsed, is_decided) {
            assert_eq!(header.bytes, start.len());
        }
        is_decided = true;
    }
}
