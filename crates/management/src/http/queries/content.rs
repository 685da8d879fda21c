//! Converts a message's content to JSON.

use serde_json::{Map, Value, json};
use tanda_api::message::Encoding;
use tanda_model::{Content, Form, MessageId, WallOffset, manage::browse::Peeked};
use tanda_session::AddedHeaders;
use tanda_wire::{
    amqp::Properties,
    fila::Headers,
    mapping::{FilaMessage, FireMessage, write_amqp_properties},
};

use crate::http::protocol::{Problem, bad};
use crate::{arguments, collections::CollectTree};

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
    added: Option<AddedHeaders<'_>>,
) -> Map<String, Value> {
    let encoded = amqp_properties(content, id, offset).unwrap_or_default();
    let encoded = added
        .and_then(|it| it.add_to_amqp(&encoded))
        .unwrap_or(encoded);
    let values = Properties::decode(&encoded).unwrap_or_default().values();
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
        (
            "headers",
            values.headers.map(|it| arguments::decode(it.as_bytes())),
        ),
    ];
    let all = texts.into_iter().chain(others);
    all.filter_map(|(name, value)| Some((name.to_owned(), value?)))
        .collect_tree()
}

fn amqp_properties(content: Content<'_>, id: MessageId, offset: WallOffset) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    match content.form() {
        Form::Amqp => out.extend_from_slice(content.properties()),
        Form::Fire => {
            let message = FireMessage::decode(content.properties());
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

/// Whether the message has a TTL of its own.
pub(crate) fn has_expiration(message: &Peeked) -> bool {
    let content = Content::new(message.form, message.content.as_deref().unwrap_or_default());
    properties_and_headers(content, message)
        .0
        .contains_key("expiration")
}

pub(crate) fn properties_and_headers(
    content: Content<'_>,
    message: &Peeked,
) -> (Map<String, Value>, Map<String, Value>) {
    if message.form == Form::Fila {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let headers = content.headers();
        let headers = headers.map(|(name, value)| (text(&name), text(&value).into()));
        return (Map::new(), headers.collect_tree());
    }
    let mut properties = properties(content, message.id, message.wall_offset, None);
    match properties.remove("headers") {
        Some(Value::Object(headers)) => (properties, headers),
        Some(_) | None => (properties, Map::new()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_cut_character_is_dropped_from_text() {
        let cut = &"añ".as_bytes()[..2];
        let auto = |is_cut| payload(cut, is_cut, &Encoding::String);
        assert_eq!(auto(true), ("a".to_owned(), Encoding::String));
        assert_eq!(auto(false), ("YcM=".to_owned(), Encoding::Base64));
    }
}
