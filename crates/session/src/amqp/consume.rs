//! Consumers: `basic.qos`, `consume`, `cancel` and `get`.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{
    AdminRequest, ConnRequest, DeclareQueue, GetSpec, Held, LeaseMode, PoolChange, QueueRequest,
    Request, SubRequest, SubscribeSpec, Take, ThrottleSpec,
};
use tanda_wire::amqp::{Arguments, ReplyCode, basic};

use super::checks::REPLY_TO;
use super::fault::Fault;
use super::link::Link;
use super::names;
use super::open::{CallOrigin, Open};
use super::pending::{Call, Waiting};
use crate::amqp_family::topology;
use crate::consumer_args;
use crate::login::Permission;
use crate::pending::consumer_token;
use crate::unacked::HeldMessage;

/// A consumer's lifecycle state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// Waiting for the engine's reply.
    Starting {
        no_wait: bool,
    },
    Live,
    /// Cancelled; in-flight deliveries are sent before `cancel-ok`.
    Ending,
    /// Its channel closed before the engine replied.
    Dropped,
}

#[derive(Debug)]
pub(super) struct Consumer {
    pub(super) channel: u16,
    pub(super) tag: Box<str>,
    pub(super) queue: Box<str>,
    pub(super) no_ack: bool,
    /// Settlements must be reported to the engine as credit.
    pub(super) is_limited: bool,
    pub(super) stage: Stage,
}

/// The consumers of a connection.
#[derive(Debug, Default)]
pub(super) struct Consumers {
    pub(super) by_token: BTreeMap<u32, Consumer>,
    created: u32,
}

impl Consumers {
    /// Allocates a token that has not been used recently.
    fn token(&mut self) -> u32 {
        let Self { by_token, created } = self;
        consumer_token(created, |token| by_token.contains_key(&token))
    }
}

/// The requested consumer options.
struct ConsumerOptions {
    channel: u16,
    queue: String,
    tag: Box<str>,
    no_ack: bool,
    exclusive: bool,
    no_wait: bool,
    priority: i32,
    timeout_ms: Option<u64>,
    throttles: Vec<ThrottleSpec>,
}

impl Open {
    pub(super) fn on_qos(
        &mut self,
        link: &mut Link,
        number: u16,
        qos: &basic::Qos,
    ) -> Result<(), Fault> {
        if qos.prefetch_size != 0 {
            let text = format!("prefetch_size!=0 ({})", qos.prefetch_size);
            return Err(Fault::new(ReplyCode::NotImplemented, text));
        }
        self.flush(link);
        let Some(channel) = self.channels.find(number) else {
            return Ok(());
        };
        // Without `global`, the limit applies to each new consumer and the shared limit is removed.
        let shared = Some(qos.prefetch_count).filter(|count| qos.global && *count > 0);
        if !qos.global {
            channel.prefetch = qos.prefetch_count;
        }
        let change = match shared {
            Some(limit) => {
                let held = channel.unacked.iter();
                let limited = |it: &HeldMessage| {
                    it.consumer != HeldMessage::GET && it.consumer != HeldMessage::LOST
                };
                let held = held.filter(limited).count();
                let held = i64::try_from(held).unwrap_or(i64::MAX);
                Some(PoolChange::Set {
                    limit: limit.into(),
                    left: i64::from(limit).saturating_sub(held),
                })
            }
            None => channel.shared_prefetch.map(|_| PoolChange::Unlimited),
        };
        channel.shared_prefetch = shared;
        if let Some(change) = change {
            link.requests.push(Request::Conn(
                link.conn,
                ConnRequest::Pool(u32::from(number), change),
            ));
        }
        link.outbound.method(number, basic::QosOk {});
        Ok(())
    }

    pub(super) fn on_consume(
        &mut self,
        link: &mut Link,
        number: u16,
        consume: &basic::Consume<'_>,
    ) -> Result<(), Fault> {
        let tag = names::text(consume.consumer_tag)?;
        let queue = self.queue_name(number, consume.queue)?;
        let max = link.config.consumers_max;
        let count = self.consumers.by_token.len();
        let Some(channel) = self.channels.find(number) else {
            return Ok(());
        };
        if channel.consumers.contains_key(tag) {
            let text = format!("attempt to reuse consumer tag '{tag}'");
            return Err(Fault::new(ReplyCode::NotAllowed, text));
        }
        if count >= max as usize {
            let text = format!("reached maximum ({max}) of consumers per connection");
            return Err(Fault::new(ReplyCode::NotAllowed, text));
        }
        if queue == REPLY_TO {
            let has_one = channel.reply_queue.is_some();
            return self.on_consume_replies(link, number, consume, has_one);
        }
        link.authorize(Permission::Read, "queue", &queue)?;
        let arguments = consume.arguments;
        arguments
            .validate()
            .map_err(|error| Fault::of_layout("arguments", error))?;
        let of = format!("queue '{queue}' in vhost '{}'", link.access.vhost_name);
        let priority = consumer_args::priority(arguments, &of).map_err(Fault::of_argument)?;
        let timeout_ms = consumer_args::timeout_ms(arguments, &of).map_err(Fault::of_argument)?;
        let throttles = consumer_args::throttles(arguments).map_err(Fault::of_argument)?;
        link.authorize_throttles(arguments)?;
        let tag = self.consumer_tag(link, tag);
        let options = ConsumerOptions {
            channel: number,
            queue,
            tag,
            no_ack: consume.no_ack,
            exclusive: consume.exclusive,
            no_wait: consume.no_wait,
            priority,
            timeout_ms,
            throttles,
        };
        self.subscribe(link, options);
        Ok(())
    }

    fn consumer_tag(&mut self, link: &mut Link, tag: &str) -> Box<str> {
        if tag.is_empty() {
            link.unique_name("amq.ctag-").into()
        } else {
            tag.into()
        }
    }

    fn subscribe(&mut self, link: &mut Link, options: ConsumerOptions) {
        self.flush(link);
        let token = self.consumers.token();
        let Some(channel) = self.channels.find(options.channel) else {
            return;
        };
        let prefetch = match channel.prefetch {
            0 => link.config.unacked_max,
            count => u32::from(count),
        };
        let spec = SubscribeSpec {
            needs_leader: false,
            vhost: link.access.vhost,
            queue: options.queue.clone(),
            credit: (!options.no_ack).then_some(prefetch),
            pool: (!options.no_ack).then_some(u32::from(options.channel)),
            lease: if options.no_ack {
                LeaseMode::NoAck
            } else {
                LeaseMode::Connection
            },
            ack_timeout_ms: link.config.ack_timeout_ms.filter(|_| !options.no_ack),
            own_ack_timeout_ms: options.timeout_ms.filter(|_| !options.no_ack),
            frame_limit: link.frame_limit(),
            priority: options.priority,
            exclusive: options.exclusive,
            tag: options.tag.to_string(),
            channel: options.channel,
            has_default_credit: channel.prefetch == 0,
            throttles: options.throttles,
        };
        channel.consumers.insert(options.tag.clone(), token);
        channel.is_busy = true;
        let consumer = Consumer {
            channel: options.channel,
            tag: options.tag,
            queue: options.queue.into(),
            no_ack: options.no_ack,
            is_limited: !options.no_ack,
            stage: Stage::Starting {
                no_wait: options.no_wait,
            },
        };
        self.consumers.by_token.insert(token, consumer);
        let sub = link.sub_id(token);
        link.requests
            .push(Request::Sub(sub, SubRequest::Subscribe(spec)));
    }

    /// Starts direct reply-to by declaring a private queue whose name is the reply address.
    fn on_consume_replies(
        &mut self,
        link: &mut Link,
        number: u16,
        consume: &basic::Consume<'_>,
        has_one: bool,
    ) -> Result<(), Fault> {
        if !consume.no_ack {
            return Err(Fault::precondition("reply consumer cannot acknowledge"));
        }
        if has_one {
            return Err(Fault::precondition("reply consumer already set"));
        }
        let tag = self.consumer_tag(link, names::text(consume.consumer_tag)?);
        let name = link.unique_name(&format!("{REPLY_TO}."));
        if let Some(channel) = self.channels.find(number) {
            channel.reply_queue = Some(name.clone());
        }
        let declare = DeclareQueue {
            vhost: link.access.vhost,
            name,
            exclusive: true,
            auto_delete: true,
            creator: link.access.identity.subject(),
            ..DeclareQueue::default()
        };
        let request = AdminRequest::DeclareQueue(Box::new(declare));
        let to = CallOrigin::new(number, basic::Consume::ID, consume.no_wait);
        self.call_for(link, to, Call::CreateReplyQueue { tag }, request);
        Ok(())
    }

    /// Subscribes to the newly declared reply queue.
    pub(super) fn consume_replies(
        &mut self,
        link: &mut Link,
        channel: u16,
        no_wait: bool,
        queue: String,
        tag: Box<str>,
    ) {
        let options = ConsumerOptions {
            channel,
            queue,
            tag,
            no_ack: true,
            exclusive: true,
            no_wait,
            priority: 0,
            timeout_ms: None,
            throttles: Vec::new(),
        };
        self.subscribe(link, options);
    }

    pub(super) fn remove_reply_queue(&mut self, link: &mut Link, name: String) {
        link.send_admin(AdminRequest::RemoveQueue {
            vhost: link.access.vhost,
            name,
            if_unused: false,
            if_empty: false,
        });
    }

    pub(super) fn on_cancel(
        &mut self,
        link: &mut Link,
        number: u16,
        cancel: &basic::Cancel<'_>,
    ) -> Result<(), Fault> {
        let tag = names::text(cancel.consumer_tag)?;
        self.flush(link);
        let Some(channel) = self.channels.find(number) else {
            return Ok(());
        };
        let token = channel.consumers.get(tag).copied();
        let consumer = token.and_then(|token| self.consumers.by_token.get_mut(&token));
        let (Some(token), Some(consumer)) = (token, consumer) else {
            if !cancel.no_wait {
                let consumer_tag = cancel.consumer_tag;
                link.outbound
                    .method(number, basic::CancelOk { consumer_tag });
            }
            return Ok(());
        };
        consumer.stage = Stage::Ending;
        let queue = consumer.queue.to_string();
        link.unsubscribe(token, Held::Keep);
        // A barrier: its reply arrives after the in-flight deliveries, and its content is ignored.
        let request = topology::find_queue(link, queue);
        let tag = tag.into();
        let to = CallOrigin::new(number, basic::Cancel::ID, cancel.no_wait);
        self.call_for(link, to, Call::Cancel { token, tag }, request);
        Ok(())
    }

    /// Completes a cancel once the consumer's last delivery has arrived.
    pub(super) fn on_cancelled(&mut self, link: &mut Link, number: u16, token: u32) {
        let consumer = self.consumers.by_token.remove(&token);
        let Some(channel) = self.channels.find(number) else {
            return;
        };
        let Some(consumer) = consumer else {
            return;
        };
        channel.consumers.remove(&consumer.tag);
        if channel.reply_queue.as_deref() == Some(&*consumer.queue) {
            channel.reply_queue = None;
            self.remove_reply_queue(link, consumer.queue.into());
        }
    }

    /// Ends a channel's consumers and requeues their messages.
    pub(super) fn end_consumers(&mut self, link: &mut Link, number: u16) {
        let Some(channel) = self.channels.find(number) else {
            return;
        };
        let mut ended = BTreeSet::new();
        for token in core::mem::take(&mut channel.consumers).into_values() {
            let Some(consumer) = self.consumers.by_token.get_mut(&token) else {
                continue;
            };
            match consumer.stage {
                Stage::Starting { .. } => consumer.stage = Stage::Dropped,
                Stage::Live | Stage::Ending | Stage::Dropped => {
                    // Cancelled consumers are already unsubscribed; their messages stay in
                    // `unacked`.
                    let consumer = self.consumers.by_token.remove(&token);
                    if consumer.is_none_or(|consumer| consumer.stage == Stage::Ending) {
                        continue;
                    }
                }
            }
            ended.insert(token);
            link.unsubscribe(token, Held::Requeue);
        }
        if !ended.is_empty() {
            // The engine requeues these consumers' messages.
            channel
                .unacked
                .forget(|message| ended.contains(&message.consumer));
        }
    }

    pub(super) fn on_get(
        &mut self,
        link: &mut Link,
        number: u16,
        get: &basic::Get<'_>,
    ) -> Result<(), Fault> {
        let queue = self.queue_name(number, get.queue)?;
        link.authorize(Permission::Read, "queue", &queue)?;
        let held = self.channels.peek(number).map_or(0, |it| it.unacked.len());
        let max = link.config.unacked_max;
        if !get.no_ack && held >= max as usize {
            let text = format!("the channel holds {max} unacknowledged messages");
            return Err(Fault::precondition(text));
        }
        self.flush(link);
        self.ask_get(link, number, get.no_ack, queue);
        Ok(())
    }

    /// Requests the next message not known to exceed the frame size.
    pub(super) fn ask_get(&mut self, link: &mut Link, number: u16, no_ack: bool, queue: String) {
        self.occupy(number);
        let to = CallOrigin::new(number, basic::Get::ID, false);
        let call = Call::Get {
            no_ack,
            queue: queue.clone(),
        };
        let token = link.pending.insert(Waiting::Call(to, call));
        let spec = GetSpec {
            vhost: link.access.vhost,
            queue,
            frame_limit: link.frame_limit(),
            take: if no_ack {
                Take::NoAck
            } else {
                Take::Held {
                    ack_timeout_ms: link.config.ack_timeout_ms,
                }
            },
        };
        let reply = link.reply_to(token);
        link.requests
            .push(Request::Queue(reply, QueueRequest::Get(spec)));
    }
}
