//! The stored envelope of AMQP and FireMQ messages.
//!
//! ```text
//! u8 length, exchange | u8 length, routing key | u32 length, properties | u32 length, body
//! ```

use core::ops::Range;

/// The parts of a stored AMQP or FireMQ message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Envelope<'a> {
    /// Length-prefixed exchange and routing key, as in AMQP frames.
    pub names: &'a [u8],
    /// The exchange; empty for the default one.
    pub exchange: &'a [u8],
    /// The routing key that the message was published with.
    pub routing_key: &'a [u8],
    /// The properties in their protocol's encoding.
    pub properties: &'a [u8],
    /// The payload.
    pub body: &'a [u8],
    /// Total encoded length, without the attributes that may follow.
    pub len: usize,
}

impl<'a> Envelope<'a> {
    /// Appends the exchange and routing key, each at most 255 bytes.
    #[inline]
    pub fn write_names(out: &mut Vec<u8>, exchange: &[u8], routing_key: &[u8]) {
        for name in [exchange, routing_key] {
            debug_assert!(u8::try_from(name.len()).is_ok(), "names are bounded");
            out.push(u8::try_from(name.len()).unwrap_or(u8::MAX));
            out.extend_from_slice(name);
        }
    }

    /// Reads the envelope at the start of `bytes`; `None` if truncated.
    #[inline]
    pub fn read(bytes: &'a [u8]) -> Option<Self> {
        let (exchange, rest) = take_short(bytes)?;
        let (routing_key, rest) = take_short(rest)?;
        let names = bytes.get(..bytes.len() - rest.len())?;
        let (properties, rest) = take_long(rest)?;
        let (body, rest) = take_long(rest)?;
        Some(Self {
            names,
            exchange,
            routing_key,
            properties,
            body,
            len: bytes.len() - rest.len(),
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

#[inline]
fn take_long(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (len, rest) = bytes.split_first_chunk::<4>()?;
    rest.split_at_checked(u32::from_be_bytes(*len) as usize)
}
