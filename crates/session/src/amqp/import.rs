//! AMQP messages that another broker has delivered, as a sequence of envelopes.

use tanda_model::{Envelope, Limits, PublishBatch, PublishItem, Span, VhostId};
use tanda_wire::amqp::Properties;

use super::checks::{self, MessageMetadata};
use crate::batch::{position, shifted};

/// The shard stores a batch in one step.
const MESSAGES_MAX: usize = super::publish::BATCH_ITEMS_MAX;

/// The messages up to the first invalid one.
#[derive(Debug)]
pub struct ImportBatch {
    /// The valid messages, with their bytes unchanged.
    pub batch: PublishBatch,
    /// What is wrong with the next message.
    pub invalid: Option<String>,
}

impl ImportBatch {
    /// Reads under 2 GiB of envelopes.
    ///
    /// # Errors
    /// If an envelope is truncated, or there are too many.
    pub fn read(vhost: VhostId, mut data: Vec<u8>, body_bytes_max: u64) -> Result<Self, String> {
        let (mut items, mut keys, mut invalid, mut at) = (Vec::new(), Vec::new(), None, 0);
        while let Some(rest) = data.get(at..).filter(|it| !it.is_empty()) {
            if items.len() == MESSAGES_MAX {
                return Err(format!(
                    "a request can have at most {MESSAGES_MAX} messages"
                ));
            }
            let truncated = || format!("the message at byte {at} is truncated");
            let envelope = Envelope::read(rest).ok_or_else(truncated)?;
            let checked = check(&envelope, body_bytes_max);
            let Ok(found) = checked.map_err(|text| invalid = Some(text)) else {
                break;
            };
            let properties_at = position(at + envelope.names.len() + 4);
            let mut item = PublishItem {
                content: span(at, envelope.len),
                fairness_key: shifted(found.item.fairness_key, properties_at),
                idempotency_key: (found.item.idempotency_key).map(|it| shifted(it, properties_at)),
                // The message was ready, and the other broker is about to delete its copy.
                delay_ms: 0,
                transient: false,
                ..found.item
            };
            if let Some(converted) = found.converted_keys {
                converted.store(&mut item, |key| {
                    let start = data.len() + keys.len();
                    keys.extend_from_slice(key);
                    span(start, key.len())
                });
            }
            items.push(item);
            at += envelope.len;
        }
        data.append(&mut keys);
        let batch = PublishBatch {
            vhost,
            data: data.into(),
            items,
            ..PublishBatch::default()
        };
        Ok(Self { batch, invalid })
    }
}

fn check(envelope: &Envelope<'_>, body_bytes_max: u64) -> Result<MessageMetadata, String> {
    let (body, rest) = (envelope.body.len(), envelope.len - envelope.body.len());
    if body as u64 > body_bytes_max {
        return Err(format!(
            "a message has {body} bytes, and limits.max_message is {body_bytes_max}; raise it"
        ));
    }
    if rest > Limits::HEADERS_BYTES_MAX {
        let max = Limits::HEADERS_BYTES_MAX;
        return Err(format!(
            "a message has {rest} bytes of properties, and {max} are allowed"
        ));
    }
    let properties = Properties::decode(envelope.properties);
    let properties = properties.map_err(|it| format!("a message has invalid properties: {it}"))?;
    checks::inspect(properties).map_err(|it| it.text)
}

fn span(start: usize, len: usize) -> Span {
    Span {
        start: position(start),
        len: position(len),
    }
}
