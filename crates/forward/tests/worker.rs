//! A random client, and the ledger of what all clients have seen.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{
    ConnRequest, DeliveryBatch, Event, Held, KvReply, MessageId, Outcome, PoolChange,
    PublishResult, QueueEvent, Request, SettleItem, Settlement, SubRequest, SubscribeSpec, Take,
};

use crate::cluster::{Client, Cluster};
use crate::requests::{batch_of, consumer, describe, held, message, payload, pop, push};

pub(crate) const PREFETCH: u32 = 3;

/// What the faults of a run still guarantee.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Faults {
    /// No outcome is unknown, and only a requeue causes a redelivery.
    Handovers,
    /// A message that a client holds is not delivered to another.
    WithinGrace,
    Any,
}

#[derive(Debug, Default)]
pub(crate) struct Ledger {
    pub(crate) confirmed: BTreeSet<String>,
    pub(crate) not_executed: BTreeSet<String>,
    /// The ID of each message that was delivered, and nil for each list item that was popped.
    pub(crate) received: BTreeMap<String, MessageId>,
    /// The messages that a client has received and not settled.
    held: BTreeSet<MessageId>,
    acked: BTreeSet<MessageId>,
    pub(crate) unknown: usize,
    names: u64,
}

#[derive(Debug)]
enum Asked {
    Write(String),
    Subscribe,
    Other,
}

#[derive(Debug)]
pub(crate) struct Worker {
    client: Client,
    faults: Faults,
    /// The pool limits the deliveries instead of the subscription's credit.
    has_pool: bool,
    subscription: Option<u32>,
    /// Each delivery with the token of its subscription; `None` for a get.
    holds: Vec<(SettleItem, Option<u32>)>,
    pending: BTreeMap<u32, Asked>,
    last_token: u32,
    last_id: MessageId,
}

impl Worker {
    pub(crate) fn new(it: &mut Cluster, node: usize, faults: Faults) -> Self {
        let (client, has_pool) = (it.connect(node), it.dice.below(2) == 0);
        let (limit, left) = (PREFETCH, PREFETCH.into());
        let set = ConnRequest::Pool(1, PoolChange::Set { limit, left });
        it.send(client, Request::Conn(client.conn, set));
        Self {
            client,
            faults,
            has_pool,
            subscription: None,
            holds: Vec::new(),
            pending: BTreeMap::new(),
            last_token: 0,
            last_id: MessageId::NIL,
        }
    }

    pub(crate) fn act(&mut self, it: &mut Cluster, ledger: &mut Ledger) {
        let c = self.client;
        ledger.names += 1;
        let name = ledger.names.to_string();
        match it.dice.below(40) {
            0..4 => {
                let token = self.ask(Asked::Write(name.clone()));
                it.send(c, c.publish(token, message("", "q", &name)));
            }
            4 => it.send(c, c.kv(self.ask(Asked::Write(name.clone())), push(&name))),
            5 => it.send(c, c.kv(self.ask(Asked::Other), pop(300))),
            6 => it.send(c, c.fetch(self.ask(Asked::Other), "q", Take::default())),
            7 => self.subscribe(it),
            8 if it.dice.below(4) == 0 => {
                if let Some(token) = self.subscription.take() {
                    it.send(
                        c,
                        Request::Sub(c.sub(token), SubRequest::Unsubscribe(Held::Keep)),
                    );
                }
            }
            9..16 if !self.holds.is_empty() => {
                let how = [Settlement::Ack, Settlement::Requeue, Settlement::Release];
                let how = how[it.dice.below(5).saturating_sub(2)];
                let at = it.dice.below(self.holds.len());
                self.settle(it, ledger, at, how);
            }
            _ => {}
        }
    }

    pub(crate) fn subscribe(&mut self, it: &mut Cluster) {
        if self.subscription.is_none() {
            let token = self.ask(Asked::Subscribe);
            let spec = SubscribeSpec {
                pool: self.has_pool.then_some(1),
                ..consumer("q", (!self.has_pool).then_some(PREFETCH))
            };
            it.send(self.client, self.client.subscribe(token, spec));
            self.subscription = Some(token);
        }
    }

    pub(crate) fn ack_all(&mut self, it: &mut Cluster, ledger: &mut Ledger) {
        while !self.holds.is_empty() {
            self.settle(it, ledger, 0, Settlement::Ack);
        }
    }

    pub(crate) fn pop(&mut self, it: &mut Cluster) {
        it.send(self.client, self.client.kv(self.ask(Asked::Other), pop(0)));
    }

    fn settle(&mut self, it: &mut Cluster, ledger: &mut Ledger, at: usize, how: Settlement) {
        let (c, (mut item, from)) = (self.client, self.holds.swap_remove(at));
        item.settlement = how;
        ledger.held.remove(&item.id);
        ledger
            .acked
            .extend((how == Settlement::Ack).then_some(item.id));
        it.send(c, c.settle(self.ask(Asked::Other), vec![item]));
        match from {
            Some(_) if self.has_pool => {
                it.send(
                    c,
                    Request::Conn(c.conn, ConnRequest::Pool(1, PoolChange::Add(1))),
                );
            }
            Some(token) => it.send(c, Request::Sub(c.sub(token), SubRequest::Grant(1))),
            None => {}
        }
    }

    fn ask(&mut self, asked: Asked) -> u32 {
        self.last_token += 1;
        self.pending.insert(self.last_token, asked);
        self.last_token
    }

    pub(crate) fn read(&mut self, it: &mut Cluster, ledger: &mut Ledger) {
        for event in it.take_events(self.client) {
            let (Event::Queue(token, _)
            | Event::Kv { token, .. }
            | Event::Unavailable { token, .. }) = event
            else {
                panic!("{event:?}");
            };
            let is_delivery = matches!(event, Event::Queue(_, QueueEvent::Delivery(_)));
            if let Some(batch) = batch_of(&event) {
                self.on_messages(ledger, batch, is_delivery.then_some(token));
                let drained = ConnRequest::Drained(batch.budget_bytes());
                it.send(self.client, Request::Conn(self.client.conn, drained));
            }
            if !is_delivery {
                let asked = self.pending.remove(&token);
                let asked = asked.unwrap_or_else(|| panic!("nothing awaits {event:?}"));
                self.on_reply(ledger, (token, asked), &event);
            }
        }
    }

    fn on_messages(&mut self, ledger: &mut Ledger, batch: &DeliveryBatch, from: Option<u32>) {
        for item in &batch.items {
            let name = payload(batch, item);
            let first = *ledger.received.entry(name.clone()).or_insert(item.id);
            assert_eq!(first, item.id, "{name} was published twice");
            let is_free = ledger.held.insert(item.id);
            assert!(
                is_free || self.faults == Faults::Any,
                "{name} has two holders"
            );
            let is_acked = ledger.acked.contains(&item.id);
            assert!(
                !is_acked || self.faults == Faults::Any,
                "{name} was acknowledged"
            );
            self.holds.push((held(batch, item, Settlement::Ack), from));
        }
        assert!(self.unacked() <= PREFETCH as usize, "{self:?}");
    }

    fn on_reply(&mut self, ledger: &mut Ledger, (token, asked): (u32, Asked), event: &Event) {
        match (asked, event) {
            (asked, Event::Unavailable { outcome, .. }) => {
                assert_ne!(self.faults, Faults::Handovers, "{asked:?}: {outcome:?}");
                ledger.unknown += usize::from(*outcome == Outcome::Unknown);
                self.subscription.take_if(|it| *it == token);
                if let (Asked::Write(name), Outcome::NotExecuted) = (asked, outcome) {
                    ledger.not_executed.insert(name);
                }
            }
            (Asked::Write(name), Event::Queue(_, QueueEvent::Published(results))) => {
                let PublishResult::Stored(id) = results[0] else {
                    panic!("{results:?}");
                };
                assert!(
                    core::mem::replace(&mut self.last_id, id) < id,
                    "out of order"
                );
                ledger.confirmed.insert(name);
            }
            // A pop with an unknown outcome may have taken the item.
            (Asked::Write(name), _) if self.faults == Faults::Handovers => {
                ledger.confirmed.insert(name);
            }
            (Asked::Subscribe, _) => assert_eq!(describe(event), "subscribed"),
            (
                _,
                Event::Kv {
                    result: Ok(KvReply::Taken { .. }),
                    ..
                },
            ) => {
                let earlier = ledger.received.insert(describe(event), MessageId::NIL);
                assert_eq!(earlier, None, "{event:?} was popped twice");
            }
            (_, Event::Queue(_, QueueEvent::Settled(results))) => {
                assert!(results[0].is_ok() || self.faults > Faults::Handovers);
            }
            _ => {}
        }
    }

    /// The deliveries that count against the prefetch limit.
    pub(crate) fn unacked(&self) -> usize {
        let counts =
            |from: &Option<u32>| from.is_some() && (self.has_pool || *from == self.subscription);
        self.holds.iter().filter(|it| counts(&it.1)).count()
    }

    pub(crate) fn is_answered(&self) -> bool {
        self.pending.is_empty()
    }
}
