//! A connection's unanswered requests that a group may refuse, and that later ones must not
//! overtake.
//!
//! If a group refuses a publish, it must refuse the connection's later publishes to that queue too,
//! or they would overtake it. The stamp of the publishes to a group therefore never rises while a
//! batch is in flight there.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{GroupId, QueueKey, QueueRequest, Request};

use super::item_queues::settle_key;

#[derive(Debug, Default)]
pub(super) struct InFlight {
    groups: BTreeMap<GroupId, Batches>,
    draining: BTreeSet<GroupId>,
    /// The queues that requests to the meta group name, by the number of their operation.
    at_meta: BTreeMap<u64, Vec<QueueKey>>,
    /// The same, by queue.
    queues_at_meta: BTreeSet<(QueueKey, u64)>,
}

#[derive(Debug)]
struct Batches {
    /// The numbers of the operations. Never empty.
    numbers: BTreeSet<u64>,
    as_of: u64,
}

impl InFlight {
    pub(super) fn on_sent(&mut self, group: GroupId, number: u64, request: &Request) {
        if group.is_meta() {
            self.on_sent_to_meta(number, request);
        }
        if let Request::Queue(_, request) = request {
            self.on_batch_sent(group, number, request);
        }
    }

    /// Publishes are left out, because one that the meta group routes holds up later requests.
    fn on_sent_to_meta(&mut self, number: u64, request: &Request) {
        let mut keys = Vec::from_iter(request.queue());
        if let Request::Queue(_, QueueRequest::Settle(batch)) = request {
            let runs = (batch.items).chunk_by(|a, b| batch.is_same_queue(a.queue, b.queue));
            let queues = runs.filter_map(|it| Some(it.first()?.queue));
            let named = queues.filter(|it| it.name().is_some());
            keys.extend(named.map(|it| settle_key(batch, it)));
        }
        if !keys.is_empty() {
            let numbered = keys.iter().map(|key| (key.clone(), number));
            self.queues_at_meta.extend(numbered);
            self.at_meta.insert(number, keys);
        }
    }

    fn on_batch_sent(&mut self, group: GroupId, number: u64, request: &QueueRequest) {
        let as_of = match request {
            QueueRequest::Publish(it) | QueueRequest::Transaction(it, _) => {
                it.as_of.filter(|_| !it.routes.is_empty())
            }
            QueueRequest::Settle(_) => None,
            QueueRequest::Get(_) => return,
        };
        // Other requests for the meta group are never held back, so they might never drain.
        if group.is_meta() && as_of.is_none() {
            return;
        }
        let batches = self.groups.entry(group).or_insert_with(|| Batches {
            numbers: BTreeSet::new(),
            as_of: u64::MAX,
        });
        batches.numbers.insert(number);
        batches.as_of = batches.as_of.min(as_of.unwrap_or(u64::MAX));
    }

    pub(super) fn on_answered(&mut self, group: GroupId, number: u64) {
        if group.is_meta() {
            for key in self.at_meta.remove(&number).unwrap_or_default() {
                self.queues_at_meta.remove(&(key, number));
            }
        }
        if let Some(batches) = self.groups.get_mut(&group)
            && batches.numbers.remove(&number)
            && batches.numbers.is_empty()
        {
            self.groups.remove(&group);
            self.draining.remove(&group);
        }
    }

    /// Whether the meta group has yet to answer a request about this queue.
    pub(super) fn is_at_meta(&self, key: QueueKey) -> bool {
        let numbers = (key.clone(), 0)..=(key, u64::MAX);
        self.queues_at_meta.range(numbers).next().is_some()
    }

    /// The highest stamp that the next publish to the group may have.
    pub(super) fn as_of_max(&self, group: GroupId) -> u64 {
        self.groups.get(&group).map_or(u64::MAX, |it| it.as_of)
    }

    /// Pauses the connection until the group has answered its batches, since it may refuse them,
    /// and they must be resent in order.
    pub(super) fn drain(&mut self, group: GroupId) {
        if self.groups.contains_key(&group) {
            self.draining.insert(group);
        }
    }

    pub(super) fn drain_all(&mut self) {
        self.draining.extend(self.groups.keys());
    }

    pub(super) fn is_draining(&self) -> bool {
        !self.draining.is_empty()
    }
}
