//! The envelope of AMQP and FireMQ messages.

use core::ops::Range;

#[derive(Clone, Copy, Debug)]
pub(super) struct Envelope<'a> {
    pub(super) exchange: &'a [u8],
    pub(super) routing_key: &'a [u8],
    pub(super) properties: &'a [u8],
    pub(super) payload: &'a [u8],
    /// The bytes after the payload.
    pub(super) attributes: &'a [u8],
}

impl<'a> Envelope<'a> {
    pub(super) fn read(bytes: &'a [u8]) -> Option<Self> {
        let (exchange, rest) = take_short(bytes)?;
        let (routing_key, rest) = take_short(rest)?;
        let (properties, rest) = take_long(rest)?;
        let (payload, attributes) = take_long(rest)?;
        Some(Self {
            exchange,
            routing_key,
            properties,
            payload,
            attributes,
        })
    }
}

/// Exchange and routing key.
#[inline]
pub(super) fn address(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (exchange, rest) = take_short(bytes)?;
    let (routing_key, _) = take_short(rest)?;
    Some((exchange, routing_key))
}

/// Where the payload is; its end may exceed `bytes.len()`.
pub(super) fn payload_range(bytes: &[u8]) -> Option<Range<usize>> {
    let (_, rest) = take_short(bytes)?;
    let (_, rest) = take_short(rest)?;
    let (_, rest) = take_long(rest)?;
    let (len, rest) = rest.split_first_chunk::<4>()?;
    let payload_at = bytes.len() - rest.len();
    Some(payload_at..payload_at.checked_add(u32::from_be_bytes(*len) as usize)?)
}

#[inline]
fn take_short(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (len, rest) = bytes.split_first()?;
    rest.split_at_checked(usize::from(*len))
}

fn take_long(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (len, rest) = bytes.split_first_chunk::<4>()?;
    rest.split_at_checked(u32::from_be_bytes(*len) as usize)
}
