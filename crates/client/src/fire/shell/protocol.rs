//! FireMQ's handling of jobs and events.

use std::mem::take;
use std::sync::Arc;

use tanda_wire::firemq::ReplyCode;
use tanda_wire::firemq::consume::{Ack, Nack};
use tokio::sync::oneshot;

use super::client_state::ClientState;
use super::job::{Call, CallJob, InFlight, Job, PublishJob, Replied, SettleKind, Settling};
use super::locks::Locks;
use super::restore::Restore;
use super::restorer::Restorer;
use super::subscriber::{Subscribers, grant, send_unsubscribe};
use crate::driver::feed::CreditProtocol;
use crate::driver::nodes::Redirect;
use crate::driver::{Backlog, ConnectionCore, Handle, Loss, Protocol, SubscriptionId};
use crate::fire::core::declared::{DECLARED_MAX, Declared};
use crate::fire::core::{Answer, Event, Received};
use crate::fire::error::{Rejection, RequestError, SubscriptionError};

pub(super) type Connection = crate::fire::core::Connection<InFlight>;

pub(crate) enum Control {
    /// Ends a subscription. The sender is dropped when it has ended.
    Cancel(SubscriptionId, Option<oneshot::Sender<()>>),
}

#[derive(Debug, Default)]
pub(crate) struct FireMq {
    /// Counts connections, to recognize stale delivery tags.
    generation: u64,
    /// Publishes held back by flow control. They precede those in the backlog.
    held: Vec<Job>,
    declared: Declared,
    subscriptions: Subscribers,
    /// Set while topology recovery is in progress.
    restore: Option<Restore>,
    /// What the lost connection leaves to the next recovery.
    locks: Locks,
    pub(crate) shared: Arc<ClientState>,
    /// The most recent error not tied to a request.
    async_error: Option<Rejection>,
}

impl CreditProtocol for FireMq {
    /// A message, after the generation of the connection that it arrived on.
    type Item = (u64, Received);
    type SubscriptionError = SubscriptionError;

    fn request_grant(handle: &Handle<Self>, id: SubscriptionId) {
        // A closed client needs no credit.
        drop(handle.submit(Job::Credit(id)));
    }
}

impl Protocol for FireMq {
    type Connection = Connection;
    type Job = Job;
    type Control = Control;
    type ClientState = Arc<ClientState>;
    type Error = RequestError;

    fn on_connected(&mut self, _connection: &mut Connection, _backlog: &mut Backlog<Job>) {
        self.generation += 1;
        self.shared.begin(self.generation);
        self.restore = Some(Restore::new(take(&mut self.locks)));
    }

    fn is_restored(&self) -> bool {
        self.restore.is_none()
    }

    fn on_control(
        &mut self,
        Control::Cancel(id, on_end): Control,
        connection: Option<&mut Connection>,
        _backlog: &mut Backlog<Job>,
    ) {
        self.cancel(connection, id, on_end);
    }

    fn flush(&mut self, now_ms: u64, connection: &mut Connection, backlog: &mut Backlog<Job>) {
        let restorer = self.restorer(connection);
        if restorer.is_some_and(|mut it| it.flush(now_ms)) {
            self.restore = None;
        }
        if self.is_restoring() {
            return;
        }
        if !connection.is_paused() {
            backlog.prepend(take(&mut self.held));
        }
        while !connection.is_congested()
            && let Some(job) = backlog.pop()
        {
            match job {
                Job::Publish(_) if connection.is_paused() => self.held.push(job),
                Job::Publish(job) => self.publish(connection, job),
                Job::Call(job) => self.call(connection, job),
                // The connection may have been lost since the handle checked.
                Job::Settle(settling) if settling.generation != self.generation => {}
                Job::Settle(settling) => settle(connection, settling),
                Job::Credit(id) => grant(connection, &mut self.subscriptions, id),
            }
        }
    }

    fn on_events(
        &mut self,
        now_ms: u64,
        connection: &mut Connection,
        _backlog: &mut Backlog<Job>,
    ) -> Option<Redirect> {
        while let Some(event) = connection.next_event() {
            self.on_event(now_ms, connection, event);
        }
        None
    }

    fn next_deadline_ms(&self) -> Option<u64> {
        self.restore.as_ref()?.next_deadline_ms()
    }

    fn close_when_idle(&mut self, connection: &mut Connection) {
        if !self.is_restoring() && self.held.is_empty() && connection.is_idle() {
            self.restore = None;
            self.subscriptions.take_all();
            connection.close();
        }
    }

    fn on_lost(&mut self, connection: Connection, loss: Loss, backlog: &mut Backlog<Job>) -> Loss {
        let loss = loss.after(self.async_error.take());
        self.restore = None;
        self.locks = Locks::new(connection.heartbeat_ms(), connection.is_paused());
        self.subscriptions.detach_all();
        for cancelled in self.subscriptions.remove_if(|_, it| it.feed.is_closed()) {
            self.on_unused(&cancelled.feed.queue);
        }
        let unanswered = connection.into_unanswered();
        let mut repeated = Vec::new();
        for in_flight in unanswered.requests.into_iter().chain(unanswered.publishes) {
            match in_flight {
                InFlight::Call(job) if job.call.is_repeatable() => repeated.push(Job::Call(job)),
                InFlight::Publish(job) if job.is_repeatable() => repeated.push(Job::Publish(job)),
                InFlight::Call(job) => self.fail(Job::Call(job), &loss),
                InFlight::Publish(job) => self.fail(Job::Publish(job), &loss),
                // Recovery restarts from `declared`; a pending unsubscribe is complete.
                InFlight::Restore(..) | InFlight::Unsubscribe(_) => {}
            }
        }
        repeated.append(&mut self.held);
        // Settlements and credit apply only to the lost connection.
        backlog.retain(|job| matches!(job, Job::Publish(_) | Job::Call(_)));
        backlog.prepend(repeated);
        loss
    }

    fn fail(&mut self, job: Job, loss: &Loss) {
        match job {
            Job::Publish(job) => {
                let error = loss.error(job.was_sent);
                job.finish(Err(error));
            }
            Job::Call(job) => drop(job.reply.send(Err(loss.error(job.was_sent)))),
            Job::Settle(_) | Job::Credit(_) => {}
        }
    }

    fn fail_waiting(&mut self, loss: &Loss) {
        for job in take(&mut self.held) {
            self.fail(job, loss);
        }
    }

    fn end_subscriptions(&mut self, loss: &Loss) {
        for mut it in self.subscriptions.take_all() {
            let reason = Arc::clone(&loss.reason);
            it.feed.fail(SubscriptionError::ConnectionLost { reason });
        }
    }
}

impl FireMq {
    /// Whether jobs must wait. They do not wait for locked queues.
    fn is_restoring(&self) -> bool {
        self.restore
            .as_ref()
            .is_some_and(|it| !it.locks.is_retrying())
    }

    fn restorer<'a>(&'a mut self, connection: &'a mut Connection) -> Option<Restorer<'a>> {
        Some(Restorer {
            restore: self.restore.as_mut()?,
            connection,
            declared: &mut self.declared,
            subscriptions: &mut self.subscriptions,
            shared: &self.shared,
        })
    }

    fn publish(&self, connection: &mut Connection, mut job: Box<PublishJob>) {
        job.was_sent = true;
        let declared = &self.declared;
        if job.reply.is_none() {
            let message = &job.message;
            if let Err(error) = connection.post(&message.to_wire(declared), &message.body) {
                self.shared
                    .set_async_error(Rejection::new(ReplyCode::FrameError, error.to_string()));
            }
            return;
        }
        let written = connection.publish(job, InFlight::Publish, |job, writer| {
            let message = &job.message;
            writer.write(&message.to_wire(declared), &message.body)
        });
        if let Err((job, error)) = written {
            job.finish(Err(RequestError::TooLarge(error)));
        }
    }

    fn call(&self, connection: &mut Connection, mut job: Box<CallJob>) {
        if job.call.declares() && self.declared.is_full() {
            let max = DECLARED_MAX;
            drop(job.reply.send(Err(RequestError::TooManyDeclared { max })));
            return;
        }
        job.was_sent = true;
        let declared = &self.declared;
        let written = connection.request(job, InFlight::Call, |job, writer| {
            job.call
                .with_request(declared, |request| writer.write(request))
        });
        if let Err((job, error)) = written {
            drop(job.reply.send(Err(RequestError::TooLarge(error))));
        }
    }

    fn on_event(&mut self, now_ms: u64, connection: &mut Connection, event: Event<InFlight>) {
        match event {
            Event::Answered { context, answer } => {
                self.on_reply(now_ms, connection, context, Ok(answer));
            }
            Event::Failed { context, refusal } | Event::Rejected { context, refusal } => {
                self.on_reply(now_ms, connection, context, Err(refusal));
            }
            Event::Confirmed { context, returned } => {
                if let InFlight::Publish(job) = context {
                    job.confirm(returned);
                }
            }
            Event::Delivery { sub, received } => {
                self.on_delivery(connection, SubscriptionId(sub), received);
            }
            Event::Cancelled { sub, refusal } => {
                let error = SubscriptionError::Cancelled(refusal);
                self.end(SubscriptionId(sub), Some(error));
            }
            Event::Complaint(refusal) => {
                self.shared.set_async_error(refusal.clone());
                self.async_error = Some(refusal);
            }
            Event::Refused(refusal) => self.async_error = Some(refusal),
            // `flush` checks flow control, posted messages are never mandatory, and the socket
            // reports the close.
            Event::Flow { .. } | Event::Returned(_) | Event::Ready(_) | Event::Closing(_) => {}
        }
    }

    fn on_reply(
        &mut self,
        now_ms: u64,
        connection: &mut Connection,
        in_flight: InFlight,
        reply: Result<Answer, Rejection>,
    ) {
        match (in_flight, reply) {
            (InFlight::Call(job), Ok(answer)) => self.on_done(connection, *job, answer),
            // The caller may have dropped its future.
            (InFlight::Call(job), Err(it)) => drop(job.reply.send(Err(RequestError::Refused(it)))),
            // An accepted publish gets a confirm, not a reply.
            (InFlight::Publish(_), Ok(_)) => {}
            (InFlight::Publish(job), Err(it)) => job.finish(Err(RequestError::Refused(it))),
            (InFlight::Unsubscribe(id), _) => self.end(id, None),
            (InFlight::Restore(step, tries), reply) => match (self.restorer(connection), reply) {
                (Some(mut it), Ok(answer)) => it.on_restored(step, answer),
                (Some(mut it), Err(refusal)) => it.on_refused(now_ms, step, tries, refusal),
                (None, _) => {}
            },
        }
    }

    /// Records a successful request for recovery and replies to the caller.
    fn on_done(&mut self, connection: &mut Connection, job: CallJob, answer: Answer) {
        let CallJob { call, reply, .. } = job;
        let generation = self.generation;
        let name = match (&call, &answer) {
            (Call::Get { .. }, Answer::Empty | Answer::Got { .. }) => "",
            (Call::Get { .. }, Answer::Done { .. }) | (_, Answer::Empty | Answer::Got { .. }) => {
                let error =
                    RequestError::invalid_reply("received a reply for another kind of request");
                drop(reply.send(Err(error)));
                return;
            }
            (_, Answer::Done { name, .. }) => name.as_str(),
        };
        let replied = |answer| Ok(Replied { answer, generation });
        match call {
            Call::DeclareExchange(exchange) => self.declared.add_exchange(exchange),
            Call::DeclareQueue(queue) => self.declared.add_queue(queue, name),
            Call::Bind(binding) => self.declared.add_binding(binding),
            Call::Unbind(binding) => self.declared.remove_binding(&binding),
            Call::DeleteExchange { name, .. } => self.declared.remove_exchange(&name),
            Call::DeleteQueue { name, .. } => {
                self.declared.remove_queue(&name);
                self.shared.forget_name(&name);
            }
            Call::Subscribe(new) => {
                let id = new.feed.id;
                self.subscriptions.insert(id, new);
                self.subscriptions.attach(id, id.0);
                if reply.send(replied(answer)).is_err() {
                    self.cancel(Some(connection), id, None);
                }
                return;
            }
            Call::CheckExchange(_) | Call::CheckQueue(_) | Call::Purge(_) | Call::Get { .. } => {}
        }
        if let Err(Ok(unread)) = reply.send(replied(answer))
            && let Answer::Got { received, .. } = unread.answer
        {
            // The caller is gone. For a `no_ack` message the nack only causes a harmless error.
            requeue_unread(connection, received.tag);
        }
    }

    fn on_delivery(&mut self, connection: &mut Connection, id: SubscriptionId, received: Received) {
        let tag = received.tag;
        if let Some((_, subscriber)) = self.subscriptions.get_open(id)
            && !subscriber.feed.is_closed()
        {
            if !subscriber.feed.has_credit() {
                send_unsubscribe(connection, id);
                return self.end(id, Some(SubscriptionError::TooManyDelivered));
            }
            if subscriber.feed.send((self.generation, received), 1) {
                return;
            }
        }
        if self.subscriptions.get(id).is_none_or(|it| !it.no_ack) {
            requeue_unread(connection, tag);
        }
    }

    /// Cancels a subscription. Deliveries that arrive before the server confirms are requeued.
    fn cancel(
        &mut self,
        connection: Option<&mut Connection>,
        id: SubscriptionId,
        on_end: Option<oneshot::Sender<()>>,
    ) {
        let open = connection.zip(self.subscriptions.get_open(id));
        let Some((connection, (_, subscriber))) = open else {
            return self.end(id, None);
        };
        subscriber.on_end = on_end.or_else(|| subscriber.on_end.take());
        if !subscriber.feed.is_closed() {
            subscriber.feed.close();
            send_unsubscribe(connection, id);
        }
    }

    fn end(&mut self, id: SubscriptionId, error: Option<SubscriptionError>) {
        if let Some(mut subscriber) = self.subscriptions.remove(id) {
            if let Some(error) = error {
                subscriber.feed.fail(error);
            }
            self.on_unused(&subscriber.feed.queue);
        }
    }

    /// Called when a subscription to `queue` ends.
    fn on_unused(&mut self, queue: &str) {
        let mut others = self.subscriptions.iter();
        if others.all(|(_, it)| &*it.feed.queue != queue) {
            self.declared.on_unused(queue);
        }
    }
}

fn settle(connection: &mut Connection, settling: Settling) {
    let Settling { tag, multiple, .. } = settling;
    match settling.kind {
        SettleKind::Ack => connection.ack(&Ack { tag, multiple }),
        SettleKind::Nack { requeue } => connection.nack(&Nack {
            tag,
            multiple,
            requeue,
        }),
    }
}

/// Requeues a message that no reader will see.
fn requeue_unread(connection: &mut Connection, tag: u64) {
    connection.nack(&Nack {
        tag,
        multiple: false,
        requeue: true,
    });
}
