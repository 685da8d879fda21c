//! The I/O-free logic of the connection task: request order, and the state that survives a
//! reconnect.

use std::collections::VecDeque;
use std::sync::Arc;

use tanda_wire::amaquet::Opcode;
use tanda_wire::amaquet::json::Writer;
use tokio::sync::oneshot;

use super::handle::{Call, Command, RequestIds, Shared};
use super::subscriptions::{Subscriptions, Topic};
use crate::amaquet::core::{Connection, Event};
use crate::amaquet::error::{Rejection, RequestError, SubscriptionError};
use crate::amaquet::reply::Reply;
use crate::amaquet::watch::ConnectionState;
use crate::driver::protocol::Drive;
use crate::shell::job::Loss;

/// Encoding pauses while this much output is unsent.
const OUTPUT_BYTES_HIGH: usize = 1024 * 1024;

/// The context of a pending request.
#[derive(Debug)]
pub(crate) enum Context {
    Call(Box<Call>),
    Subscribe(u64),
    /// CANCEL and UNSUBSCRIBE, whose responses are ignored.
    Unwatched,
}

/// A request waiting to be sent.
#[derive(Debug)]
enum Job {
    Call(Box<Call>),
    Subscribe(u64),
    Unsubscribe(Topic),
}

/// A client's requests, subscriptions and current connection.
#[derive(Debug)]
pub(crate) struct Driver {
    connection: Option<Connection<Context>>,
    /// Requests not yet encoded, in submission order.
    ready: VecDeque<Job>,
    subscriptions: Subscriptions,
    ids: RequestIds,
    shared: Arc<Shared>,
    /// While set, new requests fail immediately.
    refusing: Option<Loss>,
    is_closing: bool,
    /// Dropped on exit to wake callers of `close`.
    closers: Vec<oneshot::Sender<()>>,
}

impl Driver {
    pub(crate) fn new(ids: RequestIds, shared: Arc<Shared>) -> Self {
        Self {
            connection: None,
            ready: VecDeque::new(),
            subscriptions: Subscriptions::default(),
            ids,
            shared,
            refusing: None,
            is_closing: false,
            closers: Vec::new(),
        }
    }
}

impl Drive for Driver {
    type Endpoint = Connection<Context>;
    type Command = Command;

    /// Adopts a new connection and restores the subscriptions on it.
    fn attach(&mut self, connection: Connection<Context>) {
        if let Some((hello, login)) = connection.greeting() {
            self.shared.greet(hello.clone(), login.cloned());
        }
        self.connection = Some(connection);
        self.refusing = self.is_closing.then(closed);
        for slot in self.subscriptions.slots().into_iter().rev() {
            self.ready.push_front(Job::Subscribe(slot));
        }
    }

    fn connection(&mut self) -> Option<&mut Connection<Context>> {
        self.connection.as_mut()
    }

    fn is_closing(&self) -> bool {
        self.is_closing
    }

    fn is_finished(&self) -> bool {
        self.is_closing && self.connection.as_ref().is_none_or(Connection::is_finished)
    }

    fn next_deadline_ms(&self) -> Option<u64> {
        None
    }

    fn is_congested(&self) -> bool {
        let connection = self.connection.as_ref();
        connection.is_some_and(|it| it.output().len() >= OUTPUT_BYTES_HIGH)
    }

    fn on_command(&mut self, command: Command) {
        match command {
            Command::Call(call) => match &self.refusing {
                Some(loss) => fail(call, loss),
                None => self.ready.push_back(Job::Call(Box::new(call))),
            },
            Command::Cancel(request_id) => self.cancel(request_id),
            Command::Subscribe(new) => {
                if let Some(loss) = &self.refusing {
                    drop(new.reply.send(Err(RequestError::lost(false, &loss.reason))));
                    return;
                }
                let slot = self.subscriptions.add(*new);
                // Otherwise `attach` subscribes on the next connection.
                if self.connection.is_some() {
                    self.ready.push_back(Job::Subscribe(slot));
                }
            }
            Command::Unsubscribe(slot) => {
                if let Some(topic) = self.subscriptions.leave(slot) {
                    self.ready.push_back(Job::Unsubscribe(topic));
                }
            }
            Command::Close(closer) => {
                self.closers.push(closer);
                self.close();
            }
        }
    }

    fn close(&mut self) {
        self.is_closing = true;
        self.refusing = Some(closed());
    }

    fn flush(&mut self, _now_ms: u64) {
        while !self.is_congested()
            && self.connection.is_some()
            && let Some(job) = self.ready.pop_front()
        {
            match job {
                Job::Call(call) => self.call(call),
                Job::Subscribe(slot) => self.subscribe(slot),
                Job::Unsubscribe(topic) => self.unsubscribe(&topic),
            }
        }
        if self.is_closing
            && self.ready.is_empty()
            && let Some(connection) = &mut self.connection
            && connection.is_idle()
        {
            self.subscriptions = Subscriptions::default();
            connection.close();
        }
    }

    fn on_events(&mut self, _now_ms: u64) {
        while let Some(event) = self.connection.as_mut().and_then(Connection::next_event) {
            match event {
                Event::Answered { context, answer } => match context {
                    Context::Call(call) => {
                        let answer = answer.map(Reply::new).map_err(RequestError::Refused);
                        // The caller may have dropped its future.
                        drop(call.reply.send(answer));
                    }
                    Context::Subscribe(slot) => match answer {
                        Ok(_) => self.subscriptions.on_subscribed(slot),
                        Err(refusal) => {
                            let error = RequestError::Refused(refusal);
                            self.subscriptions.on_refused(slot, error);
                        }
                    },
                    Context::Unwatched => {}
                },
                Event::Published {
                    subscription,
                    payload,
                } => self.subscriptions.on_event(subscription, &payload),
                Event::Ended {
                    subscription,
                    refusal,
                } => self.on_ended(subscription, refusal),
            }
        }
    }

    /// Requeues retryable calls for the next connection and fails the rest.
    fn on_lost(&mut self, loss: &Loss) -> Loss {
        let reason = Arc::clone(&loss.reason);
        self.shared.part(ConnectionState::Lost { reason });
        self.subscriptions.detach();
        let unanswered = self.connection.take().map(Connection::into_unanswered);
        let mut again = VecDeque::new();
        for context in unanswered.into_iter().flatten() {
            match context {
                Context::Call(call) if call.is_repeatable && !call.reply.is_closed() => {
                    again.push_back(Job::Call(call));
                }
                Context::Call(call) => fail(*call, loss),
                // `attach` restores live subscriptions.
                Context::Subscribe(_) | Context::Unwatched => {}
            }
        }
        let waiting = std::mem::take(&mut self.ready).into_iter();
        again.extend(waiting.filter(|job| matches!(job, Job::Call(_))));
        self.ready = again;
        loss.clone()
    }

    fn refuse(&mut self, loss: &Loss) {
        self.refusing.get_or_insert_with(|| loss.clone());
        for job in std::mem::take(&mut self.ready) {
            if let Job::Call(call) = job {
                fail(*call, loss);
            }
        }
        self.subscriptions.refuse_new(&loss.reason);
    }

    fn give_up(&mut self, loss: &Loss) {
        let reason = Arc::clone(&loss.reason);
        self.shared.part(ConnectionState::Ended { reason });
        self.refuse(loss);
        self.subscriptions.end_all(&loss.reason);
    }
}

impl Driver {
    fn call(&mut self, mut call: Box<Call>) {
        // Skip the call if the caller dropped its future.
        let Some(connection) = self.connection.as_mut().filter(|_| !call.reply.is_closed()) else {
            return;
        };
        call.was_sent = true;
        let (opcode, request_id) = (call.opcode, call.request_id);
        let context = Context::Call(call);
        let sent_request = connection.request(opcode, request_id, context, |context, out| {
            if let Context::Call(call) = context {
                out.extend_from_slice(&call.payload);
            }
        });
        match sent_request {
            // The payload is kept only for a retry after a reconnect.
            Ok(()) => {}
            Err((Context::Call(call), error)) => drop(call.reply.send(Err(error.into()))),
            Err(_) => {}
        }
    }

    /// Sends CANCEL for a command, or drops the command if it is still unsent.
    fn cancel(&mut self, request_id: u64) {
        let is_it = |job: &Job| matches!(job, Job::Call(call) if call.request_id == request_id);
        if let Some(at) = self.ready.iter().position(is_it) {
            if let Some(Job::Call(call)) = self.ready.remove(at) {
                let refusal = Rejection {
                    code: tanda_wire::amaquet::ErrorCode::Cancelled.name().to_owned(),
                    message: "cancelled before it was sent".to_owned(),
                    retry_after_ms: None,
                };
                drop(call.reply.send(Err(RequestError::Refused(refusal))));
            }
            return;
        }
        let connection = self.connection.as_ref();
        if connection.is_some_and(|it| it.is_waiting(request_id)) {
            // Too small to exceed the payload limit.
            drop(
                self.send_request(Opcode::Cancel, Context::Unwatched, |out| {
                    out.key("request_id").u64(request_id);
                }),
            );
        }
    }

    fn subscribe(&mut self, slot: u64) {
        let Some(topic) = self.subscriptions.topic(slot) else {
            return;
        };
        let sent_request = self.send_request(Opcode::Subscribe, Context::Subscribe(slot), |out| {
            out.key("key").str(&topic.key);
            out.key("channel").str(&topic.channel);
            out.key("buffer").u64(u64::from(topic.buffer));
        });
        match sent_request {
            Ok(request_id) => self.subscriptions.on_requested(slot, request_id),
            Err(error) => self.subscriptions.on_refused(slot, error),
        }
    }

    fn unsubscribe(&mut self, topic: &Topic) {
        // Cannot exceed the limit: no larger than the subscribe request.
        drop(
            self.send_request(Opcode::Unsubscribe, Context::Unwatched, |out| {
                out.key("key").str(&topic.key);
                out.key("channel").str(&topic.channel);
            }),
        );
    }

    /// Sends a client-generated request.
    fn send_request(
        &mut self,
        opcode: Opcode,
        context: Context,
        write: impl FnOnce(&mut Writer<'_>),
    ) -> Result<u64, RequestError> {
        let request_id = self.ids.next();
        let Some(connection) = &mut self.connection else {
            return Err(RequestError::closed(false));
        };
        let sent_request = connection.request(opcode, request_id, context, |_, out| {
            Writer::new(out).object(write);
        });
        match sent_request {
            Ok(()) => Ok(request_id),
            Err((_, error)) => Err(error.into()),
        }
    }

    fn on_ended(&mut self, request_id: u64, refusal: Rejection) {
        if let Some(slot) = self.subscriptions.of_request(request_id) {
            let error = SubscriptionError::Ended(refusal);
            self.subscriptions.end(slot, error);
        }
    }
}

fn closed() -> Loss {
    Loss::new("the client is closed")
}

/// Fails a call with the loss of the connection.
fn fail(call: Call, loss: &Loss) {
    let error = RequestError::lost(call.was_sent, &loss.reason);
    drop(call.reply.send(Err(error)));
}
