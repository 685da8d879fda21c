//! Zero-copy views of received messages: `deliver`, `get_ok` and `return`.

use std::fmt;
use std::ops::Range;

use bytes::Bytes;
use tanda_wire::firemq::consume::{Deliver, GetOk};
use tanda_wire::firemq::publish as wire;
use tanda_wire::firemq::{Properties, Props, RawMap, ReplyCode, Value};

/// A byte range in a frame; empty for an absent field.
type Span = Range<usize>;

/// The exchange, routing key, properties, headers and body of a message, as zero-copy slices of the
/// read buffer. Holding a `Content` keeps up to 128 KiB of that buffer alive.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Content {
    /// Header and payload.
    frame: Bytes,
    exchange: Span,
    key: Span,
    props: Span,
    headers: Span,
    body_at: usize,
}

impl Content {
    /// The exchange the message was published to; empty for the default exchange.
    #[must_use]
    pub fn exchange(&self) -> &str {
        self.text(&self.exchange)
    }

    /// The routing key.
    #[must_use]
    pub fn key(&self) -> &str {
        self.text(&self.key)
    }

    /// The properties. Absent ones are empty or 0.
    #[must_use]
    pub fn properties(&self) -> Properties<'_> {
        Props::from_checked(self.part(&self.props)).fields()
    }

    /// The application's headers.
    #[must_use]
    pub fn headers(&self) -> RawMap<'_> {
        RawMap::from_checked(self.part(&self.headers))
    }

    /// Returns the value of a header, if present.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<Value<'_>> {
        self.headers().find(name)
    }

    /// The body.
    #[must_use]
    pub fn body(&self) -> &[u8] {
        self.frame.get(self.body_at..).unwrap_or_default()
    }

    /// Returns an owned handle to the body, without copying.
    #[must_use]
    pub fn body_bytes(&self) -> Bytes {
        self.frame.slice(self.body_at.min(self.frame.len())..)
    }

    fn part(&self, span: &Span) -> &[u8] {
        self.frame.get(span.clone()).unwrap_or_default()
    }

    fn text(&self, span: &Span) -> &str {
        // Validated when the frame was decoded.
        std::str::from_utf8(self.part(span)).unwrap_or_default()
    }
}

impl fmt::Debug for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Content")
            .field("exchange", &self.exchange())
            .field("key", &self.key())
            .field("body_bytes", &self.body().len())
            .finish_non_exhaustive()
    }
}

/// A message frame whose header is decoded but whose bytes are still in the input buffer.
#[derive(Debug)]
pub(super) struct Arriving {
    content: Content,
    pub(super) of: ArrivingAs,
}

/// The kind of frame that carries a message.
#[derive(Debug)]
pub(super) enum ArrivingAs {
    /// `return`.
    Returned {
        seq: u64,
        code: ReplyCode,
        message: String,
    },
    /// `deliver`.
    Delivery {
        sub: u64,
        tag: u64,
        redelivered: bool,
    },
    /// `get_ok`.
    Got {
        rid: u64,
        tag: u64,
        redelivered: bool,
        remaining: u64,
    },
}

impl Arriving {
    /// `header` must be the bytes that `it` was decoded from.
    pub(super) fn returned(it: &wire::Returned<'_>, header: &[u8]) -> Self {
        Self {
            content: Content::in_header(it.exchange, it.key, it.props, it.headers, header),
            of: ArrivingAs::Returned {
                seq: it.seq,
                code: it.code,
                message: it.msg.to_owned(),
            },
        }
    }

    /// `header` must be the bytes that `it` was decoded from.
    pub(super) fn delivery(it: &Deliver<'_>, header: &[u8]) -> Self {
        Self {
            content: Content::in_header(it.exchange, it.key, it.props, it.headers, header),
            of: ArrivingAs::Delivery {
                sub: it.sub,
                tag: it.tag,
                redelivered: it.redelivered,
            },
        }
    }

    /// `header` must be the bytes that `it` was decoded from.
    pub(super) fn got(it: &GetOk<'_>, header: &[u8]) -> Self {
        Self {
            content: Content::in_header(it.exchange, it.key, it.props, it.headers, header),
            of: ArrivingAs::Got {
                rid: it.rid,
                tag: it.tag,
                redelivered: it.redelivered,
                remaining: it.remaining,
            },
        }
    }

    /// Attaches the frame's bytes: header and payload, without the prefix.
    pub(super) fn into_content(self, frame: Bytes) -> (Content, ArrivingAs) {
        let Self { mut content, of } = self;
        content.frame = frame;
        (content, of)
    }
}

impl Content {
    /// Records the offsets of these fields within `header`.
    fn in_header(
        exchange: &str,
        key: &str,
        props: Props<'_>,
        headers: RawMap<'_>,
        header: &[u8],
    ) -> Self {
        let span = |part: &[u8]| {
            let start = part.as_ptr().addr().wrapping_sub(header.as_ptr().addr());
            let end = start.saturating_add(part.len());
            // An omitted field is a constant that points outside the header.
            if end <= header.len() {
                start..end
            } else {
                0..0
            }
        };
        Self {
            frame: Bytes::new(),
            exchange: span(exchange.as_bytes()),
            key: span(key.as_bytes()),
            props: span(props.as_bytes()),
            headers: span(headers.as_bytes()),
            body_at: header.len(),
        }
    }
}

/// A message from a subscription or a `get`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Received {
    /// The delivery tag on this connection.
    pub tag: u64,
    /// Whether it was delivered before and not acknowledged.
    pub redelivered: bool,
    /// The message.
    pub content: Content,
}

/// A mandatory message that could not be routed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Returned {
    /// The reply code: 312.
    pub code: ReplyCode,
    /// A human-readable reason.
    pub message: String,
    /// The message.
    pub content: Content,
}
