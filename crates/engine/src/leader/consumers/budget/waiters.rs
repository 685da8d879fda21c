//! Consumers that wait for a budget, and their return to the schedule.
//!
//! A consumer is checked at once when it frees memory itself. Memory that others free is found by a
//! timer, so that an acknowledgement costs nothing for each consumer that waits.

use std::collections::BTreeMap;

use crate::leader::consumers::Consumer;
use crate::{Engine, Millis};

/// The interval of the checks, and the consumers that one check visits.
const CHECK_EVERY_MS: u64 = 100;
const CHECKS_MAX: usize = 1024;

/// Consumer numbers; those of ended consumers are dropped when they are checked.
#[derive(Debug, Default)]
pub(crate) struct Waiters {
    /// By ticket, which is the order in which they began to wait.
    line: BTreeMap<u64, u64>,
    tickets: u64,
    /// The ticket at which the next check begins.
    cursor: u64,
    check_at: Option<Millis>,
    /// Waiting consumers that have settled a message since the last pass.
    settled: Vec<u64>,
}

/// A consumer's place in the line. A consumer that is woken keeps it until it gets a message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Place {
    ticket: u64,
    /// [`Consumer::last_delivery`] when the ticket was issued.
    last_delivery: u64,
}

impl Waiters {
    pub(crate) fn contains(&self, it: &Consumer) -> bool {
        it.place
            .is_some_and(|place| self.line.contains_key(&place.ticket))
    }

    pub(crate) fn push(&mut self, now: Millis, it: &mut Consumer) {
        let last_delivery = it.last_delivery;
        if let Some(served) = it
            .place
            .take_if(|place| place.last_delivery != last_delivery)
        {
            self.line.remove(&served.ticket);
        }
        let place = it.place.get_or_insert_with(|| {
            self.tickets += 1;
            Place {
                ticket: self.tickets,
                last_delivery,
            }
        });
        self.line.insert(place.ticket, it.number);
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
            let cursor = self.wake_waiters(self.consumers.budgets.waiters.cursor);
            let waiters = &mut self.consumers.budgets.waiters;
            waiters.cursor = cursor;
            waiters.check_at = (!waiters.line.is_empty()).then(|| now.after_ms(CHECK_EVERY_MS));
        }
    }

    /// Checks the consumers from ticket `from` on. Returns where to continue, or 0 at the end.
    pub(crate) fn wake_waiters(&mut self, mut from: u64) -> u64 {
        for _ in 0..CHECKS_MAX {
            let line = &self.consumers.budgets.waiters.line;
            let Some((&ticket, &number)) = line.range(from..).next() else {
                return 0;
            };
            from = ticket + 1;
            if let Some(consumer) = self.consumers.index_of(number) {
                if self.consumers.keeps_waiting(consumer, &self.state.queues) {
                    continue;
                }
                self.refresh_consumer(consumer);
            }
            self.consumers.budgets.waiters.line.remove(&ticket);
        }
        from
    }
}
