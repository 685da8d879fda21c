//! The log record of a queue's identity and configuration.

use std::sync::Arc;

use tanda_model::settings::QueueDefinition;
use tanda_model::{ApiKeyId, Millis, QueueId, ReplayError, Subject, VhostId};

use super::clients::QueueClients;
use super::definition::{self, put_u64, unknown};
use super::reader::Reader;
use crate::record::{Kind, begin, put_short};

/// A queue and its dead-letter queue, if any, as written to the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct QueueRecord {
    pub(crate) id: QueueId,
    /// 0 = none.
    pub(crate) dead_letters: QueueId,
    pub(crate) vhost: VhostId,
    pub(crate) name: String,
    pub(crate) next_position: u64,
    pub(crate) dead_letters_next_position: u64,
    pub(crate) definition: QueueDefinition,
    pub(crate) creator: Option<Arc<Subject>>,
    /// Only in a cluster.
    pub(crate) clients: Option<Box<QueueClients>>,
}

impl QueueRecord {
    pub(crate) fn encode(&self, out: &mut Vec<u8>, now: Millis) {
        begin(out, Kind::Queue, self.id, now);
        out.extend_from_slice(&self.dead_letters.0.to_be_bytes());
        put_short(out, self.name.as_bytes());
        out.extend_from_slice(&self.next_position.to_be_bytes());
        out.extend_from_slice(&self.dead_letters_next_position.to_be_bytes());
        let is_last = self.creator.is_none() && self.clients.is_none();
        definition::encode(out, &self.definition, self.vhost, is_last);
        match self.creator.as_deref() {
            None | Some(Subject::Vhost(_)) => out.extend(self.clients.is_some().then_some(0)),
            Some(Subject::User(name)) => {
                out.push(1);
                put_short(out, name.as_bytes());
            }
            Some(Subject::Key(id)) => {
                out.push(2);
                put_u64(out, id.0);
            }
        }
        if let Some(clients) = &self.clients {
            clients.encode(out);
        }
    }

    /// Decodes the record after its header.
    pub(crate) fn decode(id: QueueId, reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        let (dead_letters, name) = (QueueId(reader.u32()?), reader.short()?.to_owned());
        let (next_position, dead_letters_next_position) = (reader.u64()?, reader.u64()?);
        let (definition, vhost) = definition::decode(reader, dead_letters.0 != 0)?;
        let mut record = Self {
            id,
            dead_letters,
            vhost,
            name,
            next_position,
            dead_letters_next_position,
            definition,
            creator: None,
            clients: None,
        };
        if reader.has_more() {
            record.creator = match reader.u8()? {
                0 if reader.has_more() => None,
                1 => Some(Arc::new(Subject::User(reader.short()?.into()))),
                2 => Some(Arc::new(Subject::Key(ApiKeyId(reader.u64()?)))),
                n => return Err(unknown(reader, "kind of creator", n)),
            };
        }
        if reader.has_more() {
            record.clients = QueueClients::decode(reader)?.boxed();
        }
        Ok(record)
    }

    pub(crate) const fn role(&self) -> Role {
        if self.dead_letters.0 == 0 {
            Role::Plain
        } else {
            Role::Source {
                dead_letters: self.dead_letters,
            }
        }
    }

    /// The identity of the paired dead-letter queue.
    pub(crate) fn partner(&self) -> Option<Identity> {
        (self.dead_letters.0 != 0).then(|| Identity {
            id: self.dead_letters,
            vhost: self.vhost,
            name: format!("{}{DEAD_LETTER_SUFFIX}", self.name).into(),
            role: Role::DeadLetter { source: self.id },
            creator: self.creator.clone(),
        })
    }

    pub(crate) fn identity(&self) -> Identity {
        Identity {
            id: self.id,
            vhost: self.vhost,
            name: self.name.as_str().into(),
            role: self.role(),
            creator: self.creator.clone(),
        }
    }
}

/// A queue's role in a pair of source and dead-letter queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// Has this dead-letter queue.
    Source { dead_letters: QueueId },
    /// Is the dead-letter queue of `source`.
    DeadLetter { source: QueueId },
    /// Has no automatic dead-letter queue.
    Plain,
}

/// A queue's immutable identity.
#[derive(Clone, Debug)]
pub(crate) struct Identity {
    pub(crate) id: QueueId,
    pub(crate) vhost: VhostId,
    pub(crate) name: Arc<str>,
    pub(crate) role: Role,
    /// The user or API key whose quota the queue counts against.
    pub(crate) creator: Option<Arc<Subject>>,
}

pub(crate) const DEAD_LETTER_SUFFIX: &str = ".dlq";
