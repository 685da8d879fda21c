//! A connection without a session. It waits for the reply to each request, and collects deliveries.

use std::collections::BTreeSet;

use tanda_model::{
    AdminCall, AdminReply, AdminRequest, ConnId, ConnLimits, ConnRequest, DeliveryBatch, Event,
    GroupRequest, Held, Millis, NodeId, QueueEvent, QueueRequest, Rebalancing, ReplyTo, Request,
    SettleBatch, SettleItem, SettleQueue, Settlement, SubId, SubRequest, SubscribeSpec, VhostId,
    WatchEvent, WatchRequest, WatchSpec,
};

use super::Broker;
use crate::failure::{Check, Violation, ensure};
use crate::invariants::protocol;
use crate::invariants::recovers::stuck;
use crate::settings::{Listing, Operation};
use crate::trace::Trace;

const LIMITS: ConnLimits = ConnLimits {
    outbound_bytes_max: u64::MAX,
    subscriptions_max: u32::MAX,
};
const REPLY_MS_MAX: u64 = 120_000;

pub(crate) struct Client<'a> {
    pub(crate) broker: Broker,
    /// The unread deliveries, each with the token of its subscription or get.
    pub(crate) deliveries: Vec<(u32, DeliveryBatch)>,
    /// If set, it gets the time at which each of the deliveries has arrived.
    pub(crate) arrivals: Option<Vec<Millis>>,
    /// The tokens of the subscriptions and gets without acknowledgements.
    pub(crate) auto_acks: BTreeSet<u32>,
    /// The token of the newest request.
    pub(crate) token: u32,
    conn: ConnId,
    reply: Option<Event>,
    trace: &'a mut Trace,
}

impl<'a> Client<'a> {
    pub(crate) fn connect(broker: Broker, trace: &'a mut Trace) -> Result<Self, Violation> {
        let mut client = Self {
            broker,
            deliveries: Vec::new(),
            arrivals: None,
            auto_acks: BTreeSet::new(),
            token: 0,
            conn: ConnId(1),
            reply: None,
            trace,
        };
        client.submit(Request::Conn(client.conn, ConnRequest::Connect(LIMITS)));
        client.ask(AdminRequest::SetRebalancing(Rebalancing::Disabled))?;
        Ok(client)
    }

    /// Call it after a restart, or after a step of the clock that has ended the nodes' sessions.
    pub(crate) fn reconnect(&mut self) -> Check {
        self.submit(Request::Conn(self.conn, ConnRequest::Disconnect));
        self.pass(1_000)?;
        self.open_connection();
        Ok(())
    }

    /// Replaces a connection that has ended.
    pub(crate) fn open_connection(&mut self) {
        self.conn.0 += 1;
        self.submit(Request::Conn(self.conn, ConnRequest::Connect(LIMITS)));
    }

    pub(crate) fn apply(&mut self, queue: &str, operation: &Operation) -> Check {
        let reply = self.ask(operation.request(queue))?;
        ensure(Operation::is_confirmed_by(&reply), protocol::NAME, || {
            format!("{operation:?} of {queue} is refused with {reply:?}")
        })
    }

    pub(crate) fn note(&mut self, text: impl FnOnce() -> String) {
        self.trace.note(self.broker.now, text);
    }

    pub(crate) fn list(&mut self, queue: &str) -> Result<Listing, Violation> {
        Listing::read(queue, &mut |it| self.ask(it))
    }

    pub(crate) fn call<C: AdminCall>(&mut self, call: C) -> Result<C::Reply, Violation> {
        let request = call.into_request();
        self.note(|| format!("{request:?}"));
        let reply = self.ask(request)?;
        self.note(|| format!("  {reply:?}"));
        C::from_reply(reply).ok_or_else(|| stuck("a reply does not match its request"))
    }

    pub(crate) fn ask(&mut self, request: AdminRequest) -> Result<AdminReply, Violation> {
        let event = self.request(|reply| Request::Admin { reply, request })?;
        let Event::Admin { reply, .. } = event else {
            return Err(stuck(&format!("a request fails with {event:?}")));
        };
        Ok(*reply)
    }

    pub(crate) fn move_queue(&mut self, name: &str, to: NodeId) -> Result<AdminReply, Violation> {
        // An election that takes no time would put the engine's clock a millisecond ahead, because
        // a new leader starts after the last record.
        let link_ms = self.broker.latency.link_ms;
        self.broker.latency.link_ms = link_ms.max(1);
        let request = GroupRequest::Move {
            vhost: VhostId::DEFAULT,
            name: name.to_owned(),
            to,
        };
        let reply = self.ask(request.into())?;
        self.broker.latency.link_ms = link_ms;
        self.note(|| format!("{name} moves to {to:?}: {reply:?}"));
        Ok(reply)
    }

    pub(crate) fn ask_without_waiting(&mut self, request: AdminRequest) {
        self.request_without_waiting(|reply| Request::Admin { reply, request });
    }

    pub(crate) fn request_without_waiting(&mut self, request: impl FnOnce(ReplyTo) -> Request) {
        self.token += 1;
        let reply = ReplyTo {
            conn: self.conn,
            token: self.token,
        };
        self.submit(request(reply));
    }

    pub(crate) fn send(&mut self, request: QueueRequest) -> Result<Event, Violation> {
        self.request(|reply| Request::Queue(reply, request))
    }

    /// Returns the token of the subscription.
    pub(crate) fn subscribe(&mut self, spec: SubscribeSpec) -> Result<u32, Violation> {
        let event = self.request(|ReplyTo { conn, token }| {
            Request::Sub(SubId { conn, token }, SubRequest::Subscribe(spec))
        })?;
        let Event::Queue(token, QueueEvent::Subscribed(..)) = event else {
            return Err(stuck(&format!("a subscription fails with {event:?}")));
        };
        Ok(token)
    }

    pub(crate) fn watch(&mut self, spec: WatchSpec) -> Check {
        let event = self.request(|ReplyTo { conn, token }| {
            Request::Watch(SubId { conn, token }, WatchRequest::Start(Box::new(spec)))
        })?;
        let has_started = matches!(event, Event::Watch(_, WatchEvent::Started(Ok(()))));
        ensure(has_started, protocol::NAME, || {
            format!("a watch fails with {event:?}")
        })
    }

    pub(crate) fn grant(&mut self, token: u32, credit: u32) {
        let conn = self.conn;
        self.submit(Request::Sub(
            SubId { conn, token },
            SubRequest::Grant(credit),
        ));
    }

    pub(crate) fn unsubscribe(&mut self, token: u32) {
        let id = SubId {
            conn: self.conn,
            token,
        };
        self.submit(Request::Sub(id, SubRequest::Unsubscribe(Held::Keep)));
    }

    pub(crate) fn pass(&mut self, ms: u64) -> Check {
        self.reply = None;
        let end = self.broker.now.after_ms(ms);
        while self.advance(end)? {}
        Ok(())
    }

    pub(crate) fn request(
        &mut self,
        request: impl FnOnce(ReplyTo) -> Request,
    ) -> Result<Event, Violation> {
        self.reply = None;
        self.request_without_waiting(request);
        let end = self.broker.now.after_ms(REPLY_MS_MAX);
        while self.reply.is_none() && self.advance(end)? {}
        let reply = self.reply.take();
        reply.ok_or_else(|| stuck("a request gets no reply"))
    }

    /// Handles the broker's events, or else advances the clock. Returns `false` at `end`.
    fn advance(&mut self, end: Millis) -> Result<bool, Violation> {
        self.broker.run()?;
        if self.broker.events.is_empty() {
            let is_early = self.broker.now < end;
            self.broker.now = self.broker.next_time().min(end);
            return Ok(is_early);
        }
        for (_, event) in core::mem::take(&mut self.broker.events) {
            self.on_event(event);
        }
        Ok(true)
    }

    fn on_event(&mut self, mut event: Event) {
        if let Event::Queue(token, QueueEvent::Got(Ok(got))) = &mut event
            && let Some(batch) = got.batch.take()
        {
            self.on_delivery(*token, batch);
        }
        match event {
            Event::Queue(token, QueueEvent::Delivery(batch)) => self.on_delivery(token, batch),
            Event::Queue(_, QueueEvent::SubscriptionEnded(end)) => self.note(|| format!("{end:?}")),
            Event::Watch(token, WatchEvent::Started(_)) if token == self.token => {
                self.reply = Some(event)
            }
            Event::Queue(_, QueueEvent::Reasons(_) | QueueEvent::Placed(_))
            | Event::Watch(..)
            | Event::Blocked(_) => {}
            Event::Queue(token, _)
            | Event::Admin { token, .. }
            | Event::Kv { token, .. }
            | Event::StorageFailed { token }
            | Event::Unavailable { token, .. } => {
                if token == self.token {
                    self.reply = Some(event);
                }
            }
        }
    }

    /// Like a session, acknowledges the auto-ack deliveries that the engine has leased.
    fn on_delivery(&mut self, token: u32, batch: DeliveryBatch) {
        let drained = ConnRequest::Drained(batch.budget_bytes());
        self.submit(Request::Conn(self.conn, drained));
        let mut acks = SettleBatch::default();
        let leased = batch.items.iter().filter(|it| it.is_leased);
        acks.items.extend(leased.map(|it| SettleItem {
            queue: held_in(&batch),
            id: it.id,
            settlement: Settlement::Ack,
        }));
        if self.auto_acks.contains(&token) && !acks.items.is_empty() {
            let reply = ReplyTo {
                conn: self.conn,
                token: 0,
            };
            self.submit(Request::Queue(reply, QueueRequest::Settle(acks)));
        }
        self.deliveries.push((token, batch));
        if let Some(times) = &mut self.arrivals {
            times.push(self.broker.now);
        }
    }

    fn submit(&mut self, request: Request) {
        self.broker.submit(0, request);
    }
}

pub(crate) fn held_in(batch: &DeliveryBatch) -> SettleQueue {
    SettleQueue::Held {
        queue: batch.queue_id,
        holder: batch.holder(),
    }
}
