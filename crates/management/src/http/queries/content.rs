//! Converts a message's content to JSON.

use std::{borrow::Cow, collections::BTreeMap};

use serde::Serialize;
use serde_json::{Map, Value, json, value::RawValue};
use tanda_api::message::{Encoding, RawObject};
use tanda_model::{Content, Form, MessageId, WallOffset, manage::browse::Peeked};
use tanda_session::AddedHeaders;
use tanda_wire::{
    amqp::{self, Properties},
    fila::Headers,
    firemq::{self, RawMap},
    mapping::{FilaMessage, FireMessage, MapError, amqp_text, fire_text, write_amqp_properties},
};

use crate::collections::CollectTree;
use crate::http::protocol::{Problem, bad};

/// Converted properties that exceed this are omitted.
const PROPERTIES_BYTES_MAX: usize = 16 << 20;

/// The preferred encoding that a request names.
pub(crate) fn encoding(name: &str) -> Result<Encoding, Problem> {
    match name {
        "auto" => Ok(Encoding::String),
        "base64" => Ok(Encoding::Base64),
        _ => Err(bad(format!("encoding is {name:?}; use auto or base64"))),
    }
}

/// Encodes a payload as text if that is `preferred` and possible. A payload that `is_cut` within a
/// character loses that character.
pub(crate) fn payload(bytes: &[u8], is_cut: bool, preferred: &Encoding) -> (String, Encoding) {
    let text = match str::from_utf8(bytes) {
        Ok(text) => Some(text),
        Err(error) if is_cut && error.error_len().is_none() => {
            bytes.utf8_chunks().next().map(|it| it.valid())
        }
        Err(_) => None,
    };
    match text.filter(|_| *preferred == Encoding::String) {
        Some(text) => (text.to_owned(), Encoding::String),
        None => (data_encoding::BASE64.encode(bytes), Encoding::Base64),
    }
}

/// The routing key that an AMQP consumer of `queue` sees.
pub(crate) fn routing_key(content: Content<'_>, queue: &str) -> String {
    match content.form() {
        Form::Fila => queue.to_owned(),
        Form::Amqp | Form::Fire => content.routing_key().to_owned(),
    }
}

/// The properties that an AMQP consumer sees, with `headers`.
pub(crate) fn properties(
    content: Content<'_>,
    id: MessageId,
    offset: WallOffset,
    added: Option<&AddedHeaders<'_>>,
) -> RawObject {
    RawObject::of(&View::of(content, id, offset, added))
}

/// Whether the message has a TTL of its own.
pub(crate) fn has_expiration(message: &Peeked) -> bool {
    let content = Content::new(message.form, message.content.as_deref().unwrap_or_default());
    let encoded = amqp_properties(content, message.id, message.wall_offset).unwrap_or_default();
    Properties::decode(&encoded).is_ok_and(|it| it.expiration().is_some())
}

pub(crate) fn properties_and_headers(
    content: Content<'_>,
    message: &Peeked,
) -> (Map<String, Value>, RawObject) {
    if message.form == Form::Fila {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let headers = content.headers();
        let headers = headers.map(|(name, value)| (text(&name), text(&value)));
        let headers: BTreeMap<_, _> = headers.collect_tree();
        return (Map::new(), RawObject::of(&headers));
    }
    let view = View::of(content, message.id, message.wall_offset, None);
    (view.properties, view.headers.unwrap_or_default())
}

/// A message's AMQP properties and its headers.
#[derive(Serialize)]
struct View {
    #[serde(flatten)]
    properties: Map<String, Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    headers: Option<RawObject>,
}

impl View {
    fn of(
        content: Content<'_>,
        id: MessageId,
        offset: WallOffset,
        added: Option<&AddedHeaders<'_>>,
    ) -> Self {
        let encoded = amqp_properties(content, id, offset).unwrap_or_default();
        let headers = match content.form() {
            Form::Fire => fire_headers(content.fire_message().headers, added),
            Form::Amqp | Form::Fila => amqp_headers(&encoded, added),
        };
        Self {
            properties: named(Properties::decode(&encoded).unwrap_or_default()),
            headers,
        }
    }
}

fn fire_headers(headers: RawMap<'_>, added: Option<&AddedHeaders<'_>>) -> Option<RawObject> {
    let edited = added.map(|it| it.add_to_fire(headers));
    let headers = edited.as_deref().map_or(headers, RawMap::from_checked);
    if headers.is_empty() {
        return None;
    }
    raw_object(fire_text(&firemq::Value::Map(headers), usize::MAX))
}

fn amqp_headers(properties: &[u8], added: Option<&AddedHeaders<'_>>) -> Option<RawObject> {
    let edited = added.and_then(|it| it.add_to_amqp(properties));
    let properties = Properties::decode(edited.as_deref().unwrap_or(properties)).ok()?;
    raw_object(amqp_text(
        &amqp::Value::Table(properties.headers()?),
        usize::MAX,
    ))
}

fn raw_object(json: Result<Cow<'_, str>, MapError>) -> Option<RawObject> {
    let json = json.ok()?.into_owned();
    RawValue::from_string(json).ok().map(RawObject)
}

/// The properties other than the headers, by RabbitMQ's names.
fn named(properties: Properties<'_>) -> Map<String, Value> {
    let values = properties.values();
    let texts = [
        ("content_type", values.content_type),
        ("content_encoding", values.content_encoding),
        ("correlation_id", values.correlation_id),
        ("reply_to", values.reply_to),
        ("expiration", values.expiration),
        ("message_id", values.message_id),
        ("type", values.message_type),
        ("user_id", values.user_id),
        ("app_id", values.app_id),
        ("cluster_id", values.cluster_id),
    ];
    let texts = texts.map(|(name, text)| {
        let text = text.map(|text| json!(String::from_utf8_lossy(text.as_bytes())));
        (name, text)
    });
    let others = [
        ("delivery_mode", values.delivery_mode.map(Value::from)),
        ("priority", values.priority.map(Value::from)),
        ("timestamp", values.timestamp.map(Value::from)),
    ];
    let all = texts.into_iter().chain(others);
    all.filter_map(|(name, value)| Some((name.to_owned(), value?)))
        .collect_tree()
}

/// A FireMQ message's properties lack its headers, which can be nine times as large in AMQP.
fn amqp_properties(content: Content<'_>, id: MessageId, offset: WallOffset) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    match content.form() {
        Form::Amqp => out.extend_from_slice(content.properties()),
        Form::Fire => {
            let message = FireMessage {
                headers: RawMap::default(),
                ..content.fire_message()
            };
            write_amqp_properties(&mut out, &message, PROPERTIES_BYTES_MAX).ok()?;
        }
        Form::Fila => {
            let message = FilaMessage {
                message_id: id.to_bytes(),
                enqueued_at_ms: offset.to_wall(id.enqueued_at()).0,
                headers: Headers::decode(content.without_attributes()).ok()?,
            };
            (message.write_amqp_properties(&mut out, PROPERTIES_BYTES_MAX)).ok()?;
        }
    }
    Some(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn firemq_headers_are_shown_beside_the_properties() {
        // {"n": 1, "n": [nil, the byte 0xff]}
        let headers = RawMap::decode(b"\x82\xa1n\x01\xa1n\x92\xc0\xc4\x01\xff").unwrap();
        let mut view = View {
            properties: Map::from_iter([("priority".to_owned(), json!(1))]),
            headers: fire_headers(headers, None),
        };
        let shown = r#"{"priority":1,"headers":{"n":[null,"/w=="]}}"#;
        assert_eq!(RawObject::of(&view).0.get(), shown);
        view.headers = fire_headers(RawMap::default(), None);
        assert_eq!(RawObject::of(&view).0.get(), r#"{"priority":1}"#);
    }

    #[test]
    fn only_a_cut_character_is_dropped_from_text() {
        let cut = &"añ".as_bytes()[..2];
        let auto = |is_cut| payload(cut, is_cut, &Encoding::String);
        assert_eq!(auto(true), ("a".to_owned(), Encoding::String));
        assert_eq!(auto(false), ("YcM=".to_owned(), Encoding::Base64));
    }
}
