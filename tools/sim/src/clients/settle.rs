//! Pending Fila settlements and their encoding.

use tanda_model::Millis;
use tanda_wire::fila::settle::{
    AckItem, AckWriter, ExtendItem, ExtendWriter, NackItem, NackWriter,
};
use tanda_wire::fila::{COOLDOWN_PREFIX, Opcode, POSTPONE_PREFIX};

use super::Peer;
use crate::history::{Forbidden, Held, History, Right};

/// A pending settlement request.
pub(super) struct Settle {
    pub(super) conn: u64,
    pub(super) sent_at: Millis,
    pub(super) kind: Kind,
    /// With each nack's `retry_after`, or the length of each extension.
    pub(super) items: Vec<(Held, Option<u64>)>,
    /// The right to consume, per item.
    pub(super) rights: Vec<Right>,
}

impl Settle {
    /// Iterates over the items with their rights.
    pub(super) fn each(&self) -> impl Iterator<Item = (&(Held, Option<u64>), &Right)> {
        self.items.iter().zip(&self.rights)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Ack,
    Nack,
    Extend,
}

impl Kind {
    /// `ms` is the time of an item of [`Settle::items`].
    pub(super) fn forbidden(self, ms: Option<u64>) -> Forbidden {
        match self {
            Self::Ack => Forbidden::Ack,
            Self::Nack => Forbidden::Nack,
            Self::Extend => Forbidden::Extension(ms.unwrap_or(0)),
        }
    }
}

/// The prefix that turns a nack with this delay into a postponement, if any. It needs no random
/// draw, so runs without postponements keep their events.
pub(super) fn postponement(history: &History, retry_after_ms: Option<u64>) -> Option<&'static str> {
    match retry_after_ms.filter(|_| history.has_postponements)? % 8 {
        1 | 2 => Some(POSTPONE_PREFIX),
        3 => Some(COOLDOWN_PREFIX),
        _ => None,
    }
}

/// Sends one batch and returns its request id.
pub(super) fn write_settle(
    peer: &mut Peer,
    history: &History,
    kind: Kind,
    items: &[(Held, Option<u64>)],
) -> u32 {
    let opcode = match kind {
        Kind::Ack => Opcode::Ack,
        Kind::Nack => Opcode::Nack,
        Kind::Extend => Opcode::ExtendLease,
    };
    peer.request_with(opcode, |out| {
        match kind {
            Kind::Ack => {
                let mut writer = AckWriter::new(out);
                for (held, _) in items {
                    writer.push(&AckItem {
                        queue: &held.queue,
                        message_id: held.id.to_be_bytes(),
                        ..AckItem::default()
                    })?;
                }
                writer.finish();
            }
            Kind::Nack => {
                let mut writer = NackWriter::new(out);
                for (held, retry_after_ms) in items {
                    let prefix = postponement(history, *retry_after_ms).unwrap_or_default();
                    writer.push(&NackItem {
                        queue: &held.queue,
                        message_id: held.id.to_be_bytes(),
                        error: &format!("{prefix}not today"),
                        retry_after_ms: *retry_after_ms,
                        ..NackItem::default()
                    })?;
                }
                writer.finish();
            }
            Kind::Extend => {
                let mut writer = ExtendWriter::new(out);
                for (held, by_ms) in items {
                    writer.push(&ExtendItem {
                        queue: &held.queue,
                        message_id: held.id.to_be_bytes(),
                        extend_by_ms: by_ms.unwrap_or(0),
                        ..ExtendItem::default()
                    })?;
                }
                writer.finish();
            }
        }
        Ok(())
    })
}
