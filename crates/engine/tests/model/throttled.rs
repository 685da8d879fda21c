//! The model's throttles: delivery times by bucket, recounted on every check.
//!
//! The model does not predict a throttled queue's order. It checks that each delivery had capacity,
//! that a key's messages stay in order when the throttle leaves them in their lanes, and that no
//! deliverable message waits.

use tanda_model::{
    KeyKind, KeyPart, MessageId, Millis, MissingThrottleKey, ThrottleLimit, ThrottleSpec,
};

use crate::model::ops::{ThrottleDraw, ThrottleKey};
use crate::model::reference::{Location, Model};
use crate::model::schedule::SeenBy;

/// One delivery in its bucket.
#[derive(Debug)]
struct Charge {
    name: String,
    bucket: String,
    id: MessageId,
    at: Millis,
    /// The latest time at which a restart may count it, if the release time was not logged.
    latest: Millis,
}

#[derive(Debug)]
pub(crate) struct Throttle {
    draw: ThrottleDraw,
    /// Oldest first.
    charges: Vec<Charge>,
}

impl Throttle {
    pub(crate) const fn new(draw: ThrottleDraw) -> Self {
        Self {
            draw,
            charges: Vec::new(),
        }
    }

    fn name(&self, queue: &str) -> String {
        if self.draw.is_shared {
            "shared".to_owned()
        } else {
            format!("of {queue}")
        }
    }

    pub(crate) fn declaration(&self, queue: &str) -> ThrottleSpec {
        let (kind, name) = match self.draw.key {
            ThrottleKey::None => (None, ""),
            ThrottleKey::FairnessKey => (Some(KeyKind::FairnessKey), ""),
            ThrottleKey::Header => (Some(KeyKind::Header), "g"),
        };
        let name = name.to_owned();
        ThrottleSpec {
            name: self.name(queue),
            limits: vec![ThrottleLimit {
                window_ms: self.draw.window_ms,
                max_deliveries: self.draw.deliveries,
            }],
            key: kind
                .map(|kind| KeyPart { kind, name })
                .into_iter()
                .collect(),
            missing: MissingThrottleKey::SharedBucket,
            counts: tanda_model::ThrottleUnit::Deliveries,
        }
    }

    /// How many more deliveries fit, given the times that `at` assigns to earlier ones.
    fn room(&self, queue: &str, bucket: &str, now: Millis, at: fn(&Charge) -> Millis) -> u64 {
        let name = self.name(queue);
        let of = self.charges.iter();
        let of = of.filter(|it| it.name == name && it.bucket == bucket);
        let inside = of.filter(|it| at(it).after_ms(self.draw.window_ms) > now);
        self.draw.deliveries.saturating_sub(inside.count() as u64)
    }

    pub(crate) fn restart(&mut self, now: Millis) {
        for charge in &mut self.charges {
            charge.latest = now;
        }
    }
}

impl Model {
    pub(crate) fn is_throttled(&self, queue: &str) -> bool {
        self.throttle.is_some() && !queue.ends_with(".dlq")
    }

    /// Consumes the queue's observed deliveries in an order that makes all of them valid.
    pub(crate) fn deliver_throttled(&mut self, name: &str, seen: &mut SeenBy) -> bool {
        let of = self.subs.iter().filter(|sub| sub.queue == name);
        let subs: Vec<_> = of.cloned().collect();
        let mut delivered = false;
        loop {
            let next = subs.iter().find(|sub| {
                let item = seen.get(&sub.number).and_then(|items| items.front());
                item.is_some_and(|item| self.may_be_next(name, item.id))
            });
            let Some(sub) = next else {
                return delivered;
            };
            let item = seen
                .get_mut(&sub.number)
                .and_then(|items| items.pop_front());
            let item = item.unwrap();
            let now = self.sub(sub.number).unwrap().clone();
            assert_ne!(now.credit, Some(0), "{name}: credit for {item:?}");
            assert!(
                self.conn(now.id.conn).has_room(),
                "{name}: room for {item:?}"
            );
            self.lease(name, sub.number, sub.is_connection, &item);
            self.charge(&now, &item);
            self.charge_bucket(name, item.id);
            delivered = true;
        }
    }

    /// Whether the message is ready and first in its key.
    fn may_be_next(&self, name: &str, id: MessageId) -> bool {
        let queue = self.queues.iter().find(|queue| queue.name == name).unwrap();
        let Some(message) = queue.find(id).map(|at| &queue.messages[at]) else {
            return false;
        };
        let keeps_order = self
            .throttle
            .as_ref()
            .is_some_and(|throttle| throttle.draw.key != ThrottleKey::Header);
        let of_key = queue.ready_of(&message.key, message.priority);
        let is_first = of_key.first().is_some_and(|first| first.id == id);
        message.place == Location::Ready && (is_first || !keeps_order)
    }

    fn charge_bucket(&mut self, name: &str, id: MessageId) {
        let now = self.now;
        let bucket = self.queue(name).unwrap().get(id).bucket.clone();
        let throttle = self.throttle.as_mut().unwrap();
        let has_room = throttle.room(name, &bucket, now, |charge| charge.at) > 0;
        assert!(
            has_room,
            "{name}: {id} at {now:?} in {bucket:?}: {throttle:?}"
        );
        let name = throttle.name(name);
        throttle.charges.push(Charge {
            name,
            bucket,
            id,
            at: now,
            latest: now,
        });
    }

    /// Refunds a delivery that was never sent.
    pub(crate) fn uncharge(&mut self, queue: &str, id: MessageId) {
        if !self.is_throttled(queue) {
            return;
        }
        let charges = &mut self.throttle.as_mut().unwrap().charges;
        if let Some(at) = charges.iter().rposition(|charge| charge.id == id) {
            charges.remove(at);
        }
    }

    /// Asserts that no message waits while both a consumer and its bucket certainly have capacity.
    /// Another queue that has a consumer and a message for the bucket may reserve one delivery.
    pub(crate) fn assert_nothing_waits_without_reason(&self) {
        let Some(throttle) = &self.throttle else {
            return;
        };
        for queue in self.queues.iter().filter(|it| self.is_throttled(&it.name)) {
            let is_able = self.subs.iter().any(|sub| {
                let conn = self.conns.iter().find(|conn| conn.id == sub.id.conn);
                let has_room = conn.is_some_and(|conn| conn.has_room());
                sub.queue == queue.name && sub.credit != Some(0) && has_room
            });
            let ready = queue
                .messages
                .iter()
                .filter(|it| it.place == Location::Ready);
            for message in ready.filter(|_| is_able) {
                let (name, bucket) = (&queue.name, &message.bucket);
                let rivals = self.queues.iter().filter(|other| {
                    let mut ready = other
                        .messages
                        .iter()
                        .filter(|it| it.place == Location::Ready);
                    other.name != *name
                        && throttle.name(&other.name) == throttle.name(name)
                        && self.subs.iter().any(|it| it.queue == other.name)
                        && ready.any(|it| it.bucket == *bucket)
                });
                let room = throttle.room(name, bucket, self.now, |it| it.latest);
                let has_room = room > rivals.count() as u64;
                assert!(
                    !has_room,
                    "{name}: {message:?} could go at {:?}: {throttle:?}",
                    self.now
                );
            }
        }
    }
}
