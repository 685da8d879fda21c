//! Topology recovery after a reconnect: exchanges and queues, then bindings, then subscriptions.
//! Queues that the old connection still locks are restored in later passes, beside other traffic.
//!
//! Each stage waits for all replies of the previous one: a binding needs its queue's new name, and
//! a subscription needs its bindings.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use super::locks::Locks;
use super::subscriber::Subscribers;
use crate::driver::{Backlog, SubscriptionId};
use crate::fire::core::declared::Declared;
use crate::fire::error::{Rejection, SubscriptionError};
use crate::fire::topology::{Binding, Destination};
use crate::policy::exponential_ms;

/// Retries of a step after a transient error. They span 26 s.
const TRIES_MAX: u32 = 10;
/// Backoff between retries.
const DELAY_MS: u64 = 100;
const DELAY_MS_MAX: u64 = 5_000;

/// One item to redeclare, using the application's names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Step {
    Exchange(String),
    Queue(String),
    Binding(Binding),
    Subscription(SubscriptionId),
}

impl Step {
    /// The queue that the step needs.
    pub(super) fn queue<'a>(&'a self, subscriptions: &'a Subscribers) -> Option<&'a str> {
        match self {
            Self::Exchange(_) => None,
            Self::Queue(name) => Some(name),
            Self::Binding(binding) => match binding.destination() {
                Destination::Queue(name) => Some(name),
                Destination::Exchange(_) => None,
            },
            Self::Subscription(id) => Some(&subscriptions.get(*id)?.feed.queue),
        }
    }
}

/// The next recovery action.
#[derive(Debug)]
pub(super) enum Action {
    /// Send this step; the number counts earlier attempts.
    Send(Step, u32),
    /// Wait for a reply or a retry timer.
    Wait,
    Done,
}

#[derive(Debug, Clone, Copy, Default)]
enum Stage {
    #[default]
    Start,
    RetriedQueues,
    Declarations,
    Bindings,
    Subscriptions,
}

/// The progress of a recovery.
#[derive(Debug, Default)]
pub(super) struct Restore {
    stage: Stage,
    pub(super) locks: Locks,
    /// The server-named queues of this connection, which a later pass must not create again.
    pub(super) renamed: HashSet<String>,
    /// The steps of this stage, each with the number of its earlier attempts.
    backlog: Backlog<(Step, u32)>,
    /// Requests awaiting a reply.
    waiting: usize,
    /// Queues that would miss messages, by the application's name, with the error.
    broken: HashMap<String, SubscriptionError>,
}

impl Restore {
    pub(super) fn new(locks: Locks) -> Self {
        Self {
            locks,
            ..Self::default()
        }
    }

    /// Ends the delays that are over.
    pub(super) fn wake(&mut self, now_ms: u64) {
        self.backlog.wake_delayed(now_ms);
        self.locks.retry_at_ms.take_if(|at| *at <= now_ms);
    }

    /// Returns the next action, advancing to the next stage when one completes.
    pub(super) fn next(
        &mut self,
        now_ms: u64,
        declared: &Declared,
        subscriptions: &Subscribers,
    ) -> Action {
        loop {
            if let Some((step, tries)) = self.backlog.pop() {
                return Action::Send(step, tries);
            }
            if self.waiting > 0 || !self.backlog.is_empty() || self.locks.retry_at_ms.is_some() {
                return Action::Wait;
            }
            let steps: Vec<Step> = match self.stage {
                Stage::Start if self.locks.is_retrying() => {
                    self.stage = Stage::RetriedQueues;
                    declared
                        .queues_by_age()
                        .into_iter()
                        .map(Step::Queue)
                        .collect()
                }
                Stage::RetriedQueues if self.locks.is_unchanged() => {
                    self.stage = Stage::Subscriptions;
                    Vec::new()
                }
                // Auto-delete exchanges may have been deleted with the old connection's queues.
                Stage::RetriedQueues => {
                    self.stage = Stage::Declarations;
                    declared
                        .exchanges_by_age()
                        .into_iter()
                        .map(Step::Exchange)
                        .collect()
                }
                Stage::Start => {
                    self.stage = Stage::Declarations;
                    let exchanges = declared.exchanges_by_age().into_iter().map(Step::Exchange);
                    let queues = declared.queues_by_age().into_iter().map(Step::Queue);
                    exchanges.chain(queues).collect()
                }
                Stage::Declarations => {
                    self.stage = Stage::Bindings;
                    let bindings = declared.bindings_by_age().into_iter();
                    bindings.map(Step::Binding).collect()
                }
                Stage::Bindings => {
                    self.stage = Stage::Subscriptions;
                    subscriptions.ids().map(Step::Subscription).collect()
                }
                Stage::Subscriptions if self.locks.schedule_retry(now_ms) => {
                    self.stage = Stage::Start;
                    Vec::new()
                }
                Stage::Subscriptions => return Action::Done,
            };
            for step in steps {
                if step
                    .queue(subscriptions)
                    .is_none_or(|it| self.locks.includes(it))
                {
                    self.backlog.push((step, 0));
                }
            }
        }
    }

    pub(super) const fn on_requested(&mut self) {
        self.waiting += 1;
    }

    pub(super) const fn on_answered(&mut self) {
        self.waiting = self.waiting.saturating_sub(1);
    }

    /// When a delayed step is due.
    pub(super) fn next_deadline_ms(&self) -> Option<u64> {
        self.backlog.next_due_ms().or(self.locks.retry_at_ms)
    }

    /// Schedules a retry of a rejected step, or returns the step if it cannot be retried.
    pub(super) fn delay(
        &mut self,
        now_ms: u64,
        step: Step,
        tries: u32,
        refusal: &Rejection,
    ) -> Option<Step> {
        if !refusal.retryable() || tries >= TRIES_MAX {
            return Some(step);
        }
        let due_ms = now_ms.saturating_add(exponential_ms(DELAY_MS, DELAY_MS_MAX, tries));
        self.backlog.delay(due_ms, (step, tries + 1));
        None
    }

    /// Records that a queue would miss messages.
    pub(super) fn on_broken(&mut self, queue: &str, what: String, refusal: Rejection) {
        let error = SubscriptionError::NotRestored {
            what: Arc::from(what),
            refusal,
        };
        self.broken.entry(queue.to_owned()).or_insert(error);
    }

    /// Why a queue would miss messages.
    pub(super) fn broken(&self, queue: &str) -> Option<&SubscriptionError> {
        self.broken.get(queue)
    }
}
