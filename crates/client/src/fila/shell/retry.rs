//! When a rejected request is sent again, and to which node.

use std::sync::Arc;

use tanda_wire::fila::ErrorCode;
use tanda_wire::fila::error::{META_LEADER_ADDR, META_SCOPE, SCOPE_TENANT};

use super::job::Job;
use crate::driver::nodes::Redirect;
use crate::error::{Rejection, RequestError};
use crate::policy::{OverloadRetry, exponential_ms};

/// The first and the longest delay between the attempts of a request during a failover.
const FAILOVER_DELAY_MS: u64 = 25;
const FAILOVER_DELAY_MS_MAX: u64 = 500;

/// The retry state of a request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Retry {
    overload: OverloadRetry,
    overload_tries: u32,
    failover_tries: u32,
    /// When the cluster first rejected the request.
    refused_at_ms: Option<u64>,
    /// An earlier attempt may have taken effect.
    pub(super) may_have_run: bool,
}

/// A client's rules for the rejections of a cluster that changes its leader.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Failover {
    pub(crate) wait_ms: u64,
    /// Whether the transport can reach other nodes.
    pub(crate) follows_redirects: bool,
    /// Whether subscriptions wait for a leader without a time limit, as for a connection.
    pub(crate) keeps_subscriptions: bool,
}

/// Delays a resubscription only if the broker keeps interrupting the subscription.
#[derive(Debug, Default)]
pub(crate) struct Interruptions {
    /// An interruption before this time is a repetition.
    repeats_until_ms: u64,
    repeats: u32,
}

impl Interruptions {
    /// Records an interruption, and returns when to subscribe again.
    pub(super) fn next_due_ms(&mut self, now_ms: u64) -> u64 {
        let mut due_ms = now_ms;
        if now_ms < self.repeats_until_ms {
            due_ms += exponential_ms(FAILOVER_DELAY_MS, FAILOVER_DELAY_MS_MAX, self.repeats);
            self.repeats = self.repeats.saturating_add(1);
        } else {
            self.repeats = 0;
        }
        self.repeats_until_ms = due_ms + FAILOVER_DELAY_MS_MAX;
        due_ms
    }
}

impl Retry {
    pub(crate) const fn new(overload: OverloadRetry) -> Self {
        Self {
            overload,
            overload_tries: 0,
            failover_tries: 0,
            refused_at_ms: None,
            may_have_run: false,
        }
    }

    /// The error to report when the last attempt has failed with `error`.
    pub(super) fn final_error(&self, error: &RequestError) -> RequestError {
        if self.may_have_run {
            error.clone().with_unknown_outcome()
        } else {
            error.clone()
        }
    }

    /// Whether to log that a failover continues, which is about every 8 s.
    pub(super) const fn is_reminder_due(&self) -> bool {
        self.failover_tries % 16 == 15
    }

    fn after_overload(&mut self, rejection: &Rejection) -> Option<u64> {
        // A retry would hold back the sends of the queue's other tenants.
        if (rejection.metadata.get(META_SCOPE)).is_some_and(|it| it == SCOPE_TENANT) {
            return None;
        }
        let requested_ms = rejection.retry_after_ms();
        let delay_ms = self.overload.delay_ms(self.overload_tries, requested_ms)?;
        self.overload_tries += 1;
        Some(delay_ms)
    }
}

impl Failover {
    /// Whether the rejection means that another node, or a later attempt, can serve the request.
    pub(super) fn covers(&self, rejection: &Rejection) -> bool {
        matches!(
            rejection.code,
            ErrorCode::NodeNotReady | ErrorCode::AuthStateStale
        ) || (rejection.code == ErrorCode::NotLeader && self.follows_redirects)
    }

    /// The node to turn to after this rejection.
    pub(super) fn redirect(&self, rejection: &Rejection) -> Option<Redirect> {
        let leader = rejection.metadata.get(META_LEADER_ADDR);
        let to = || {
            leader.map_or(Redirect::Elsewhere, |it| {
                Redirect::To(Arc::from(it.as_str()))
            })
        };
        (self.covers(rejection) && !rejection.is_interruption()).then(to)
    }

    /// The delay before `job` is sent again; `None` if it must fail.
    pub(super) fn delay_ms(
        &self,
        job: &mut Job,
        rejection: &Rejection,
        now_ms: u64,
    ) -> Option<u64> {
        if rejection.code == ErrorCode::ChannelFull {
            return job.retry().after_overload(rejection);
        }
        let is_subscription = matches!(job, Job::Resubscribe(..));
        let is_unknown = rejection.outcome_unknown() && !is_subscription;
        if !self.covers(rejection) || (is_unknown && !job.repeats_after_unknown_outcome()) {
            return None;
        }
        let retry = job.retry();
        // A leader that this client cannot reach is an error, even for a subscription.
        if is_subscription && self.keeps_subscriptions && rejection.code != ErrorCode::NotLeader {
            retry.refused_at_ms = None;
        }
        if now_ms.saturating_sub(*retry.refused_at_ms.get_or_insert(now_ms)) >= self.wait_ms {
            return None;
        }
        let tries = retry.failover_tries;
        retry.failover_tries = tries.saturating_add(1);
        Some(exponential_ms(
            FAILOVER_DELAY_MS,
            FAILOVER_DELAY_MS_MAX,
            tries,
        ))
    }
}
