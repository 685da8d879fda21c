//! The `delayed-retry-*` settings of a queue's arguments or of a policy, as in RabbitMQ 4.3.

use core::num::NonZeroU64;

use crate::Settlement;

/// How long a requeued message waits. The default is not at all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DelayedRetry {
    scope: Option<Scope>,
    min_ms: Option<NonZeroU64>,
    max_ms: Option<NonZeroU64>,
}

/// Why a delivered message is requeued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequeueCause {
    /// `basic.reject`, a closed channel, or the failure of a timed lease.
    Failed,
    /// An AMQP or FireMQ nack, `basic.recover`, or an acknowledgement timeout.
    Returned,
}

impl RequeueCause {
    /// The cause for a settlement that requeues its message.
    pub const fn of(settlement: Settlement) -> Self {
        if let Settlement::Nack { .. } = settlement {
            Self::Returned
        } else {
            Self::Failed
        }
    }
}

/// `delayed-retry-type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    All,
    Only(RequeueCause),
}

impl DelayedRetry {
    pub(crate) fn new(scope: Option<&str>, min_ms: Option<u64>, max_ms: Option<u64>) -> Self {
        Self {
            scope: match scope {
                Some("all") => Some(Scope::All),
                Some("failed") => Some(Scope::Only(RequeueCause::Failed)),
                Some("returned") => Some(Scope::Only(RequeueCause::Returned)),
                _ => None,
            },
            min_ms: min_ms.and_then(NonZeroU64::new),
            max_ms: max_ms.and_then(NonZeroU64::new),
        }
    }

    /// Whether any cause has a delay.
    pub const fn is_enabled(&self) -> bool {
        self.scope.is_some()
    }

    /// The delay of a message with this many earlier failures, if `cause` has one.
    pub fn delay_ms(&self, cause: RequeueCause, failures: u32) -> Option<u64> {
        self.scope
            .filter(|it| [Scope::All, Scope::Only(cause)].contains(it))?;
        let failures = u64::from(failures) + u64::from(cause == RequeueCause::Failed);
        let delay_ms = self.min_ms?.get().saturating_mul(failures.max(1));
        Some(delay_ms.min(self.max_ms.or(self.min_ms)?.get()))
    }
}
