//! Encodes `basic.deliver`, `basic.get-ok` and `basic.return`.
//!
//! Frames are written directly from the engine's buffers to the output. Messages from other
//! protocols are converted first.

use bytes::Bytes;
use tanda_model::{DeliveryBatch, DeliveryItem, Envelope, Form};
use tanda_wire::amqp::basic;
use tanda_wire::amqp::frame::FRAME_END;

use crate::convert::{self, AddedHeaders, Message, Oversized};
use crate::outflow::{Bodies, Body, Encoding};

/// Fixed size of a message's frames, excluding names, properties and body.
const FIXED_BYTES: usize = 64;
/// Bytes a frame adds to its payload.
const OVERHEAD: usize = 8;

/// The channel and method fields of an outgoing message.
#[derive(Clone, Copy, Debug)]
pub(super) struct DeliveryFraming<'a> {
    pub(super) channel: u16,
    /// The negotiated value; never 0.
    pub(super) frame_max: u32,
    /// Method bytes before the exchange and routing key.
    pub(super) start: &'a [u8],
    /// Method bytes after them.
    pub(super) end: &'a [u8],
}

impl DeliveryFraming<'_> {
    /// The largest payload of a body frame.
    fn part_max(&self) -> usize {
        (self.frame_max as usize).saturating_sub(OVERHEAD).max(1)
    }
}

/// Appends a delivery. `shared` is its body, if that is too large to copy.
#[inline]
pub(super) fn write_delivery(
    out: &mut Vec<u8>,
    bodies: &mut Bodies,
    address: &DeliveryFraming<'_>,
    message: &Message<'_>,
    shared: Option<Bytes>,
) {
    let Some(body) = shared else {
        return write(out, address, message);
    };
    write_head(out, address, message);
    let (channel, part_max) = (address.channel, address.part_max());
    let encoding = Encoding::AmqpFrames { channel, part_max };
    bodies.insert(out.len(), Body::new(body, encoding));
}

/// Appends method, header and bodies.
#[inline]
pub(super) fn write(out: &mut Vec<u8>, address: &DeliveryFraming<'_>, message: &Message<'_>) {
    let part_max = address.part_max();
    let parts = message.body.len().div_ceil(part_max);
    let variable = address.start.len()
        + message.names.len()
        + address.end.len()
        + message.properties.len()
        + message.body.len()
        + parts * OVERHEAD;
    out.reserve(FIXED_BYTES + variable);
    write_head(out, address, message);
    let [c0, c1] = address.channel.to_be_bytes();
    for part in message.body.chunks(part_max) {
        let [s0, s1, s2, s3] = size(part.len());
        out.extend_from_slice(&[3, c0, c1, s0, s1, s2, s3]);
        out.extend_from_slice(part);
        out.push(FRAME_END);
    }
}

/// Appends the method and header frames.
#[inline]
fn write_head(out: &mut Vec<u8>, address: &DeliveryFraming<'_>, message: &Message<'_>) {
    let [c0, c1] = address.channel.to_be_bytes();
    let method = address.start.len() + message.names.len() + address.end.len();
    let [s0, s1, s2, s3] = size(method);
    out.extend_from_slice(&[1, c0, c1, s0, s1, s2, s3]);
    out.extend_from_slice(address.start);
    out.extend_from_slice(message.names);
    out.extend_from_slice(address.end);
    let [s0, s1, s2, s3] = size(12 + message.properties.len());
    let [b0, b1, b2, b3] = size(message.body.len());
    out.extend_from_slice(&[
        FRAME_END, 2, c0, c1, s0, s1, s2, s3, 0, 60, 0, 0, 0, 0, 0, 0, b0, b1, b2, b3,
    ]);
    out.extend_from_slice(message.properties);
    out.push(FRAME_END);
}

#[inline]
fn size(len: usize) -> [u8; 4] {
    debug_assert!(u32::try_from(len).is_ok(), "messages are bounded");
    u32::try_from(len).unwrap_or(u32::MAX).to_be_bytes()
}

/// The prefix of a `basic.deliver`. Its last nine bytes are the delivery tag and the redelivered
/// flag.
#[derive(Debug, Default)]
pub(super) struct DeliverStart {
    bytes: Vec<u8>,
}

impl DeliverStart {
    pub(super) fn new(tag: &str) -> Self {
        let mut bytes = Vec::with_capacity(14 + tag.len());
        bytes.extend_from_slice(&[0, 60, 0, 60]);
        bytes.push(u8::try_from(tag.len()).unwrap_or(u8::MAX));
        bytes.extend_from_slice(tag.as_bytes());
        bytes.extend_from_slice(&[0; 9]);
        Self { bytes }
    }

    #[inline]
    pub(super) fn with(&mut self, delivery_tag: u64, redelivered: bool) -> &[u8] {
        let at = self.bytes.len().saturating_sub(9);
        if let Some(end) = self.bytes.get_mut(at..)
            && let Some((last, tag)) = end.split_last_mut()
        {
            tag.copy_from_slice(&delivery_tag.to_be_bytes());
            *last = u8::from(redelivered);
        }
        &self.bytes
    }
}

/// The start of a `basic.get-ok`.
pub(super) fn get_ok_start(delivery_tag: u64, redelivered: bool) -> Vec<u8> {
    let mut start = vec![0, 60, 0, 71];
    start.extend_from_slice(&delivery_tag.to_be_bytes());
    start.push(u8::from(redelivered));
    start
}

/// The start of a `basic.return` of an unroutable message.
pub(super) fn return_start() -> Vec<u8> {
    const TEXT: &[u8; 8] = b"NO_ROUTE";
    let mut start = vec![0, 60, 0, 50];
    start.extend_from_slice(&tanda_wire::amqp::ReplyCode::NoRoute.to_wire().to_be_bytes());
    start.push(8);
    start.extend_from_slice(TEXT);
    start
}

/// Reusable buffers for the messages that a delivery changes.
#[derive(Debug, Default)]
pub(super) struct Scratch {
    converted: convert::Scratch,
    with_added: Vec<u8>,
}

/// A batch item as an AMQP message, borrowing from `scratch` if it was converted.
///
/// # Errors
/// Its properties exceed the frame size.
#[inline]
pub(super) fn message<'a>(
    batch: &'a DeliveryBatch,
    item: &DeliveryItem,
    frame_max: u32,
    no_ack: bool,
    scratch: &'a mut Scratch,
) -> Result<Message<'a>, Oversized> {
    let room = (frame_max as usize).saturating_sub(OVERHEAD + 12);
    let properties_max = match no_ack && !item.is_leased {
        // The engine has already checked that it fits.
        true => usize::MAX,
        false => room,
    };
    if let Some(headers) = AddedHeaders::of(batch, item) {
        let mut message = convert::to_amqp(batch, item, properties_max, &mut scratch.converted)?;
        // A message that fits only without them is still delivered.
        if let Some(added) = headers
            .add_to_amqp(message.properties)
            .filter(|it| it.len() <= room)
        {
            scratch.with_added = added;
            message.properties = &scratch.with_added;
        }
        return Ok(message);
    }
    if item.form == Form::Amqp
        && batch.returns(item) == 0
        && let Some(envelope) = Envelope::read(batch.content(item))
        && envelope.properties.len() <= properties_max
        && convert::keeps_properties(envelope.properties)
    {
        return Ok(of_envelope(&envelope));
    }
    convert::to_amqp(batch, item, properties_max, &mut scratch.converted)
}

/// A message that was published over AMQP.
#[inline]
pub(super) const fn of_envelope<'a>(envelope: &Envelope<'a>) -> Message<'a> {
    Message {
        names: envelope.names,
        properties: envelope.properties,
        body: envelope.body,
    }
}

const _: () = assert!(basic::CLASS == 60, "the starts above name the class");
