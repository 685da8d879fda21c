//! Converts engine events to frames.

use tanda_model::{
    DeliveryBatch, Event, GetError, Got, QueueEvent, SubscribeError, SubscriptionEnd,
};
use tanda_wire::amqp::{Arguments, MethodId, ReplyCode, ShortStr, basic};

use super::Amqp;
use super::channel::ChannelState;
use super::consume::Stage;
use super::deliver::{self, DeliverStart, DeliveryFraming};
use super::fault::Fault;
use super::link::Link;
use super::open::Open;
use super::pending::{Call, Waiting};
use super::tx::CommitResults;
use crate::amqp_family::AmqpFamily;
use crate::answers::subscribe_refusal;
use crate::convert::Oversized;
use crate::own_settlements::OwnSettlements;
use crate::unacked::HeldMessage;

impl Open {
    /// Handles an event, ignoring those of ended requests and consumers.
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
            Event::Queue(token, QueueEvent::Settled(_)) => drop(link.pending.remove(token)),
            Event::Queue(token, QueueEvent::Subscribed(..)) => self.on_subscribed(link, token),
            Event::Queue(token, QueueEvent::SubscribeFailed(error)) => {
                return self.on_subscribe_failed(link, token, error);
            }
            Event::Queue(token, QueueEvent::SubscriptionEnded(reason)) => {
                self.on_subscription_ended(link, token, reason);
            }
            Event::Admin { token, reply } => return self.on_reply(link, token, *reply),
            Event::Queue(token, QueueEvent::Got(result)) => {
                return self.on_got(link, token, result);
            }
            Event::Queue(token, QueueEvent::Reasons(reasons)) => self.reasons.set(token, reasons),
            Event::Queue(token, QueueEvent::Committed(published, settled)) => {
                if let Some((number, call)) = self.answered(link, token)
                    && let Call::Commit {
                        published: sent,
                        settled: held,
                    } = call.call
                {
                    let results = CommitResults {
                        stored: &published,
                        done: &settled,
                        reasons: &self.reasons.take(token),
                    };
                    self.on_committed(link, number, &sent, held, results);
                }
            }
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
        Ok(())
    }

    /// Looks up the call that a reply belongs to and unblocks its channel.
    pub(super) fn answered(&mut self, link: &mut Link, token: u32) -> Option<(u16, Answered)> {
        self.unblock(link.pending.remove(token)?)
    }

    /// Unblocks the channel of a call that has ended.
    pub(super) fn unblock(&mut self, waiting: Waiting) -> Option<(u16, Answered)> {
        let Waiting::Call(origin, call) = waiting else {
            return None;
        };
        let channel = self.channels.find(origin.channel)?;
        channel.is_busy = false;
        let answered = Answered {
            method: origin.method,
            no_wait: origin.no_wait,
            is_open: channel.state == ChannelState::Open,
            call,
        };
        Some((origin.channel, answered))
    }

    fn on_subscribed(&mut self, link: &mut Link, token: u32) {
        let Some(consumer) = self.consumers.by_token.get_mut(&token) else {
            return;
        };
        let no_wait = match consumer.stage {
            Stage::Starting { no_wait } => no_wait,
            Stage::Dropped => return self.on_dropped(token),
            Stage::Live | Stage::Ending => return,
        };
        consumer.stage = Stage::Live;
        if let Some(channel) = self.channels.find(consumer.channel) {
            channel.is_busy = false;
        }
        if !no_wait {
            let consumer_tag = ShortStr::clip(&consumer.tag);
            link.outbound
                .method(consumer.channel, basic::ConsumeOk { consumer_tag });
        }
    }

    /// Cleans up a consumer whose channel closed while it was starting.
    fn on_dropped(&mut self, token: u32) {
        if let Some(consumer) = self.consumers.by_token.remove(&token)
            && let Some(channel) = self.channels.find(consumer.channel)
        {
            channel.is_busy = false;
        }
    }

    fn on_subscribe_failed(
        &mut self,
        link: &mut Link,
        token: u32,
        error: SubscribeError,
    ) -> Result<(), Fault> {
        let Some((number, queue)) = self.forget_starting(token) else {
            return Ok(());
        };
        let fault = subscribe_fault(link, &queue, error).by(basic::Consume::ID);
        self.fail(link, number, fault)
    }

    /// Removes a consumer that did not start. Returns its channel and queue unless the channel has
    /// closed meanwhile.
    pub(super) fn forget_starting(&mut self, token: u32) -> Option<(u16, Box<str>)> {
        let consumer = self.consumers.by_token.remove(&token)?;
        if let Some(channel) = self.channels.find(consumer.channel) {
            channel.is_busy = false;
            channel.consumers.remove(&consumer.tag);
        }
        (consumer.stage != Stage::Dropped).then_some((consumer.channel, consumer.queue))
    }

    /// Closes the channel, or returns the fault if it is a connection error.
    pub(super) fn fail(&mut self, link: &mut Link, number: u16, fault: Fault) -> Result<(), Fault> {
        if !fault.ends_channel_only() {
            return Err(fault);
        }
        self.fail_channel(link, number, &fault);
        Ok(())
    }

    pub(super) fn on_subscription_ended(
        &mut self,
        link: &mut Link,
        token: u32,
        reason: SubscriptionEnd,
    ) {
        let Some(consumer) = self.consumers.by_token.get(&token) else {
            return;
        };
        match consumer.stage {
            Stage::Starting { .. } | Stage::Live => {}
            // Its `cancel-ok` follows.
            Stage::Ending => return,
            Stage::Dropped => return self.on_dropped(token),
        }
        let number = consumer.channel;
        let can_notify = link.protocol.capabilities.consumer_cancel_notify;
        if let SubscriptionEnd::AckTimedOut { timeout_ms } = reason
            && !can_notify
        {
            let fault = Fault::precondition(format!(
                "delivery acknowledgement on channel {number} timed out. \
                 Timeout value used: {timeout_ms} ms. \
                 This timeout value can be configured, see consumers doc guide to learn more"
            ));
            return self.fail_channel(link, number, &fault);
        }
        if let SubscriptionEnd::AckTimedOut { .. } = reason {
            self.lose(number, token);
            self.grant(link);
        }
        let Some(consumer) = self.consumers.by_token.remove(&token) else {
            return;
        };
        if let Some(channel) = self.channels.find(number) {
            channel.consumers.remove(&consumer.tag);
            channel.is_busy &= consumer.stage == Stage::Live;
            if channel.reply_queue.as_deref() == Some(&*consumer.queue) {
                channel.reply_queue = None;
            }
        }
        if can_notify {
            let cancel = basic::Cancel {
                consumer_tag: ShortStr::clip(&consumer.tag),
                no_wait: true,
            };
            link.outbound.method(number, cancel);
        }
    }

    fn on_delivery(&mut self, link: &mut Link, token: u32, batch: &DeliveryBatch) {
        let consumer = self.consumers.by_token.get(&token);
        let Some(consumer) = consumer.filter(|consumer| consumer.stage != Stage::Dropped) else {
            return link.requeue_unsent(batch);
        };
        let number = consumer.channel;
        let no_ack = consumer.no_ack;
        let mut start = DeliverStart::new(&consumer.tag);
        let Some(channel) = self.channels.find(number) else {
            return link.requeue_unsent(batch);
        };
        let (frame_max, limit) = (link.frame_max, link.frame_limit());
        let mut own = OwnSettlements::default();
        link.outbound.reserve_for(batch);
        link.outbound
            .deliveries(batch.budget_bytes(), |out, bodies| {
                let mut scratch = deliver::Scratch::default();
                for item in &batch.items {
                    let Ok(message) =
                        deliver::message(batch, item, frame_max, no_ack, &mut scratch)
                    else {
                        own.oversized(batch, item, limit);
                        continue;
                    };
                    channel.last_tag += 1;
                    let tag = channel.last_tag;
                    if no_ack {
                        own.sent(batch, item);
                    } else {
                        let held = HeldMessage::new(batch, item, token);
                        channel.unacked.push(tag, held);
                    }
                    let address = DeliveryFraming {
                        channel: number,
                        frame_max,
                        start: start.with(tag, item.deliveries > 1),
                        end: &[],
                    };
                    let shared = batch.shared(item, message.body);
                    deliver::write_delivery(out, bodies, &address, &message, shared);
                }
            });
        // A no-ack consumer has no credit to refund.
        let limited = (!no_ack).then_some(token);
        self.settle_own(link, number, limited, own);
    }

    fn on_got(
        &mut self,
        link: &mut Link,
        token: u32,
        result: Result<Got, GetError>,
    ) -> Result<(), Fault> {
        let Some((number, answered)) = self.answered(link, token) else {
            return Ok(());
        };
        let Call::Get { no_ack, queue } = answered.call else {
            return Ok(());
        };
        let got = match result {
            Ok(got) => got,
            Err(error) => {
                let fault = Amqp::get_fault(link, &queue, error);
                return self.fail(link, number, fault.by(basic::Get::ID));
            }
        };
        let batch = got.batch.as_ref().filter(|batch| !batch.items.is_empty());
        let Some(batch) = batch else {
            if answered.is_open {
                link.outbound.method(number, basic::GetEmpty {});
            }
            return Ok(());
        };
        if !answered.is_open {
            link.requeue_unsent(batch);
            return Ok(());
        }
        if self.send_get_ok(link, number, no_ack, batch, got.remaining) == Err(Oversized) {
            // The next one may fit.
            self.ask_get(link, number, no_ack, queue);
        }
        Ok(())
    }

    fn send_get_ok(
        &mut self,
        link: &mut Link,
        number: u16,
        no_ack: bool,
        batch: &DeliveryBatch,
        remaining: u64,
    ) -> Result<(), Oversized> {
        let (Some(channel), Some(item)) = (self.channels.find(number), batch.items.first()) else {
            return Ok(());
        };
        let mut own = OwnSettlements::default();
        let mut scratch = deliver::Scratch::default();
        let Ok(message) = deliver::message(batch, item, link.frame_max, no_ack, &mut scratch)
        else {
            link.outbound.count_drained(batch.budget_bytes());
            own.oversized(batch, item, link.frame_limit());
            self.settle_own(link, number, None, own);
            return Err(Oversized);
        };
        channel.last_tag += 1;
        let tag = channel.last_tag;
        if no_ack {
            own.sent(batch, item);
        } else {
            let held = HeldMessage::new(batch, item, HeldMessage::GET);
            channel.unacked.push(tag, held);
        }
        let start = deliver::get_ok_start(tag, item.deliveries > 1);
        let remaining = u32::try_from(remaining).unwrap_or(u32::MAX);
        let address = DeliveryFraming {
            channel: number,
            frame_max: link.frame_max,
            start: &start,
            end: &remaining.to_be_bytes(),
        };
        link.outbound.got(batch.budget_bytes(), |out, bodies| {
            let shared = batch.shared(item, message.body);
            deliver::write_delivery(out, bodies, &address, &message, shared);
        });
        self.settle_own(link, number, None, own);
        Ok(())
    }

    /// Fails the connection, because a storage failure left a request's outcome unknown.
    fn on_storage_failed(&mut self, link: &mut Link, token: u32) -> Result<(), Fault> {
        let text = "the log failed: the outcome is unknown";
        let is_known =
            self.consumers.by_token.contains_key(&token) || link.pending.remove(token).is_some();
        if is_known {
            return Err(Fault::new(ReplyCode::InternalError, text));
        }
        Ok(())
    }
}

/// A method that the engine has replied to.
pub(super) struct Answered {
    pub(super) method: MethodId,
    pub(super) no_wait: bool,
    /// Its channel is still open.
    pub(super) is_open: bool,
    pub(super) call: Call,
}

fn subscribe_fault(link: &Link, queue: &str, error: SubscribeError) -> Fault {
    Amqp::topology_fault(subscribe_refusal(
        error,
        queue,
        &link.access.vhost_name,
        "consumers",
    ))
}
