//! Holds durable outputs while deliveries wait for their contents or their throttles.
//!
//! - The deliveries from one queue to one connection keep their order. They pass those of other
//!   queues and connections.
//! - The other events of subscriptions, and administrative replies, keep their place among all
//!   deliveries of their connection. Sessions use such a reply to wait for deliveries in flight.
//! - Confirms and all other events never wait.

use std::collections::{BTreeMap, VecDeque};

use tanda_model::{ConnId, DeliveryBatch, Event, QueueId};

use crate::delivery::batch_of;
use crate::effects::is_ordered;

#[derive(Default)]
pub(crate) struct HeldOutputs(BTreeMap<ConnId, ConnOutputs>);

#[derive(Default)]
struct ConnOutputs {
    /// The first delivery of each queue waits for its contents or its throttles.
    deliveries: BTreeMap<QueueId, VecDeque<Event>>,
    /// An event that waits for all those deliveries, and the events after it.
    behind: Vec<Event>,
}

impl HeldOutputs {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the event must wait for one that is held.
    #[inline]
    pub(crate) fn blocks(&self, conn: ConnId, event: &Event) -> bool {
        self.0.get(&conn).is_some_and(|held| match batch_of(event) {
            Some(batch) => !held.behind.is_empty() || held.deliveries.contains_key(&batch.queue_id),
            None if matches!(event, Event::Queue(..)) => is_ordered(event),
            None => matches!(event, Event::Admin { .. }),
        })
    }

    pub(crate) fn push(&mut self, conn: ConnId, event: Event) {
        let held = self.0.entry(conn).or_default();
        match batch_of(&event).filter(|_| held.behind.is_empty()) {
            Some(batch) => held
                .deliveries
                .entry(batch.queue_id)
                .or_default()
                .push_back(event),
            None => held.behind.push(event),
        }
    }

    /// Takes the first delivery from a queue to a connection, if it is ready.
    pub(crate) fn pop_if(
        &mut self,
        conn: ConnId,
        queue: QueueId,
        is_ready: impl FnOnce(&DeliveryBatch) -> bool,
    ) -> Option<Event> {
        let deliveries = &mut self.0.get_mut(&conn)?.deliveries;
        let events = deliveries.get_mut(&queue)?;
        let event = events.pop_front_if(|it| batch_of(it).is_some_and(is_ready))?;
        if events.is_empty() {
            deliveries.remove(&queue);
        }
        Some(event)
    }

    /// Takes the events that waited behind a connection's deliveries, once those are gone.
    pub(crate) fn take_unblocked(&mut self, conn: ConnId) -> Vec<Event> {
        if self.0.get(&conn).is_some_and(|it| it.deliveries.is_empty()) {
            return self.take(conn);
        }
        Vec::new()
    }

    /// Takes all events of a connection, in an order in which they may be sent.
    pub(crate) fn take(&mut self, conn: ConnId) -> Vec<Event> {
        let held = self.0.remove(&conn).unwrap_or_default();
        let deliveries = held.deliveries.into_values().flatten();
        deliveries.chain(held.behind).collect()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (ConnId, &Event)> {
        self.0.iter().flat_map(|(conn, held)| {
            let events = held.deliveries.values().flatten().chain(&held.behind);
            events.map(|event| (*conn, event))
        })
    }
}
