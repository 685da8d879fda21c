//! The close handshake.

use tanda_model::{AdminRequest, Event, Held, Millis, QueueEvent, Request, SubRequest};

use super::{Link, Protocol};
use crate::pending::Awaited;

/// A closing connection, which accepts no more requests.
#[derive(Clone, Copy, Debug)]
pub(super) struct Closing {
    /// The peer was told, and may answer.
    pub(super) awaits_close: bool,
    /// The peer sent `close`, which is not yet answered.
    owes_close: bool,
    /// When to close regardless.
    pub(super) give_up_at: Millis,
}

impl Closing {
    /// A close that waits for nothing.
    pub(super) const fn done(now: Millis) -> Self {
        Self {
            awaits_close: false,
            owes_close: false,
            give_up_at: now,
        }
    }

    /// The server has sent its close and waits for the confirmation.
    pub(super) const fn by_server(give_up_at: Millis) -> Self {
        Self {
            awaits_close: true,
            ..Self::done(give_up_at)
        }
    }

    /// Deletes the peer's exclusive queues before replying to its `close`.
    pub(super) fn by_peer<P: Protocol>(link: &mut Link<P>) -> Self {
        if core::mem::take(&mut link.has_exclusive_queues) {
            link.ask(P::CLOSING, AdminRequest::RemoveOwnQueues);
        }
        let mut closing = Self {
            owes_close: true,
            ..Self::done(link.close_deadline())
        };
        closing.say_close(link);
        closing
    }

    pub(super) fn is_done(&self, now: Millis) -> bool {
        self.give_up_at <= now || !self.awaits_close && !self.owes_close
    }

    /// Replies to the peer's `close` once no pending request delays it.
    pub(super) fn say_close<P: Protocol>(&mut self, link: &mut Link<P>) {
        if self.owes_close && (!link.pending.delays_close() || self.give_up_at <= link.now) {
            self.owes_close = false;
            P::write_close_ok(link);
        }
    }

    /// Handles an event while closing.
    pub(super) fn on_last_event<P: Protocol>(&mut self, link: &mut Link<P>, event: &Event) {
        let token = match event {
            Event::Admin { token, .. }
            | Event::StorageFailed { token }
            | Event::Unavailable { token, .. } => *token,
            Event::Queue(token, QueueEvent::Delivery(batch)) => {
                // Otherwise a no-ack consumer would empty its queue while nothing is sent.
                if link.is_connected {
                    let unsubscribe = SubRequest::Unsubscribe(Held::Requeue);
                    let request = Request::Sub(link.sub_id(*token), unsubscribe);
                    link.requests.push(request);
                }
                link.outbound.count_drained(batch.budget_bytes());
                return;
            }
            Event::Queue(
                _,
                QueueEvent::Published(_)
                | QueueEvent::Settled(_)
                | QueueEvent::Subscribed(..)
                | QueueEvent::Reasons(_)
                | QueueEvent::SubscribeFailed(_)
                | QueueEvent::SubscriptionEnded(_)
                | QueueEvent::Committed(..)
                | QueueEvent::Got(_)
                | QueueEvent::Routed(_)
                | QueueEvent::Placed(_)
                | QueueEvent::Left(_),
            )
            | Event::Kv { .. }
            | Event::Watch(..)
            | Event::Blocked(_) => return,
        };
        if link
            .pending
            .remove(token)
            .is_some_and(|it| it.delays_close())
        {
            self.say_close(link);
        }
    }
}
