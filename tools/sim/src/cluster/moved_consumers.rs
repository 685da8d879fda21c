//! Finds the consumers that a partition or a pause has kept from following a moved queue. Any other
//! consumer must keep its leases, however long it takes to follow.

use std::collections::BTreeMap;

use tanda_engine::Engine;
use tanda_model::{
    AdminRequest, ConnId, ConnRequest, Event, GroupRequest, Millis, QueueEvent, Request,
};

use super::attachments::GRACE_MS;
use crate::invariants::commit_first::CONN_BITS;

#[derive(Default)]
pub(crate) struct MovedConsumers {
    /// When the queue's leader last heard of each consumer that follows, by number and connection.
    following: BTreeMap<(u64, u64), Millis>,
    /// The last time at which a node was paused or had no lease, or the network had a fault.
    pub(crate) cut_off_at: Millis,
}

impl MovedConsumers {
    /// Follows an engine's committed events.
    pub(crate) fn on_events(&mut self, now: Millis, events: &[(ConnId, Event)]) {
        for (conn, event) in events {
            if let Event::Queue(_, QueueEvent::Left(number)) = event {
                self.following
                    .entry((*number, conn.0 & CONN_BITS))
                    .or_insert(now);
            }
        }
    }

    /// Follows a request to a group's newest leader, from which its connection may be detached.
    pub(crate) fn on_request(
        &mut self,
        now: Millis,
        detached_since: Option<Millis>,
        request: &Request,
        engine: &Engine,
    ) {
        if let Request::Admin {
            request: AdminRequest::Group(request),
            ..
        } = request
            && let GroupRequest::RenewGraces(all) = &**request
        {
            for it in all
                .iter()
                .filter(|it| !engine.status().redirects(it) && !it.held.is_empty())
            {
                let known = self
                    .following
                    .range_mut((it.number, 0)..=(it.number, u64::MAX));
                known.for_each(|(_, since)| *since = now);
            }
        }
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
        for it in consumers {
            let key = (it.number, conn.0 & CONN_BITS);
            if !engine.status().redirects(it) {
                self.following.remove(&key);
            } else if let Some(since) = detached_since {
                self.following.entry(key).or_insert(since);
            }
        }
    }

    /// Takes a connection of which a consumer's grace may have ended. It may be closed.
    pub(crate) fn take_expired(&mut self, now: Millis) -> Option<u64> {
        let has_expired = |_: &(u64, u64), since: &mut Millis| {
            since.after_ms(GRACE_MS) <= now && *since <= self.cut_off_at
        };
        self.following
            .extract_if(.., has_expired)
            .next()
            .map(|((_, conn), _)| conn)
    }
}
