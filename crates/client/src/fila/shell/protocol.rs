//! Fila's handling of jobs and events.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use tanda_wire::fila::Opcode;

use super::batches::Batches;
use super::client_state::ClientState;
use super::control::Control;
use super::job::{InFlight, Job};
use super::linger::Linger;
use super::results::{answer_enqueue, answer_settle};
use super::resume::Resume;
use super::retry::{Failover, Retry};
use super::route_hints::RouteHints;
use super::send_order::SendOrder;
use super::siblings::Role;
use super::subscriber::DeliveryFrame;
use super::subscribers::Subscribers;
use super::subscription_errors::subscription_error;
use crate::driver::feed::CreditProtocol;
use crate::driver::nodes::Redirect;
use crate::driver::{Backlog, ConnectionCore, Handle, Loss, Protocol, SubscriptionId};
use crate::error::{Rejection, RequestError, SubscriptionError};
use crate::fila::core::{Event, Failure};
use crate::lease::Lease;
use crate::log::Log;
use crate::policy::OverloadRetry;

type Connection = crate::fila::core::Connection<InFlight>;

#[derive(Debug)]
pub(crate) struct Fila {
    subscribers: Subscribers,
    overload: OverloadRetry,
    failover: Failover,
    redirect: Option<Redirect>,
    hints: RouteHints,
    order: SendOrder,
    /// Credit follows the settlements that have freed it, so that one commit covers both.
    credit_due: BTreeSet<SubscriptionId>,
    linger: Option<(SubscriptionId, Linger)>,
    role: Role,
    /// The name of each connection; empty for none.
    name: String,
    log: Log,
    /// Why the last redirect failed.
    unreachable: Option<String>,
    /// The most recent error not tied to a request.
    async_error: Option<Rejection>,
}

impl CreditProtocol for Fila {
    type Item = DeliveryFrame;
    type SubscriptionError = SubscriptionError;

    fn request_grant(handle: &Handle<Self>, id: SubscriptionId) {
        handle.control(Control::Credit(id));
    }
}

impl Protocol for Fila {
    type Connection = Connection;
    type Job = Job;
    type Control = Control;
    type ClientState = ClientState;
    type Error = RequestError;

    fn on_connected(&mut self, connection: &mut Connection, backlog: &mut Backlog<Job>) {
        if !self.name.is_empty() {
            connection.send_name(&self.name);
        }
        for id in self.subscribers.opened.ids() {
            backlog.push(Job::Resubscribe(id, Retry::new(self.overload)));
        }
    }

    fn on_queued(&mut self, job: &mut Job) {
        if let Job::Subscribe(job) = job {
            self.subscribers.opening.insert(job.new.feed.id);
        }
        self.order.on_queued(job);
    }

    fn on_control(
        &mut self,
        control: Control,
        connection: Option<&mut Connection>,
        _backlog: &mut Backlog<Job>,
    ) {
        match control {
            // `on_connected` reopens it.
            Control::Adopt(it) => self.subscribers.opened.insert(it.feed.id, *it),
            Control::Credit(id) => {
                self.role.forward(id, control);
                self.credit_due.insert(id);
            }
            Control::Linger(id, linger) => self.linger = Some((id, linger)),
            Control::Cancel(id) => {
                self.role.cancel(id);
                self.subscribers.remove(connection, id);
            }
            Control::Drain(id) => {
                self.role.forward(id, control);
                self.drain(connection, id);
            }
        }
    }

    fn linger(&mut self) -> bool {
        if let Some((id, linger)) = self.linger {
            linger.wait(self.subscribers.opened.get(id));
        }
        self.linger.is_some()
    }

    fn flush(&mut self, _now_ms: u64, connection: &mut Connection, backlog: &mut Backlog<Job>) {
        self.credit_due.extend(self.linger.take().map(|(id, _)| id));
        let mut batches = Batches::default();
        self.order.release(backlog);
        while !connection.is_congested()
            && let Some(job) = self.order.next(backlog)
        {
            let request = match job {
                Job::Enqueue(job) => {
                    (self.order.admit(job)).and_then(|it| batches.push_enqueue(it))
                }
                Job::Settle(mut job) => {
                    if job.retain_held(Resume::of(connection)) {
                        batches.push_settle(job)
                    } else {
                        self.fail_with(Job::Settle(job), &Lease::lost());
                        None
                    }
                }
                Job::Call(job) => Some((job.opcode, InFlight::Call(job))),
                Job::Subscribe(job) => Some((Opcode::Consume, InFlight::Subscribe(job))),
                // It may have been cancelled while queued.
                Job::Resubscribe(id, _) if self.subscribers.opened.get(id).is_none() => None,
                Job::Resubscribe(id, retry) => {
                    // A repeated nack must not follow a delivery of the new subscription.
                    self.send_batches(connection, std::mem::take(&mut batches));
                    Some((Opcode::Consume, InFlight::Resubscribe(id, retry)))
                }
            };
            if let Some((opcode, in_flight)) = request {
                self.request(connection, opcode, in_flight);
            }
        }
        self.send_batches(connection, batches);
        while let Some(id) = self.credit_due.pop_first() {
            self.subscribers.grant(connection, id);
        }
    }

    fn on_events(
        &mut self,
        now_ms: u64,
        connection: &mut Connection,
        backlog: &mut Backlog<Job>,
    ) -> Option<Redirect> {
        while let Some(event) = connection.next_event() {
            match event {
                Event::Answer {
                    request_id,
                    context,
                    body,
                } => self.on_answer(now_ms, connection, request_id, context, body),
                Event::Failed { context, failure } => {
                    self.on_failed(now_ms, backlog, context, &failure);
                }
                Event::Delivery {
                    request_id,
                    messages,
                    body,
                } => (self.subscribers).on_delivery(connection, request_id, body, messages),
                Event::Cancelled(consume, id) => self.subscribers.on_cancelled(consume, id),
                Event::SubscriptionEnded {
                    request_id,
                    failure,
                } => self.on_subscription_ended(now_ms, backlog, request_id, failure),
                Event::Complaint(error) | Event::Refused(error) => self.async_error = Some(error),
                // The handshake precedes `on_connected`, and the socket reports the close.
                Event::Ready(_) | Event::Closing => {}
            }
        }
        self.redirect.take()
    }

    fn on_redirected(&mut self, connection: &mut Connection, result: Result<(), String>) {
        self.unreachable = result.err();
        if self.unreachable.is_none() {
            connection.disconnect();
        }
    }

    fn is_unused(&self) -> bool {
        matches!(self.role, Role::Sibling) && self.subscribers.ids().next().is_none()
    }

    fn on_closing(&mut self) {
        self.role.close_siblings();
    }

    fn close_when_idle(&mut self, connection: &mut Connection) {
        if self.order.holds_sends() {
            return;
        }
        // The server answers pending requests before it closes.
        self.subscribers.opened.take_all();
        connection.disconnect();
    }

    fn on_lost(&mut self, connection: Connection, loss: Loss, backlog: &mut Backlog<Job>) -> Loss {
        let loss = loss.after(self.async_error.take());
        self.subscribers.opened.detach_all();
        self.subscribers.opened.remove_if(|_, it| it.is_draining);
        // With `RESUME`, a server answers every request that it has accepted before `Disconnect`.
        let had_no_effect = connection.has_resume && connection.is_peer_closing;
        let unanswered = connection.into_unanswered().into_iter();
        let mut repeated = Vec::new();
        let group = self.order.next_number();
        for mut job in unanswered.flat_map(InFlight::into_jobs) {
            if had_no_effect || job.repeats_after_unknown_outcome() {
                self.order.on_retry(&mut job, group, None);
                repeated.push(job);
            } else if !matches!(job, Job::Resubscribe(..)) {
                self.fail_with(job, &loss.error(true));
            }
        }
        backlog.prepend(repeated);
        // The next connection resubscribes everything, so these would be duplicates.
        backlog.retain(|job| !matches!(job, Job::Resubscribe(..)));
        loss
    }

    fn fail(&mut self, job: Job, loss: &Loss) {
        self.fail_with(job, &loss.error(false));
    }

    fn fail_waiting(&mut self, loss: &Loss) {
        self.order.fail_held(&loss.error(false));
    }

    fn end_subscriptions(&mut self, loss: &Loss) {
        for mut it in self.subscribers.opened.take_all() {
            let reason = Arc::clone(&loss.reason);
            it.feed.fail(SubscriptionError::ConnectionLost { reason });
        }
    }
}

impl Fila {
    pub(crate) fn new(
        overload: OverloadRetry,
        failover: Failover,
        role: Role,
        hints: RouteHints,
        name: String,
        log: Log,
    ) -> Self {
        Self {
            subscribers: Subscribers::default(),
            overload,
            failover,
            redirect: None,
            hints,
            order: SendOrder::default(),
            credit_due: BTreeSet::new(),
            linger: None,
            role,
            name,
            log,
            unreachable: None,
            async_error: None,
        }
    }

    fn send_batches(&mut self, connection: &mut Connection, batches: Batches) {
        for (opcode, in_flight) in batches.finish() {
            self.request(connection, opcode, in_flight);
        }
    }

    fn request(&mut self, connection: &mut Connection, opcode: Opcode, mut in_flight: InFlight) {
        let resume = Resume::of(connection);
        let consume = self.subscribers.next_consume(&mut in_flight, resume);
        let written = connection.request(opcode, in_flight, |it, out| match consume {
            Some(body) => body.map(|body| out.extend(body)),
            None => it.write(resume, out),
        });
        if let Err((in_flight, error)) = written {
            for job in in_flight.into_jobs() {
                self.fail_with(job, &RequestError::Unencodable(error));
            }
        }
    }

    fn drain(&mut self, connection: Option<&mut Connection>, id: SubscriptionId) {
        match (self.subscribers.opened.get_open(id), connection) {
            (Some((request_id, subscriber)), Some(connection)) if connection.is_open() => {
                subscriber.is_draining = true;
                connection.stop_deliveries(request_id);
                self.request(connection, Opcode::Ping, InFlight::Drain(id));
            }
            (_, connection) => self.subscribers.remove(connection, id),
        }
    }

    fn on_answer(
        &mut self,
        now_ms: u64,
        connection: &mut Connection,
        request_id: u32,
        in_flight: InFlight,
        body: Bytes,
    ) {
        match in_flight {
            InFlight::Enqueue(jobs) => {
                let any = self.subscribers.ids().next();
                let leader = answer_enqueue(jobs, &body, &mut self.order);
                let redirect = self.hints.follow(now_ms, leader, any);
                self.redirect = redirect.or_else(|| self.redirect.take());
            }
            InFlight::Settle(jobs) => answer_settle(jobs, &body),
            // The caller may have dropped its future.
            InFlight::Call(job) => drop(job.reply.send(Ok(body))),
            InFlight::Subscribe(job) => {
                let id = job.new.feed.id;
                self.subscribers.on_opened(connection, request_id, *job);
                self.follow_hint(connection, id, &body);
            }
            InFlight::Move(id, leader) => {
                // The node has ended the subscription, so this only frees its request ID.
                if let Some((request_id, _)) = self.subscribers.opened.get_open(id) {
                    connection.cancel(request_id);
                }
                self.finish_move(id, &leader);
            }
            InFlight::Drain(id) => self.subscribers.remove(Some(connection), id),
            InFlight::Resubscribe(id, _) => {
                self.subscribers.on_reopened(connection, request_id, id);
                self.follow_hint(connection, id, &body);
            }
        }
    }

    /// Moves a forwarded subscription to its leader: with the connection, or else to a sibling.
    fn follow_hint(&mut self, connection: &mut Connection, id: SubscriptionId, consume_ok: &[u8]) {
        let open = self.subscribers.opened.get_open(id).map(|it| it.0);
        let Some((request_id, leader)) = open.zip(self.hints.of_subscription(consume_ok)) else {
            return;
        };
        if !self.role.needs_sibling(&self.subscribers, id) {
            self.redirect = Some(Redirect::To(leader));
        } else if connection.is_open() {
            connection.stop_deliveries(request_id);
            self.request(connection, Opcode::Ping, InFlight::Move(id, leader));
        }
    }

    fn finish_move(&mut self, id: SubscriptionId, leader: &str) {
        if (self.subscribers.opened.get(id)).is_some_and(|it| !it.is_draining) {
            let job = Job::Resubscribe(id, Retry::new(self.overload));
            (self.role).move_to_sibling(&mut self.subscribers, id, leader, job);
        }
    }

    fn on_failed(
        &mut self,
        now_ms: u64,
        backlog: &mut Backlog<Job>,
        in_flight: InFlight,
        failure: &Failure,
    ) {
        if let InFlight::Move(id, leader) = &in_flight {
            return self.finish_move(*id, leader);
        }
        let group = self.order.next_number();
        for mut job in in_flight.into_jobs() {
            let error = match failure {
                Failure::Rejected(rejection) => {
                    let redirect = self.failover.redirect(rejection);
                    if let Some(Redirect::To(leader)) = &redirect
                        && let Some(id) = self.conflict_of(&job)
                    {
                        self.role
                            .move_to_sibling(&mut self.subscribers, id, leader, job);
                        continue;
                    }
                    self.redirect = redirect.or_else(|| self.redirect.take());
                    if let Some(delay_ms) = self.failover.delay_ms(&mut job, rejection, now_ms) {
                        if matches!(&job, Job::Resubscribe(_, retry) if retry.is_reminder_due()) {
                            self.log.write("still resubscribing", rejection);
                        }
                        self.order.on_retry(&mut job, group, Some(rejection));
                        backlog.delay(now_ms.saturating_add(delay_ms), job);
                        continue;
                    }
                    RequestError::rejected(rejection.clone(), self.unreachable.as_deref())
                }
                Failure::InvalidFrame(reason) => RequestError::invalid_reply(reason),
            };
            self.fail_with(job, &error);
        }
    }

    /// The subscription of a job, if following its redirect would move other subscriptions too.
    fn conflict_of(&self, job: &Job) -> Option<SubscriptionId> {
        let id = match job {
            Job::Subscribe(job) => job.new.feed.id,
            Job::Resubscribe(id, _) => *id,
            Job::Enqueue(_) | Job::Settle(_) | Job::Call(_) => return None,
        };
        (self.failover.wait_ms > 0 && self.role.needs_sibling(&self.subscribers, id)).then_some(id)
    }

    /// Ends a subscription, unless another node or a later attempt can continue it.
    fn on_subscription_ended(
        &mut self,
        now_ms: u64,
        backlog: &mut Backlog<Job>,
        request_id: u32,
        failure: Failure,
    ) {
        let Some((id, subscriber)) = self.subscribers.opened.find(request_id) else {
            return;
        };
        let is_draining = subscriber.is_draining;
        let is_interruption = matches!(&failure, Failure::Rejected(it) if it.is_interruption());
        let due_ms = is_interruption.then(|| subscriber.interruptions.next_due_ms(now_ms));
        self.subscribers.opened.detach(id);
        if !matches!(&failure, Failure::Rejected(it) if self.failover.covers(it)) {
            self.subscribers.end(id, subscription_error(failure));
        } else if !is_draining {
            let retry = Retry::new(self.overload);
            match due_ms {
                Some(due_ms) => backlog.delay(due_ms, Job::Resubscribe(id, retry)),
                None => self.on_failed(now_ms, backlog, InFlight::Resubscribe(id, retry), &failure),
            }
        }
    }

    fn fail_with(&mut self, job: Job, error: &RequestError) {
        job.fail(error, &mut self.order, &mut self.subscribers);
    }
}
