//! Runs the steps of a COMMAND, and the requests of a BATCH one after another.

use core::fmt;
use std::collections::VecDeque;

use tanda_model::typed::Document;
use tanda_model::{
    Event, KvError, KvInput, KvOp, KvReply, KvRequest, Millis, Permission, Request, VhostId, object,
};
use tanda_wire::amaquet::envelope::Failure;
use tanda_wire::amaquet::frame::PAYLOAD_BYTES_HARD_MAX;

use super::commands::{Parsed, REQUESTS_MAX};
use super::flow::{
    Continuation, EngineRequest, Fallback, Step, StepContext, StepEffect, StepResult, document_of,
    unexpected,
};
use super::refusal::Refusal;
use super::render;
use crate::amaquet::active::{CancelReason, PendingCommand, Wait};
use crate::amaquet::claims::Reserved;
use crate::amaquet::command::{Admitted, Call};
use crate::amaquet::events::memory_bytes;
use crate::amaquet::key_replies::stop_failure;
use crate::amaquet::link::Link;
use crate::amaquet::outbound::CallOrigin;
use crate::amaquet::undelivered::Undelivered;

/// The longest time for which a command waits or searches, in all.
const DEADLINE_MS: u64 = 30_000;
/// The bytes of a result, which leave room for the envelope and the errors of a batch.
pub(super) const RESULT_BYTES_MAX: usize = PAYLOAD_BYTES_HARD_MAX as usize - (2 << 20);
/// By how much the last result of a batch may exceed that, so that a small one always fits.
const SLACK_BYTES: usize = 64 << 10;

/// A command that waits for the engine.
pub(in crate::amaquet) struct Suspended {
    job: Job,
    then: Continuation,
    fallback: Option<Fallback>,
}

#[derive(Debug)]
struct Job {
    vhost: VhostId,
    deadline: Millis,
    search_deadline: Option<Millis>,
    is_large_read: bool,
    /// The size of the request and of the replies so far, which any later step may use.
    received_bytes: usize,
    batch: Option<CommandBatch>,
    /// Why the command was cancelled during one of its steps, if it was.
    stopped: Option<CancelReason>,
}

#[derive(Debug)]
struct CommandBatch {
    /// The requests that have not started.
    requests: VecDeque<Box<str>>,
    results: Vec<Document>,
    result_bytes: usize,
    continues_on_error: bool,
    /// The key of a request that may wait. Such a batch can be cancelled at any step.
    awaited: Option<Box<str>>,
}

/// Starts a COMMAND.
///
/// # Errors
/// Too many commands are in flight, or the virtual host is not known.
pub(in crate::amaquet) fn on_command(
    link: &mut Link,
    request_id: u64,
    payload: &[u8],
    reserved: Reserved,
) -> Result<(), Failure> {
    let claims = (link.begin_command()?, reserved);
    let mut job = Job {
        vhost: link.vhost()?,
        deadline: (link.now).after_ms(DEADLINE_MS.min(link.config.limits.max_wait_ms)),
        search_deadline: Some(link.now.after_ms(DEADLINE_MS)),
        is_large_read: false,
        received_bytes: payload.len(),
        batch: None,
        stopped: None,
    };
    let flow = Parsed::of(payload).and_then(|request| {
        job.is_large_read = request.is_large_read();
        if !request.is_batch() {
            return request.start(&mut job.run(link, 0));
        }
        job.batch = Some(CommandBatch::of(&request)?);
        job.next_request(link)
    });
    job.advance(link, Admitted { request_id, claims }, 0, flow);
    Ok(())
}

/// Continues a command with the reply to its request, or with the reason why there is none.
pub(in crate::amaquet) fn resume(
    link: &mut Link,
    token: u32,
    entry: PendingCommand,
    reply: Result<Event, Failure>,
) {
    let PendingCommand {
        request_id,
        call: Call::Published(suspended),
        stopped,
        claims,
        ..
    } = entry
    else {
        return;
    };
    let Suspended {
        mut job,
        then,
        fallback,
    } = *suspended;
    job.stopped = job.stopped.or(stopped);
    job.received_bytes += reply.as_ref().map_or(0, memory_bytes);
    let flow = match reply {
        Ok(Event::Kv {
            result: Err(KvError::Cancelled),
            ..
        }) => Err(stop_failure(stopped).into()),
        Ok(event) => then(&mut job.run(link, token), event),
        Err(failure) => match fallback {
            Some(fallback) => fallback(&mut job.run(link, token), failure.into()),
            None => Err(failure.into()),
        },
    };
    job.advance(link, Admitted { request_id, claims }, token, flow);
}

impl Job {
    fn run<'a>(&self, link: &'a mut Link, token: u32) -> StepContext<'a> {
        let used = self.batch.as_ref().map_or(0, |it| it.result_bytes);
        StepContext {
            link,
            vhost: self.vhost,
            token,
            room: RESULT_BYTES_MAX.saturating_sub(used),
            deadline: self.deadline,
            search_deadline: self.search_deadline,
        }
    }

    /// Sends the next request to the engine, or the response to the client.
    fn advance(mut self, link: &mut Link, admitted: Admitted, token: u32, mut flow: StepResult) {
        let (asked, stopped) = (CallOrigin::command(admitted.request_id), self.stopped);
        loop {
            let result = match flow {
                Ok(StepEffect::Ask(step)) => return self.suspend(link, admitted, *step),
                Ok(StepEffect::Taken(reply)) if self.batch.is_none() => {
                    return reply_taken(link, asked, stopped, (token, self.vhost), reply);
                }
                Ok(StepEffect::Taken(reply)) => self.keep_taken(link, token, reply),
                Ok(StepEffect::Done(document)) => Ok(document),
                Err(refusal) => Err(refusal),
            };
            let Some(batch) = &mut self.batch else {
                return reply(link, asked, result);
            };
            batch.add(result);
            flow = match stopped.filter(|_| !batch.requests.is_empty()) {
                Some(_) => batch.stop(stop_failure(stopped).into()),
                None => self.next_request(link),
            };
        }
    }

    /// The result for an item or a permit that a batch has taken. One that the response cannot
    /// carry returns to its key.
    fn keep_taken(&self, link: &mut Link, token: u32, reply: KvReply) -> Result<Document, Refusal> {
        let document = document_of(&reply).ok_or_else(unexpected)?;
        let is_closing = self.stopped == Some(CancelReason::Closing);
        if !is_closing && document.json_bytes() <= self.run(link, token).room {
            return Ok(document);
        }
        let undelivered = Undelivered::Keys {
            token,
            vhost: self.vhost,
            answer: Box::new(reply),
        };
        if is_closing {
            link.protocol.granted_late.push(undelivered);
            return Err(stop_failure(self.stopped).into());
        }
        // The engine drops all waits of a connection that returns a result.
        link.stop_all(CancelReason::Cancelled);
        link.return_after_close(undelivered);
        Err(Refusal::error(format!(
            "the results of this batch would exceed {RESULT_BYTES_MAX} bytes, so the request took \
             nothing; send it again"
        )))
    }

    /// Starts the next request of the batch, or ends the batch with its results.
    fn next_request(&mut self, link: &mut Link) -> StepResult {
        let Some(request) = self.batch.as_mut().and_then(|it| it.requests.pop_front()) else {
            let results = self.batch.take().map(|it| it.results);
            return Ok(StepEffect::Done(Document::array(
                results.unwrap_or_default(),
            )));
        };
        let mut run = self.run(link, 0);
        if run.room == 0 {
            let text = format!("the results of this batch have reached {RESULT_BYTES_MAX} bytes");
            return Err(Refusal::error(text));
        }
        Parsed::of(request.as_bytes())?.start(&mut run)
    }

    fn suspend(self, link: &mut Link, admitted: Admitted, step: Step) {
        let (vhost, room) = (self.vhost, self.run(link, 0).room);
        let asked = CallOrigin::command(admitted.request_id);
        let wait = step.wait.or_else(|| {
            Some(Wait {
                name: self.batch.as_ref()?.awaited.clone()?,
                permission: Permission::Produce,
            })
        });
        let call = Call::Published(Box::new(Suspended {
            job: self,
            then: step.then,
            fallback: step.fallback,
        }));
        let reply = match link.begin(admitted, call, wait) {
            Ok(reply) => reply,
            Err(failure) => return link.outbound.failure(asked, &failure),
        };
        link.requests.push(match step.question {
            EngineRequest::Queue(request) => Request::Queue(reply, request),
            EngineRequest::Admin(request) => Request::Admin { reply, request },
            EngineRequest::Keys(command) => {
                let request = KvRequest {
                    vhost,
                    answer_bytes_max: room.min(link.config.limits.max_payload as usize),
                    op: KvOp::Typed(Box::new(command)),
                };
                Request::Kv(reply, KvInput::Command(request))
            }
        });
    }
}

impl CommandBatch {
    fn of(request: &Parsed<'_>) -> Result<Self, Refusal> {
        let requests = request.fields.items("requests", REQUESTS_MAX)?;
        let awaited = requests
            .iter()
            .find_map(|it| Parsed::of(it.text().as_bytes()).ok()?.awaited_key());
        Ok(Self {
            awaited,
            requests: requests.into_iter().map(|it| it.text().into()).collect(),
            results: Vec::new(),
            result_bytes: 0,
            continues_on_error: request.arguments.flag("continue_on_error"),
        })
    }

    fn add(&mut self, result: Result<Document, Refusal>) {
        // A response above the frame limit would lose the earlier results, and the items in them.
        let room = (RESULT_BYTES_MAX + SLACK_BYTES).saturating_sub(self.result_bytes);
        let result = result.and_then(|it| match it.json_bytes() <= room {
            true => Ok(it),
            false => Err(Refusal::error(format!(
                "the request ran, but the results of this batch would exceed {RESULT_BYTES_MAX} \
                 bytes; send smaller batches"
            ))),
        });
        if result.is_err() && !self.continues_on_error {
            self.requests.clear();
        }
        let result = match result {
            Ok(result) => object! { ok: true, result: result },
            Err(refusal) => object! { ok: false, error: refusal.message },
        };
        self.result_bytes += result.json_bytes();
        self.results.push(result);
    }

    /// Fails the next request of a cancelled batch, and drops the rest.
    fn stop(&mut self, refusal: Refusal) -> StepResult {
        self.requests.clear();
        Err(refusal)
    }
}

impl Suspended {
    pub(in crate::amaquet) const fn cancel_search(&mut self) {
        self.job.search_deadline = None;
    }

    pub(in crate::amaquet) const fn is_large_read(&self) -> bool {
        self.job.is_large_read
    }

    pub(in crate::amaquet) const fn is_batch(&self) -> bool {
        self.job.batch.is_some()
    }

    /// About the most that the next step parses and writes, apart from its reply.
    pub(in crate::amaquet) const fn json_bytes(&self) -> usize {
        self.job.received_bytes + self.held_bytes()
    }

    pub(in crate::amaquet) const fn held_bytes(&self) -> usize {
        match &self.job.batch {
            Some(batch) => batch.result_bytes,
            None => 0,
        }
    }
}

impl fmt::Debug for Suspended {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.job.fmt(f)
    }
}

fn reply(link: &mut Link, asked: CallOrigin, result: Result<Document, Refusal>) {
    match result {
        Ok(document) => (link.outbound).result(asked, |out| render::write(out, &document)),
        Err(refusal) => (link.outbound).raw(|out| refusal.write(out, asked.request_id)),
    }
}

fn reply_taken(
    link: &mut Link,
    asked: CallOrigin,
    stopped: Option<CancelReason>,
    origin: (u32, VhostId),
    reply: KvReply,
) {
    link.reply_taken(asked, stopped, origin, reply, |out, reply| {
        render::write(out, &document_of(reply).into());
    });
}
