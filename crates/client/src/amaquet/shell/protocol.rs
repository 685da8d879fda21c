//! Amaquet's handling of jobs and events.

use std::sync::Arc;

use bytes::Bytes;
use tanda_wire::amaquet::json::{Json, Writer};
use tanda_wire::amaquet::{ErrorCode, Opcode};
use tokio::sync::oneshot;

use super::client_state::ClientState;
use super::subscriber::{Subscriber, Topic};
use crate::amaquet::core::{Blocking, ConnectionEvent};
use crate::amaquet::error::{Rejection, RequestError, SubscriptionError};
use crate::amaquet::reply::Reply;
use crate::amaquet::subscription::Event;
use crate::amaquet::watch::ConnectionState;
use crate::driver::nodes::Redirect;
use crate::driver::{
    Backlog, ConnectionCore, Loss, Permit, Protocol, SubscriptionId, Subscriptions,
};

type Connection = crate::amaquet::core::Connection<InFlight>;

/// A command of the application.
pub(crate) struct CallJob {
    /// Stays the same across reconnects.
    pub(crate) request_id: u64,
    pub(crate) payload: Vec<u8>,
    pub(crate) reply: oneshot::Sender<Result<Reply, RequestError>>,
    /// Safe to retry.
    pub(crate) is_repeatable: bool,
    pub(crate) was_sent: bool,
    pub(crate) _permit: Permit,
}

pub(crate) enum Job {
    Call(Box<CallJob>),
    /// The job of a new subscription carries its subscriber until it is queued.
    Subscribe(SubscriptionId, Option<Box<Subscriber>>),
    Unsubscribe(Topic),
}

pub(crate) enum Control {
    /// Cancels the command with this request ID.
    Cancel(u64),
    Unsubscribe(SubscriptionId),
}

/// The context of a pending request.
pub(crate) enum InFlight {
    Call(Box<CallJob>),
    Subscribe(SubscriptionId),
    /// CANCEL and UNSUBSCRIBE, whose responses are ignored.
    Ignored,
}

impl Blocking for InFlight {
    fn wait_ms(&self) -> Option<u64> {
        let Self::Call(job) = self else {
            return None;
        };
        let arguments = Json::parse(&job.payload).ok()?.as_object()?;
        let (_, wait) = arguments.filter(|(name, _)| name == "wait_ms").last()?;
        wait.as_u64()
    }
}

#[derive(Debug, Default)]
pub(crate) struct Amaquet {
    /// The wire ID is the request ID of SUBSCRIBE.
    subscriptions: Subscriptions<Subscriber, u64>,
    pub(crate) shared: Arc<ClientState>,
}

impl Protocol for Amaquet {
    type Connection = Connection;
    type Job = Job;
    type Control = Control;
    type ClientState = Arc<ClientState>;
    type Error = RequestError;

    fn on_connected(&mut self, connection: &mut Connection, backlog: &mut Backlog<Job>) {
        *self.shared.greeting() = connection.greeting();
        self.set_state(ConnectionState::Up);
        // Every subscription is opened once, before the waiting commands.
        backlog.retain(|job| matches!(job, Job::Call(_)));
        let ids = self.subscriptions.ids();
        backlog.prepend(ids.map(|id| Job::Subscribe(id, None)).collect());
    }

    fn on_queued(&mut self, job: &mut Job) {
        if let Job::Subscribe(id, new) = job
            && let Some(new) = new.take()
        {
            self.subscriptions.insert(*id, *new);
        }
    }

    fn on_control(
        &mut self,
        control: Control,
        connection: Option<&mut Connection>,
        backlog: &mut Backlog<Job>,
    ) {
        match control {
            Control::Cancel(request_id) => self.cancel(connection, backlog, request_id),
            Control::Unsubscribe(id) => {
                let was_sent = self.subscriptions.detach(id).is_some();
                // UNSUBSCRIBE would also end another subscription to the topic.
                if let Some(Subscriber { topic, .. }) = self.subscriptions.remove(id)
                    && was_sent
                    && self.subscriptions.iter().all(|(_, it)| it.topic != topic)
                {
                    backlog.push(Job::Unsubscribe(topic));
                }
            }
        }
    }

    fn flush(&mut self, _now_ms: u64, connection: &mut Connection, backlog: &mut Backlog<Job>) {
        while !connection.is_congested()
            && let Some(job) = backlog.pop()
        {
            match job {
                // The caller has dropped its future.
                Job::Call(job) if job.reply.is_closed() => {}
                Job::Call(job) => call(connection, job),
                Job::Subscribe(id, _) => self.subscribe(connection, id),
                Job::Unsubscribe(topic) => {
                    let write = |out: &mut Writer<'_>| topic.write(out);
                    // Cannot exceed the limit: no larger than the subscribe request.
                    drop(self.request(connection, Opcode::Unsubscribe, InFlight::Ignored, write));
                }
            }
        }
    }

    fn on_events(
        &mut self,
        _now_ms: u64,
        connection: &mut Connection,
        _backlog: &mut Backlog<Job>,
    ) -> Option<Redirect> {
        while let Some(event) = connection.next_event() {
            match event {
                ConnectionEvent::Answered { context, answer } => {
                    self.on_answer(context, answer.map_err(RequestError::Refused));
                }
                ConnectionEvent::Published {
                    subscription,
                    payload,
                } => self.on_published(subscription, &payload),
                ConnectionEvent::Ended {
                    subscription,
                    refusal,
                } => self.end(subscription, SubscriptionError::Ended(refusal)),
            }
        }
        None
    }

    fn close_when_idle(&mut self, connection: &mut Connection) {
        if connection.is_idle() {
            self.subscriptions.take_all();
            connection.close();
        }
    }

    fn on_lost(&mut self, connection: Connection, loss: Loss, backlog: &mut Backlog<Job>) -> Loss {
        let reason = Arc::clone(&loss.reason);
        self.set_state(ConnectionState::Lost { reason });
        self.subscriptions.detach_all();
        let mut repeated = Vec::new();
        for in_flight in connection.into_unanswered() {
            match in_flight {
                InFlight::Call(job) if job.is_repeatable && !job.reply.is_closed() => {
                    repeated.push(Job::Call(job));
                }
                InFlight::Call(job) => self.fail(Job::Call(job), &loss),
                InFlight::Subscribe(_) | InFlight::Ignored => {}
            }
        }
        backlog.prepend(repeated);
        loss
    }

    fn fail(&mut self, job: Job, loss: &Loss) {
        match job {
            Job::Call(job) => drop(job.reply.send(Err(loss.error(job.was_sent)))),
            Job::Subscribe(_, Some(new)) => new.fail(loss.error(false)),
            Job::Subscribe(_, None) | Job::Unsubscribe(_) => {}
        }
    }

    fn fail_waiting(&mut self, loss: &Loss) {
        for unconfirmed in self.subscriptions.remove_if(|_, it| it.reply.is_some()) {
            unconfirmed.fail(loss.error(false));
        }
    }

    fn on_stopping(&mut self, loss: &Loss) {
        let reason = Arc::clone(&loss.reason);
        self.set_state(ConnectionState::Ended { reason });
    }

    fn end_subscriptions(&mut self, loss: &Loss) {
        for subscriber in self.subscriptions.take_all() {
            subscriber.fail(loss.error(false));
        }
    }
}

impl Amaquet {
    fn set_state(&self, state: ConnectionState) {
        self.shared.state.send_replace(state);
    }

    /// Sends CANCEL for a command, or drops the command if it is still unsent.
    fn cancel(&self, connection: Option<&mut Connection>, backlog: &mut Backlog<Job>, id: u64) {
        let unsent = backlog.remove(|job| matches!(job, Job::Call(it) if it.request_id == id));
        if let Some(Job::Call(job)) = unsent {
            let refusal = Rejection {
                code: ErrorCode::Cancelled.name().to_owned(),
                message: "cancelled before it was sent".to_owned(),
                retry_after_ms: None,
            };
            drop(job.reply.send(Err(RequestError::Refused(refusal))));
        } else if let Some(connection) = connection.filter(|it| it.is_waiting(id)) {
            let write = |out: &mut Writer<'_>| out.key("request_id").u64(id);
            // Too small to exceed the payload limit.
            drop(self.request(connection, Opcode::Cancel, InFlight::Ignored, write));
        }
    }

    fn subscribe(&mut self, connection: &mut Connection, id: SubscriptionId) {
        let Some(Subscriber { topic, events, .. }) = self.subscriptions.get(id) else {
            return;
        };
        let in_flight = InFlight::Subscribe(id);
        let sent = self.request(connection, Opcode::Subscribe, in_flight, |out| {
            topic.write(out);
            out.key("buffer").u64(events.max_capacity() as u64);
        });
        match sent {
            Ok(request_id) => _ = self.subscriptions.attach(id, request_id),
            Err(error) => self.on_answer(InFlight::Subscribe(id), Err(error)),
        }
        if let Some((_, subscriber)) = self.subscriptions.get_open(id) {
            subscriber.is_after_reconnect = subscriber.reply.is_none();
        }
    }

    /// Sends a client-generated request, and returns its ID.
    fn request(
        &self,
        connection: &mut Connection,
        opcode: Opcode,
        in_flight: InFlight,
        write: impl FnOnce(&mut Writer<'_>),
    ) -> Result<u64, RequestError> {
        let request_id = self.shared.next_request_id();
        let sent = connection.request(opcode, request_id, in_flight, |_, out| {
            Writer::new(out).object(write);
        });
        sent.map(|()| request_id).map_err(|(_, error)| error.into())
    }

    fn on_answer(&mut self, in_flight: InFlight, answer: Result<Bytes, RequestError>) {
        match (in_flight, answer) {
            // The caller may have dropped its future.
            (InFlight::Call(job), answer) => drop(job.reply.send(answer.map(Reply::new))),
            (InFlight::Subscribe(id), Ok(_)) => self.on_subscribed(id),
            (InFlight::Subscribe(id), Err(error)) => {
                if let Some(subscriber) = self.subscriptions.remove(id) {
                    subscriber.fail(error);
                }
            }
            (InFlight::Ignored, _) => {}
        }
    }

    /// Confirms a subscription, which replaces older ones to the same topic.
    fn on_subscribed(&mut self, id: SubscriptionId) {
        let Some((_, subscriber)) = self.subscriptions.get_open(id) else {
            return;
        };
        if let Some(reply) = subscriber.reply.take() {
            drop(reply.send(Ok(())));
        }
        let topic = subscriber.topic.clone();
        let is_replaced = |other, it: &Subscriber| other < id && it.topic == topic;
        for older in self.subscriptions.remove_if(is_replaced) {
            drop(older.end.send(SubscriptionError::Replaced));
        }
    }

    fn on_published(&mut self, request_id: u64, payload: &[u8]) {
        // Events may still arrive for a subscription that ended locally.
        let Some((_, subscriber)) = self.subscriptions.find(request_id) else {
            return;
        };
        if let Some(event) = Event::read(payload) {
            return subscriber.deliver(event);
        }
        let shown: String = String::from_utf8_lossy(payload).chars().take(100).collect();
        let reason = shown.into();
        self.end(request_id, SubscriptionError::InvalidEvent { reason });
    }

    fn end(&mut self, request_id: u64, error: SubscriptionError) {
        if let Some((id, _)) = self.subscriptions.find(request_id)
            && let Some(subscriber) = self.subscriptions.remove(id)
        {
            drop(subscriber.end.send(error));
        }
    }
}

fn call(connection: &mut Connection, mut job: Box<CallJob>) {
    job.was_sent = true;
    let (request_id, in_flight) = (job.request_id, InFlight::Call(job));
    let sent = connection.request(Opcode::Command, request_id, in_flight, |in_flight, out| {
        if let InFlight::Call(job) = in_flight {
            out.extend_from_slice(&job.payload);
        }
    });
    if let Err((InFlight::Call(job), error)) = sent {
        drop(job.reply.send(Err(error.into())));
    }
}
