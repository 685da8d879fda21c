//! The `delayed-retry-*` settings of a queue's arguments or of a policy, as in RabbitMQ 4.3.

use core::num::NonZeroU64;

use tanda_wire::amqp::Value;

use crate::Settlement;
use crate::parameter::definition::{choice, duration};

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
    Disabled,
    All,
    Only(RequeueCause),
}

impl DelayedRetry {
    const TYPE: &str = "delayed-retry-type";
    pub(crate) const MIN: &str = "delayed-retry-min";
    const MAX: &str = "delayed-retry-max";
    /// The policy keys. An argument has `x-` before its key.
    pub(crate) const KEYS: [&str; 3] = [Self::TYPE, Self::MIN, Self::MAX];

    /// Ignores other keys than [`Self::KEYS`]. The error describes the valid values.
    pub(crate) fn set(&mut self, key: &str, value: &Value<'_>) -> Result<(), String> {
        let scopes = [
            ("all", Scope::All),
            ("failed", Scope::Only(RequeueCause::Failed)),
            ("returned", Scope::Only(RequeueCause::Returned)),
            ("disabled", Scope::Disabled),
        ];
        match key {
            Self::TYPE => self.scope = Some(choice(value, &scopes)?),
            Self::MIN => self.min_ms = NonZeroU64::new(duration(value, 1)?),
            Self::MAX => self.max_ms = NonZeroU64::new(duration(value, 1)?),
            _ => {}
        }
        Ok(())
    }

    /// Checks the settings against each other. The error has `prefix` before each key.
    pub(crate) fn check(&self, prefix: &str) -> Result<(), String> {
        let [type_key, min_key, max_key] = Self::KEYS;
        match (self.min_ms, self.max_ms) {
            (None, _) if self.is_enabled() => Err(format!(
                "'{prefix}{type_key}' needs '{prefix}{min_key}'; add the first delay in \
                 milliseconds"
            )),
            (Some(min), Some(max)) if max < min => Err(format!(
                "'{prefix}{max_key}' is {max}, but must be at least '{prefix}{min_key}', {min}"
            )),
            _ => Ok(()),
        }
    }

    /// These arguments under a policy: the policy's type, and the lower of two delays.
    pub fn under(self, policy: Self) -> Self {
        Self {
            scope: policy.scope.or(self.scope),
            min_ms: self.min_ms.into_iter().chain(policy.min_ms).min(),
            max_ms: self.max_ms.into_iter().chain(policy.max_ms).min(),
        }
    }

    /// Whether any cause has a delay.
    pub const fn is_enabled(&self) -> bool {
        matches!(self.scope, Some(Scope::All | Scope::Only(_)))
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
