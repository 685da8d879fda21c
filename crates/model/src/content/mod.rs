//! Layouts of a message's headers and body.
//!
//! A content keeps its wire encoding from socket to disk to socket. It is parsed only for a message
//! key, a headers exchange, a script or protocol conversion. All integers are big-endian.
//!
//! - [`Form::Fila`]: `u16 count`, `count` times `u16 length, name, u16 length, value`, then `u32
//!   length, payload`.
//! - [`Form::Amqp`] and [`Form::Fire`] share an envelope: `u8 length, exchange`, `u8 length,
//!   routing key`, `u32 length, properties`, `u32 length, payload`. AMQP properties are the flags
//!   and values that follow the body size in a content header. FireMQ properties are `u32 length,
//!   props` and then headers, each the original MessagePack map; the top bit of that length means
//!   persistent.
//!
//! Script attributes follow the payload: `u16 count`, `count` times `u16 length, name, u16 length,
//! value`. They travel with the content but are hidden from consumers.

pub mod bcc;
pub mod claims;
pub mod delivery_marker;
pub mod due_time;
pub(crate) mod envelope;
pub mod fila;

use core::ops::Range;
use std::borrow::Cow;

pub use envelope::Envelope;
use fila::Fila;
use serde::{Deserialize, Serialize};
use tanda_base::encode::{put_long, put_short};
use tanda_wire::amqp::{Properties, Property, ShortStr, Table, TableWriter, Value};
use tanda_wire::mapping::{FireMessage, write_fila_headers_of_amqp, write_fila_headers_of_fire};

use self::fila::Pairs;

/// Headers whose text form exceeds this are ignored.
const TEXTS_BYTES_MAX: usize = 16 << 20;

/// The layout of a content.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub enum Form {
    /// Published over Fila.
    #[default]
    Fila,
    /// Published over AMQP 0-9-1 or Amaquet.
    Amqp,
    /// Published over FireMQ.
    Fire,
}

impl Form {
    /// The form's code in records; 0 is never written.
    #[inline]
    pub const fn byte(self) -> u8 {
        match self {
            Self::Fila => 0,
            Self::Amqp => 1,
            Self::Fire => 2,
        }
    }

    /// The inverse of [`Self::byte`].
    #[inline]
    pub const fn from_byte(byte: u8) -> Option<Self> {
        Some(match byte {
            0 => Self::Fila,
            1 => Self::Amqp,
            2 => Self::Fire,
            _ => return None,
        })
    }
}

/// The content is malformed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ContentError;

/// A view of a content's bytes.
#[derive(Clone, Copy, Debug)]
pub struct Content<'a> {
    form: Form,
    bytes: &'a [u8],
}

impl<'a> Content<'a> {
    /// Wraps `bytes`; parsing is lazy.
    #[must_use]
    #[inline]
    pub const fn new(form: Form, bytes: &'a [u8]) -> Self {
        Self { form, bytes }
    }

    /// The layout.
    #[must_use]
    #[inline]
    pub const fn form(self) -> Form {
        self.form
    }

    /// The headers as text, in their original order. Stops at malformed bytes.
    #[must_use]
    pub fn headers(self) -> Headers<'a> {
        match self.form {
            Form::Fila => Headers(Listed::Fila(Fila(self.bytes).headers())),
            Form::Amqp | Form::Fire => Headers(Listed::Decoded(self.decoded().into_iter())),
        }
    }

    /// The value of header `name` as text. Among duplicates the last wins for Fila and the first
    /// otherwise, with properties before headers.
    #[must_use]
    pub fn header(self, name: &[u8]) -> Option<Cow<'a, [u8]>> {
        match self.form {
            Form::Fila => Fila(self.bytes).headers().named(name).map(Cow::Borrowed),
            Form::Amqp | Form::Fire => {
                let texts = self.texts();
                let mut pairs = Pairs::new(&texts);
                let found = pairs.find(|(n, _)| *n == name);
                found.map(|(_, value)| Cow::Owned(value.to_vec()))
            }
        }
    }

    /// Like [`Self::header`], but converts nothing if a header of Tanda's own is absent.
    #[must_use]
    #[inline]
    pub fn rare_header(self, name: &str) -> Option<Cow<'a, [u8]>> {
        // Another name may stand for a property, whose encoding has no name.
        let may_have = self.form == Form::Fila
            || !name.starts_with("tanda-")
            || (self.properties().windows(name.len())).any(|it| it == name.as_bytes());
        may_have.then(|| self.header(name.as_bytes()))?
    }

    /// Like [`Self::header`], but does not convert the other headers to find an AMQP text.
    #[must_use]
    #[inline]
    pub fn text_header(self, name: &str) -> Option<Cow<'a, [u8]>> {
        if self.form == Form::Amqp
            && !name.starts_with("amqp.")
            && let Ok(properties) = Properties::decode(self.properties())
            && let Some(Ok(Some(Value::LongString(text)))) =
                properties.headers().map(|it| it.find(name.as_bytes()))
        {
            return Some(Cow::Borrowed(text.as_bytes()));
        }
        self.header(name.as_bytes())
    }

    /// Returns exchange and routing key without parsing the rest.
    #[inline]
    pub fn address(self) -> (&'a str, &'a str) {
        match self.form {
            Form::Fila => ("", ""),
            Form::Amqp | Form::Fire => {
                let (exchange, key) = envelope::address(self.bytes).unwrap_or_default();
                (text(exchange), text(key))
            }
        }
    }

    /// The exchange the message was published to; empty without an envelope.
    #[must_use]
    pub fn exchange(self) -> &'a str {
        self.envelope()
            .map_or("", |envelope| text(envelope.exchange))
    }

    /// The routing key the message was published with; empty without an envelope.
    #[must_use]
    pub fn routing_key(self) -> &'a str {
        self.envelope()
            .map_or("", |envelope| text(envelope.routing_key))
    }

    /// The properties in their wire encoding; empty without an envelope.
    #[must_use]
    pub fn properties(self) -> &'a [u8] {
        self.envelope()
            .map_or(&[][..], |envelope| envelope.properties)
    }

    /// The payload.
    ///
    /// # Errors
    /// `ContentError` if the content is truncated.
    pub fn payload(self) -> Result<&'a [u8], ContentError> {
        self.split().map(|(payload, _)| payload)
    }

    /// The headers and payload, or all bytes if the content is malformed.
    #[must_use]
    pub fn without_attributes(self) -> &'a [u8] {
        let after = self.split().map_or(0, |(_, after)| after.len());
        let len = self.bytes.len() - after;
        self.bytes.get(..len).unwrap_or(self.bytes)
    }

    /// The content as Fila consumers receive it, without attributes. Malformed content yields no
    /// headers and no payload.
    #[must_use]
    pub fn in_fila_layout(self) -> Cow<'a, [u8]> {
        if self.form == Form::Fila {
            return Cow::Borrowed(self.bytes);
        }
        let (mut out, payload) = self.fila_parts();
        out.extend_from_slice(payload);
        Cow::Owned(out)
    }

    /// [`Self::in_fila_layout`] as the bytes that conversion produces, followed by those that it
    /// leaves unchanged.
    #[must_use]
    pub fn fila_parts(self) -> (Vec<u8>, &'a [u8]) {
        if self.form == Form::Fila {
            return (Vec::new(), self.bytes);
        }
        let payload = self.payload().unwrap_or_default();
        let mut out = self.texts();
        if out.is_empty() {
            out.extend_from_slice(&0_u16.to_be_bytes());
        }
        // The payload is part of a content whose length fits a u32.
        let len = u32::try_from(payload.len()).unwrap_or(u32::MAX);
        out.extend_from_slice(&len.to_be_bytes());
        (out, payload)
    }

    /// The attributes set by a script, in order. Stops at malformed bytes.
    pub fn attributes(self) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
        Pairs::new(self.split().map_or(&[][..], |(_, after)| after))
    }

    /// The value of the attribute called `name`.
    #[must_use]
    pub fn attribute(self, name: &[u8]) -> Option<&'a [u8]> {
        let mut all = self.attributes();
        all.find(|(n, _)| *n == name).map(|(_, value)| value)
    }

    /// Offset of the attributes, which may exceed the length of the bytes; `None` if truncated
    /// before the payload.
    pub fn attributes_at(self) -> Option<usize> {
        self.payload_range().map(|it| it.end)
    }

    /// Where the payload is. The bytes before it are enough to tell.
    pub fn payload_range(self) -> Option<Range<usize>> {
        match self.form {
            Form::Fila => Fila(self.bytes).payload_range(),
            Form::Amqp | Form::Fire => envelope::payload_range(self.bytes),
        }
    }

    /// Returns the payload and the bytes after it.
    fn split(self) -> Result<(&'a [u8], &'a [u8]), ContentError> {
        match self.form {
            Form::Fila => Fila(self.bytes).split().ok_or(ContentError),
            Form::Amqp | Form::Fire => {
                let envelope = self.envelope().ok_or(ContentError)?;
                let attributes = self.bytes.get(envelope.len..).ok_or(ContentError)?;
                Ok((envelope.body, attributes))
            }
        }
    }

    fn envelope(self) -> Option<Envelope<'a>> {
        match self.form {
            Form::Fila => None,
            Form::Amqp | Form::Fire => Envelope::read(self.bytes),
        }
    }

    /// Decodes the properties of a FireMQ message.
    pub fn fire_message(self) -> FireMessage<'a> {
        FireMessage::decode(self.properties())
    }

    /// Properties and headers as text in the Fila header layout. Empty if malformed or too large.
    fn texts(self) -> Vec<u8> {
        let mut out = Vec::new();
        let written = match self.form {
            Form::Fila => return out,
            Form::Amqp => Properties::decode(self.properties()).is_ok_and(|properties| {
                write_fila_headers_of_amqp(&mut out, &properties, TEXTS_BYTES_MAX).is_ok()
            }),
            Form::Fire => {
                let message = self.fire_message();
                write_fila_headers_of_fire(&mut out, &message, TEXTS_BYTES_MAX).is_ok()
            }
        };
        if !written {
            out.clear();
        }
        out
    }

    /// Decodes binary headers and properties into text pairs.
    fn decoded(self) -> Vec<Pair<'a>> {
        let texts = self.texts();
        let own = |bytes: &[u8]| Cow::Owned(bytes.to_vec());
        let pairs = Pairs::new(&texts).map(|(name, value)| (own(name), own(value)));
        pairs.collect()
    }
}

/// A copy of a content that has a text header of this name. FireMQ's contents stay as they are.
#[must_use]
pub fn with_header(content: Content<'_>, name: &str, value: &str) -> Vec<u8> {
    let added = match content.form {
        _ if content.header(name.as_bytes()).is_some() => None,
        Form::Fila => Fila(content.bytes).with_header(name, value),
        Form::Amqp => with_amqp_header(content, name, value),
        Form::Fire => None,
    };
    added.unwrap_or_else(|| content.bytes.to_vec())
}

fn with_amqp_header(content: Content<'_>, name: &str, value: &str) -> Option<Vec<u8>> {
    let envelope = content.envelope()?;
    let properties = Properties::decode(envelope.properties).ok()?;
    let mut headers = (properties.headers()).map_or_else(Vec::new, |it| it.as_bytes().to_vec());
    TableWriter::new(&mut headers).value(ShortStr::clip(name), &Value::text(value));
    let (mut edited, mut out) = (Vec::new(), Vec::new());
    properties.with(&mut edited, Property::Headers(Table::new(&headers).ok()?));
    Envelope::write_names(&mut out, envelope.exchange, envelope.routing_key);
    put_long(&mut out, &edited);
    put_long(&mut out, envelope.body);
    out.extend_from_slice(content.bytes.get(envelope.len..)?);
    Some(out)
}

/// Appends attributes, or nothing if there are none.
pub fn put_attributes<'a>(
    out: &mut Vec<u8>,
    pairs: impl Iterator<Item = (&'a [u8], &'a [u8])> + Clone,
) {
    // Script attributes total under 65,536 bytes and take at least four each, so the count fits.
    let Ok(count @ 1..) = u16::try_from(pairs.clone().count()) else {
        return;
    };
    out.reserve(64);
    out.extend_from_slice(&count.to_be_bytes());
    for (name, value) in pairs {
        put_short(out, name);
        put_short(out, value);
    }
}

/// A header's name and value.
type Pair<'a> = (Cow<'a, [u8]>, Cow<'a, [u8]>);

/// Headers, as text.
#[derive(Debug)]
pub struct Headers<'a>(Listed<'a>);

#[derive(Debug)]
enum Listed<'a> {
    Fila(Pairs<'a>),
    Decoded(std::vec::IntoIter<Pair<'a>>),
}

impl<'a> Iterator for Headers<'a> {
    type Item = Pair<'a>;

    fn next(&mut self) -> Option<Self::Item> {
        match &mut self.0 {
            Listed::Fila(pairs) => {
                let (name, value) = pairs.next()?;
                Some((name.into(), value.into()))
            }
            Listed::Decoded(pairs) => pairs.next(),
        }
    }
}

fn text(bytes: &[u8]) -> &str {
    core::str::from_utf8(bytes).unwrap_or_default()
}
