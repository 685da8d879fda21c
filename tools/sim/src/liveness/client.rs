//! A connection that publishes to one queue and consumes from it.

use tanda_model::{
    ConnId, Event, Form, LeaseMode, Millis, PublishBatch, PublishItem, PublishResult,
    PublishTarget, QueueEvent, QueueRequest, ReplyTo, Request, SettleBatch, SettleItem, Settlement,
    SubId, SubRequest, SubscribeSpec,
};

use crate::clients::settings::requests::{append, encode_fila, span};
use crate::faultless::held_in;
use crate::host::Hosts;

/// More than one TCP segment holds.
const PAYLOAD: &[u8] = &[b'x'; 1_500];
const INTERVAL_MS: u64 = 1_500;

#[derive(Debug)]
pub(super) struct LivenessClient {
    pub(super) queue: String,
    pub(super) confirmed_at: Millis,
    pub(super) delivered_at: Millis,
    host: usize,
    conn: ConnId,
    act_at: Millis,
    token: u32,
    /// The tokens of the unanswered publish and of the subscription.
    publish: Option<u32>,
    subscription: Option<u32>,
}

impl LivenessClient {
    pub(super) fn connect(hosts: &mut Hosts, host: usize, queue: &str) -> Option<Self> {
        Some(Self {
            queue: queue.to_owned(),
            confirmed_at: Millis(0),
            delivered_at: Millis(0),
            host,
            conn: hosts[host].connect_local()?,
            act_at: Millis(0),
            token: 0,
            publish: None,
            subscription: None,
        })
    }

    pub(super) fn disconnect(self, hosts: &mut Hosts) {
        hosts[self.host].disconnect_local(self.conn);
    }

    pub(super) fn step(&mut self, hosts: &mut Hosts, time: Millis) {
        let host = &mut hosts[self.host];
        let mail = host.local_mail.get_mut(&self.conn.0).map(core::mem::take);
        for event in mail.unwrap_or_default() {
            host.channel.extend(self.on_event(event, time));
        }
        if time < self.act_at {
            return;
        }
        self.act_at = time.after_ms(INTERVAL_MS);
        if self.subscription.is_none() {
            host.channel.push_back(self.subscribe());
        }
        if self.publish.is_none() {
            host.channel.push_back(self.publish());
        }
    }

    /// Returns the acknowledgement of a delivery.
    fn on_event(&mut self, event: Event, time: Millis) -> Option<Request> {
        match event {
            Event::Queue(_, QueueEvent::Delivery(batch)) => {
                self.delivered_at = time;
                let mut acks = SettleBatch::default();
                acks.items.extend(batch.items.iter().map(|it| SettleItem {
                    queue: held_in(&batch),
                    id: it.id,
                    settlement: Settlement::Ack,
                }));
                return Some(Request::Queue(self.reply(), QueueRequest::Settle(acks)));
            }
            Event::Queue(_, QueueEvent::Published(results)) => {
                self.publish = None;
                if matches!(results[..], [PublishResult::Stored(_)]) {
                    self.confirmed_at = time;
                }
            }
            Event::Queue(
                _,
                QueueEvent::Subscribed(..) | QueueEvent::Placed(_) | QueueEvent::Reasons(_),
            )
            | Event::Admin { .. }
            | Event::Kv { .. }
            | Event::Watch(..)
            | Event::Blocked(_) => {}
            Event::Queue(token, _)
            | Event::Unavailable { token, .. }
            | Event::StorageFailed { token } => {
                self.publish.take_if(|it| *it == token);
                self.subscription.take_if(|it| *it == token);
            }
        }
        None
    }

    fn subscribe(&mut self) -> Request {
        let ReplyTo { conn, token } = self.reply();
        self.subscription = Some(token);
        let spec = SubscribeSpec {
            queue: self.queue.clone(),
            lease: LeaseMode::Connection,
            ..SubscribeSpec::default()
        };
        Request::Sub(SubId { conn, token }, SubRequest::Subscribe(spec))
    }

    fn publish(&mut self) -> Request {
        let mut data = Vec::new();
        encode_fila(&mut data, &[], PAYLOAD);
        let item = PublishItem {
            form: Form::Fila,
            content: span(0..data.len()),
            target: PublishTarget::Name(append(&mut data, &self.queue)),
            ..PublishItem::default()
        };
        let batch = PublishBatch {
            items: vec![item],
            data: data.into(),
            ..PublishBatch::default()
        };
        let reply = self.reply();
        self.publish = Some(reply.token);
        Request::Queue(reply, QueueRequest::Publish(batch))
    }

    const fn reply(&mut self) -> ReplyTo {
        self.token += 1;
        ReplyTo {
            conn: self.conn,
            token: self.token,
        }
    }
}
