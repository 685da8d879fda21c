//! Message IDs.

use std::fmt;
use std::str::FromStr;

use uuid::Uuid;
use uuid::fmt::Hyphenated;

/// A message ID: a UUIDv7 assigned by the broker. It never changes, even across a redrive.
///
/// IDs increase within a queue. The text form follows RFC 9562:
/// `0190163d-8694-739b-aea5-966c26f8ad91`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MessageId([u8; 16]);

impl MessageId {
    /// Creates an ID from bytes in network byte order.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    /// Returns the bytes in network byte order.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }

    /// When the message was enqueued, in Unix milliseconds: the first 48 bits of a UUIDv7.
    #[must_use]
    pub const fn enqueued_at_ms(&self) -> u64 {
        (u128::from_be_bytes(self.0) >> 80) as u64
    }
}

impl fmt::Display for MessageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Uuid::from_bytes(self.0))
    }
}

impl fmt::Debug for MessageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The text is not a UUID of 32 hexadecimal digits in the 8-4-4-4-12 form.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a message ID looks like 0190163d-8694-739b-aea5-966c26f8ad91")]
pub struct ParseMessageIdError;

impl FromStr for MessageId {
    type Err = ParseMessageIdError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        // `Uuid` also parses the simple, braced and URN forms, which have other lengths.
        if text.len() != Hyphenated::LENGTH {
            return Err(ParseMessageIdError);
        }
        let uuid = Uuid::try_parse(text).map_err(|_invalid| ParseMessageIdError)?;
        Ok(Self(uuid.into_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_and_bytes_agree() {
        let text = "0190163d-8694-739b-aea5-966c26f8ad91";
        let id: MessageId = text.parse().unwrap();
        assert_eq!(id.as_bytes()[..4], [0x01, 0x90, 0x16, 0x3d]);
        assert_eq!(id.to_string(), text);
        assert_eq!(id.enqueued_at_ms(), 0x0190_163d_8694);
    }

    #[test]
    fn other_text_is_refused() {
        for text in [
            "",
            "0190163d8694739baea5966c26f8ad91",
            "0190163d-8694-739b-aea5-966c26f8ad9g",
        ] {
            assert_eq!(
                text.parse::<MessageId>(),
                Err(ParseMessageIdError),
                "{text}"
            );
        }
        let signed = "+190163d-8694-739b-aea5-966c26f8ad91";
        assert_eq!(signed.parse::<MessageId>(), Err(ParseMessageIdError));
    }
}
