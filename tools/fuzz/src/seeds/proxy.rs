//! Seeds for `proxy_header`.

use super::{Seed, seed};

pub(super) fn all() -> [Seed; 5] {
    let binary = |fields: &[u8]| [b"\r\n\r\n\0\r\nQUIT\n", fields, &[1; 48]].concat();
    [
        (
            "text-4",
            b"PROXY TCP4 192.0.2.1 192.0.2.2 7 8\r\nAMQP".to_vec(),
        ),
        ("text-6", b"PROXY TCP6 2001:db8::1 ::2 7 8\r\n".to_vec()),
        ("unknown", b"PROXY UNKNOWN\r\n".to_vec()),
        ("binary-4", binary(&[0x21, 0x11, 0, 12])),
        ("binary-6", binary(&[0x21, 0x21, 0, 40])),
    ]
    .map(|(name, input)| seed("proxy_header", name, input))
}
