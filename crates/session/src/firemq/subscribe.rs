//! Subscriptions: `subscribe`, `unsubscribe`, `credit` and `get`.

use std::collections::BTreeMap;

use tanda_model::{
    ConnRequest, GetSpec, Held, LeaseMode, PoolChange, QueueRequest, Request, SubRequest,
    SubscribeSpec, Take,
};
use tanda_wire::amqp::Table;
use tanda_wire::firemq::ReplyCode;
use tanda_wire::firemq::consume::{Credit, Get, Subscribe, Unsubscribe};

use super::fault::Fault;
use super::link::Link;
use super::open::{FrameEffect, Open};
use super::pending::{Call, Waiting};
use super::topology::{NAME_BYTES_MAX, arguments, name};
use crate::amqp_family::topology;
use crate::consumer_args;
use crate::login::Permission;
use crate::pending::consumer_token;

/// The id of the unacked limit that all acknowledging subscriptions share.
pub(super) const POOL: u32 = 0;

#[derive(Debug)]
pub(super) struct Sub {
    /// The client-assigned id.
    pub(super) id: u64,
    pub(super) queue: Box<str>,
    pub(super) no_ack: bool,
    /// The `rid` of the unanswered subscribe.
    pub(super) starting: Option<u64>,
    /// Unsubscribed; in-flight deliveries are sent before the reply.
    pub(super) is_ending: bool,
}

/// The subscriptions of a connection.
#[derive(Debug, Default)]
pub(super) struct Subs {
    pub(super) by_token: BTreeMap<u32, Sub>,
    /// Tokens by client-assigned id.
    by_id: BTreeMap<u64, u32>,
    created: u32,
    ending: usize,
}

impl Subs {
    /// Whether an unsubscribe is pending.
    pub(super) const fn are_ending(&self) -> bool {
        self.ending > 0
    }

    /// Whether a subscribe is pending.
    pub(super) fn are_starting(&self) -> bool {
        self.by_token.values().any(|sub| sub.starting.is_some())
    }

    fn find(&mut self, id: u64) -> Option<(u32, &mut Sub)> {
        let token = *self.by_id.get(&id)?;
        Some((token, self.by_token.get_mut(&token)?))
    }

    fn add(&mut self, sub: Sub) -> u32 {
        let Self {
            by_token,
            by_id,
            created,
            ..
        } = self;
        let token = consumer_token(created, |token| by_token.contains_key(&token));
        by_id.insert(sub.id, token);
        by_token.insert(token, sub);
        token
    }

    fn end(&mut self, token: u32) {
        if let Some(sub) = self.by_token.get_mut(&token)
            && !sub.is_ending
        {
            sub.is_ending = true;
            self.ending += 1;
        }
    }

    pub(super) fn remove(&mut self, token: u32) -> Option<Sub> {
        let sub = self.by_token.remove(&token)?;
        self.by_id.remove(&sub.id);
        self.ending -= usize::from(sub.is_ending);
        Some(sub)
    }

    /// Panics if the indexes are inconsistent.
    pub(super) fn assert_invariants(&self) {
        assert_eq!(self.by_token.len(), self.by_id.len(), "subscriptions");
        let mut ending = 0;
        for (token, sub) in &self.by_token {
            assert_eq!(self.by_id.get(&sub.id), Some(token), "sub {}", sub.id);
            ending += usize::from(sub.is_ending);
        }
        assert_eq!(ending, self.ending, "subscriptions that end");
    }
}

impl Open {
    pub(super) fn on_subscribe(
        &mut self,
        link: &mut Link,
        subscribe: &Subscribe<'_>,
    ) -> Result<FrameEffect, Fault> {
        let refused = |code, text: String| Err(Fault::new(code, text));
        let id = subscribe.sub;
        match self.subs.find(id) {
            Some((_, sub)) if sub.is_ending => return Ok(FrameEffect::Wait),
            Some(_) => {
                let text = format!("subscription {id} is in use");
                return refused(ReplyCode::NotAllowed, text);
            }
            None => {}
        }
        if subscribe.offset.is_some() {
            let text = "offset applies to streams, which are not supported".to_owned();
            return refused(ReplyCode::NotImplemented, text);
        }
        let max = link.config.subscriptions_max;
        if self.subs.by_token.len() >= max as usize {
            let text = format!("reached maximum ({max}) of subscriptions per connection");
            return refused(ReplyCode::NotAllowed, text);
        }
        let tag = consumer_tag(subscribe)?;
        let queue = name(subscribe.queue)?;
        link.authorize(Permission::Read, "queue", &queue)?;
        let args = arguments(subscribe.args)?;
        let args = Table::new(&args).unwrap_or_default();
        let of = format!("queue '{queue}' in vhost '{}'", link.access.vhost_name);
        let priority = consumer_args::priority(args, &of).map_err(Fault::of_argument)?;
        let timeout_ms = consumer_args::timeout_ms(args, &of).map_err(Fault::of_argument)?;
        let throttles = consumer_args::throttles(args).map_err(Fault::of_argument)?;
        link.authorize_throttles(args)?;
        let no_ack = subscribe.no_ack;
        let spec = SubscribeSpec {
            vhost: link.access.vhost,
            queue: queue.clone(),
            credit: Some(credit(subscribe.credit)),
            pool: (!no_ack).then_some(POOL),
            lease: if no_ack {
                LeaseMode::NoAck
            } else {
                LeaseMode::Connection
            },
            ack_timeout_ms: link.config.ack_timeout_ms.filter(|_| !no_ack),
            own_ack_timeout_ms: timeout_ms.filter(|_| !no_ack),
            frame_limit: link.frame_limit(),
            priority,
            exclusive: subscribe.exclusive,
            tag,
            throttles,
            ..SubscribeSpec::default()
        };
        self.flush(link);
        if !no_ack {
            self.open_pool(link);
        }
        let token = self.subs.add(Sub {
            id,
            queue: queue.into(),
            no_ack,
            starting: Some(subscribe.rid),
            is_ending: false,
        });
        let sub = link.sub_id(token);
        link.requests
            .push(Request::Sub(sub, SubRequest::Subscribe(spec)));
        Ok(FrameEffect::Stay)
    }

    /// Sets the connection's unacked limit, once.
    fn open_pool(&mut self, link: &mut Link) {
        if !core::mem::replace(&mut self.has_pool, true) {
            let limit = link.config.unacked_max;
            let left = limit.into();
            let set = ConnRequest::Pool(POOL, PoolChange::Set { limit, left });
            link.requests.push(Request::Conn(link.conn, set));
        }
    }

    pub(super) fn on_unsubscribe(&mut self, link: &mut Link, it: Unsubscribe) -> FrameEffect {
        let Unsubscribe { rid, sub } = it;
        let Some((token, sub)) = self.subs.find(sub) else {
            link.outbound.ok(rid);
            return FrameEffect::Stay;
        };
        if sub.is_ending {
            return FrameEffect::Wait;
        }
        let queue = sub.queue.to_string();
        self.subs.end(token);
        self.flush(link);
        link.unsubscribe(token, Held::Keep);
        // A barrier: its reply arrives after the in-flight deliveries, and its content is ignored.
        let call = Call::Unsubscribe { token };
        let request = topology::find_queue(link, queue);
        link.ask(Waiting::Call(rid, call), request);
        FrameEffect::Stay
    }

    pub(super) fn on_credit(&mut self, link: &mut Link, it: Credit) {
        if let Some((token, sub)) = self.subs.find(it.sub)
            && !sub.is_ending
            && it.credit > 0
        {
            link.requests.push(Request::Sub(
                link.sub_id(token),
                SubRequest::Grant(credit(it.credit)),
            ));
        }
    }

    pub(super) fn on_get(&mut self, link: &mut Link, get: &Get<'_>) -> Result<(), Fault> {
        let queue = name(get.queue)?;
        link.authorize(Permission::Read, "queue", &queue)?;
        let max = link.config.unacked_max;
        if !get.no_ack && self.unacked.len() >= max as usize {
            let text = format!("the connection holds {max} unacknowledged messages");
            return Err(Fault::precondition(text));
        }
        self.flush(link);
        Self::ask_get(link, get.rid, get.no_ack, queue);
        Ok(())
    }

    /// Requests the next message not known to exceed the frame size.
    pub(super) fn ask_get(link: &mut Link, rid: u64, no_ack: bool, queue: String) {
        let spec = GetSpec {
            vhost: link.access.vhost,
            queue: queue.clone(),
            frame_limit: link.frame_limit(),
            take: if no_ack {
                Take::NoAck
            } else {
                Take::Held {
                    ack_timeout_ms: link.config.ack_timeout_ms,
                }
            },
        };
        let token = link
            .pending
            .insert(Waiting::Call(rid, Call::Get { no_ack, queue }));
        let reply = link.reply_to(token);
        link.requests
            .push(Request::Queue(reply, QueueRequest::Get(spec)));
    }
}

/// Clamps credit to the engine's range.
fn credit(credit: u64) -> u32 {
    u32::try_from(credit).unwrap_or(u32::MAX)
}

fn consumer_tag(subscribe: &Subscribe<'_>) -> Result<String, Fault> {
    match subscribe.tag {
        "" => Ok(format!("fire-{}", subscribe.sub)),
        tag if tag.len() > NAME_BYTES_MAX => {
            let text = format!("a tag has at most {NAME_BYTES_MAX} bytes");
            Err(Fault::new(ReplyCode::PreconditionFailed, text))
        }
        tag => Ok(tag.to_owned()),
    }
}
