//! The client of the timing workload. Its one queue has cooldowns, a due header, debounce and
//! schedules. Like the client of the settings workload, it sends the engine's requests.

pub(crate) mod draw;
mod scheduler;

use std::collections::VecDeque;

use tanda_model::settings::Values;
use tanda_model::{
    ConnRequest, Content, DeliveryBatch, Event, LeaseMode, PublishResult, QueueEvent, QueueRequest,
    Request, SettleBatch, SettleError, SettleItem, SettleQueue, Settlement, Span, SubscribeSpec,
};

use self::scheduler::Call;
use super::Cx;
use super::settings::connection::{Connection, token_of};
use super::settings::requests::was_not_executed;
use crate::Situation;
use crate::failure::{Check, Violation};
use crate::history::settings::tag_in;
use crate::history::timing::{Lease, QUEUE, STALE_DELAY_MS, Settled, TimingHistory};
use crate::host::Hosts;
use crate::invariants::timing::{self, cooldowns, schedules};
use crate::random::Random;
use crate::settings::Operation;

const IN_FLIGHT_MAX: usize = 8;
const MESSAGES_MAX: usize = 150;
/// The publisher's clock follows the broker's only this far, so that no delay outlasts the run.
const CLOCK_ERROR_MS_MAX: u64 = 5_000;

pub(crate) struct TimingClient {
    pub(crate) history: TimingHistory,
    pub(crate) phase: Phase,
    random: Random,
    values: Values,
    /// How many of 16 actions are publishes. With fewer, the schedules find room more often.
    publishes: u64,
    /// The host of `conn`, while that is open.
    host: Option<usize>,
    conn: Connection<Pending>,
    held: VecDeque<(Lease, SettleQueue)>,
    /// The acknowledgements of the schedules' messages, which go with the next settlements.
    acks: Vec<SettleItem>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    Faults,
    /// The client acts only when the run tells it to.
    Stepwise,
    /// The client acknowledges everything.
    Drain,
}

enum Pending {
    Create,
    /// With the first tag.
    Publish(u64),
    /// With its key in the history.
    Settle(u64),
    Schedule(Call),
    Other,
}

impl TimingClient {
    pub(crate) fn new(seed: u64) -> Self {
        let mut random = Random::stream(seed, "timing client");
        let (history, values) = draw::queue(&mut random);
        Self {
            history,
            phase: Phase::Faults,
            publishes: random.between(1, 3),
            random,
            values,
            host: None,
            conn: Connection::new(),
            held: VecDeque::new(),
            acks: Vec::new(),
        }
    }

    /// Handles the connection's events, and sometimes sends a request. Returns `true` on progress.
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
        let mail = host
            .local_mail
            .get_mut(&self.conn.id.0)
            .map(core::mem::take);
        let Some(mail) = mail.filter(|_| self.phase != Phase::Faults || !self.random.one_in(4_000))
        else {
            self.disconnect(hosts, cx);
            return Ok(true);
        };
        let has_mail = !mail.is_empty();
        mail.into_iter().try_for_each(|it| self.on_event(it, cx))?;
        let may_act = host.accepts_local_requests() && self.conn.pending.len() < IN_FLIGHT_MAX;
        match self.phase {
            _ if !may_act => {}
            _ if self.history.created_at.is_none() && self.conn.pending.is_empty() => {
                let request = Operation::Define(self.values.clone()).request(QUEUE);
                self.conn.administer(Pending::Create, request);
            }
            Phase::Faults if self.history.created_at.is_some() && self.random.one_in(10) => {
                self.act(cx)
            }
            Phase::Drain => self.settle(usize::MAX, cx),
            Phase::Faults | Phase::Stepwise => {}
        }
        let has_sent = !self.conn.outgoing.is_empty();
        host.channel.extend(self.conn.outgoing.drain(..));
        Ok(has_mail || has_sent)
    }

    pub(crate) fn disconnect(&mut self, hosts: &mut Hosts, cx: &mut Cx<'_>) {
        if let Some(index) = self.host.take() {
            hosts[index].disconnect_local(self.conn.id);
        }
        for pending in core::mem::replace(&mut self.conn, Connection::new())
            .pending
            .into_values()
        {
            if let Pending::Schedule(call) = pending {
                call.on_lost(&mut self.history, cx);
            }
        }
        self.held.clear();
        self.acks.clear();
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.history.created_at.is_some() && self.conn.pending.is_empty()
    }

    fn act(&mut self, cx: &mut Cx<'_>) {
        let is_scheduling = self
            .conn
            .pending
            .values()
            .any(|it| matches!(it, Pending::Schedule(_)));
        match self.random.below(16) {
            draw if draw < self.publishes && self.history.messages.len() < MESSAGES_MAX => {
                self.publish(cx)
            }
            3..=6 => {
                let credit = u32::try_from(self.random.length(12)).ok();
                self.consume(credit);
            }
            7 if self.random.one_in(4) => self.unsubscribe(),
            8 if !is_scheduling => {
                let (call, request) = Call::draw(&mut self.random, &mut self.history, cx);
                self.conn.administer(Pending::Schedule(call), request);
            }
            _ => self.settle(4, cx),
        }
    }

    pub(crate) fn publish(&mut self, cx: &Cx<'_>) {
        let wall = cx
            .now
            .after_ms(cx.history.wall_errors.current_ms().min(CLOCK_ERROR_MS_MAX));
        let pending = Pending::Publish(self.history.messages.len() as u64);
        // Only a burst at the head of its group shows its due time in a listing.
        let groups = if self.phase == Phase::Faults { 2 } else { 1 };
        let batch = draw::publish(
            &mut self.random,
            &mut self.history,
            wall,
            groups,
            cx.history.leaders.exist,
        );
        self.conn.send(pending, QueueRequest::Publish(batch));
    }

    /// `None` is unlimited credit.
    pub(crate) fn consume(&mut self, credit: Option<u32>) {
        let (queue, lease) = (QUEUE.to_owned(), LeaseMode::Timed);
        self.conn.consume(SubscribeSpec {
            queue,
            credit,
            lease,
            ..SubscribeSpec::default()
        });
    }

    pub(crate) fn unsubscribe(&mut self) {
        self.conn.unsubscribe();
    }

    /// Settles the oldest deliveries.
    pub(crate) fn settle(&mut self, most: usize, cx: &mut Cx<'_>) {
        if !self.acks.is_empty() {
            let items = core::mem::take(&mut self.acks);
            let batch = SettleBatch {
                items,
                ..SettleBatch::default()
            };
            self.conn.send(Pending::Other, QueueRequest::Settle(batch));
        }
        for (lease, queue) in self.held.drain(..most.min(self.held.len())) {
            let settlement = match self.phase {
                Phase::Drain => Settlement::Ack,
                Phase::Faults | Phase::Stepwise => {
                    draw::settlement(&mut self.random, lease.message.key)
                }
            };
            let (tick, sent, id) = (cx.history.tick(), cx.now, lease.id);
            let settled = Settled {
                lease,
                settlement,
                sent,
                confirmed: None,
            };
            cx.trace
                .note(sent, || format!("  {QUEUE}: {settled:?} as {tick}"));
            self.history.settlements.insert(tick, settled);
            (self.history.messages.entry(lease.tag))
                .and_modify(|it| it.is_acked |= settlement == Settlement::Ack);
            // The first item ends the lease, so the second is always stale.
            let stale = Settlement::Postpone {
                error: Span::default(),
                delay_ms: STALE_DELAY_MS,
                cools_key: true,
            };
            let all = [settlement]
                .into_iter()
                .chain(self.random.one_in(8).then_some(stale));
            let items = all
                .map(|settlement| SettleItem {
                    queue,
                    id,
                    settlement,
                })
                .collect();
            let batch = SettleBatch {
                items,
                ..SettleBatch::default()
            };
            self.conn
                .send(Pending::Settle(tick), QueueRequest::Settle(batch));
        }
    }

    fn on_event(&mut self, event: Event, cx: &mut Cx<'_>) -> Check {
        if let Event::Queue(_, QueueEvent::Delivery(batch)) = &event {
            return self.on_delivery(batch, cx);
        }
        let Some(token) = token_of(&event) else {
            return Ok(());
        };
        let (history, tick) = (&mut self.history, cx.history.tick());
        match (self.conn.on_reply(&event), event) {
            (Some(Pending::Create), Event::Admin { reply, .. }) => {
                history.created_at = Operation::is_confirmed_by(&reply).then_some(tick);
            }
            (Some(Pending::Publish(first)), Event::Queue(_, QueueEvent::Published(results))) => {
                for ((tag, message), result) in history.messages.range_mut(first..).zip(results) {
                    cx.trace.note(cx.now, || {
                        format!("  {QUEUE}: {tag} {message:?} {result:?}")
                    });
                    if let PublishResult::Stored(id) = result {
                        (message.id, message.confirmed_at) = (Some(id), Some(tick));
                    }
                }
            }
            (Some(Pending::Settle(sent_at)), Event::Queue(_, QueueEvent::Settled(results))) => {
                cx.trace
                    .note(cx.now, || format!("  {QUEUE}: {sent_at} gets {results:?}"));
                results
                    .iter()
                    .skip(1)
                    .try_for_each(|it| cooldowns::on_stale_result(&cx.history.checks, *it))?;
                let is_done = results.first().is_some_and(Result::is_ok);
                // A node resends a settlement whose reply was lost, and the first may have ended
                // the lease. Only clients that name the queue are told that this is unknown.
                let is_unknown = cx.history.resends.contains(self.conn.id, token)
                    && matches!(results.first(), Some(Err(SettleError::MessageNotFound)));
                cx.history
                    .checks
                    .note(Situation::ResentSettlement, is_unknown);
                let settled = history.settlements.remove(&sent_at);
                let settled = settled.filter(|_| is_done || is_unknown);
                let confirmed = is_done.then_some(cx.now);
                history
                    .settlements
                    .extend(settled.map(|it| (sent_at, Settled { confirmed, ..it })));
            }
            (Some(Pending::Schedule(call)), Event::Admin { reply, .. }) => {
                return call.on_reply(&reply, history, cx);
            }
            (Some(Pending::Schedule(call)), event) if !was_not_executed(&event) => {
                call.on_lost(history, cx)
            }
            _ => {}
        }
        Ok(())
    }

    fn on_delivery(&mut self, batch: &DeliveryBatch, cx: &mut Cx<'_>) -> Check {
        let drained = ConnRequest::Drained(batch.budget_bytes());
        self.conn
            .outgoing
            .push(Request::Conn(self.conn.id, drained));
        let queue = SettleQueue::Held {
            queue: batch.queue_id,
            holder: batch.holder(),
        };
        let history = &mut self.history;
        for item in &batch.items {
            let (id, content) = (item.id, Content::new(item.form, batch.content(item)));
            let sent = tag_in(content).and_then(|tag| Some((tag, history.messages.get_mut(&tag)?)));
            let Some((tag, message)) = sent else {
                schedules::on_message(cx, history, id, content)?;
                let settlement = Settlement::Ack;
                self.acks.push(SettleItem {
                    queue,
                    id,
                    settlement,
                });
                continue;
            };
            message.id = Some(id);
            let (start, deliveries) = (batch.leased_at, item.deliveries);
            let lease = Lease {
                tag,
                id,
                message: *message,
                start,
                deliveries,
            };
            cx.trace.note(cx.now, || format!("  {QUEUE}: {lease:?}"));
            timing::on_lease(cx.history, history, &lease)?;
            history.leases.push(lease);
            self.held.push_back((lease, queue));
        }
        Ok(())
    }
}
