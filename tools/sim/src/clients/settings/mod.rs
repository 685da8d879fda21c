//! A client that creates a family of queues, and changes their settings and job controls while it
//! publishes, consumes and redrives. It sends the engine's requests, because no one protocol has
//! all of them.

pub(super) mod connection;
pub(crate) mod operator;
pub(crate) mod requests;
mod worker;

use std::collections::VecDeque;

use tanda_model::SubscriptionEnd::AckTimedOut;
use tanda_model::manage::browse::OpenRedrive;
use tanda_model::manage::settings::ShowSettings;
use tanda_model::settings::{Changes, Setting};
use tanda_model::{
    AdminCall, AdminReply, ConnRequest, DeliveryBatch, Event, PublishResult, QueueEvent,
    QueueRequest, Request, Settlement, VhostId,
};

use self::connection::{Connection, Pending};
use self::operator::{JobOperator, Step, Target};
use self::worker::Worker;
use super::Cx;
use crate::coverage::Skippable;
use crate::failure::{Check, Violation, ensure};
use crate::history::settings::{FamilyHistory, Unsettled, Write, WriteState};
use crate::host::Hosts;
use crate::invariants::{protocol, settings_last};
use crate::random::Random;
use crate::settings::{Family, Listing, Operation};

const IN_FLIGHT_MAX: usize = 4;
const MESSAGES_MAX: u64 = 200;

pub(crate) struct SettingsClient {
    pub(crate) history: FamilyHistory,
    random: Random,
    /// The client avoids settings that discard messages, so that every loss is a violation.
    is_lossless: bool,
    phase: Phase,
    operator: JobOperator,
    /// Operations that the client repeats until they are confirmed, before it sends anything else.
    required: VecDeque<(String, Operation)>,
    /// The host of `conn`, while that is open.
    host: Option<usize>,
    conn: Connection<Pending>,
    worker: Worker,
    next_tag: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Faults,
    /// The consumers have unlimited credit, and the client acts only when the run tells it to.
    Stepwise,
    Drain,
}

impl SettingsClient {
    pub(crate) fn new(seed: u64, source: &str) -> Self {
        let mut random = Random::stream(seed, source);
        let is_lossless = random.percent(70);
        let operator = JobOperator::new(random.draw());
        let (family, required) = loop {
            let (family, operations) = Family::draw(&mut random, source, 4);
            let trial = FamilyHistory::after(family, operations.clone());
            if !is_lossless || !trial.may_discard(0) {
                break (trial.family, operations.into());
            }
        };
        Self {
            history: FamilyHistory::new(family),
            random,
            is_lossless,
            phase: Phase::Faults,
            operator,
            required,
            host: None,
            conn: Connection::new(),
            worker: Worker::default(),
            next_tag: 0,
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
        let Some(mail) = mail.filter(|_| self.phase != Phase::Faults || !self.random.one_in(2_000))
        else {
            self.disconnect(hosts, cx);
            return Ok(true);
        };
        let has_mail = !mail.is_empty();
        for event in mail {
            self.on_event(event, cx)?;
            self.history.jobs.ticks.insert(cx.now, cx.history.ticks);
        }
        if host.accepts_local_requests() && self.conn.pending.len() < IN_FLIGHT_MAX {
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
        if self.is_writing() {
            self.history.on_write_lost(cx.history.leaders.exist);
        }
        self.conn.pending.clear();
        self.conn.subscriptions.clear();
        self.worker = Worker::default();
        self.history.keep_durable_leases(cx.history.leaders.exist);
    }

    pub(crate) const fn begin_stepwise(&mut self) {
        self.phase = Phase::Stepwise;
    }

    /// Returns `true` if a pause or a delay had to be ended.
    pub(crate) fn unblock(&mut self, listing: &Listing, cx: &mut Cx<'_>) -> bool {
        let steps = operator::unblock(listing);
        let is_blocked = !steps.is_empty();
        steps.into_iter().for_each(|it| self.operate(Some(it), cx));
        is_blocked
    }

    /// Removes the settings that can hold messages back for good, and then acknowledges everything.
    pub(crate) fn begin_drain(&mut self) {
        self.phase = Phase::Drain;
        self.history.forget_discardable();
        let family = &self.history.family;
        for name in family.queues() {
            let settings: &[_] = match *name == family.source {
                true => &[Setting::OnEnqueue],
                false => &[Setting::MaxLength, Setting::MaxLengthBytes],
            };
            let reset = Operation::Update(Changes(settings.iter().map(|it| (*it, None)).collect()));
            self.required
                .extend([Operation::clear_policy(), reset].map(|it| (name.clone(), it)));
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.required.is_empty() && self.conn.pending.is_empty()
    }

    fn is_writing(&self) -> bool {
        self.conn.pending.values().any(|it| *it == Pending::Write)
    }

    fn act(&mut self, cx: &mut Cx<'_>) {
        if let Some(next) = self.required.front() {
            if !self.is_writing() {
                self.write(next.clone(), cx);
            }
        } else if self.phase != Phase::Faults {
            let missing = self
                .history
                .family
                .queues()
                .find(|it| !self.conn.subscriptions.contains_key(*it));
            match missing.cloned() {
                Some(queue) => self.consume(queue),
                None if self.phase == Phase::Drain => self.settle(usize::MAX, cx),
                None => {}
            }
        } else if self.random.one_in(12) {
            self.act_once(cx);
        }
    }

    pub(crate) fn act_once(&mut self, cx: &mut Cx<'_>) {
        let (random, family, vhost) = (&mut self.random, &self.history.family, VhostId::DEFAULT);
        let target = family.pick_target(random).clone();
        let name = if random.one_in(4) {
            target.clone()
        } else {
            family.source.clone()
        };
        match random.below(24) {
            0..=2 if self.next_tag < MESSAGES_MAX => self.publish(cx),
            0..=5 if self.phase == Phase::Stepwise => self.publish(cx),
            3..=5 => self.consume(name),
            6 | 7 if !self.is_writing() => {
                let operation = self.history.family.draw_change(&mut self.random, &name);
                self.write((name, operation), cx);
            }
            8 => {
                let pending = Pending::Show(name.clone(), cx.history.tick());
                self.conn
                    .administer(pending, ShowSettings { vhost, name }.into_request());
            }
            9 => {
                let request = requests::redrive(&mut self.random, target);
                self.conn.administer(Pending::Other, request);
            }
            10 => {
                let get = requests::get(&mut self.random, name);
                self.conn.send(Pending::Other, QueueRequest::Get(get));
            }
            11..=18 => {
                let step = self.operator.draw(name);
                self.operate(step, cx);
            }
            _ => {
                let count = self.random.length(32);
                self.settle(count, cx);
            }
        }
    }

    fn consume(&mut self, queue: String) {
        let credit = u32::try_from(self.random.length(10)).ok();
        let credit = credit.filter(|_| self.phase == Phase::Faults);
        self.conn
            .consume(requests::subscription(&mut self.random, queue, credit));
    }

    fn operate(&mut self, step: Option<Step>, cx: &mut Cx<'_>) {
        if let Some((pending, request)) = step.map(|it| it.record(&mut self.history.jobs, cx)) {
            self.conn.administer(pending, request);
        }
    }

    fn write(&mut self, (queue, operation): (String, Operation), cx: &mut Cx<'_>) {
        let (request, state) = (operation.request(&queue), WriteState::Unconfirmed);
        let history = &mut self.history;
        history.writes.push(Write {
            queue,
            operation,
            state,
        });
        if self.is_lossless
            && self.required.is_empty()
            && history.created_at.is_some_and(|at| history.may_discard(at))
        {
            history.writes.pop();
            return;
        }
        cx.trace.note(cx.now, || {
            format!("  c{} sends {:?}", self.conn.id.0, history.writes.last())
        });
        self.conn.administer(Pending::Write, request);
    }

    fn publish(&mut self, cx: &mut Cx<'_>) {
        let tags = self.next_tag..self.next_tag + self.random.length(12) as u64;
        self.next_tag = tags.end;
        let message = Unsettled {
            sent_at: cx.history.tick(),
            confirmed_at: None,
        };
        self.history
            .unsettled
            .extend(tags.clone().map(|it| (it, message)));
        let batch = requests::publish(&mut self.random, &mut self.history, tags.clone(), cx.now);
        self.conn
            .send(Pending::Publish(tags), QueueRequest::Publish(batch));
    }

    fn settle(&mut self, most: usize, cx: &mut Cx<'_>) {
        self.worker
            .settle(most, &mut self.history, &mut self.conn, cx);
    }

    fn on_event(&mut self, event: Event, cx: &mut Cx<'_>) -> Check {
        match event {
            Event::Admin { token, reply } => return self.on_reply(token, *reply, cx),
            Event::Queue(token, QueueEvent::Delivery(batch)) => {
                return self.on_delivery(token, &batch, cx);
            }
            Event::Queue(token, QueueEvent::Got(got)) => {
                self.conn.pending.remove(&token);
                if let Some(batch) = got.ok().and_then(|it| it.batch) {
                    return self.on_delivery(token, &batch, cx);
                }
            }
            Event::Queue(token, QueueEvent::Settled(_)) => {
                if let Some(Pending::Call(tick)) = self.conn.pending.remove(&token)
                    && let Some(call) = self.history.jobs.calls.get_mut(&tick)
                {
                    call.confirmed_at = Some(cx.history.tick());
                }
            }
            Event::Queue(token, QueueEvent::Published(results)) => {
                self.on_published(token, &results, cx)
            }
            Event::Queue(
                token,
                QueueEvent::SubscribeFailed(_) | QueueEvent::SubscriptionEnded(_),
            )
            | Event::StorageFailed { token }
            | Event::Unavailable { token, .. } => {
                // The timeout of one delivery ends all leases of its consumer.
                if let Event::Queue(_, QueueEvent::SubscriptionEnded(AckTimedOut { .. })) = event {
                    let ended = self.worker.consumers.remove(&token);
                    let leases = &mut self.history.jobs.leases;
                    leases.retain(|it| Some(it.consumer) != ended);
                }
                self.conn.subscriptions.retain(|_, it| *it != token);
                let is_refused = requests::was_not_executed(&event);
                match self.conn.pending.remove(&token) {
                    Some(Pending::Write) if is_refused => _ = self.history.writes.pop(),
                    Some(Pending::Write) => self.history.on_write_lost(cx.history.leaders.exist),
                    Some(Pending::Call(tick)) if is_refused => {
                        _ = self.history.jobs.calls.remove(&tick)
                    }
                    _ => {}
                }
            }
            Event::Queue(..) | Event::Kv { .. } | Event::Watch(..) | Event::Blocked(_) => {}
        }
        Ok(())
    }

    fn on_published(&mut self, token: u32, results: &[PublishResult], cx: &mut Cx<'_>) {
        let Some(Pending::Publish(tags)) = self.conn.pending.remove(&token) else {
            return;
        };
        for (tag, result) in tags.zip(results) {
            cx.trace.note(cx.now, || {
                format!("  {}: {tag} {result:?}", self.history.family.source)
            });
            if let (Some(message), &PublishResult::Stored(id)) =
                (self.history.unsettled.get_mut(&tag), result)
            {
                message.confirmed_at = Some(cx.history.tick());
                let published = self.history.jobs.published.entry(tag);
                published.and_modify(|it| it.id = Some(id));
                let queue = self.history.family.source.clone();
                self.operator.known.push(Target { queue, id, tag });
            }
        }
    }

    fn on_delivery(&mut self, token: u32, batch: &DeliveryBatch, cx: &Cx<'_>) -> Check {
        self.worker.consumers.insert(token, batch.consumer);
        let drained = ConnRequest::Drained(batch.budget_bytes());
        self.conn
            .outgoing
            .push(Request::Conn(self.conn.id, drained));
        let is_source = *batch.queue == self.history.family.source;
        let choose = || match self.phase == Phase::Drain {
            true => Settlement::Ack,
            false => requests::settlement(&mut self.random, is_source),
        };
        let targets = self
            .worker
            .on_delivery(&mut self.history, batch, choose, cx)?;
        self.operator.known.extend(targets);
        Ok(())
    }

    fn on_reply(&mut self, token: u32, reply: AdminReply, cx: &mut Cx<'_>) -> Check {
        match self.conn.pending.remove(&token) {
            Some(Pending::Write) => self.on_written(&reply, cx),
            Some(Pending::Call(tick)) => {
                operator::on_reply(&mut self.history.jobs, tick, reply, cx)
            }
            Some(Pending::Prepare(queue)) => {
                let step = self.operator.on_prepared(queue, reply);
                self.operate(step, cx);
                Ok(())
            }
            Some(Pending::Show(queue, since)) => {
                let report = settings_last::report_in(&queue, reply)?;
                settings_last::of_policy(&self.history, &queue, since, &report)?;
                settings_last::on_report(&self.history, &cx.history.checks, &queue, since, &report)
            }
            Some(Pending::Other | Pending::Publish(_)) | None => {
                if let Some(Ok(from)) = OpenRedrive::from_reply(reply) {
                    let step = requests::redrive_step(&mut self.random, &self.history.family, from);
                    self.conn.administer(Pending::Other, step);
                }
                Ok(())
            }
        }
    }

    fn on_written(&mut self, reply: &AdminReply, cx: &mut Cx<'_>) -> Check {
        let (tick, history) = (cx.history.tick(), &mut self.history);
        let write = history.writes.pop();
        if cx.history.checks.skips(
            Skippable::SETTINGS_ACCEPTED,
            !Operation::is_confirmed_by(reply),
        ) {
            // A policy may override the value.
            let is_invalid = requests::is_invalid(reply);
            let has_policy = history
                .writes
                .iter()
                .any(|it| matches!(it.operation, Operation::Policy(..)));
            return ensure(
                requests::is_full(reply) || is_invalid && has_policy && self.required.is_empty(),
                protocol::NAME,
                || format!("{write:?} was answered with {reply:?}"),
            );
        }
        let state = WriteState::Confirmed(tick);
        history.writes.extend(write.map(|it| Write { state, ..it }));
        self.required.pop_front();
        if self.required.is_empty() {
            history.created_at.get_or_insert(tick);
        }
        Ok(())
    }
}
