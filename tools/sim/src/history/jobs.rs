//! The job controls that a client of the settings workload has requested, and its leases.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::manage::browse::Peeked;
use tanda_model::manage::controls::ControlChange;
use tanda_model::manage::messages::{Action, RemovalProgress, RemovalStep};
use tanda_model::{MessageId, Millis};

#[derive(Clone, Debug, Default)]
pub(crate) struct JobHistory {
    /// The requests that were not refused, by the tick at which they were sent.
    pub(crate) calls: BTreeMap<u64, Call>,
    /// The leases that no request can have ended.
    pub(crate) leases: Vec<Lease>,
    /// By tag.
    pub(crate) published: BTreeMap<u64, Published>,
    /// The tags for which a postponement was sent.
    pub(crate) postponed: BTreeSet<u64>,
    /// The last tick of each millisecond in which the client has handled an event.
    pub(crate) ticks: BTreeMap<Millis, u64>,
}

#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub(crate) request: JobRequest,
    pub(crate) sent: Millis,
    /// A request without a reply may take effect at any later time.
    pub(crate) confirmed_at: Option<u64>,
}

#[derive(Clone, Debug)]
pub(crate) enum JobRequest {
    Control {
        queue: String,
        key: Option<String>,
        change: ControlChange,
    },
    Settle {
        tags: Vec<u64>,
    },
    OnMessage {
        queue: String,
        tag: u64,
        action: Action,
        /// The message in the reply.
        found: Option<Box<Peeked>>,
    },
    Removal {
        queue: String,
        step: RemovalStep,
        is_forced: bool,
        progress: Option<RemovalProgress>,
    },
}

#[derive(Clone, Debug)]
pub(crate) struct Lease {
    pub(crate) queue: String,
    pub(crate) key: String,
    pub(crate) tag: u64,
    pub(crate) consumer: u64,
    pub(crate) start: Millis,
    /// Only a timeout, a crash or the connection's end can end the lease before this time.
    pub(crate) end: Millis,
    pub(crate) is_timed: bool,
    /// The lease outlasts its connection and a crash.
    pub(crate) is_durable: bool,
}

/// The values of a message that a request can select.
#[derive(Clone, Debug)]
pub(crate) struct Published {
    /// Known after the confirm.
    pub(crate) id: Option<MessageId>,
    pub(crate) group: Option<String>,
    pub(crate) fairness_key: String,
}

impl Call {
    pub(crate) fn is_confirmed_by(&self, tick: u64) -> bool {
        self.confirmed_at.is_some_and(|at| at <= tick)
    }

    fn may_end_lease_of(&self, leased: u64) -> bool {
        match &self.request {
            JobRequest::Settle { tags } => tags.contains(&leased),
            JobRequest::OnMessage { tag, action, .. } => {
                *tag == leased && *action == Action::Cancel { force: true }
            }
            JobRequest::Removal {
                step, is_forced, ..
            } => *is_forced && !step.dry_run,
            JobRequest::Control { .. } => false,
        }
    }
}

impl JobHistory {
    pub(crate) fn on_sent(&mut self, tick: u64, sent: Millis, request: JobRequest) {
        let call = Call {
            request,
            sent,
            confirmed_at: None,
        };
        self.leases.retain(|it| !call.may_end_lease_of(it.tag));
        self.calls.insert(tick, call);
    }

    pub(crate) fn on_lease(&mut self, lease: Lease) {
        let since = self.tick_before(lease.start);
        let mut concurrent = self.calls.values().filter(|it| !it.is_confirmed_by(since));
        self.leases.retain(|it| it.end > lease.start);
        if !concurrent.any(|it| it.may_end_lease_of(lease.tag)) {
            self.leases.push(lease);
        }
    }

    /// A tick that precedes everything that an engine did at `time`.
    pub(crate) fn tick_before(&self, time: Millis) -> u64 {
        self.ticks.range(..time).next_back().map_or(0, |it| *it.1)
    }

    /// The changes that may have been in effect from `since` until now, and when each was sent.
    /// `reset` selects the control, and is its initial state.
    pub(crate) fn possible(
        &self,
        target: (&str, Option<&str>),
        reset: ControlChange,
        since: u64,
    ) -> Vec<(Millis, ControlChange)> {
        let mut all = vec![(Some(0), Millis(0), reset)];
        for (sent_at, call) in &self.calls {
            if let JobRequest::Control { queue, key, change } = &call.request
                && (queue.as_str(), key.as_deref()) == target
                && reset_of(*change) == reset
            {
                if call.is_confirmed_by(since) {
                    all.retain(|it| it.0.is_none_or(|confirmed_at| confirmed_at > *sent_at));
                }
                all.push((call.confirmed_at, call.sent, *change));
            }
        }
        all.into_iter().map(|it| (it.1, it.2)).collect()
    }

    pub(crate) fn may_have_cancelled(&self, message: u64) -> bool {
        self.calls.values().any(|it| {
            matches!(it.request,
            JobRequest::OnMessage { tag, action: Action::Cancel { .. }, .. } if tag == message)
        })
    }
}

/// Half of the messages have a key. Most have that of a named job, which finds its message without
/// the tenant.
pub(crate) fn idempotency_key(tag: u64) -> Option<String> {
    let prefix = if tag.is_multiple_of(8) { "" } else { "1:j:0::" };
    tag.is_multiple_of(2).then(|| format!("{prefix}job-{tag}"))
}

const fn reset_of(change: ControlChange) -> ControlChange {
    match change {
        ControlChange::Pause(_) | ControlChange::Resume => ControlChange::Resume,
        ControlChange::Limit(_) => ControlChange::Limit(None),
        ControlChange::Weight(_) => ControlChange::Weight(None),
    }
}
