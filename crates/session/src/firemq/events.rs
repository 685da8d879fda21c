//! Converts engine events to frames.

use tanda_model::{
    Event, GetError, Got, QueueEvent, SubscribeError, SubscriptionEnd, TopologyCode,
};
use tanda_wire::firemq::ReplyCode;
use tanda_wire::firemq::reply::OkReply;

use super::Fire;
use super::fault::Fault;
use super::link::Link;
use super::open::Open;
use super::pending::{Call, Waiting};
use crate::amqp_family::AmqpFamily;
use crate::answers::subscribe_refusal;
use crate::convert::Oversized;

impl Open {
    /// Handles an event, ignoring those of ended requests and subscriptions.
    ///
    /// # Errors
    /// The connection must close.
    pub(super) fn on_event(&mut self, link: &mut Link, event: Event) -> Result<(), Fault> {
        match event {
            Event::Queue(token, QueueEvent::Delivery(batch)) => {
                self.on_delivery(link, token, &batch)
            }
            Event::Queue(token, QueueEvent::Published(results)) => {
                self.on_published(link, token, &results)
            }
            Event::Queue(token, QueueEvent::Reasons(errors)) => {
                self.reasons.set(token, errors);
            }
            Event::Queue(token, QueueEvent::Settled(_)) => drop(link.pending.remove(token)),
            Event::Queue(token, QueueEvent::Subscribed(..)) => self.on_subscribed(link, token),
            Event::Queue(token, QueueEvent::SubscribeFailed(error)) => {
                self.on_subscribe_failed(link, token, error);
            }
            Event::Queue(token, QueueEvent::SubscriptionEnded(reason)) => {
                self.on_subscription_ended(link, token, reason);
            }
            Event::Admin { token, reply } => self.on_reply(link, token, *reply),
            Event::Queue(token, QueueEvent::Got(result)) => self.on_got(link, token, result),
            // FireMQ has no transactions.
            Event::Queue(_, QueueEvent::Committed(..)) => {}
            Event::StorageFailed { token } => return self.on_storage_failed(link, token),
            Event::Unavailable { token, outcome } => self.on_unavailable(link, token, outcome),
            // The lifecycle handles this.
            Event::Blocked(_) => {}
            // These concern the routing between groups.
            Event::Queue(
                _,
                QueueEvent::Routed(_) | QueueEvent::Placed(_) | QueueEvent::Left(_),
            ) => {}
            // Only Fila has workers.
            Event::Queue(_, QueueEvent::Cancelled(_)) => {}
            // These belong to Amaquet.
            Event::Kv { .. } | Event::Watch(..) => {}
        }
        self.report_freed(link);
        Ok(())
    }

    fn on_subscribed(&mut self, link: &mut Link, token: u32) {
        let sub = self.subs.by_token.get_mut(&token);
        if let Some(rid) = sub.and_then(|sub| sub.starting.take()) {
            link.outbound.ok(rid);
        }
    }

    fn on_subscribe_failed(&mut self, link: &mut Link, token: u32, error: SubscribeError) {
        if let Some(sub) = self.subs.remove(token)
            && let Some(rid) = sub.starting
        {
            let fault = subscribe_fault(link, &sub.queue, error);
            link.outbound.error(&fault.of(rid));
        }
    }

    fn on_subscription_ended(&mut self, link: &mut Link, token: u32, reason: SubscriptionEnd) {
        let fault = match reason {
            SubscriptionEnd::QueueDeleted => {
                Fault::new(ReplyCode::NotFound, "the queue was deleted")
            }
            // Only Fila asks for a subscription on the leader.
            SubscriptionEnd::NotLeader(_) | SubscriptionEnd::Interrupted => {
                Fault::new(ReplyCode::InternalError, "the queue has another leader")
            }
            SubscriptionEnd::AckTimedOut { timeout_ms } => {
                // The engine requeued them, and other consumers may hold them now.
                let gone = self.unacked.forget(|message| message.consumer == token);
                self.pool_freed += i64::try_from(gone).unwrap_or(0);
                Fault::precondition(format!(
                    "a delivery was not acknowledged for {timeout_ms} ms; all that the \
                     subscription held were requeued"
                ))
            }
        };
        self.cancel(link, token, fault);
    }

    fn on_got(&mut self, link: &mut Link, token: u32, result: Result<Got, GetError>) {
        let Some(Waiting::Call(rid, Call::Get { no_ack, queue })) = link.pending.remove(token)
        else {
            return;
        };
        let got = match result {
            Ok(got) => got,
            Err(error) => {
                let fault = Fire::get_fault(link, &queue, error);
                return link.outbound.error(&fault.of(rid));
            }
        };
        match got.batch.as_ref().filter(|batch| !batch.items.is_empty()) {
            Some(batch) => {
                if self.send_get_ok(link, rid, no_ack, batch, got.remaining) == Err(Oversized) {
                    // The next one may fit.
                    Self::ask_get(link, rid, no_ack, queue);
                }
            }
            None => link.outbound.frame(&OkReply {
                rid,
                empty: true,
                ..OkReply::default()
            }),
        }
    }

    /// Fails the connection, because a storage failure left a request's outcome unknown.
    fn on_storage_failed(&mut self, link: &mut Link, token: u32) -> Result<(), Fault> {
        let rid = match (link.pending.remove(token), self.subs.by_token.get(&token)) {
            (Some(Waiting::Call(rid, _)), _) => rid,
            (Some(_), _) => 0,
            (None, Some(sub)) => sub.starting.unwrap_or(0),
            (None, None) => return Ok(()),
        };
        let text = "the log failed: the outcome is unknown";
        Err(Fault::new(ReplyCode::InternalError, text).of(rid))
    }
}

fn subscribe_fault(link: &Link, queue: &str, error: SubscribeError) -> Fault {
    let mut refusal = subscribe_refusal(error, queue, &link.access.vhost_name, "subscriptions");
    // Unlike AMQP, FireMQ has no separate code for an exclusive consumer.
    if refusal.code == TopologyCode::AccessRefused {
        refusal.code = TopologyCode::ResourceLocked;
    }
    Fire::topology_fault(refusal)
}
