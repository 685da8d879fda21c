//! Records of *orphans*: the dead letters that still waited when their queue was deleted.

use bytes::Bytes;
use tanda_model::dead_letter::letter::{Address, Letter, Message};
use tanda_model::{DeadLetterReason, Form, MessageId, Millis, QueueId, ReplayError, VhostId};

use super::reader::{Reader, decode_form};
use super::{Kind, begin, put_long, put_positions, put_short};

const HAS_ROUTING_KEY: u8 = 1;
const AT_LEAST_ONCE: u8 = 2;
const IS_FINAL_JOB: u8 = 4;

#[derive(Clone, Debug)]
pub(crate) enum OrphanRecord {
    Added(Box<Orphan>),
    /// The orphans at these positions were stored in their targets, or dropped.
    Removed(QueueId, Vec<u64>),
}

/// A dead letter, with all that routing needs of its deleted queue.
#[derive(Clone, Debug)]
pub(crate) struct Orphan {
    pub(crate) queue: QueueId,
    pub(crate) position: u64,
    pub(crate) vhost: VhostId,
    pub(crate) id: MessageId,
    pub(crate) form: Form,
    pub(crate) priority: u8,
    pub(crate) reason: DeadLetterReason,
    pub(crate) queue_name: String,
    pub(crate) exchange: String,
    pub(crate) routing_key: Option<String>,
    /// A full `reject-publish-dlx` target does not dead-letter such a letter.
    pub(crate) at_least_once: bool,
    /// The orphan is the final job of a batch. `exchange` then holds its queue, and `routing_key`
    /// its fairness key.
    pub(crate) is_final_job: bool,
    pub(crate) content: Bytes,
}

impl OrphanRecord {
    pub(crate) fn encode(&self, out: &mut Vec<u8>, now: Millis) {
        match self {
            Self::Added(it) => {
                begin(out, Kind::Orphan, it.queue, now);
                out.extend_from_slice(&it.position.to_be_bytes());
                out.extend_from_slice(&it.vhost.0.to_be_bytes());
                out.extend_from_slice(&it.id.to_bytes());
                out.extend_from_slice(&[it.form.byte(), it.priority, it.reason as u8]);
                put_short(out, it.queue_name.as_bytes());
                put_short(out, it.exchange.as_bytes());
                out.push(
                    (u8::from(it.routing_key.is_some()) * HAS_ROUTING_KEY)
                        | (u8::from(it.at_least_once) * AT_LEAST_ONCE)
                        | (u8::from(it.is_final_job) * IS_FINAL_JOB),
                );
                if let Some(key) = &it.routing_key {
                    put_short(out, key.as_bytes());
                }
                put_long(out, &it.content);
            }
            Self::Removed(queue, positions) => {
                begin(out, Kind::OrphansRemoved, *queue, now);
                put_positions(out, positions);
            }
        }
    }

    pub(crate) fn decode_added(
        queue: QueueId,
        reader: &mut Reader<'_>,
    ) -> Result<Self, ReplayError> {
        let flags;
        Ok(Self::Added(Box::new(Orphan {
            queue,
            position: reader.u64()?,
            vhost: VhostId(reader.u32()?),
            id: MessageId(reader.u128()?),
            form: decode_form(reader)?,
            priority: reader.u8()?,
            reason: decode_reason(reader)?,
            queue_name: reader.short()?.to_owned(),
            exchange: reader.short()?.to_owned(),
            at_least_once: {
                flags = reader.u8()?;
                flags & AT_LEAST_ONCE != 0
            },
            is_final_job: flags & IS_FINAL_JOB != 0,
            routing_key: match flags & HAS_ROUTING_KEY {
                0 => None,
                _ => Some(reader.short()?.to_owned()),
            },
            content: Bytes::copy_from_slice(reader.long_bytes()?),
        })))
    }
}

fn decode_reason(reader: &mut Reader<'_>) -> Result<DeadLetterReason, ReplayError> {
    let (byte, mut all) = (reader.u8()?, DeadLetterReason::ALL.into_iter());
    let reason = all.find(|it| *it as u8 == byte);
    reason.ok_or_else(|| reader.problem(&format!("dead-letter reason {byte} is unknown")))
}

impl Orphan {
    pub(crate) fn letter(&self) -> Letter {
        let mut letter = Letter {
            vhost: self.vhost,
            message: Message {
                id: self.id,
                source: self.queue,
                form: self.form,
                content: self.content.clone(),
                priority: self.priority,
                ..Message::default()
            },
            address: Address::Exchange {
                reason: self.reason,
                source: self.queue_name.clone(),
                exchange: self.exchange.clone(),
                routing_key: self.routing_key.clone(),
                at_least_once: self.at_least_once,
            },
        };
        if self.is_final_job {
            letter.message.key = self.routing_key.clone().unwrap_or_default();
            letter.address = Address::Queue {
                name: self.exchange.clone(),
                is_dry_run: false,
            };
        }
        letter
    }

    /// This also bounds the size of the orphan's record.
    pub(crate) fn memory_bytes(&self) -> usize {
        let key = self.routing_key.as_ref().map_or(0, String::len);
        size_of::<Self>() + self.queue_name.len() + self.exchange.len() + key + self.content.len()
    }
}
