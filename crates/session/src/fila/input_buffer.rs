//! Grows the input buffer for a partially received frame.

use bytes::BytesMut;
use tanda_wire::fila::frame::frame_size;

/// The minimum to reserve for a partial frame.
const READ_AHEAD_BYTES: usize = 4 << 10;
/// Reserve up to this multiple of the bytes received.
const GROWTH_FACTOR: usize = 16;
/// Above this size, the buffer only doubles.
const PREALLOCATE_BYTES_MAX: usize = 1 << 20;

/// Reserves capacity for a partial frame, bounded by the bytes received because the declared length
/// is untrusted. Untouched capacity costs no memory, whereas small steps would copy repeatedly.
pub(super) fn reserve_for_frame(input: &mut BytesMut) {
    let missing = frame_size(input)
        .unwrap_or_default()
        .saturating_sub(input.len());
    let ahead = input
        .len()
        .saturating_mul(GROWTH_FACTOR)
        .min(PREALLOCATE_BYTES_MAX);
    let trusted = input.len().max(ahead).max(READ_AHEAD_BYTES);
    input.reserve(missing.min(trusted));
}
