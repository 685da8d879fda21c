//! Takes frames from the input, and grows its buffer for a partial frame.

use bytes::{Buf, Bytes, BytesMut};
use tanda_wire::fila::frame::{
    FRAME_OVERHEAD_BYTES, FrameError, FrameHeader, LENGTH_BYTES, frame_size, split_frame,
};

use super::link::Link;

/// How long to wait for the header after an oversized length, before replying without its request
/// ID.
const LONE_LENGTH_MS: u64 = 1_000;
/// The minimum to reserve for a partial frame.
const READ_AHEAD_BYTES: usize = 4 << 10;
/// Reserve up to this multiple of the bytes received.
const GROWTH_FACTOR: usize = 16;
/// Above this size, the buffer only doubles.
const PREALLOCATE_BYTES_MAX: usize = 1 << 20;

/// The connection must close, and the error is written.
pub(super) struct InvalidStream;

/// Takes a complete frame without copying it. `accepts` sees the header before the body arrives.
#[inline]
pub(super) fn take_frame(
    link: &mut Link,
    input: &mut BytesMut,
    accepts: impl Fn(&mut Link, FrameHeader) -> bool,
) -> Result<Option<(FrameHeader, Bytes)>, InvalidStream> {
    let consumed = match split_frame(input, link.frame_max) {
        Ok(frame) => frame.map(|frame| frame.consumed),
        Err(error @ FrameError::TooLarge { header: None, .. }) => {
            let deadline = link.now.after_ms(LONE_LENGTH_MS);
            link.timer.lone_length.get_or_insert((deadline, error));
            return Ok(None);
        }
        Err(error) => return Err(refuse_stream(link, &error)),
    };
    let header = FrameHeader::parse(input.get(LENGTH_BYTES..).unwrap_or_default());
    if header.is_some_and(|header| !accepts(link, header)) {
        return Err(InvalidStream);
    }
    let (Some(consumed), Some(header)) = (consumed, header) else {
        reserve_for_frame(input);
        return Ok(None);
    };
    let mut frame = input.split_to(consumed);
    frame.advance(FRAME_OVERHEAD_BYTES);
    Ok(Some((header, frame.freeze())))
}

/// Reports an oversized length whose header is overdue.
pub(super) fn check_lone_length(link: &mut Link) -> Result<(), InvalidStream> {
    match link.timer.lone_length {
        Some((deadline, error)) if deadline <= link.now => Err(refuse_stream(link, &error)),
        Some(_) | None => Ok(()),
    }
}

/// Reports a bad length, after which the stream cannot be trusted.
#[cold]
fn refuse_stream(link: &mut Link, error: &FrameError) -> InvalidStream {
    link.invalid_frame(error.request_id(), &error.to_string());
    InvalidStream
}

/// Reserves capacity for a partial frame, bounded by the bytes received because the declared length
/// is untrusted. Untouched capacity costs no memory, whereas small steps would copy repeatedly.
fn reserve_for_frame(input: &mut BytesMut) {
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
