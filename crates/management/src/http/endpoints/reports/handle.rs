//! The handle of a tracked job, and what a caller may do with it.

use tanda_model::{
    Permission, VhostId,
    manage::{messages::Selector, reports::QueueName},
    report::ReportKey,
};

use crate::http::principal::Principal;
use crate::http::protocol::{Problem, bad};
use crate::http::queries::reports::queue_name;

pub(super) struct Handle {
    pub(super) queue: QueueName,
    pub(super) key: ReportKey,
    /// The key as the client wrote it.
    pub(super) text: String,
}

/// Each level includes those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Access {
    None,
    /// The state, the progress and the parts.
    State,
    /// The result, the error and the cancellation.
    Report,
    /// Also the jobs that are not tracked.
    Queue,
}

impl Handle {
    /// Returns the queue and the key.
    pub(super) fn split(handle: &str) -> Result<(&str, &str), Problem> {
        let parts = split_field(handle).filter(|it| !it.0.is_empty() && !it.1.is_empty());
        parts.ok_or_else(|| {
            bad(format!(
                "{handle:?} is not a handle; use the handle of a send with `track`, such as \
                 4:jobs:KEY"
            ))
        })
    }

    pub(super) fn new(vhost: VhostId, queue: &str, key: &str) -> Self {
        Self {
            queue: queue_name(vhost, queue),
            key: ReportKey::of(key.as_bytes()),
            text: key.to_owned(),
        }
    }

    /// The queue's `dedup-key` decides which of these it can look up.
    pub(super) fn selectors(&self) -> [Selector; 2] {
        // A named job's key has its name, and then its tenant.
        let tenant = split_field(&self.text).and_then(|it| split_field(it.1));
        let of_tenant = Selector::Keys {
            fairness_key: tenant.map_or("", |it| it.0).to_owned(),
            idempotency_key: self.text.clone(),
        };
        [Selector::IdempotencyKey(self.text.clone()), of_tenant]
    }
}

impl Access {
    pub(super) fn of(principal: &Principal, vhost: &str, queue: &str) -> Self {
        let has = |permission| principal.has_permission(permission, vhost, queue);
        // A user's permission to write is about exchanges.
        let is_key = principal.key().is_some();
        if has(Permission::Consume) {
            Self::Queue
        } else if is_key && has(Permission::Track) {
            Self::Report
        } else if is_key && has(Permission::Produce) {
            Self::State
        } else {
            Self::None
        }
    }
}

/// Splits `LENGTH:FIELD:REST`.
fn split_field(text: &str) -> Option<(&str, &str)> {
    let (len, rest) = text.split_once(':')?;
    let (field, rest) = rest.split_at_checked(len.parse().ok()?)?;
    Some((field, rest.strip_prefix(':')?))
}
