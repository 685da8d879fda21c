//! Whether a published message fits a frame when it is delivered.
//!
//! A delivery has more fields than a publish, so a publish within the frame limit can still be one
//! that no FireMQ consumer could ever get.

use tanda_wire::firemq::consume::GetOk;
use tanda_wire::firemq::frame::{Framing, write_head};
use tanda_wire::firemq::publish::Publish;

use super::fault::Fault;

/// The marker header that a delivery with `x-idempotency-key` gets, and a longer count of headers.
const MARKER_BYTES_MAX: usize = 64 + 2;
/// Maximum size of a negated `x-delay`.
const DELAY_BYTES_MAX: usize = 9;
/// Upper bound of a delivery's size without exchange, key, properties, headers and body.
const OVERHEAD_BYTES_MAX: usize = 256;

/// Refuses a message whose largest delivery is over `frame_max`.
#[inline]
pub(super) fn check(publish: &Publish<'_>, body_bytes: usize, frame_max: u32) -> Result<(), Fault> {
    let names = publish.exchange.len() + publish.key.len();
    let maps = publish.props.as_bytes().len() + publish.headers.as_bytes().len();
    if names + maps + body_bytes + OVERHEAD_BYTES_MAX <= frame_max as usize {
        return Ok(());
    }
    let bytes = head_bytes_max(publish) + body_bytes;
    if bytes <= frame_max as usize {
        return Ok(());
    }
    Err(Fault::precondition(format!(
        "a delivery of this message needs a frame of up to {bytes} bytes, and the limit is \
         {frame_max}: send a smaller message, or raise limits.firemq_max_frame"
    )))
}

/// Bytes of the largest frame that can carry the message, without its body. `deliver` and `return`
/// are shorter than `get_ok`.
#[cold]
fn head_bytes_max(publish: &Publish<'_>) -> usize {
    let largest = GetOk {
        rid: u64::MAX,
        tag: u64::MAX,
        redelivered: true,
        exchange: publish.exchange,
        key: publish.key,
        remaining: u64::MAX,
        props: publish.props,
        headers: publish.headers,
    };
    let mut head = Vec::new();
    let written = write_head(&mut head, Framing::Message, &largest, 0, u32::MAX);
    debug_assert!(written.is_ok(), "{written:?}");
    let added = [
        ("x-idempotency-key", MARKER_BYTES_MAX),
        ("x-delay", DELAY_BYTES_MAX),
    ];
    let added = added.map(|(name, bytes)| publish.headers.find(name).map_or(0, |_| bytes));
    head.len() + added.iter().sum::<usize>()
}
