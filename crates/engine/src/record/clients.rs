//! The part of a queue's record that only a cluster writes: the clients that the next leader
//! waits for, and the queue's group.

use std::sync::Arc;

use tanda_model::cluster::group::{GroupId, QueuePlacement};
use tanda_model::{ConnId, NodeId, Origin, ReplayError};

use super::declared_throttles::DeclaredThrottles;
use super::reader::Reader;

const HAS_OWNER: u8 = 1;
const HAS_SOLE: u8 = 2;
const SOLE_IS_EXCLUSIVE: u8 = 4;
const HAS_HOME: u8 = 8;
const HAS_THROTTLES: u8 = 16;

/// The clients and the home of a queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct QueueClients {
    /// The connection that an exclusive queue belongs to.
    pub(crate) owner: Option<Origin>,
    /// The subscriptions of a declared queue.
    pub(crate) subscriptions: u32,
    pub(crate) sole: Option<SoleConsumer>,
    pub(crate) home: QueuePlacement,
    /// The throttles that consumers have declared on the queue and on its dead-letter queue.
    pub(crate) throttles: Option<Arc<[DeclaredThrottles; 2]>>,
}

/// An exclusive consumer, or a single active consumer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SoleConsumer {
    pub(crate) origin: Origin,
    pub(crate) number: u64,
    pub(crate) is_exclusive: bool,
}

impl QueueClients {
    /// `None` if there is no client, so that such a queue needs no memory and no bytes for them.
    pub(crate) fn boxed(self) -> Option<Box<Self>> {
        (self != Self::default()).then(|| Box::new(self))
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        let is_exclusive = self.sole.is_some_and(|it| it.is_exclusive);
        out.push(
            (u8::from(self.owner.is_some()) * HAS_OWNER)
                | (u8::from(self.sole.is_some()) * HAS_SOLE)
                | (u8::from(is_exclusive) * SOLE_IS_EXCLUSIVE)
                | (u8::from(self.home != QueuePlacement::default()) * HAS_HOME)
                | (u8::from(self.throttles.is_some()) * HAS_THROTTLES),
        );
        out.extend_from_slice(&self.subscriptions.to_be_bytes());
        if let Some(owner) = self.owner {
            put_origin(out, owner);
        }
        if let Some(sole) = self.sole {
            put_origin(out, sole.origin);
            out.extend_from_slice(&sole.number.to_be_bytes());
        }
        if self.home != QueuePlacement::default() {
            put_home(out, self.home);
        }
        for declared in self.throttles.as_deref().into_iter().flatten() {
            declared.encode(out);
        }
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        let flags = reader.u8()?;
        if flags & !(HAS_OWNER | HAS_SOLE | SOLE_IS_EXCLUSIVE | HAS_HOME | HAS_THROTTLES) != 0 {
            return Err(reader.problem(&format!("a queue's clients have unknown flags ({flags})")));
        }
        let mut clients = Self {
            subscriptions: reader.u32()?,
            ..Self::default()
        };
        if flags & HAS_OWNER != 0 {
            clients.owner = Some(read_origin(reader)?);
        }
        if flags & HAS_SOLE != 0 {
            clients.sole = Some(SoleConsumer {
                origin: read_origin(reader)?,
                number: reader.u64()?,
                is_exclusive: flags & SOLE_IS_EXCLUSIVE != 0,
            });
        }
        if flags & HAS_HOME != 0 {
            clients.home = read_home(reader)?;
        }
        if flags & HAS_THROTTLES != 0 {
            let both = [
                DeclaredThrottles::decode(reader)?,
                DeclaredThrottles::decode(reader)?,
            ];
            clients.throttles = Some(Arc::new(both));
        }
        Ok(clients)
    }
}

fn put_origin(out: &mut Vec<u8>, origin: Origin) {
    for number in [origin.node.0, origin.incarnation, origin.conn.0] {
        out.extend_from_slice(&number.to_be_bytes());
    }
}

fn read_origin(reader: &mut Reader<'_>) -> Result<Origin, ReplayError> {
    Ok(Origin {
        node: NodeId(reader.u64()?),
        incarnation: reader.u64()?,
        conn: ConnId(reader.u64()?),
    })
}

fn put_home(out: &mut Vec<u8>, home: QueuePlacement) {
    match home {
        QueuePlacement::Here { since } => {
            out.push(0);
            out.extend_from_slice(&since.to_be_bytes());
        }
        QueuePlacement::Frozen => out.push(1),
        QueuePlacement::Creating(group) => out.extend([2, group.0]),
        QueuePlacement::In(group) => out.extend([3, group.0]),
        QueuePlacement::Moving { from, to } => out.extend([4, from.0, to.0]),
        QueuePlacement::Activating(group) => out.extend([5, group.0]),
        QueuePlacement::Copying => out.push(6),
    }
}

fn read_home(reader: &mut Reader<'_>) -> Result<QueuePlacement, ReplayError> {
    Ok(match reader.u8()? {
        0 => QueuePlacement::Here {
            since: reader.u64()?,
        },
        1 => QueuePlacement::Frozen,
        2 => QueuePlacement::Creating(GroupId(reader.u8()?)),
        3 => QueuePlacement::In(GroupId(reader.u8()?)),
        4 => QueuePlacement::Moving {
            from: GroupId(reader.u8()?),
            to: GroupId(reader.u8()?),
        },
        5 => QueuePlacement::Activating(GroupId(reader.u8()?)),
        6 => QueuePlacement::Copying,
        n => return Err(reader.problem(&format!("a queue's home {n} is unknown"))),
    })
}
