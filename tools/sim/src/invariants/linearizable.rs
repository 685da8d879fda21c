//! Reads and writes of a key are linearizable, whichever nodes the clients use.
//!
//! Every write stores a new value, so the operations of one value must be adjacent in a linear
//! order. Such an order exists unless each of two values has an operation that ended before one of
//! the other began (Gibbons and Korach, "Testing shared memories"). A write with an unknown outcome
//! never ends, so it may take effect at any time or not at all.

use crate::failure::{Check, Violation, ensure};

pub(crate) const NAME: &str = "key operations are linearizable";

/// The history of a key that all clients read and write. A value is its index; 0 is "not found".
#[derive(Debug)]
pub(crate) struct Register {
    values: Vec<Operations>,
    ticks: u64,
}

/// The write and the reads of one value, in logical time.
#[derive(Clone, Copy, Debug, Default)]
struct Operations {
    first_end: u64,
    last_start: u64,
    is_refused: bool,
}

impl Default for Register {
    fn default() -> Self {
        Self {
            values: vec![Operations::default()],
            ticks: 0,
        }
    }
}

impl Register {
    /// Returns the time at which a read starts.
    pub(crate) const fn tick(&mut self) -> u64 {
        self.ticks += 1;
        self.ticks
    }

    /// Returns the value to write.
    pub(crate) fn on_write_sent(&mut self) -> usize {
        let last_start = self.tick();
        self.values.push(Operations {
            first_end: u64::MAX,
            last_start,
            is_refused: false,
        });
        self.values.len() - 1
    }

    pub(crate) fn on_written(&mut self, value: usize) {
        let now = self.tick();
        if let Some(it) = self.values.get_mut(value) {
            it.first_end = it.first_end.min(now);
        }
    }

    /// The broker has reported that the write had no effect.
    pub(crate) fn on_write_refused(&mut self, key: &str, value: usize) -> Check {
        let it = self.operations(key, value)?;
        it.is_refused = true;
        ensure(it.first_end == u64::MAX, NAME, || {
            format!("{value} was read from {key}, and then its write was refused")
        })
    }

    pub(crate) fn on_read(&mut self, key: &str, start: u64, value: usize) -> Check {
        let now = self.tick();
        let it = self.operations(key, value)?;
        it.first_end = it.first_end.min(now);
        it.last_start = it.last_start.max(start);
        let it = *it;
        let conflict = self.values.iter().enumerate().find(|(other, of_other)| {
            let is_cycle = it.first_end < of_other.last_start && of_other.first_end < it.last_start;
            *other != value && is_cycle
        });
        ensure(conflict.is_none(), NAME, || {
            format!("{key} had {value} ({it:?}) both before and after {conflict:?}")
        })
    }

    fn operations(&mut self, key: &str, value: usize) -> Result<&mut Operations, Violation> {
        let found = self.values.get_mut(value).filter(|it| !it.is_refused);
        found.ok_or_else(|| Violation {
            invariant: NAME,
            detail: format!("{key} is {value}, which no client has written"),
        })
    }
}
