//! Tracks how long consumers have taken to follow a queue that has moved.

use std::collections::BTreeMap;

use tanda_engine::{ConnId, ConnRequest, Event, Millis, QueueEvent, Request};

use super::attachments::GRACE_MS;
use crate::invariants::commit_first::CONN_BITS;

/// A group that releases a consumer this soon after its arrival did not have the queue.
const BOUNCE_MS: u64 = 1_000;

#[derive(Default)]
pub(crate) struct MovedConsumers {
    /// When each consumer was released, by connection and number.
    released: BTreeMap<(u64, u64), Millis>,
    /// The same for those that have reached a group since, with the time at which they did.
    arrived: BTreeMap<(u64, u64), (Millis, Millis)>,
}

impl MovedConsumers {
    /// Follows an engine's committed events.
    pub(crate) fn on_events(&mut self, now: Millis, events: &[(ConnId, Event)]) {
        for (conn, event) in events {
            if let Event::Queue(_, QueueEvent::Left(number)) = event {
                let key = (conn.0 & CONN_BITS, *number);
                let arrival = self.arrived.remove(&key);
                let bounce = arrival.filter(|(_, at)| now <= at.after_ms(BOUNCE_MS));
                (self.released.entry(key)).or_insert_with(|| bounce.map_or(now, |it| it.0));
            }
        }
    }

    /// Follows a request to a group's newest leader.
    pub(crate) fn on_request(&mut self, now: Millis, request: &Request) {
        let Request::Conn(conn, request) = request else {
            return;
        };
        let consumers = if let ConnRequest::Attach(it) = request {
            it.consumers.as_slice()
        } else if let ConnRequest::Adopt(it) = request {
            core::slice::from_ref(&**it)
        } else {
            &[]
        };
        for key in consumers.iter().map(|it| (conn.0 & CONN_BITS, it.number)) {
            if let Some(since) = self.released.remove(&key) {
                self.arrived.insert(key, (since, now));
            }
        }
    }

    /// Takes a connection of which a consumer's grace may have ended. It may be closed.
    pub(crate) fn take_expired(&mut self, now: Millis) -> Option<u64> {
        let has_expired = |_: &(u64, u64), since: &mut Millis| since.after_ms(GRACE_MS) <= now;
        let mut expired = self.released.extract_if(.., has_expired);
        expired.next().map(|((conn, _), _)| conn)
    }
}
