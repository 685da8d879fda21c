//! Stores the messages of schedules when they are due
//! ([ADR 35](../../../../../docs/development/adr/0035-schedules.md)).

pub(crate) mod admin;
pub(crate) mod duplicate;
pub(crate) mod message;
mod restart;
pub(crate) mod runner;

use core::ops::Range;
use std::collections::BTreeMap;

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::SeedableRng;
use tanda_model::schedule::{Calendar, Rule};
use tanda_model::{EngineConfig, Millis};

/// The parsed rules that are kept. Each has a few KiB.
const CALENDARS_MAX: usize = 64;

/// What the schedules of all queues share.
pub(crate) struct ScheduleScratch {
    calendars: BTreeMap<Rule, Calendar>,
    /// The rules parsed so far. Parsing one costs more than storing a message.
    parsed: usize,
    /// For ID headers.
    random: SplitMix64,
    content: Vec<u8>,
}

impl ScheduleScratch {
    pub(crate) fn new(config: &EngineConfig, now: Millis) -> Self {
        let [_, b, c, _] = config.seed;
        Self {
            calendars: BTreeMap::new(),
            parsed: 0,
            // A node has the same seed in each term, and in each of its groups.
            random: SplitMix64::seed_from_u64(b ^ c ^ now.0 ^ u64::from(config.group.0) << 48),
            content: Vec::new(),
        }
    }

    /// See [`Calendar::around`].
    fn around(
        &mut self,
        rule: &Rule,
        time: Millis,
        delay_ms: u64,
    ) -> Result<Range<Millis>, String> {
        if let Some(known) = self.calendars.get_mut(rule) {
            return Ok(known.around(time, delay_ms));
        }
        self.parsed += 1;
        let mut calendar = Calendar::new(rule)?;
        let found = calendar.around(time, delay_ms);
        if self.calendars.len() >= CALENDARS_MAX {
            self.calendars.clear();
        }
        self.calendars.insert(rule.clone(), calendar);
        Ok(found)
    }
}
