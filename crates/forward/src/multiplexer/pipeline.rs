//! The unfinished operations of a connection, in the order of their requests.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{AttachedConsumer, GroupId, Millis, QueueId, Request};

use super::operation::{Operation, Work, is_update};
use crate::request_kind::RequestKind;

/// Lower operation numbers are reserved for migrating consumers, so that those are sent first.
const FIRST_NUMBER: u64 = 1 << 62;

#[derive(Debug, Default)]
pub(super) struct Pipeline {
    all: BTreeMap<u64, Operation>,
    /// The last sequence number.
    count: u64,
    /// The operations with something left to send. Only the first may send.
    waiting: BTreeSet<u64>,
    /// The requests in flight. Tokens are not unique: a connection uses one token for all requests
    /// whose replies it ignores.
    sent: BTreeSet<(GroupId, u32, RequestKind, u64)>,
    /// The number of requests in flight that must keep their order.
    ordered: usize,
}

impl Pipeline {
    pub(super) fn add(&mut self, now: Millis, token: u32, mut work: Work) -> u64 {
        if let Work::Batch(batch) = &mut work {
            // The meta group's sub-batch is sent at once, before these consumers are adopted.
            let queues = self.migrating().filter_map(|it| it.queue);
            queues.for_each(|queue| batch.on_left(GroupId::META, queue));
        }
        self.count += 1;
        let first = if let Work::Adopt(_) = work {
            0
        } else {
            FIRST_NUMBER
        };
        let operation = Operation {
            token,
            accepted_at: now,
            stalled_at: None,
            since: self.count,
            work,
        };
        self.all.insert(first + self.count, operation);
        first + self.count
    }

    /// A new sequence number. These order the connection's operations, replies and lookups.
    pub(super) const fn next_sequence(&mut self) -> u64 {
        self.count += 1;
        self.count
    }

    pub(super) fn get(&mut self, number: u64) -> Option<&mut Operation> {
        self.all.get_mut(&number)
    }

    pub(super) fn remove(&mut self, number: u64) -> Option<Operation> {
        self.waiting.remove(&number);
        self.all.remove(&number)
    }

    pub(super) fn set_waiting(&mut self, number: u64, is_waiting: bool) {
        match is_waiting {
            true => self.waiting.insert(number),
            false => self.waiting.remove(&number),
        };
    }

    /// The operation whose turn it is to send.
    pub(super) fn next(&self) -> Option<u64> {
        self.waiting.first().copied()
    }

    /// The consumers that one group has released and that have not been sent to the next.
    pub(super) fn migrating(&self) -> impl Iterator<Item = &AttachedConsumer> {
        self.all.range(..FIRST_NUMBER).filter_map(|(_, it)| {
            let Work::Adopt(consumer) = &it.work else {
                return None;
            };
            Some(&**consumer)
        })
    }

    /// Whether the request updates a queue whose previous update is unanswered. If the queue moves,
    /// the groups may refuse the two in either order.
    pub(super) fn would_overtake(&self, request: &Request) -> bool {
        let Some(key) = is_update(request).then(|| request.queue()).flatten() else {
            return false;
        };
        let mut running = self.all.values().map(|it| &it.work);
        running.any(|it| matches!(it, Work::Single(it) if it.key == key && is_update(&it.request)))
    }

    pub(super) fn waiting(&self) -> impl Iterator<Item = &Operation> {
        self.waiting
            .iter()
            .filter_map(|number| self.all.get(number))
    }

    /// See [`super::batch::SplitBatch::on_left`].
    pub(super) fn on_left(&mut self, group: GroupId, queue: QueueId) {
        for operation in self.all.values_mut() {
            if let Work::Batch(batch) = &mut operation.work {
                batch.on_left(group, queue);
            }
        }
    }

    pub(super) fn on_sent(
        &mut self,
        group: GroupId,
        (token, kind): (u32, RequestKind),
        number: u64,
    ) {
        self.sent.insert((group, token, kind, number));
        self.ordered += usize::from(kind.is_ordered());
    }

    /// The oldest request in flight that has this token and a kind in this range.
    pub(super) fn find_sent(
        &self,
        group: GroupId,
        (token, first, last): (u32, RequestKind, RequestKind),
    ) -> Option<(RequestKind, u64)> {
        let mut found = self
            .sent
            .range((group, token, first, 0)..=(group, token, last, u64::MAX));
        found.next().map(|it| (it.2, it.3))
    }

    pub(super) fn on_answered(
        &mut self,
        group: GroupId,
        (token, kind): (u32, RequestKind),
        number: u64,
    ) {
        if self.sent.remove(&(group, token, kind, number)) && kind.is_ordered() {
            self.ordered -= 1;
        }
    }

    /// Whether no request must still be sent, now or after a refusal.
    pub(super) fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.ordered == 0
    }
}
