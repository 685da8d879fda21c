//! The time during which a data group may act on its copy of the policies
//! ([ADR 28](../../../../../docs/development/adr/0028-policy-leases.md)).

use tanda_model::{EngineConfig, Millis, NODE_LEASE_MS};

/// A data group outlasts every meta election that its clients' connections outlast.
pub(crate) const LEASE_MS: u64 = NODE_LEASE_MS + 2 * RENEW_MS;
const RENEW_MS: u64 = 500;
const RETRY_MS: u64 = 50;
/// Requests overlap, so that slow answers leave no gap between leases.
const REQUESTS_MAX: u64 = LEASE_MS / RENEW_MS;

/// A new leader has no lease.
#[derive(Debug, Default)]
pub(crate) struct PolicyLease {
    ends_at: Millis,
    ask_at: Millis,
    unanswered: u64,
}

impl PolicyLease {
    /// Whether the engine may have missed a confirmed change, and so must not touch a message.
    #[inline]
    pub(crate) fn is_missing(&self, config: &EngineConfig, now: Millis) -> bool {
        is_needed(config) && self.ends_at <= now
    }

    pub(crate) fn next_time(&self, config: &EngineConfig) -> Option<Millis> {
        (is_needed(config) && self.unanswered < REQUESTS_MAX).then_some(self.ask_at)
    }

    /// Whether the caller must send a request now.
    pub(crate) fn take_request(&mut self, config: &EngineConfig, now: Millis) -> bool {
        let is_due = self.next_time(config).is_some_and(|at| at <= now);
        if is_due {
            self.ask_at = now.after_ms(RENEW_MS);
            self.unanswered += 1;
        }
        is_due
    }

    /// The lease counts from the request, because the answer may have been delayed.
    pub(crate) fn on_granted(&mut self, asked_at: Millis) {
        self.unanswered -= 1;
        self.ends_at = self.ends_at.max(asked_at.after_ms(LEASE_MS));
    }

    pub(crate) fn on_refused(&mut self, now: Millis) {
        self.unanswered -= 1;
        self.ask_at = self.ask_at.min(now.after_ms(RETRY_MS));
    }
}

const fn is_needed(config: &EngineConfig) -> bool {
    !config.group.is_meta() && config.has_policy_leases
}
