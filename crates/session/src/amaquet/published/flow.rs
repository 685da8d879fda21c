//! The steps of a command: a request to the engine, and what to do with its reply.

use tanda_model::typed::{self, Document, Right, Rights};
use tanda_model::{
    AdminCall, AdminRequest, Caller, Event, KvError, KvReply, Millis, Permission, QueueEvent,
    QueueRequest, Subject, VhostId,
};

use super::refusal::{Code, Refusal};
use crate::Actor;
use crate::amaquet::active::Wait;
use crate::amaquet::link::Link;

pub(super) type StepResult = Result<StepEffect, Refusal>;

/// Continues a command with the engine's reply.
pub(super) type Continuation =
    Box<dyn FnOnce(&mut StepContext<'_>, Event) -> StepResult + Send + Sync>;

/// Continues a command whose request got no reply, with the reason.
pub(super) type Fallback =
    Box<dyn FnOnce(&mut StepContext<'_>, Refusal) -> StepResult + Send + Sync>;

pub(super) type Command = typed::Command<Caller>;

pub(super) enum StepEffect {
    Done(Document),
    /// An item or a permit, which returns to its key if the reply is not written.
    Taken(KvReply),
    Ask(Box<Step>),
}

pub(super) struct Step {
    pub(super) question: EngineRequest,
    pub(super) then: Continuation,
    /// Set if the request may block.
    pub(super) wait: Option<Wait>,
    /// See [`after_effect`].
    pub(super) fallback: Option<Fallback>,
}

pub(super) enum EngineRequest {
    Keys(Command),
    Queue(QueueRequest),
    Admin(AdminRequest),
}

/// What a step may use.
pub(super) struct StepContext<'a> {
    pub(super) link: &'a mut Link,
    pub(super) vhost: VhostId,
    /// The token of the request that was answered last.
    pub(super) token: u32,
    /// The bytes that the result may have.
    pub(super) room: usize,
    /// When a wait ends.
    pub(super) deadline: Millis,
    /// When a search ends; `None` once the command is cancelled.
    pub(super) search_deadline: Option<Millis>,
}

impl StepContext<'_> {
    /// Fails unless a search, whose number of steps depends on the stored data, may take another.
    pub(super) fn check_search(&self, advice: &str) -> Result<(), Refusal> {
        let reason = match self.search_deadline {
            Some(at) if self.link.now < at => return Ok(()),
            Some(_) => "has reached its deadline",
            None => "was cancelled",
        };
        Err(Refusal::error(format!("the command {reason}: {advice}")))
    }

    pub(super) fn caller(&self) -> Result<&Caller, Refusal> {
        let text = "the API key or token of this connection was revoked or has expired";
        let caller = self
            .link
            .protocol
            .caller
            .as_ref()
            .and_then(Actor::as_caller);
        caller.ok_or_else(|| Refusal::new(Code::Unauthorized, text))
    }

    pub(super) fn subject(&self) -> Result<Option<Subject>, Refusal> {
        self.caller()?;
        Ok(self.link.protocol.caller.as_ref().and_then(Actor::subject))
    }

    /// The caller's rights on a name, which must include those in `needed`.
    pub(super) fn require(
        &mut self,
        action: &str,
        name: &str,
        needed: &[Right],
    ) -> Result<Rights, Refusal> {
        let rights = self.caller()?.rights(name);
        match needed.iter().find(|it| !rights.has(**it)) {
            Some(right) => Err(self.forbid(action, *right, name)),
            None => Ok(rights),
        }
    }

    pub(super) fn forbid(&mut self, action: &str, right: Right, name: &str) -> Refusal {
        let permission = match right {
            Right::Consume => Permission::Consume,
            Right::Produce => Permission::Produce,
            Right::Admin => Permission::Admin,
        };
        self.link.forbid(action, permission, name).into()
    }

    /// The error for a lack of memory or disk space.
    pub(super) fn shortage(&self) -> Refusal {
        Refusal::new(Code::MemoryLimit, self.link.shortage_failure().message)
    }
}

pub(super) fn done(result: impl Into<Document>) -> StepResult {
    Ok(StepEffect::Done(result.into()))
}

/// Ends a command with the store's reply.
pub(super) fn finish(_: &mut StepContext<'_>, reply: KvReply) -> StepResult {
    if let KvReply::Document(document) = reply {
        return done(document);
    }
    match reply.is_taken() {
        true => Ok(StepEffect::Taken(reply)),
        false => document_of(&reply).map_or_else(|| Err(unexpected()), done),
    }
}

/// The result for a reply that the store also gives to Tanda's dialect.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "no operation has the others"
)]
pub(super) fn document_of(reply: &KvReply) -> Option<Document> {
    Some(match reply {
        KvReply::Taken { item, .. } => item.into(),
        KvReply::Permit(_) => true.into(),
        KvReply::Bool(it) => (*it).into(),
        KvReply::Count(it) => (*it).into(),
        _ => return None,
    })
}

/// Marks a step that follows the command's effect. If the engine does not answer it, the command
/// continues with `fallback`, because BUSY tells the client that nothing has happened.
pub(super) fn after_effect(
    mut flow: StepResult,
    fallback: impl FnOnce(&mut StepContext<'_>, Refusal) -> StepResult + Send + Sync + 'static,
) -> StepResult {
    if let Ok(StepEffect::Ask(step)) = &mut flow {
        step.fallback = Some(Box::new(fallback));
    }
    flow
}

pub(super) fn unexpected() -> Refusal {
    Refusal::error("internal error: unexpected reply from the engine")
}

pub(super) fn ask_keys(
    command: Command,
    then: impl FnOnce(&mut StepContext<'_>, KvReply) -> StepResult + Send + Sync + 'static,
) -> StepResult {
    let wait = command
        .key()
        .filter(|_| command.may_wait())
        .map(|name| Wait {
            name: name.into(),
            permission: Permission::Produce,
        });
    ask(EngineRequest::Keys(command), wait, |run, event| {
        let Event::Kv { result, .. } = event else {
            return Err(unexpected());
        };
        match result {
            Ok(reply) => then(run, reply),
            Err(KvError::Forbidden(right, name)) => Err(run.forbid("this command", right, &name)),
            Err(KvError::Storage) => Err(run.shortage()),
            Err(error) => Err(error.into()),
        }
    })
}

pub(super) fn ask_queue(
    request: QueueRequest,
    then: impl FnOnce(&mut StepContext<'_>, QueueEvent) -> StepResult + Send + Sync + 'static,
) -> StepResult {
    ask(EngineRequest::Queue(request), None, |run, event| {
        let Event::Queue(_, event) = event else {
            return Err(unexpected());
        };
        then(run, event)
    })
}

pub(super) fn ask_admin<C: AdminCall>(
    call: C,
    then: impl FnOnce(&mut StepContext<'_>, C::Reply) -> StepResult + Send + Sync + 'static,
) -> StepResult {
    ask(
        EngineRequest::Admin(call.into_request()),
        None,
        |run, event| {
            let Event::Admin { reply, .. } = event else {
                return Err(unexpected());
            };
            then(run, C::from_reply(*reply).ok_or_else(unexpected)?)
        },
    )
}

fn ask(
    question: EngineRequest,
    wait: Option<Wait>,
    then: impl FnOnce(&mut StepContext<'_>, Event) -> StepResult + Send + Sync + 'static,
) -> StepResult {
    let then = Box::new(then);
    Ok(StepEffect::Ask(Box::new(Step {
        question,
        then,
        wait,
        fallback: None,
    })))
}
