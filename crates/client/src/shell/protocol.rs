//! The I/O-free logic of the connection task: request order, batching, retries, and the
//! state that survives a reconnect.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use tanda_wire::fila::Opcode;
use tokio::sync::oneshot;

use super::backlog::Backlog;
use super::batches::Batches;
use super::handle::Command;
use super::job::{Group, Job, Loss};
use super::results::{answer_enqueue, answer_settle};
use super::retry::{Failover, Retry};
use super::siblings::Role;
use super::subscription_errors::{resubscribe_error, subscription_error};
use super::subscriptions::{Delivered, SlotId, Subscriptions};
use crate::core::{Connection, Event, Failure};
use crate::driver::nodes::Redirect;
use crate::driver::protocol::Drive;
use crate::error::{Rejection, RequestError, SubscriptionError};
use crate::lease::Lease;
use crate::log::Log;
use crate::policy::OverloadRetry;

/// Encoding pauses while this much output is unsent.
const OUTPUT_BYTES_HIGH: usize = 1024 * 1024;

/// How long a client stays on a node after following a route hint, and after a batch without one.
const STAY_AFTER_HINT_MS: u64 = 10_000;
const STAY_AFTER_LOCAL_MS: u64 = 1_000;

/// A client's requests, subscriptions and current connection.
#[derive(Debug)]
pub(crate) struct Driver {
    connection: Option<Connection<Group>>,
    backlog: Backlog,
    subscriptions: Subscriptions,
    overload: OverloadRetry,
    failover: Failover,
    redirect: Option<Redirect>,
    /// Route hints are ignored until then, so that queues with different leaders cause no moves.
    stay_until_ms: u64,
    /// The subscriptions that wait for their first `ConsumeOk`.
    opening: BTreeSet<SlotId>,
    role: Role,
    log: Log,
    /// Why the last redirect failed.
    unreachable: Option<String>,
    /// While set, new requests fail immediately.
    refusing: Option<Loss>,
    /// The most recent error not tied to a request.
    complaint: Option<Rejection>,
    is_closing: bool,
    /// Dropped on exit to wake callers of `close`.
    closers: Vec<oneshot::Sender<()>>,
}

impl Driver {
    pub(crate) fn new(overload: OverloadRetry, failover: Failover, role: Role, log: Log) -> Self {
        Self {
            connection: None,
            backlog: Backlog::default(),
            subscriptions: Subscriptions::default(),
            overload,
            failover,
            redirect: None,
            stay_until_ms: 0,
            opening: BTreeSet::new(),
            role,
            log,
            unreachable: None,
            refusing: None,
            complaint: None,
            is_closing: false,
            closers: Vec::new(),
        }
    }
}

impl Drive for Driver {
    type Endpoint = Connection<Group>;
    type Command = Command;

    /// Adopts a new connection and restores the subscriptions on it.
    fn attach(&mut self, connection: Connection<Group>) {
        self.connection = Some(connection);
        self.complaint = None;
        self.refusing = None;
        let retry = Retry::new(self.overload);
        for slot in self.subscriptions.slots() {
            self.backlog.push(Job::Resubscribe(slot, retry));
        }
    }

    fn connection(&mut self) -> Option<&mut Connection<Group>> {
        self.connection.as_mut()
    }

    fn is_closing(&self) -> bool {
        self.is_closing
    }

    fn is_finished(&self) -> bool {
        self.is_closing && self.has_left()
    }

    fn next_deadline_ms(&self) -> Option<u64> {
        let own = self.backlog.next_due_ms();
        let connection = self.connection.as_ref().map(Connection::next_deadline_ms);
        own.into_iter().chain(connection).min()
    }

    fn is_congested(&self) -> bool {
        self.connection
            .as_ref()
            .is_some_and(|it| it.output().len() >= OUTPUT_BYTES_HIGH)
    }

    fn on_command(&mut self, command: Command) {
        match command {
            Command::Job(job) => match self.refusing.clone() {
                Some(loss) => self.fail(job, &loss.error(false)),
                None => {
                    if let Job::Subscribe(it) = &job {
                        self.opening.insert(it.new.slot);
                    }
                    self.backlog.push(job);
                }
            },
            // `attach` reopens it.
            Command::Adopt(entry) => _ = self.subscriptions.adopt(*entry),
            Command::Credit(slot) => {
                self.role.forward(slot, Command::Credit(slot));
                self.grant(slot);
            }
            Command::Cancel(slot) => {
                self.role.cancel(slot);
                self.remove(slot);
            }
            Command::Drain(slot) => {
                self.role.forward(slot, Command::Drain(slot));
                self.drain(slot);
            }
            Command::Close(closer) => {
                self.closers.push(closer);
                self.close();
            }
        }
    }

    fn close(&mut self) {
        self.is_closing = true;
        self.role.close_siblings();
        self.refusing = Some(Loss::new("the client is closed"));
    }

    fn flush(&mut self, now_ms: u64) {
        self.backlog.wake_delayed(now_ms);
        if self.connection.as_ref().is_none_or(|it| !it.is_open()) {
            return;
        }
        let mut batches = Batches::default();
        while !self.is_congested()
            && let Some(job) = self.backlog.pop()
        {
            let request = match job {
                Job::Enqueue(job) => batches.push_enqueue(job),
                Job::Settle(mut job) => {
                    if job.retain_held() {
                        batches.push_settle(job)
                    } else {
                        self.fail(Job::Settle(job), &Lease::lost());
                        None
                    }
                }
                Job::Call(job) => Some((job.opcode, Group::Call(job))),
                Job::Subscribe(job) => Some((Opcode::Consume, Group::Subscribe(job))),
                // It may have been cancelled while queued.
                Job::Resubscribe(slot, _) if !self.subscriptions.contains(slot) => None,
                Job::Resubscribe(slot, retry) => {
                    // A repeated nack must not follow a delivery of the new subscription.
                    self.send_batches(std::mem::take(&mut batches));
                    Some((Opcode::Consume, Group::Resubscribe(slot, retry)))
                }
            };
            if let Some((opcode, group)) = request {
                self.request(opcode, group);
            }
        }
        self.send_batches(batches);
        self.disconnect_when_idle();
    }

    fn on_events(&mut self, now_ms: u64) {
        while let Some(event) = self.connection.as_mut().and_then(Connection::next_event) {
            match event {
                Event::Answer {
                    request_id,
                    context,
                    body,
                } => {
                    self.on_answer(now_ms, request_id, context, body);
                }
                Event::Failed { context, failure } => self.on_failed(now_ms, context, &failure),
                Event::Delivery {
                    request_id,
                    messages,
                    body,
                } => {
                    if self.subscriptions.deliver(request_id, messages, body) == Delivered::Ended {
                        self.cancel(request_id);
                    }
                }
                Event::SubscriptionEnded {
                    request_id,
                    failure,
                } => {
                    self.on_subscription_ended(now_ms, request_id, failure);
                }
                Event::Complaint(rejection) | Event::Refused(rejection) => {
                    self.complaint = Some(rejection);
                }
                // The handshake precedes `attach`, and the socket reports the close.
                Event::Ready(_) | Event::Closing => {}
            }
        }
    }

    fn take_redirect(&mut self) -> Option<Redirect> {
        self.redirect.take()
    }

    fn on_redirected(&mut self, result: Result<(), String>) {
        self.unreachable = result.err();
        if let (None, Some(connection)) = (&self.unreachable, &mut self.connection) {
            connection.disconnect();
        }
    }

    fn has_left(&self) -> bool {
        self.connection.as_ref().is_none_or(Connection::is_finished)
    }

    /// Requeues retryable jobs for the next connection and fails the rest.
    fn on_lost(&mut self, loss: &Loss) -> Loss {
        let loss = match self.complaint.take() {
            Some(rejection) => Loss::new(format!("{rejection}; {}", loss.reason)),
            None => loss.clone(),
        };
        self.subscriptions.detach();
        let unanswered = self.connection.take().map(Connection::into_unanswered);
        let jobs = unanswered.into_iter().flatten().flat_map(Group::into_jobs);
        let mut repeated = VecDeque::new();
        for mut job in jobs.collect::<Vec<Job>>() {
            if job.repeats_after_unknown_outcome() {
                repeated.push_back(job);
            } else if !matches!(job, Job::Resubscribe(..)) {
                self.fail(job, &loss.error(true));
            }
        }
        self.backlog.requeue(repeated);
        loss
    }

    fn refuse(&mut self, loss: &Loss) {
        self.refusing.get_or_insert_with(|| loss.clone());
        for job in self.backlog.take_all() {
            self.fail(job, &loss.error(false));
        }
    }

    fn give_up(&mut self, loss: &Loss) {
        self.refuse(loss);
        let reason = Arc::clone(&loss.reason);
        self.subscriptions
            .end_all(&SubscriptionError::ConnectionLost { reason });
    }
}

impl Driver {
    fn disconnect_when_idle(&mut self) {
        self.is_closing |= matches!(self.role, Role::Sibling) && self.slots().next().is_none();
        if self.is_closing && self.backlog.is_empty() {
            self.subscriptions = Subscriptions::default();
            if let Some(connection) = &mut self.connection {
                connection.disconnect();
            }
        }
    }

    fn send_batches(&mut self, batches: Batches) {
        for (opcode, group) in batches.finish() {
            self.request(opcode, group);
        }
    }

    fn request(&mut self, opcode: Opcode, group: Group) {
        let Some(connection) = &mut self.connection else {
            return;
        };
        let subscriptions = &self.subscriptions;
        let written = connection.request(opcode, group, |it, out| it.write(subscriptions, out));
        if let Err((group, error)) = written {
            for job in group.into_jobs() {
                self.fail(job, &RequestError::Unencodable(error));
            }
        }
    }

    fn grant(&mut self, slot: SlotId) {
        if let Some((request_id, credit)) = self.subscriptions.take_grant(slot)
            && let Some(connection) = &mut self.connection
        {
            connection.grant(request_id, credit);
        }
    }

    fn drain(&mut self, slot: SlotId) {
        match (self.subscriptions.begin_drain(slot), &mut self.connection) {
            (Some(request_id), Some(connection)) if connection.is_open() => {
                connection.stop_deliveries(request_id);
                self.request(Opcode::Ping, Group::Drain(slot));
            }
            _ => self.remove(slot),
        }
    }

    fn remove(&mut self, slot: SlotId) {
        if let Some(request_id) = self.subscriptions.remove(slot) {
            self.cancel(request_id);
        }
    }

    fn cancel(&mut self, request_id: u32) {
        if let Some(connection) = &mut self.connection {
            connection.cancel(request_id);
        }
    }

    fn on_answer(&mut self, now_ms: u64, request_id: u32, group: Group, body: Bytes) {
        match group {
            Group::Enqueue(jobs) => self.on_hint(now_ms, answer_enqueue(jobs, &body)),
            Group::Settle(jobs) => answer_settle(jobs, &body),
            // The caller may have dropped its future.
            Group::Call(job) => drop(job.reply.send(Ok(body))),
            Group::Subscribe(job) => {
                let slot = job.new.slot;
                self.opening.remove(&slot);
                self.subscriptions.insert(job.new, request_id);
                if job.reply.send(Ok(())).is_err() {
                    self.remove(slot);
                }
            }
            Group::Drain(slot) => self.remove(slot),
            Group::Resubscribe(slot, _) => {
                if self.subscriptions.attach(slot, request_id) {
                    // Grant the credit released since the request was sent.
                    self.grant(slot);
                } else {
                    self.cancel(request_id);
                }
            }
        }
    }

    fn on_failed(&mut self, now_ms: u64, group: Group, failure: &Failure) {
        for mut job in group.into_jobs() {
            let error = match failure {
                Failure::Rejected(rejection) => {
                    let redirect = self.failover.redirect(rejection);
                    if let Some(Redirect::To(leader)) = &redirect
                        && let Some(slot) = self.conflict_of(&job)
                    {
                        self.move_to_sibling(slot, leader, job);
                        continue;
                    }
                    self.redirect = redirect.or_else(|| self.redirect.take());
                    if let Some(delay_ms) = self.failover.delay_ms(&mut job, rejection, now_ms) {
                        if matches!(&job, Job::Resubscribe(_, retry) if retry.is_reminder_due()) {
                            self.log.write("still resubscribing", rejection);
                        }
                        self.backlog.delay(now_ms.saturating_add(delay_ms), job);
                        continue;
                    }
                    RequestError::rejected(rejection.clone(), self.unreachable.as_deref())
                }
                Failure::InvalidFrame(reason) => RequestError::invalid_reply(reason),
            };
            self.fail(job, &error);
        }
    }

    /// Subscriptions decide where the connection is, because publishes are forwarded.
    fn on_hint(&mut self, now_ms: u64, leader: Option<&str>) {
        match leader {
            Some(leader) if self.stay_until_ms <= now_ms && self.slots().next().is_none() => {
                self.redirect = Some(Redirect::To(leader.into()));
                self.stay_until_ms = now_ms + STAY_AFTER_HINT_MS;
            }
            Some(_) => {}
            None => self.stay_until_ms = self.stay_until_ms.max(now_ms + STAY_AFTER_LOCAL_MS),
        }
    }

    fn slots(&self) -> impl Iterator<Item = SlotId> {
        self.subscriptions
            .slots()
            .chain(self.opening.iter().copied())
    }

    /// The subscription of a job, if following its redirect would move other subscriptions too.
    fn conflict_of(&mut self, job: &Job) -> Option<SlotId> {
        let slot = match job {
            Job::Subscribe(job) => job.new.slot,
            Job::Resubscribe(slot, _) => *slot,
            Job::Enqueue(_) | Job::Settle(_) | Job::Call(_) => return None,
        };
        self.role.siblings()?;
        (self.failover.wait_ms > 0 && self.slots().any(|it| it != slot)).then_some(slot)
    }

    fn move_to_sibling(&mut self, slot: SlotId, leader: &str, job: Job) {
        let first = match self.subscriptions.take(slot) {
            Some(entry) => Command::Adopt(Box::new(entry)),
            None if self.opening.remove(&slot) => Command::Job(job),
            // The subscription was cancelled.
            None => return,
        };
        if let Some(siblings) = self.role.siblings() {
            siblings.start(slot, leader, first);
        }
    }

    /// Ends a subscription, unless another node or a later attempt can continue it.
    fn on_subscription_ended(&mut self, now_ms: u64, request_id: u32, failure: Failure) {
        if matches!(&failure, Failure::Rejected(it) if self.failover.covers(it))
            && let Some(slot) = self.subscriptions.detach_request(request_id)
        {
            let group = Group::Resubscribe(slot, Retry::new(self.overload));
            return self.on_failed(now_ms, group, &failure);
        }
        self.subscriptions
            .end_request(request_id, subscription_error(failure));
    }

    /// Reports a failure to the job's caller, if it is still waiting.
    fn fail(&mut self, job: Job, error: &RequestError) {
        match job {
            Job::Enqueue(job) => job.reply.fail(job.retry.final_error(error)),
            Job::Settle(job) => job.reply.fail(job.retry.final_error(error)),
            Job::Call(job) => drop(job.reply.send(Err(error.clone()))),
            Job::Subscribe(job) => {
                self.opening.remove(&job.new.slot);
                drop(job.reply.send(Err(error.clone())));
            }
            Job::Resubscribe(slot, _) => self.subscriptions.end(slot, resubscribe_error(error)),
        }
    }
}
