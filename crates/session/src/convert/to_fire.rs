//! Converts messages for FireMQ.
//!
//! | from | exchange, key | props and headers |
//! |---|---|---|
//! | FireMQ | as published | unchanged |
//! | AMQP | as published | per [`tanda_wire::mapping`] |
//! | Fila | "", the queue | string headers, the rest from broker metadata |
//!
//! Headers are then edited as described in [`crate::republish`]. A message that exceeds the peer's
//! frame size is not delivered to it.

use std::borrow::Cow;

use tanda_model::{Content, DeliveryBatch, DeliveryItem, Envelope, Form};
use tanda_wire::amqp::Properties;
use tanda_wire::fila::headers::Headers;
use tanda_wire::firemq::{Props, RawMap};
use tanda_wire::mapping::{FilaMessage, FireMessage, write_fire_map, write_fire_props};

use super::Oversized;
use crate::republish::Republish;

/// A message in FireMQ form.
#[derive(Clone, Debug)]
pub(crate) struct FireForm<'a> {
    pub(crate) exchange: Cow<'a, str>,
    pub(crate) key: Cow<'a, str>,
    pub(crate) props: Props<'a>,
    pub(crate) headers: RawMap<'a>,
    pub(crate) body: &'a [u8],
}

/// Reusable conversion buffers.
#[derive(Debug, Default)]
pub(crate) struct FireScratch {
    props: Vec<u8>,
    headers: Vec<u8>,
    edited: Vec<u8>,
}

/// Converts a batch item. `frame_max` bounds only its headers; the full size is checked on write.
///
/// # Errors
/// The headers are too large or cannot be represented.
#[inline]
pub(crate) fn to_fire<'a>(
    batch: &'a DeliveryBatch,
    item: &DeliveryItem,
    frame_max: usize,
    scratch: &'a mut FireScratch,
) -> Result<FireForm<'a>, Oversized> {
    let bytes = batch.content(item);
    let FireScratch {
        props,
        headers,
        edited,
    } = scratch;
    let mut message = match item.form {
        Form::Fire => fire_form(&Envelope::read(bytes).unwrap_or_default()),
        Form::Amqp => of_amqp(bytes, frame_max, props, headers)?,
        Form::Fila => of_fila(batch, item, frame_max, props, headers)?,
    };
    let republish = Republish::of_fire(message.headers);
    if republish.changes_headers() {
        edited.clear();
        republish.write_fire(edited, message.headers);
        message.headers = RawMap::from_checked(edited);
    }
    Ok(message)
}

/// A message that was published over FireMQ.
#[inline]
pub(crate) fn fire_form<'a>(envelope: &Envelope<'a>) -> FireForm<'a> {
    let message = FireMessage::decode(envelope.properties);
    FireForm {
        exchange: String::from_utf8_lossy(envelope.exchange),
        key: String::from_utf8_lossy(envelope.routing_key),
        props: message.props,
        headers: message.headers,
        body: envelope.body,
    }
}

fn of_amqp<'a>(
    bytes: &'a [u8],
    frame_max: usize,
    props: &'a mut Vec<u8>,
    headers: &'a mut Vec<u8>,
) -> Result<FireForm<'a>, Oversized> {
    props.clear();
    headers.clear();
    let envelope = Envelope::read(bytes).unwrap_or_default();
    let properties = Properties::decode(envelope.properties).unwrap_or_default();
    write_fire_props(props, &properties);
    let table = properties.headers().unwrap_or_default();
    write_fire_map(headers, table, frame_max)?;
    Ok(FireForm {
        exchange: String::from_utf8_lossy(envelope.exchange),
        key: String::from_utf8_lossy(envelope.routing_key),
        props: Props::from_checked(props),
        headers: RawMap::from_checked(headers),
        body: envelope.body,
    })
}

fn of_fila<'a>(
    batch: &'a DeliveryBatch,
    item: &DeliveryItem,
    frame_max: usize,
    props: &'a mut Vec<u8>,
    headers: &'a mut Vec<u8>,
) -> Result<FireForm<'a>, Oversized> {
    props.clear();
    headers.clear();
    let bytes = batch.content(item);
    let body = Content::new(item.form, bytes).payload().unwrap_or_default();
    let message = FilaMessage {
        message_id: item.id.to_bytes(),
        enqueued_at_ms: batch.enqueued_at(item).0,
        headers: Headers::decode(bytes).unwrap_or_default(),
    };
    message.write_fire_props(props);
    message.write_fire_headers(headers, frame_max)?;
    Ok(FireForm {
        exchange: Cow::Borrowed(""),
        key: Cow::Borrowed(&batch.queue),
        props: Props::from_checked(props),
        headers: RawMap::from_checked(headers),
        body,
    })
}
