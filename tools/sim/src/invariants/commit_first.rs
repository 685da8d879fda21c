//! No effect precedes its commit: a reply or a delivery leaves a node only when the leader's whole
//! log, as it was when the engine produced it, is durable on a majority of the voters.

use std::collections::BTreeMap;

use tanda_model::{ConnId, Event, Millis, NodeId, QueueEvent, ReplyTo};

use crate::failure::{Check, ensure};

pub(crate) const NAME: &str = "no effect precedes its commit";

/// A gateway rewrites the other bits of a connection's ID.
pub(crate) const CONN_BITS: u64 = (1 << 40) - 1;

/// What a member reports about its log.
#[derive(Clone, Copy)]
pub(crate) struct Indexes {
    pub(crate) durable: u64,
    pub(crate) commit: u64,
    /// No write is pending. A member counts a recovered log or a new snapshot as durable at once,
    /// but tells no other member before then.
    pub(crate) is_flushed: bool,
}

#[derive(Default)]
pub(crate) struct Commits {
    /// The newest index that a majority was seen to have on disk.
    proven: u64,
    /// The durable index that each node reported last, and how much of it was committed.
    durable: BTreeMap<NodeId, (u64, u64)>,
    /// The voters in each node's previous report.
    voters: BTreeMap<NodeId, Vec<NodeId>>,
    /// The end of the newest leader's log after it handled a request, by connection and token.
    requests: BTreeMap<(u64, u32), Handled>,
    /// The same for requests that a later attachment has repeated, by the gateway's connection.
    repeated: BTreeMap<(ConnId, u32), u64>,
    /// The end of the leader's log when each millisecond began.
    ends: BTreeMap<Millis, u64>,
}

struct Handled {
    conn: ConnId,
    last_index: u64,
}

impl Commits {
    /// Checks the indexes of a member.
    pub(crate) fn on_report(&mut self, id: NodeId, indexes: Indexes, voters: Vec<NodeId>) -> Check {
        let Indexes {
            durable,
            commit,
            is_flushed,
        } = indexes;
        let (_, kept) = self.durable.get(&id).copied().unwrap_or_default();
        ensure(durable >= kept, NAME, || {
            format!("node {id} had committed index {kept} on its disk, and now has only {durable}")
        })?;
        let kept = kept.max(u64::from(is_flushed) * durable.min(commit));
        self.durable.insert(id, (durable, kept));
        let before = self.voters.entry(id).or_default();
        if commit > self.proven {
            // The entry that changes the voters is committed by the previous ones.
            let has = |it: &NodeId| self.durable.get(it).is_some_and(|it| it.0 >= commit);
            let is_majority =
                |all: &[NodeId]| 2 * all.iter().filter(|it| has(it)).count() > all.len();
            ensure(is_majority(before) || is_majority(&voters), NAME, || {
                format!(
                    "node {id} has committed {commit}; the disks have {:?}",
                    self.durable
                )
            })?;
            self.proven = commit;
        }
        *before = voters;
        Ok(())
    }

    /// Records the end of the newest leader's log, before it runs.
    pub(crate) fn on_leading(&mut self, now: Millis, last_index: u64) {
        // A new leader's log may be shorter.
        let end = self.ends.entry(now).or_insert(last_index);
        *end = last_index.min(*end);
    }

    /// Records the end of the newest leader's log after it has handled a request.
    pub(crate) fn on_handled(&mut self, reply: ReplyTo, last_index: u64) {
        // A session uses this token for all replies that it ignores.
        if reply.token != u32::MAX {
            let request = (reply.conn.0 & CONN_BITS, reply.token);
            let conn = reply.conn;
            self.repeated.remove(&(conn, reply.token));
            let earlier = self.requests.insert(request, Handled { conn, last_index });
            if let Some(earlier) = earlier.filter(|it| it.conn != conn) {
                self.repeated
                    .insert((earlier.conn, reply.token), earlier.last_index);
            }
        }
    }

    /// Checks the events that leave the group's engine.
    pub(crate) fn on_committed(&mut self, events: &[(ConnId, Event)]) -> Check {
        (events.iter()).try_for_each(|(conn, event)| self.on_released(conn.0, event))
    }

    /// Checks an event that a member passes to a connection.
    pub(crate) fn on_released(&mut self, conn: u64, event: &Event) -> Check {
        let needed = match event {
            Event::Queue(_, QueueEvent::Delivery(batch)) => {
                self.ends.get(&batch.leased_at).copied()
            }
            Event::Queue(
                token,
                QueueEvent::Published(_)
                | QueueEvent::Settled(_)
                | QueueEvent::Committed(..)
                | QueueEvent::Got(_),
            )
            | Event::Kv { token, .. } => self.take_request(conn, *token),
            Event::Unavailable { token, .. } | Event::StorageFailed { token } => {
                self.take_request(conn, *token);
                None
            }
            Event::Queue(..) | Event::Admin { .. } | Event::Watch(..) | Event::Blocked(_) => None,
        };
        ensure(needed.is_none_or(|it| it <= self.proven), NAME, || {
            format!(
                "c{conn} got an event that needs index {needed:?}, but a majority has only {}",
                self.proven
            )
        })
    }

    fn take_request(&mut self, conn: u64, token: u32) -> Option<u64> {
        let repeated = self.repeated.remove(&(ConnId(conn), token));
        repeated.or_else(|| Some(self.requests.remove(&(conn & CONN_BITS, token))?.last_index))
    }
}
