//! Consumers that wait for a budget, and their return to the schedule.
//!
//! A consumer is checked at once when it frees memory itself. Memory that others free is found by a
//! timer, so that an acknowledgement costs nothing for each consumer that waits.

use std::collections::VecDeque;

use crate::{Engine, Millis};

/// The interval of the checks, and the consumers that one check visits.
const CHECK_EVERY_MS: u64 = 100;
const CHECKS_MAX: usize = 1024;

/// Consumer numbers; those of ended consumers are dropped when they are checked.
#[derive(Debug, Default)]
pub(crate) struct Waiters {
    /// In the order in which they began to wait.
    line: VecDeque<u64>,
    check_at: Option<Millis>,
    /// Waiting consumers that have settled a message since the last pass.
    settled: Vec<u64>,
}

impl Waiters {
    pub(crate) fn push(&mut self, now: Millis, number: u64) {
        self.line.push_back(number);
        self.check_at
            .get_or_insert_with(|| now.after_ms(CHECK_EVERY_MS));
    }

    pub(crate) fn on_settled(&mut self, number: u64) {
        if self.settled.last() != Some(&number) {
            self.settled.push(number);
        }
    }

    pub(crate) const fn next_deadline(&self) -> Option<Millis> {
        if self.settled.is_empty() {
            self.check_at
        } else {
            Some(Millis(0))
        }
    }
}

impl Engine {
    /// Schedules the waiting consumers that are due for a check and can take a message.
    pub(crate) fn run_waiters(&mut self, now: Millis) {
        let waiters = &mut self.consumers.budgets.waiters;
        if waiters.next_deadline().is_none_or(|at| at > now) {
            return;
        }
        let is_due = waiters.check_at.is_some_and(|at| at <= now);
        for number in core::mem::take(&mut waiters.settled) {
            if let Some(consumer) = self.consumers.index_of(number) {
                self.refresh_consumer(consumer);
            }
        }
        if is_due {
            self.wake_waiters();
            let waiters = &mut self.consumers.budgets.waiters;
            waiters.check_at = (!waiters.line.is_empty()).then(|| now.after_ms(CHECK_EVERY_MS));
        }
    }

    /// Checks the consumers that have waited longest.
    pub(crate) fn wake_waiters(&mut self) {
        for _ in 0..CHECKS_MAX.min(self.consumers.budgets.waiters.line.len()) {
            let Some(number) = self.consumers.budgets.waiters.line.pop_front() else {
                return;
            };
            let Some(consumer) = self.consumers.index_of(number) else {
                continue;
            };
            if self.consumers.keeps_waiting(consumer, &self.state.queues) {
                self.consumers.budgets.waiters.line.push_back(number);
            } else {
                self.refresh_consumer(consumer);
            }
        }
    }
}
