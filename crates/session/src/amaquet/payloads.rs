//! Writes frames with message payloads, and leaves large payloads in their shared buffers.

use bytes::Bytes;
use tanda_wire::amaquet::frame::{HEADER_BYTES, PAYLOAD_BYTES_HARD_MAX, PayloadTooLarge};
use tanda_wire::amaquet::json::Writer;
use tanda_wire::amaquet::{Header, Payload};

use crate::outflow::{Bodies, Body, Encoding};

/// Appends a frame whose JSON value `write` writes.
///
/// # Errors
/// The frame exceeds the limit; nothing is appended.
pub(super) fn write_frame(
    out: &mut Vec<u8>,
    bodies: &mut Bodies,
    header: Header,
    write: impl FnOnce(&mut Writer<'_>, &mut Bodies),
) -> Result<(), PayloadTooLarge> {
    let start = out.len();
    out.extend_from_slice(&[0; HEADER_BYTES]);
    write(&mut Writer::new(out), bodies);
    let bytes = out.len() - start - HEADER_BYTES + bodies.wire_bytes_after(start);
    let Ok(payload_bytes @ ..=PAYLOAD_BYTES_HARD_MAX) = u32::try_from(bytes) else {
        out.truncate(start);
        bodies.truncate(start);
        return Err(PayloadTooLarge {
            payload_bytes: bytes,
            payload_bytes_max: PAYLOAD_BYTES_HARD_MAX,
        });
    };
    let header = Header {
        payload_bytes,
        ..header
    };
    if let Some(target) = out.get_mut(start..start + HEADER_BYTES) {
        target.copy_from_slice(&header.encode());
    }
    Ok(())
}

/// Writes a payload. `share` returns the shared buffer of its data, if the data is large.
pub(super) fn write_payload(
    out: &mut Writer<'_>,
    bodies: &mut Bodies,
    payload: &Payload<'_>,
    share: impl FnOnce(&[u8]) -> Option<Bytes>,
) {
    let Some(shared) = share(data_of(payload)) else {
        return payload.write(out);
    };
    out.object(|out| {
        out.key("type").str(payload.type_name());
        write_shared(out.key("data"), bodies, payload, shared);
    });
}

pub(super) fn data_of<'a>(payload: &'a Payload<'_>) -> &'a [u8] {
    match payload {
        Payload::Json(text) | Payload::Text(text) => text.as_bytes(),
        Payload::Bytes(bytes) => bytes,
    }
}

/// Writes the data of a payload, which stays in the buffer `shared`.
pub(super) fn write_shared(
    out: &mut Writer<'_>,
    bodies: &mut Bodies,
    payload: &Payload<'_>,
    shared: Bytes,
) {
    let encoding = match payload {
        Payload::Json(_) => Encoding::Plain,
        Payload::Text(_) => Encoding::Escaped,
        Payload::Bytes(_) => Encoding::Base64,
    };
    let mut at = out.bytes().len();
    if !matches!(payload, Payload::Json(_)) {
        // The data goes between the quotes.
        out.str("");
        at += 1;
    }
    bodies.insert(at, Body::new(shared, encoding));
}
