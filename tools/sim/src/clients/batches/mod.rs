//! The client of the batch workload. Its jobs have batches and costs. Like the client of the
//! settings workload, it sends the engine's requests.

mod producer;

use tanda_model::{
    ConnRequest, Content, DeliveryBatch, Event, LeaseMode, MessageId, QueueEvent, QueueRequest,
    Request, SettleBatch, SettleItem, SettleQueue, Settlement, SubscribeSpec,
};

use self::producer::{Call, Producer};
use super::Cx;
use super::settings::connection::Connection;
use crate::Canary;
use crate::clients::settings::requests::append;
use crate::failure::{Check, Violation};
use crate::faultless::held_in;
use crate::history::batches::{BatchHistory, QUEUES};
use crate::history::settings::tag_in;
use crate::host::Hosts;
use crate::invariants::batches;
use crate::invariants::recovers::stuck;
use crate::random::Random;

const IN_FLIGHT_MAX: usize = 8;

pub(crate) struct BatchClient {
    pub(crate) history: BatchHistory,
    pub(crate) phase: Phase,
    producer: Producer,
    random: Random,
    /// The host of `conn`, while that is open.
    host: Option<usize>,
    conn: Connection<Pending>,
    /// The unsettled deliveries, each with its tag.
    held: Vec<(u64, SettleQueue, MessageId)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    Faults,
    /// The client only completes its requests.
    Rest,
    /// The client closes every batch, and acknowledges every job.
    Drain,
}

#[derive(PartialEq, Eq)]
enum Pending {
    /// The producer's next call.
    Call,
    Settlement,
}

impl BatchClient {
    pub(crate) fn new(seed: u64, canary: Canary) -> Self {
        let (producer, history) = Producer::new(seed, canary);
        Self {
            history,
            phase: Phase::Faults,
            producer,
            random: Random::stream(seed, "batch client"),
            host: None,
            conn: Connection::new(),
            held: Vec::new(),
        }
    }

    /// Handles the connection's events, and sometimes sends requests. Returns `true` on progress.
    pub(crate) fn step(
        &mut self,
        hosts: &mut Hosts,
        host_count: usize,
        cx: &mut Cx<'_>,
    ) -> Result<bool, Violation> {
        let Some(index) = self.host else {
            let index = self.random.index(host_count);
            if let Some(conn) = hosts[index].connect_local() {
                (self.host, self.conn.id) = (Some(index), conn);
            }
            return Ok(true);
        };
        let host = &mut hosts[index];
        let mail = host.local_mail.get_mut(&self.conn.id.0);
        let is_cut = self.phase == Phase::Faults && self.random.one_in(4_000);
        let Some(mail) = mail.map(core::mem::take).filter(|_| !is_cut) else {
            self.disconnect(hosts, cx);
            return Ok(true);
        };
        let has_mail = !mail.is_empty();
        mail.into_iter().try_for_each(|it| self.on_event(it, cx))?;
        let may_act = host.accepts_local_requests() && self.conn.pending.len() < IN_FLIGHT_MAX;
        if may_act && (self.phase != Phase::Faults || self.random.one_in(12)) {
            self.act(cx);
        }
        let has_sent = !self.conn.outgoing.is_empty();
        host.channel.extend(self.conn.outgoing.drain(..));
        Ok(has_mail || has_sent)
    }

    pub(crate) fn disconnect(&mut self, hosts: &mut Hosts, cx: &Cx<'_>) {
        if let Some(index) = self.host.take() {
            hosts[index].disconnect_local(self.conn.id);
        }
        if self.is_calling() {
            self.producer.on_lost(&mut self.history, cx);
        }
        self.conn = Connection::new();
        self.held.clear();
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.conn.pending.is_empty() && self.producer.is_idle()
    }

    fn is_calling(&self) -> bool {
        self.conn.pending.values().any(|it| *it == Pending::Call)
    }

    fn act(&mut self, cx: &Cx<'_>) {
        match self.phase {
            _ if !self.producer.is_idle() => {}
            Phase::Faults if self.random.one_in(2) => self.producer.draw(&mut self.history, cx),
            Phase::Drain => self.producer.close_all(&mut self.history),
            Phase::Faults | Phase::Rest => {}
        }
        match self
            .producer
            .next(cx)
            .filter(|_| !self.is_calling())
            .cloned()
        {
            Some(Call::Publish(_, request)) => self.conn.send(Pending::Call, request),
            Some(Call::Create(request) | Call::Close(_, request) | Call::Cancel(_, request)) => {
                self.conn.administer(Pending::Call, request);
            }
            None => {}
        }
        if self.phase != Phase::Rest && !self.history.jobs.is_empty() {
            self.consume();
            self.settle();
        }
    }

    /// The credit is unlimited, so that only the throttle holds jobs back.
    fn consume(&mut self) {
        for queue in QUEUES {
            if !self.conn.subscriptions.contains_key(queue) {
                self.conn.consume(SubscribeSpec {
                    queue: queue.to_owned(),
                    credit: None,
                    lease: LeaseMode::Timed,
                    ..SubscribeSpec::default()
                });
            }
        }
    }

    fn settle(&mut self) {
        let is_draining = self.phase == Phase::Drain;
        let mut data = Vec::new();
        let (value, error) = (append(&mut data, "result"), append(&mut data, "error"));
        let mut batch = SettleBatch {
            data: data.into(),
            ..SettleBatch::default()
        };
        for (tag, queue, id) in self.held.drain(..) {
            let settlement = match self.random.below(10) {
                _ if is_draining => Settlement::Ack,
                // The lease expires, unless a cancellation ends it.
                0 => continue,
                1 => Settlement::Requeue,
                2 => Settlement::Abandon { error },
                3..7 => Settlement::Complete {
                    value,
                    is_missing: false,
                },
                _ => Settlement::Ack,
            };
            self.history.jobs.entry(tag).and_modify(|it| {
                it.is_acked |= settlement.without_value() == Settlement::Ack;
                it.is_settled |= settlement != Settlement::Requeue;
            });
            batch.items.push(SettleItem {
                queue,
                id,
                settlement,
            });
        }
        if !batch.items.is_empty() {
            self.conn
                .send(Pending::Settlement, QueueRequest::Settle(batch));
        }
    }

    fn on_event(&mut self, event: Event, cx: &mut Cx<'_>) -> Check {
        if let Event::Queue(_, QueueEvent::Delivery(batch)) = &event {
            return self.on_delivery(batch, cx);
        }
        match self.conn.on_reply(&event) {
            Some(Pending::Call) => self.producer.on_reply(event, &mut self.history, cx),
            Some(Pending::Settlement) | None => {}
        }
        Ok(())
    }

    fn on_delivery(&mut self, batch: &DeliveryBatch, cx: &mut Cx<'_>) -> Check {
        let drained = ConnRequest::Drained(batch.budget_bytes());
        self.conn
            .outgoing
            .push(Request::Conn(self.conn.id, drained));
        for item in &batch.items {
            let tag = tag_in(Content::new(item.form, batch.content(item)));
            let found = tag.and_then(|it| Some((it, self.history.jobs.get(&it)?)));
            let (tag, job) = found.ok_or_else(|| stuck(&format!("job {tag:?} is unknown")))?;
            let start = batch.leased_at;
            cx.trace
                .note(cx.now, || format!("  {tag} {job:?} is leased at {start:?}"));
            batches::on_lease(&self.history, start, job)?;
            self.history.leases.push((start, tag));
            self.held.push((tag, held_in(batch), item.id));
        }
        Ok(())
    }
}
