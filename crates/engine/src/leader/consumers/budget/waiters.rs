//! Consumers that wait for a budget, and their return to the schedule.
//!
//! A consumer is checked at once when it frees memory itself. Memory that others free is found by a
//! timer, so that an acknowledgement costs nothing for each consumer that waits.

use std::collections::BTreeMap;

use tanda_model::Millis;

use crate::leader::consumers::Consumer;

/// The interval of the checks, and the consumers that one check visits.
pub(crate) const CHECK_EVERY_MS: u64 = 100;

/// Consumer numbers; those of ended consumers are dropped when they are checked.
#[derive(Debug, Default)]
pub(crate) struct Waiters {
    /// By ticket, which is the order in which they began to wait.
    pub(crate) line: BTreeMap<u64, u64>,
    tickets: u64,
    /// The ticket at which the next check begins.
    pub(crate) cursor: u64,
    pub(crate) check_at: Option<Millis>,
    /// Waiting consumers that have settled a message since the last pass.
    pub(crate) settled: Vec<u64>,
}

/// A consumer's place in the line. A consumer that is woken keeps it until it gets a message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LinePosition {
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
            LinePosition {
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
