//! Policies, which set the options of all queues and exchanges whose names match a pattern.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tanda_wire::amqp::Table;

use super::definition::Definition;
use super::pattern::Pattern;
use crate::policy::arguments::refused;
use crate::{ParameterKey, QueueKind, TopologyError, VhostId};

const NAME_BYTES_MAX: usize = 255;
const STREAM_KEYS: [&str; 3] = [
    "max-age",
    "stream-max-segment-size-bytes",
    "stream-filter-size-bytes",
];

/// A policy or an operator policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// The name, unique in its virtual host and kind.
    pub name: String,
    /// A regular expression that may match anywhere in the name of a queue or exchange.
    pub pattern: String,
    /// The objects that the policy can match.
    pub apply_to: ApplyTo,
    /// Of the matching policies, only the one with the highest priority applies.
    pub priority: i64,
    /// The keys and values: an AMQP field table without its length prefix.
    pub definition: Bytes,
}

impl Policy {
    /// Validates the policy by itself.
    ///
    /// # Errors
    /// The name, the pattern, a key or a value is invalid.
    pub fn check(&self, kind: PolicyKind) -> Result<(), TopologyError> {
        self.compile(kind)?;
        self.check_new_definition(kind)
    }

    /// The checks that a stored policy may fail. They do not compile the pattern, which is slow.
    ///
    /// # Errors
    /// If the definition is not allowed in a new policy.
    pub fn check_new_definition(&self, kind: PolicyKind) -> Result<(), TopologyError> {
        Definition::parse(&self.definition, kind)
            .and_then(|it| it.check_new())
            .map_err(|problem| self.invalid(kind, problem))
    }

    /// Checks that every node of a cluster with this version knows the definition's keys.
    ///
    /// # Errors
    /// The cluster must be finalized first.
    pub fn check_version(&self, kind: PolicyKind, version: u16) -> Result<(), TopologyError> {
        let definition = Definition::parse(&self.definition, kind).unwrap_or_default();
        let checked = (definition.values.iter()).try_for_each(|it| it.0.check_version(version));
        checked.map_err(|it| self.invalid(kind, it.problem))
    }

    /// The keys that Tanda accepts for compatibility with RabbitMQ and does not use.
    #[must_use]
    pub fn keys_without_effect(&self) -> Vec<&'static str> {
        let definition = Definition::parse(&self.definition, PolicyKind::Regular);
        definition.map(|it| it.unused_keys()).unwrap_or_default()
    }

    /// Whether the definition has one of these keys.
    #[must_use]
    pub fn has_any(&self, keys: &[&str]) -> bool {
        let table = Table::new(&self.definition).unwrap_or_default();
        keys.iter()
            .any(|key| matches!(table.find(key.as_bytes()), Ok(Some(_))))
    }

    /// Parses the pattern and the definition.
    ///
    /// # Errors
    /// If the name, the pattern or the definition is invalid.
    pub fn compile(&self, kind: PolicyKind) -> Result<(Pattern, Definition), TopologyError> {
        let len = self.name.len();
        if len == 0 || len > NAME_BYTES_MAX {
            return Err(refused(format!(
                "a policy name must have 1 to {NAME_BYTES_MAX} bytes, but this one has {len}"
            )));
        }
        let invalid = |problem| self.invalid(kind, problem);
        if kind == PolicyKind::Operator && self.apply_to == ApplyTo::Exchanges {
            let problem = "it cannot apply to exchanges; use a policy instead";
            return Err(invalid(problem.to_owned()));
        }
        Ok((
            Pattern::new(&self.pattern).map_err(invalid)?,
            Definition::parse(&self.definition, kind).map_err(invalid)?,
        ))
    }

    /// The error that reports `problem` in this policy.
    pub fn invalid(&self, kind: PolicyKind, problem: String) -> TopologyError {
        let kind = kind.component().replace('_', " ");
        refused(format!("invalid {kind} '{}': {problem}", self.name))
    }
}

/// A policy with all that a virtual host stores about it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyEntry {
    /// Policy or operator policy.
    pub kind: PolicyKind,
    /// The policy.
    pub policy: Policy,
    /// The types that the policy can match, of those that `apply_to` selects. `None` stands for
    /// [`QueueTypes::default_for`].
    pub queue_types: Option<QueueTypes>,
}

impl PolicyEntry {
    /// Approximate memory usage.
    #[must_use]
    pub fn weight_bytes(&self) -> usize {
        let it = &self.policy;
        size_of::<Self>() + it.name.len() + it.pattern.len() + it.definition.len()
    }

    /// An entry with the default queue types.
    #[must_use]
    pub const fn new(kind: PolicyKind, policy: Policy) -> Self {
        Self {
            kind,
            policy,
            queue_types: None,
        }
    }

    /// What identifies the policy in its virtual host.
    #[must_use]
    pub fn id(&self) -> (PolicyKind, &str) {
        (self.kind, &self.policy.name)
    }

    /// The types of the queues that the policy can match.
    #[must_use]
    pub fn reach(&self) -> QueueTypes {
        let types = self
            .queue_types
            .unwrap_or_else(|| QueueTypes::default_for(&self.policy));
        types.intersection(self.policy.apply_to.queue_types())
    }
}

/// A set of queue types.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueTypes {
    /// Classic queues, and those of the type `fila`.
    pub classic: bool,
    /// Quorum queues.
    pub quorum: bool,
}

impl QueueTypes {
    /// Both types, or neither if the policy has a key for streams.
    #[must_use]
    pub fn default_for(policy: &Policy) -> Self {
        let is_for_queues = !policy.has_any(&STREAM_KEYS);
        Self {
            classic: is_for_queues,
            quorum: is_for_queues,
        }
    }

    /// Whether the set has this type.
    #[must_use]
    pub const fn contains(self, kind: QueueKind) -> bool {
        match kind {
            QueueKind::Classic => self.classic,
            QueueKind::Quorum => self.quorum,
        }
    }

    /// The types that are in both sets.
    #[must_use]
    pub const fn intersection(self, other: Self) -> Self {
        Self {
            classic: self.classic && other.classic,
            quorum: self.quorum && other.quorum,
        }
    }
}

/// Whether a policy belongs to the users of a virtual host or to its operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PolicyKind {
    /// A policy.
    Regular,
    /// An operator policy, which caps the limits of policies and arguments.
    Operator,
}

impl PolicyKind {
    /// The kind of policy that a parameter holds, if it holds one.
    pub fn of(key: &ParameterKey) -> Option<Self> {
        let mut both = [Self::Regular, Self::Operator].into_iter();
        both.find(|kind| kind.component() == key.component)
    }

    /// The key of the parameter that holds a policy of this kind.
    pub fn key(self, vhost: VhostId, name: &str) -> ParameterKey {
        ParameterKey {
            vhost: Some(vhost),
            component: self.component().to_owned(),
            name: name.to_owned(),
        }
    }

    const fn component(self) -> &'static str {
        match self {
            Self::Regular => "policy",
            Self::Operator => "operator_policy",
        }
    }
}

/// The objects that a policy can match.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ApplyTo {
    /// Queues and exchanges.
    #[default]
    All,
    /// Exchanges.
    Exchanges,
    /// Queues of every type.
    Queues,
    /// Classic queues, and those of the type `fila`.
    ClassicQueues,
    /// Quorum queues.
    QuorumQueues,
    /// Streams, which Tanda does not have.
    Streams,
    /// Queues of the type `fila` and automatic dead-letter queues, with every key in effect.
    FilaQueues,
}

impl ApplyTo {
    /// All values.
    pub const ALL: [Self; 7] = [
        Self::All,
        Self::Exchanges,
        Self::Queues,
        Self::ClassicQueues,
        Self::QuorumQueues,
        Self::Streams,
        Self::FilaQueues,
    ];

    /// The value of `apply-to`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::All => "all",
            Self::Exchanges => "exchanges",
            Self::Queues => "queues",
            Self::ClassicQueues => "classic_queues",
            Self::QuorumQueues => "quorum_queues",
            Self::Streams => "streams",
            Self::FilaQueues => "fila_queues",
        }
    }

    /// The queue types that the value selects.
    #[must_use]
    pub const fn queue_types(self) -> QueueTypes {
        QueueTypes {
            classic: matches!(
                self,
                Self::All | Self::Queues | Self::ClassicQueues | Self::FilaQueues
            ),
            quorum: matches!(self, Self::All | Self::Queues | Self::QuorumQueues),
        }
    }

    /// Whether a policy of this kind can match exchanges.
    #[must_use]
    pub const fn selects_exchanges(self, kind: PolicyKind) -> bool {
        matches!(
            (self, kind),
            (Self::All | Self::Exchanges, PolicyKind::Regular)
        )
    }

    /// Parses a value of `apply-to`.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.name() == name)
    }
}

/// The policies of one queue or exchange. The default means that none matches.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedPolicy {
    /// The name of the policy.
    pub policy: Option<Arc<str>>,
    /// The name of the operator policy.
    pub operator_policy: Option<Arc<str>>,
    /// Both definitions merged: an AMQP field table without its length prefix.
    pub definition: Bytes,
    /// Keys whose change cannot take effect yet: `ordering-key` until the queue is empty, and
    /// `throttles` while a consumer declares the same name with another key.
    pub pending: Vec<String>,
    /// Keys that do not apply to this object, or that one of its arguments overrides.
    pub without_effect: Vec<String>,
}
