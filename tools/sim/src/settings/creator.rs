//! The ways in which a queue can get its settings.

use tanda_model::manage::policy::{ClearPolicy, SetPolicy};
use tanda_model::manage::settings::{ChangeSettings, DefineQueue};
use tanda_model::manage::{self, policy};
use tanda_model::settings::{Changes, QueueType, Setting, SettingValue, Values};
use tanda_model::{
    AdminCall, AdminReply, AdminRequest, ApplyTo, BindingSpec, CreateQueueError, DeclareQueue,
    Destination, Policy, PolicyKind, QueueSpec, VhostId,
};

use crate::random::Random;

/// The exchange of [`Operation::Bind`].
pub(crate) const EXCHANGE: &str = "amq.direct";
/// Above the priorities of the policy operator.
const POLICY_PRIORITY: i64 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Creator {
    /// Fila's `CreateQueue`, and then an update.
    Fila,
    /// A declaration with `x-` arguments.
    Declaration,
    /// `DefineQueue`, which the HTTP API sends.
    Definition,
    /// A declaration whose other settings come from a policy.
    Policy,
}

impl Creator {
    /// A creator, and a type that it can create.
    pub(crate) fn draw(random: &mut Random) -> (Self, QueueType) {
        let queue_type = random.pick(&QueueType::ALL).copied().unwrap_or_default();
        match random.below(7) {
            0 => (Self::Fila, QueueType::Fila),
            1 | 2 => (Self::Declaration, queue_type),
            3 | 4 => (Self::Definition, queue_type),
            _ => (Self::Policy, queue_type),
        }
    }

    /// The operations that create a durable queue. A policy gets no setting that `is_own` accepts.
    pub(crate) fn operations(self, values: Values, is_own: fn(Setting) -> bool) -> Vec<Operation> {
        let queue_type = type_in(&values);
        let is_key = |it: Setting| {
            !is_own(it) && it != Setting::DeadLetterQueue && is_policy_key(it, queue_type)
        };
        match self {
            Self::Fila => vec![Operation::Create, Operation::Update(values.into())],
            Self::Declaration => vec![Operation::Declare(values)],
            Self::Definition => vec![Operation::Define(values)],
            Self::Policy => vec![
                Operation::Policy(queue_type, values.filtered(is_key)),
                Operation::Declare(values.filtered(|it| !is_key(it))),
            ],
        }
    }
}

/// An administrative request about one queue.
#[derive(Clone, Debug)]
pub(crate) enum Operation {
    Create,
    Declare(Values),
    Define(Values),
    Update(Changes),
    /// Replaces the policy that matches only this queue, or clears it if there are no values.
    Policy(QueueType, Values),
    /// Binds the queue to [`EXCHANGE`] with its name as the key.
    Bind,
}

impl Operation {
    pub(crate) fn clear_policy() -> Self {
        Self::Policy(QueueType::default(), Values::default())
    }

    pub(crate) fn request(&self, name: &str) -> AdminRequest {
        let (vhost, name, kind) = (VhostId::DEFAULT, name.to_owned(), PolicyKind::Regular);
        match self.clone() {
            Self::Create => AdminRequest::CreateQueue(Box::new(QueueSpec {
                name,
                ..QueueSpec::default()
            })),
            Self::Declare(values) => AdminRequest::DeclareQueue(Box::new(DeclareQueue {
                name,
                durable: true,
                args: values.to_table("x-").into(),
                ..DeclareQueue::default()
            })),
            Self::Define(values) => DefineQueue {
                vhost,
                name,
                values,
                creator: None,
            }
            .into_request(),
            Self::Update(changes) => ChangeSettings {
                vhost,
                name,
                changes,
            }
            .into_request(),
            Self::Policy(_, values) if values == Values::default() => {
                ClearPolicy { vhost, kind, name }.into_request()
            }
            Self::Policy(queue_type, values) => {
                let policy = Policy {
                    pattern: format!("^{name}$"),
                    name,
                    apply_to: match queue_type {
                        QueueType::Classic => ApplyTo::Queues,
                        QueueType::Quorum => ApplyTo::QuorumQueues,
                        QueueType::Fila => ApplyTo::FilaQueues,
                    },
                    priority: POLICY_PRIORITY,
                    definition: values.to_table("").into(),
                };
                SetPolicy {
                    vhost,
                    kind,
                    policy,
                }
                .into_request()
            }
            Self::Bind => AdminRequest::Bind(Box::new(BindingSpec {
                vhost,
                source: EXCHANGE.to_owned(),
                key: name.clone(),
                destination: Destination::Queue(name),
                args: bytes::Bytes::new(),
            })),
        }
    }

    /// Whether an operation has taken effect, possibly in an earlier attempt.
    pub(crate) fn is_confirmed_by(reply: &AdminReply) -> bool {
        if let AdminReply::Manage(reply) = reply {
            return matches!(
                **reply,
                manage::Reply::Policy(
                    policy::Reply::SetPolicy(Ok(_)) | policy::Reply::ClearPolicy(_)
                )
            );
        }
        matches!(
            reply,
            AdminReply::Created(Ok(_) | Err(CreateQueueError::AlreadyExists))
                | AdminReply::QueueDeclared(Ok(_))
                | AdminReply::Updated(Ok(()))
                | AdminReply::Bound(Ok(()))
        )
    }
}

/// Whether the policy of [`Operation::Policy`] can give the setting to a queue of this type.
pub(crate) fn is_policy_key(setting: Setting, queue_type: QueueType) -> bool {
    let spec = setting.spec();
    !spec.is_fixed && (queue_type == QueueType::Fila || spec.reach.includes(queue_type))
}

fn type_in(values: &Values) -> QueueType {
    let name = values
        .get(Setting::QueueType)
        .and_then(SettingValue::as_text);
    name.and_then(QueueType::from_name).unwrap_or_default()
}
