//! CREATE and DEL of the broker's queues and exchanges.

use tanda_model::admin::admin_call::{DeclareExchange, DeleteExchange, DeleteQueue, UpdateQueue};
use tanda_model::manage::settings::ImportQueue;
use tanda_model::typed::{
    Action, Arguments, Content, DataType, Detail, Expiry, Inspection, Object, Precondition, Rights,
};
use tanda_model::{
    Backoff, CreateQueueError, DeleteQueueError, ExchangeKind, ExchangeSpec, KvError, KvReply,
    QueueChanges, QueueSpec, TopologyCode, UpdateQueueError,
};
use tanda_wire::amaquet::command::NAME_BYTES_MAX;

use super::commands::bad_argument;
use super::flow::{
    Command, StepContext, StepResult, after_effect, ask_admin, ask_keys, done, unexpected,
};
use super::refusal::{Code, Refusal};

const ATTEMPTS_DEFAULT: u32 = 5;

/// A CREATE that the store has checked.
pub(super) struct Creation {
    pub(super) key: Box<str>,
    pub(super) max_attempts: Option<i64>,
    /// The object must not exist.
    pub(super) is_exclusive: bool,
    pub(super) rights: Rights,
}

impl Creation {
    pub(super) fn complete(self, run: &StepContext<'_>, object: &Object) -> StepResult {
        if self.key.len() > NAME_BYTES_MAX && object.id == 0 {
            let problem = format!("of a queue or an exchange has at most {NAME_BYTES_MAX} bytes");
            return Err(bad_argument("key", &problem));
        }
        match (object.id, object.data_type) {
            (0, DataType::Pubsub) => self.create_exchange(run),
            (0, data_type) => self.create_queue(run, data_type),
            (_, DataType::ReliableQueue) if self.max_attempts.is_some() => self.update_queue(run),
            _ => done(true),
        }
    }

    fn attempts(&self) -> u32 {
        let given = self.max_attempts.filter(|it| *it > 0);
        given.map_or(ATTEMPTS_DEFAULT, |it| u32::try_from(it).unwrap_or(u32::MAX))
    }

    fn create_queue(self, run: &StepContext<'_>, data_type: DataType) -> StepResult {
        let spec = QueueSpec {
            vhost: run.vhost,
            name: self.key.to_string(),
            max_attempts: match data_type == DataType::ReliableQueue {
                true => self.attempts(),
                false => u32::MAX,
            },
            backoff: Some(Backoff::None),
            creator: run.subject()?,
            ..QueueSpec::default()
        };
        ask_admin(ImportQueue::of(spec), move |run, result| match result {
            Ok(_) => self.on_created(data_type),
            // Another client has created it meanwhile.
            Err(CreateQueueError::AlreadyExists) if !self.is_exclusive => self.mark(data_type),
            Err(CreateQueueError::Storage) => Err(run.shortage()),
            Err(CreateQueueError::LowMemory { problem }) => {
                Err(Refusal::new(Code::MemoryLimit, problem))
            }
            Err(error) => Err(run.link.create_failure(&self.key, &error).into()),
        })
    }

    fn create_exchange(self, run: &StepContext<'_>) -> StepResult {
        let spec = ExchangeSpec {
            vhost: run.vhost,
            name: self.key.to_string(),
            kind: ExchangeKind::Topic.name().to_owned(),
            durable: true,
            ..ExchangeSpec::default()
        };
        let lookup = DeclareExchange {
            spec: ExchangeSpec {
                passive: true,
                ..spec.clone()
            },
        };
        ask_admin(DeclareExchange { spec }, |run, result| match result {
            Ok(()) => self.on_created(DataType::Pubsub),
            // Either a different exchange has the name, or the new one would exceed a limit.
            Err(error) if error.code == TopologyCode::PreconditionFailed => {
                ask_admin(lookup, |run, found| match found {
                    Ok(()) => Err(Refusal::new(Code::Exists, error.text)),
                    Err(_) => Err(run.link.topology_failure(error).into()),
                })
            }
            Err(error) => Err(run.link.topology_failure(error).into()),
        })
    }

    /// With `nx`, a key that was written meanwhile keeps the name. The object stays behind it,
    /// because another protocol may already use it.
    fn on_created(self, data_type: DataType) -> StepResult {
        if !self.is_exclusive {
            return self.mark(data_type);
        }
        let (key, action) = (self.key.clone(), Action::Inspect(Inspection::Type));
        let check = ask_keys(Command::Key { key, action }, move |_, reply| {
            match reply == KvReply::Document(data_type.name().into()) {
                true => self.mark(data_type),
                false => Err(KvError::Exists.into()),
            }
        });
        after_effect(check, interrupted_creation)
    }

    /// Binds the marker to the new object, and removes a key that has the name.
    fn mark(self, data_type: DataType) -> StepResult {
        let action = Action::Put {
            content: Content::New(data_type, Arguments::default()),
            expiry: Expiry::Never,
            precondition: Precondition::default(),
            rights: self.rights,
        };
        // Every declaration of an exchange succeeds, so the marker decides which command wins.
        let must_be_first = self.is_exclusive && data_type == DataType::Pubsub;
        let key = self.key;
        let mark = ask_keys(Command::Key { key, action }, move |_, reply| {
            let KvReply::Object(object) = reply else {
                return Err(unexpected());
            };
            if must_be_first && object.detail != Detail::Marked {
                return Err(KvError::Exists.into());
            }
            if object.id == 0 {
                let text = "the name of the dead-letter queue is in use, or the key was deleted";
                return Err(Refusal::new(Code::Exists, text));
            }
            done(true)
        });
        after_effect(mark, interrupted_creation)
    }

    fn update_queue(self, run: &StepContext<'_>) -> StepResult {
        let changes = Box::new(QueueChanges {
            max_attempts: Some(self.attempts()),
            ..QueueChanges::default()
        });
        let (vhost, name) = (run.vhost, self.key.into());
        ask_admin(
            UpdateQueue {
                vhost,
                name,
                changes,
            },
            |run, result| match result {
                Ok(()) => done(true),
                Err(UpdateQueueError::Storage) => Err(run.shortage()),
                Err(UpdateQueueError::InvalidSetting { problem, .. }) => Err(bad_argument(
                    "max_attempts",
                    &format!("cannot be set: {problem}"),
                )),
                Err(UpdateQueueError::Exclusive) => Err(bad_argument(
                    "max_attempts",
                    &format!("cannot be set: {}", UpdateQueueError::EXCLUSIVE),
                )),
                Err(_) => Err(bad_argument("max_attempts", "cannot be set on this queue")),
            },
        )
    }
}

fn interrupted_creation(_: &mut StepContext<'_>, _: Refusal) -> StepResult {
    let text =
        "CREATE was interrupted after the queue or exchange was created; repeat it without nx";
    Err(Refusal::error(text))
}

/// Deletes objects one after another. `count` keys are deleted already.
pub(super) fn delete(
    run: &StepContext<'_>,
    objects: Vec<(Box<str>, DataType)>,
    count: u64,
) -> StepResult {
    after_effect(
        delete_last(run, objects, count),
        move |_, refusal| match count {
            0 => Err(refusal),
            _ => Err(Refusal::error(format!(
                "DEL was interrupted after {count} of its keys; repeat it"
            ))),
        },
    )
}

fn delete_last(
    run: &StepContext<'_>,
    mut objects: Vec<(Box<str>, DataType)>,
    count: u64,
) -> StepResult {
    let Some((name, data_type)) = objects.pop() else {
        return done(count);
    };
    let (vhost, name) = (run.vhost, String::from(name));
    if data_type == DataType::Pubsub {
        let if_unused = false;
        return ask_admin(
            DeleteExchange {
                vhost,
                name,
                if_unused,
            },
            move |run, result| {
                result.map_err(|error| run.link.topology_failure(error))?;
                delete(run, objects, count + 1)
            },
        );
    }
    let quoted = format!("{name:?}");
    ask_admin(
        DeleteQueue { vhost, name },
        move |run, result| match result {
            Ok(()) => delete(run, objects, count + 1),
            Err(DeleteQueueError::NotFound) => delete(run, objects, count),
            Err(DeleteQueueError::ReservedName) => Err(Refusal::error(format!(
                "{quoted} is a dead-letter queue, which is deleted with its queue"
            ))),
            Err(DeleteQueueError::Exclusive) => Err(Refusal::error(format!(
                "the queue {quoted} is exclusive to another connection"
            ))),
        },
    )
}
