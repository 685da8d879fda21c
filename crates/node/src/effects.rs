//! Holds the engine's outputs until the log is durable.
//!
//! - No output is released before the log is durable up to its position.
//! - The deliveries, `Subscribed` and `SubscriptionEnded` events of a connection are released in
//!   the order the engine produced them.
//! - Responses (`Published`, `Settled`, `Admin`, `SubscribeFailed`) may overtake, because sessions
//!   match them by token. An ack on a fast queue is thus answered while other outputs of its
//!   connection wait.

mod size;

use std::collections::VecDeque;
use std::collections::vec_deque;
use tanda_model::GroupReply;
use tanda_model::cluster::call::{Call, CallKind, Return, ReturnKind};

use hashbrown::HashMap;
use tanda_model::{
    AdminReply, ConnId, DeliveryBatch, Event, KvReply, Lsn, Output, QueueEvent, SubId, VhostId,
    WatchEvent, manage,
};
use tanda_wal::Disk;

pub use self::size::event_bytes;
use crate::Store;

/// Fixed seeds: the map is never iterated, its keys are the broker's own numbers.
const SEEDS: [u64; 4] = [
    0x9e37_79b9_7f4a_7c15,
    0xbf58_476d_1ce4_e5b9,
    0x94d0_49bb_1331_11eb,
    0x2545_f491_4f6c_dd1d,
];

/// Outputs whose log position is not durable yet, oldest first.
pub(crate) struct EffectQueue {
    /// Sorted by `after`. An output that could be released before its predecessor waits with it, so
    /// only the front needs checking.
    waiting: VecDeque<WaitingOutput>,
    /// Counts of the entries in `waiting`, by connection.
    conns: HashMap<ConnId, ConnWaiting, ahash::RandomState>,
    /// Sum of `waiting[..].bytes`.
    bytes: usize,
    /// Outputs after this position wait even if they are durable.
    paused_at: Option<Lsn>,
}

struct WaitingOutput {
    after: Lsn,
    bytes: usize,
    conn: ConnId,
    event: Event,
}

/// The number of waiting outputs of one connection. `ordered <= all`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct ConnWaiting {
    all: u32,
    /// Outputs that must be released in order.
    ordered: u32,
}

impl EffectQueue {
    pub(crate) fn new() -> Self {
        let [a, b, c, d] = SEEDS;
        Self {
            waiting: VecDeque::new(),
            conns: HashMap::with_hasher(ahash::RandomState::with_seeds(a, b, c, d)),
            bytes: 0,
            paused_at: None,
        }
    }

    pub(crate) const fn is_paused(&self) -> bool {
        self.paused_at.is_some()
    }

    pub(crate) fn set_paused(&mut self, is_paused: bool, durable: Lsn) {
        self.paused_at = is_paused.then_some(self.paused_at.unwrap_or(durable));
    }

    /// Queues an output, or returns it if it can be released now.
    #[must_use]
    pub(crate) fn offer(&mut self, output: Output, durable: Lsn) -> Option<(ConnId, Event)> {
        let Output { conn, after, event } = output;
        let ordered = is_ordered(&event);
        let blocked = ordered && self.has_ordered(conn);
        if after <= self.paused_at.unwrap_or(durable) && !blocked {
            return Some((conn, event));
        }
        let after = self.waiting.back().map_or(after, |w| w.after.max(after));
        let bytes = event_bytes(&event);
        self.bytes = self.bytes.saturating_add(bytes);
        let counts = self.conns.entry(conn).or_default();
        counts.all += 1;
        counts.ordered += u32::from(ordered);
        self.waiting.push_back(WaitingOutput {
            after,
            bytes,
            conn,
            event,
        });
        None
    }

    /// The oldest output if the log is durable up to its position. Call again until `None`.
    #[must_use]
    pub(crate) fn pop(&mut self, durable: Lsn) -> Option<(ConnId, Event)> {
        if self.waiting.front()?.after > self.paused_at.unwrap_or(durable) {
            return None;
        }
        let released = self.waiting.pop_front()?;
        self.forget(&released);
        Some((released.conn, released.event))
    }

    /// Removes all outputs for `conn` and appends what they carried to `undelivered`, oldest first.
    pub(crate) fn remove_conn(&mut self, conn: ConnId, undelivered: &mut Vec<Undelivered>) {
        if !self.conns.contains_key(&conn) {
            return;
        }
        self.remove_where(|waiting| waiting.conn == conn, undelivered);
    }

    /// Removes the deliveries for `sub` and appends them to `undelivered`, oldest first.
    pub(crate) fn remove_sub(
        &mut self,
        sub: SubId,
        is_returned: impl Fn(&Event) -> bool,
        undelivered: &mut Vec<Undelivered>,
    ) {
        if !self.has_ordered(sub.conn) {
            return;
        }
        self.remove_where(
            |waiting| {
                waiting.conn == sub.conn
                    && is_delivery_to(&waiting.event, sub.token)
                    && is_returned(&waiting.event)
            },
            undelivered,
        );
    }

    /// Discards all outputs after a log failure, and appends a failure response for each waiting
    /// request.
    pub(crate) fn fail(&mut self, failures: &mut Vec<(ConnId, Event)>) {
        self.conns.clear();
        self.bytes = 0;
        for waiting in self.waiting.drain(..) {
            failures.extend(failed_answer(waiting.conn, &waiting.event));
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Event> {
        self.waiting.iter().map(|it| &it.event)
    }

    /// The number of waiting outputs.
    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Approximate memory held by the waiting outputs.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Panics when the counts contradict the queue.
    pub(crate) fn assert_invariants(&self) {
        let mut sorted = true;
        let mut newest = Lsn::ZERO;
        let mut bytes = 0;
        let mut ordered = 0;
        for waiting in &self.waiting {
            sorted &= waiting.after >= newest;
            newest = waiting.after;
            bytes += waiting.bytes;
            ordered += u64::from(is_ordered(&waiting.event));
        }
        assert!(sorted, "waiting positions are not sorted");
        assert_eq!(bytes, self.bytes, "bytes of waiting effects");
        let all: u64 = self.conns.values().map(|c| u64::from(c.all)).sum();
        assert_eq!(
            all,
            self.waiting.len() as u64,
            "waiting effects by connection"
        );
        let by_conn: u64 = self.conns.values().map(|c| u64::from(c.ordered)).sum();
        assert_eq!(by_conn, ordered, "ordered effects by connection");
    }

    fn has_ordered(&self, conn: ConnId) -> bool {
        // Skips the lookup in the common low-load case of an empty queue.
        !self.waiting.is_empty() && self.conns.get(&conn).is_some_and(|c| c.ordered > 0)
    }

    fn forget(&mut self, gone: &WaitingOutput) {
        self.bytes = self.bytes.saturating_sub(gone.bytes);
        let Some(counts) = self.conns.get_mut(&gone.conn) else {
            return;
        };
        counts.all = counts.all.saturating_sub(1);
        counts.ordered = counts
            .ordered
            .saturating_sub(u32::from(is_ordered(&gone.event)));
        if counts.all == 0 {
            self.conns.remove(&gone.conn);
        }
    }

    fn remove_where(
        &mut self,
        gone: impl Fn(&WaitingOutput) -> bool,
        undelivered: &mut Vec<Undelivered>,
    ) {
        let kept = VecDeque::with_capacity(self.waiting.len());
        let all: vec_deque::IntoIter<WaitingOutput> =
            core::mem::replace(&mut self.waiting, kept).into_iter();
        for waiting in all {
            if !gone(&waiting) {
                self.waiting.push_back(waiting);
                continue;
            }
            self.forget(&waiting);
            undelivered.extend(undelivered_of(waiting.event));
        }
    }
}

/// The least log positions for which the outputs of one step wait.
pub(crate) struct Floors {
    pub(crate) for_all: Lsn,
    pub(crate) for_ordered: Lsn,
    /// The log is replicated, and all its entries are applied.
    pub(crate) is_applied: bool,
}

impl Floors {
    /// On a single node, this writes the step's deliveries to their journal.
    #[inline]
    pub(crate) fn after_step<D: Disk>(store: &mut Store<D>, settled: Lsn, end: Lsn) -> Self {
        let (for_all, for_ordered) = match store.entries {
            Some(_) => (end, end),
            None => (Lsn::ZERO, store.delivery_journal.write(settled, end)),
        };
        let is_applied = (store.entries.as_ref()).is_some_and(|it| it.applied() == it.last());
        Self {
            for_all,
            for_ordered,
            is_applied,
        }
    }

    #[inline]
    pub(crate) fn position_of(&self, output: &Output) -> Lsn {
        if is_ordered(&output.event) {
            output.after.max(self.for_ordered)
        } else if is_lease_traffic(&output.event) {
            output.after
        } else if self.is_applied && is_read_reply(&output.event) {
            // A read depends only on entries, and not on the log's other records.
            Lsn::ZERO
        } else {
            output.after.max(self.for_all)
        }
    }
}

/// Whether the event must stay in order with the connection's other ordered events.
pub(crate) const fn is_ordered(event: &Event) -> bool {
    match event {
        Event::Queue(_, event) => match event {
            QueueEvent::Delivery(_)
            | QueueEvent::Got(_)
            | QueueEvent::Subscribed(..)
            | QueueEvent::Left(_)
            | QueueEvent::Cancelled(_)
            | QueueEvent::SubscriptionEnded(_) => true,
            QueueEvent::Committed(..)
            | QueueEvent::Published(_)
            | QueueEvent::Settled(_)
            | QueueEvent::Routed(_)
            | QueueEvent::Placed(_)
            | QueueEvent::Reasons(_)
            | QueueEvent::SubscribeFailed(_) => false,
        },
        Event::Watch(..) => true,
        Event::Admin { .. }
        | Event::Kv { .. }
        | Event::Blocked(_)
        | Event::StorageFailed { .. }
        | Event::Unavailable { .. } => false,
    }
}

/// Whether the event answers an administrative read. No log entry proves that a replicated node
/// still led when it answered, so the caller must confirm that before it sends the event.
#[must_use]
pub fn is_read_reply(event: &Event) -> bool {
    use AdminReply::{
        Acl, ApiKeys, Bindings, Channels, ClusterStatus, Config, ConfigList, Exchanges, Explained,
        Inspected, Queues, QueuesOf, Stats, Throttle, ThrottleBucket, Vhost, VhostCounts, Vhosts,
    };
    let Event::Admin { reply, .. } = event else {
        return false;
    };
    if let AdminReply::Group(reply) = &**reply {
        use GroupReply::{Homes, MoveProgress, QueuesByGroup};
        return matches!(**reply, Homes(_) | MoveProgress(_) | QueuesByGroup(_));
    }
    if let AdminReply::Manage(reply) = &**reply {
        use manage::Reply::{Catalog, Policy};
        use manage::policy::Reply::ListVhostMetadata;
        return matches!(**reply, Catalog(_) | Policy(ListVhostMetadata(_)));
    }
    matches!(
        **reply,
        Acl(_)
            | ApiKeys(_)
            | Bindings(_)
            | Channels(_)
            | ClusterStatus(_)
            | Config(_)
            | ConfigList(_)
            | Exchanges(_)
            | Explained(_)
            | Inspected(_)
            | Queues(_)
            | QueuesOf(_)
            | Stats(_)
            | Throttle(_)
            | ThrottleBucket(_)
            | Vhost(_)
            | VhostCounts(_)
            | Vhosts(_)
    )
}

/// Whether the event is a response that waits for a log entry, because a leader must not send it
/// once it has a successor. Monitoring may be out of date, which keeps it off the disk.
pub(crate) fn needs_barrier(event: &Event) -> bool {
    if is_read_reply(event) {
        return false;
    }
    let is_monitoring =
        matches!(event, Event::Admin { reply, .. } if matches!(**reply, AdminReply::Manage(_)));
    let is_plain_call = matches!(event, Event::Admin { reply, .. }
        if matches!(&**reply, AdminReply::Group(it)
            if matches!(&**it, GroupReply::Call(_, call) if !call.needs_leadership())));
    let is_survey = matches!(event, Event::Admin { reply, .. }
        if matches!(&**reply, AdminReply::Group(it)
            if matches!(&**it, GroupReply::Return(result) if !result.needs_leadership())));
    !is_plain_call && !is_survey && !is_monitoring && failed_answer(ConnId(0), event).is_some()
}

/// Whether the event asks for a policy lease or answers that. Neither depends on a record.
fn is_lease_traffic(event: &Event) -> bool {
    let Event::Admin { reply, .. } = event else {
        return false;
    };
    let AdminReply::Group(reply) = &**reply else {
        return false;
    };
    matches!(
        **reply,
        GroupReply::Call(_, Call(CallKind::RenewLease { .. }))
            | GroupReply::Return(Return(ReturnKind::Lease(_)))
    )
}

/// Whether the event is a delivery to the subscription `sub_token`.
pub(crate) fn is_delivery_to(event: &Event, sub_token: u32) -> bool {
    matches!(event, Event::Queue(token, QueueEvent::Delivery(_)) if *token == sub_token)
}

/// The payload of an unsent event, to be returned to the engine.
pub(crate) enum Undelivered {
    Messages(DeliveryBatch),
    /// An item of a list, or a lock.
    Key {
        token: u32,
        vhost: VhostId,
        answer: KvReply,
    },
}

/// Extracts the payload that must be returned if `event` is not sent.
pub(crate) fn undelivered_of(event: Event) -> Option<Undelivered> {
    match event {
        Event::Queue(_, QueueEvent::Delivery(batch)) => Some(Undelivered::Messages(batch)),
        Event::Queue(_, QueueEvent::Got(result)) => result.ok()?.batch.map(Undelivered::Messages),
        Event::Kv {
            token,
            vhost,
            result,
        } => {
            let answer = result.ok()?;
            answer.is_taken().then_some(Undelivered::Key {
                token,
                vhost,
                answer,
            })
        }
        Event::Queue(
            _,
            QueueEvent::Published(_)
            | QueueEvent::Settled(_)
            | QueueEvent::Committed(..)
            | QueueEvent::Subscribed(..)
            | QueueEvent::Reasons(_)
            | QueueEvent::Routed(_)
            | QueueEvent::Placed(_)
            | QueueEvent::Left(_)
            | QueueEvent::SubscribeFailed(_)
            | QueueEvent::Cancelled(_)
            | QueueEvent::SubscriptionEnded(_),
        )
        | Event::Watch(..)
        | Event::Blocked(_)
        | Event::Admin { .. }
        | Event::StorageFailed { .. }
        | Event::Unavailable { .. } => None,
    }
}

/// The failure response that replaces `event` after a log failure; `None` if `event` is not a
/// response.
pub(crate) const fn failed_answer(conn: ConnId, event: &Event) -> Option<(ConnId, Event)> {
    let token = match event {
        Event::Queue(
            token,
            QueueEvent::Published(_)
            | QueueEvent::Settled(_)
            | QueueEvent::Committed(..)
            | QueueEvent::Got(_)
            | QueueEvent::Subscribed(..)
            | QueueEvent::SubscribeFailed(_),
        )
        | Event::Admin { token, .. }
        | Event::Kv { token, .. }
        | Event::Watch(token, WatchEvent::Started(_))
        | Event::StorageFailed { token }
        | Event::Unavailable { token, .. } => *token,
        Event::Queue(
            _,
            QueueEvent::Delivery(_)
            | QueueEvent::Reasons(_)
            | QueueEvent::Routed(_)
            | QueueEvent::Placed(_)
            | QueueEvent::Left(_)
            | QueueEvent::Cancelled(_)
            | QueueEvent::SubscriptionEnded(_),
        )
        | Event::Blocked(_)
        | Event::Watch(_, WatchEvent::Message(_) | WatchEvent::Ended) => return None,
    };
    Some((conn, Event::StorageFailed { token }))
}

#[cfg(test)]
mod tests;
