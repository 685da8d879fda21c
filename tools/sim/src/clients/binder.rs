//! A client that binds or unbinds a queue through one node, and then publishes through all.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{
    AdminReply, AdminRequest, BindingSpec, ConnId, DeclareQueue, Destination, Event, Form,
    PublishBatch, PublishItem, PublishTarget, QueueEvent, QueueRequest, ReplyTo, Request, VhostId,
};

use super::settings::requests::{encode_amqp, span};
use crate::coverage::CheckCounter;
use crate::failure::Check;
use crate::host::Hosts;
use crate::invariants::bindings_apply;
use crate::random::Random;
use crate::settings::EXCHANGE;
use crate::{Canary, Options};

const CHANGES_MAX: u32 = 60;
/// The client gives up on its unanswered requests in one of this many steps.
const PATIENCE: u64 = 400;

pub(crate) struct Binder {
    pub(crate) queue: String,
    /// Some node has routed a publish itself.
    pub(crate) has_local_routes: bool,
    random: Random,
    conns: BTreeMap<usize, ConnId>,
    /// Counts the changes. The requests of a change have its number as their token.
    change: u32,
    /// A change without a reply may apply at any time, so the client then takes a new key.
    key: u64,
    is_declared: bool,
    /// Whether the key is bound; `None` while a change is unconfirmed.
    is_bound: Option<bool>,
    /// The hosts that have yet to reply.
    awaited: BTreeSet<usize>,
}

impl Binder {
    /// Half of the seeds have this client.
    pub(crate) fn draw(seed: u64, options: &Options) -> Option<Self> {
        let mut random = Random::stream(seed, "binder");
        let is_allowed =
            options.draws_settings && matches!(options.canary, Canary::None | Canary::EarlyUnbinds);
        (is_allowed && random.one_in(2)).then(|| Self {
            queue: "rebound".to_owned(),
            has_local_routes: false,
            random,
            conns: BTreeMap::new(),
            change: 0,
            key: 0,
            is_declared: false,
            is_bound: None,
            awaited: BTreeSet::new(),
        })
    }

    pub(crate) fn step(
        &mut self,
        hosts: &mut Hosts,
        host_count: usize,
        checks: &CheckCounter,
    ) -> Check {
        for index in 0..host_count {
            let host = &mut hosts[index];
            self.has_local_routes |= host
                .member_mut()
                .is_some_and(|it| it.probe().routed_messages > 0);
            let mail = self
                .conns
                .get(&index)
                .and_then(|it| host.local_mail.get_mut(&it.0));
            let Some(mail) = mail.map(core::mem::take) else {
                self.awaited.remove(&index);
                self.conns.remove(&index);
                self.conns
                    .extend(host.connect_local().map(|conn| (index, conn)));
                continue;
            };
            mail.into_iter()
                .try_for_each(|it| self.on_event(hosts, index, it, checks))?;
        }
        let chance = if self.awaited.is_empty() {
            16
        } else {
            PATIENCE
        };
        if self.change < CHANGES_MAX && self.random.one_in(chance) {
            let index = self.random.index(host_count);
            if self.is_bound.is_some() && self.awaited.is_empty() && self.random.one_in(3) {
                self.publish(hosts);
            } else {
                self.change(hosts, index);
            }
        }
        Ok(())
    }

    pub(crate) fn disconnect(&mut self, hosts: &mut Hosts) {
        for (index, conn) in core::mem::take(&mut self.conns) {
            hosts[index].disconnect_local(conn);
        }
    }

    fn on_event(
        &mut self,
        hosts: &mut Hosts,
        index: usize,
        event: Event,
        checks: &CheckCounter,
    ) -> Check {
        let (token, reply, result) = match event {
            Event::Admin { token, reply } => (token, Some(*reply), None),
            Event::Queue(token, QueueEvent::Published(all)) => (token, None, all.first().copied()),
            Event::Unavailable { token, .. } | Event::StorageFailed { token } => {
                (token, None, None)
            }
            Event::Queue(..) | Event::Kv { .. } | Event::Watch(..) | Event::Blocked(_) => {
                return Ok(());
            }
        };
        if token != self.change {
            return Ok(());
        }
        self.awaited.remove(&index);
        if let Some(is_bound) = self.is_bound {
            return bindings_apply::on_published(checks, self.key, is_bound, result);
        }
        self.is_declared |= matches!(reply, Some(AdminReply::QueueDeclared(Ok(_))));
        if let Some(AdminReply::Bound(Ok(())) | AdminReply::Unbound(Ok(()))) = reply {
            self.is_bound = Some(matches!(reply, Some(AdminReply::Bound(_))));
            self.publish(hosts);
        }
        Ok(())
    }

    fn change(&mut self, hosts: &mut Hosts, index: usize) {
        let Some(conn) = self.conn_to(hosts, index) else {
            return;
        };
        let unbinds = self.is_bound.take() == Some(true);
        self.key += u64::from(!unbinds);
        self.change += 1;
        let name = self.queue.clone();
        let request = if self.is_declared {
            let spec = Box::new(BindingSpec {
                vhost: VhostId::DEFAULT,
                source: EXCHANGE.to_owned(),
                destination: Destination::Queue(name),
                key: self.key.to_string(),
                args: bytes::Bytes::new(),
            });
            if unbinds {
                AdminRequest::Unbind(spec)
            } else {
                AdminRequest::Bind(spec)
            }
        } else {
            AdminRequest::DeclareQueue(Box::new(DeclareQueue {
                name,
                durable: true,
                ..DeclareQueue::default()
            }))
        };
        let reply = ReplyTo {
            conn,
            token: self.change,
        };
        hosts[index]
            .channel
            .push_back(Request::Admin { reply, request });
        self.awaited = [index].into();
    }

    fn publish(&mut self, hosts: &mut Hosts) {
        let mut data = Vec::new();
        encode_amqp(&mut data, [EXCHANGE, &self.key.to_string()], &[], &[]);
        let item = PublishItem {
            target: PublishTarget::Route,
            form: Form::Amqp,
            content: span(0..data.len()),
            ..PublishItem::default()
        };
        let batch = PublishBatch {
            items: vec![item],
            data: data.into(),
            ..PublishBatch::default()
        };
        for index in 0..hosts.len() {
            if let Some(conn) = self.conn_to(hosts, index) {
                let reply = ReplyTo {
                    conn,
                    token: self.change,
                };
                hosts[index]
                    .channel
                    .push_back(Request::Queue(reply, QueueRequest::Publish(batch.clone())));
                self.awaited.insert(index);
            }
        }
    }

    fn conn_to(&self, hosts: &Hosts, index: usize) -> Option<ConnId> {
        let (host, conn) = (&hosts[index], *self.conns.get(&index)?);
        (host.accepts_local_requests() && host.local_mail.contains_key(&conn.0)).then_some(conn)
    }
}
