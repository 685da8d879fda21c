//! Quotas: limits on what a virtual host, a user or an API key may use.
//!
//! The engine stores all limits, and enforces those on queues and stored bytes. Sessions enforce
//! the others with a copy of the [`QuotaTable`].

use core::fmt;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::ApiKeyId;

/// The quotas that have at least one limit.
pub type QuotaTable = BTreeMap<Subject, Quota>;

/// What a quota applies to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Subject {
    /// A virtual host, by name.
    Vhost(Arc<str>),
    /// A user, by name.
    User(Arc<str>),
    /// An API key.
    Key(ApiKeyId),
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Vhost(name) => write!(f, "vhost '{name}'"),
            Self::User(name) => write!(f, "user '{name}'"),
            Self::Key(id) => write!(f, "API key '{id}'"),
        }
    }
}

/// What a limit counts. Records contain the numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[repr(u8)]
pub enum Resource {
    /// Open connections of all messaging protocols.
    Connections = 0,
    /// Open AMQP channels.
    Channels = 1,
    /// The queues of a virtual host, or those that a user or API key created.
    Queues = 2,
    /// The headers and bodies of all messages in those queues.
    StoredBytes = 3,
    /// Published messages per second.
    PublishRate = 4,
}

impl Resource {
    /// All resources, by number.
    pub const ALL: [Self; 5] = [
        Self::Connections,
        Self::Channels,
        Self::Queues,
        Self::StoredBytes,
        Self::PublishRate,
    ];

    /// The limit's name in the management API and in errors.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Connections => "max-connections",
            Self::Channels => "max-channels",
            Self::Queues => "max-queues",
            Self::StoredBytes => "max-stored-bytes",
            Self::PublishRate => "max-publish-rate",
        }
    }

    /// The inverse of [`Self::name`].
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.name() == name)
    }
}

/// The limits of one subject. As in RabbitMQ, a negative value is stored and means no limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Quota(pub BTreeMap<Resource, i64>);

impl Quota {
    /// The most that the subject may use; `None` = unlimited.
    #[must_use]
    pub fn max(&self, resource: Resource) -> Option<u64> {
        u64::try_from(*self.0.get(&resource)?).ok()
    }
}

/// A subject's use of one resource.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// The current use.
    pub used: u64,
    /// Refusals since startup. For the publish rate, pauses count too.
    pub refusals: u64,
}

/// A refusal because of a quota.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaExceeded {
    /// The quota's subject.
    pub subject: Subject,
    /// The limit's resource.
    pub resource: Resource,
    /// The limit's value.
    pub limit: u64,
    /// The current use.
    pub used: u64,
}

impl fmt::Display for QuotaExceeded {
    /// For RabbitMQ's limits the text starts as RabbitMQ's does, since clients match on it.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (subject, limit, used) = (&self.subject, self.limit, self.used);
        let kind = match subject {
            Subject::Vhost(_) => "vhost",
            Subject::User(_) => "user",
            Subject::Key(_) => "API key",
        };
        let (state, advice) = match self.resource {
            Resource::Connections => {
                write!(
                    f,
                    "{kind} connection limit ({limit}) is reached for {subject}"
                )?;
                ("open", "close a connection")
            }
            Resource::Channels => {
                write!(
                    f,
                    "number of channels opened for {subject} has reached the maximum allowed \
                     {kind} limit of ({limit})"
                )?;
                ("open", "close a channel")
            }
            Resource::Queues => {
                let of = if kind == "vhost" { "in" } else { "of" };
                write!(f, "queue limit {of} {subject} ({limit}) is reached")?;
                ("in use", "delete a queue")
            }
            Resource::StoredBytes => {
                write!(
                    f,
                    "stored bytes limit of {subject} ({limit}) would be exceeded"
                )?;
                ("stored", "consume messages")
            }
            Resource::PublishRate => {
                write!(
                    f,
                    "publish rate limit of {subject} ({limit} per second) is reached"
                )?;
                ("in the last second", "publish more slowly")
            }
        };
        write!(f, ", with {used} {state}; ")?;
        if limit > 0 {
            write!(f, "{advice} or ")?;
        }
        write!(f, "raise {}", self.resource.name())
    }
}

impl core::error::Error for QuotaExceeded {}
