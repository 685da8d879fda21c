//! Deliveries and jobs per fairness key, for the busiest and the failing keys of a queue.
//!
//! A lane exists only while it has messages, so these counters cannot be part of it.

use ahash::RandomState;
use hashbrown::{HashMap, hash_map::EntryRef};
use tanda_model::manage::outcomes::COUNTED_KEYS_MAX;
use tanda_model::stats::meter::WINDOW_MS;
use tanda_model::{Meter, Millis, Reading};

use super::recent::RecentTimes;
use super::tally::{JobEnd, Tally};

/// Only a failure gives a key one of the remaining places.
const KEYS_MAX: usize = 200;
/// Longer keys are not counted individually.
const KEY_BYTES_MAX: usize = 255;

/// The deliveries, jobs and waits of one key, and whether they may lack some of its jobs.
type Counted = (Meter, Tally, RecentTimes, bool);

#[derive(Debug)]
pub(super) struct ServedKeys {
    keys: HashMap<Box<str>, Box<Counted>, RandomState>,
    key_bytes: usize,
    wait_bytes: usize,
    /// All deliveries with a key, including keys that are not in the table.
    keyed: Meter,
    /// Until then, a full table takes no new key.
    evicts_at: Millis,
    /// A key has found no place, or has lost it.
    has_missed_key: bool,
}

impl ServedKeys {
    pub(super) fn new(hasher: RandomState) -> Self {
        Self {
            keys: HashMap::with_hasher(hasher),
            key_bytes: 0,
            wait_bytes: 0,
            keyed: Meter::default(),
            evicts_at: Millis(0),
            has_missed_key: false,
        }
    }

    /// Counts one delivery, and returns the key's jobs if the key has a place. Beyond `bytes_max`,
    /// no further key gets its waits counted.
    pub(super) fn add(
        &mut self,
        now: Millis,
        key: &str,
        wait_ms: Option<u64>,
        bytes_max: usize,
    ) -> Option<&mut Tally> {
        self.keyed.add(now, 1);
        let ((meter, tally, waits, is_partial), bytes) = self.find_or_add(now, key, KEYS_MAX)?;
        meter.add(now, 1);
        match wait_ms {
            Some(ms) if *bytes < bytes_max || !waits.is_empty() => waits.add(now, ms, bytes),
            Some(_) => *is_partial = true,
            None => {}
        }
        Some(tally)
    }

    /// The jobs of a key in which one ends.
    pub(super) fn find(&mut self, now: Millis, key: &str, end: JobEnd) -> Option<&mut Tally> {
        let found = match end {
            JobEnd::Failed => self.find_or_add(now, key, COUNTED_KEYS_MAX)?.0,
            JobEnd::Completed | JobEnd::Deferred => self.keys.get_mut(key)?,
        };
        Some(&mut found.1)
    }

    /// Also returns the memory of all waits.
    #[inline]
    fn find_or_add(
        &mut self,
        now: Millis,
        key: &str,
        most: usize,
    ) -> Option<(&mut Counted, &mut usize)> {
        if self.keys.len() >= most && now >= self.evicts_at && !self.keys.contains_key(key) {
            self.evict(now);
        }
        if self.keys.len() >= most || key.len() > KEY_BYTES_MAX {
            let counted = self.keys.get_mut(key);
            self.has_missed_key |= counted.is_none();
            return Some((counted?, &mut self.wait_bytes));
        }
        let counted = match self.keys.entry_ref(key) {
            EntryRef::Occupied(entry) => entry.into_mut(),
            EntryRef::Vacant(entry) => {
                self.key_bytes += key.len();
                let mut new = Box::<Counted>::default();
                new.3 = self.has_missed_key;
                entry.insert_with_key(key.into(), new)
            }
        };
        Some((counted, &mut self.wait_bytes))
    }

    /// Keeps the keys with the most failures in a row, and then the fastest. A busy key soon takes
    /// one of the free places, and then keeps it.
    #[cold]
    fn evict(&mut self, now: Millis) {
        const QUARTER: usize = KEYS_MAX / 4;
        self.evicts_at = now.after_ms(WINDOW_MS);
        self.has_missed_key = true;
        let mut keys: Vec<_> = self.keys.drain().collect();
        keys.sort_by_cached_key(|(key, it)| (it.1.failures_in_row(), key.clone()));
        let failing = core::iter::from_fn(|| keys.pop_if(|(_, it)| it.1.failures_in_row() > 0));
        self.keys.extend(failing.take(QUARTER));
        keys.sort_by_cached_key(|(_, it)| it.0.read(now).rate_milli);
        let room = 3 * QUARTER - self.keys.len();
        self.keys.extend(keys.into_iter().rev().take(room));
        self.key_bytes = self.keys.keys().map(|key| key.len()).sum();
        self.wait_bytes = self.keys.values().map(|it| it.2.heap_bytes()).sum();
    }

    pub(super) fn forget(&mut self, key: &str) {
        if let Some(counted) = self.keys.remove(key) {
            self.key_bytes -= key.len();
            self.wait_bytes -= counted.2.heap_bytes();
        }
    }

    /// Every key in no particular order, and the empty key with the rest of `all` deliveries.
    pub(super) fn read(&self, now: Millis, all: Reading) -> Vec<(&str, Reading)> {
        let keyed = self.keyed.read(now);
        let unkeyed = Reading {
            total: all.total.saturating_sub(keyed.total),
            rate_milli: all.rate_milli.saturating_sub(keyed.rate_milli),
        };
        let keys = self.keys.iter().map(|(key, it)| (&**key, it.0.read(now)));
        keys.chain([("", unkeyed)]).collect()
    }

    pub(super) fn tally(&self, key: &str) -> Option<&Tally> {
        self.keys.get(key).map(|it| &it.1)
    }

    /// In no particular order.
    pub(super) fn tallies(&self) -> impl Iterator<Item = (&str, &Tally)> {
        self.keys.iter().map(|(key, it)| (&**key, &it.1))
    }

    /// In no particular order.
    pub(super) fn waits(&self) -> impl Iterator<Item = (&str, &Tally, &RecentTimes)> {
        self.keys.iter().map(|(key, it)| (&**key, &it.1, &it.2))
    }

    /// Whether a key that has a place may lack some jobs or waits.
    pub(super) fn is_partial(&self, key: &str) -> bool {
        self.keys.get(key).is_some_and(|it| it.3)
    }

    /// Whether any key lacks some jobs or waits.
    pub(super) fn has_gaps(&self) -> bool {
        self.has_missed_key || self.keys.values().any(|it| it.3)
    }

    pub(super) fn len(&self) -> usize {
        self.keys.len()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let table = self.keys.capacity() * size_of::<(Box<str>, usize)>();
        let counted = self.keys.len() * size_of::<Counted>();
        size_of::<Self>() + table + counted + self.key_bytes + self.wait_bytes
    }
}

#[cfg(test)]
mod tests {
    use tanda_model::MessageId;

    use super::*;

    #[test]
    fn a_busy_and_a_failing_key_are_found_among_many_and_the_table_stays_bounded() {
        let mut keys = ServedKeys::new(RandomState::with_seeds(1, 2, 3, 4));
        let mut now = Millis(0);
        for step in 0..30_000_u64 {
            now = Millis(step);
            keys.add(now, &step.to_string(), Some(1), usize::MAX);
            if step >= 1000 && step % 10 == 0 {
                keys.add(now, "busy", Some(1), usize::MAX);
            }
            if step % 7000 == 999 {
                let tally = keys.find(now, "failing", JobEnd::Failed).unwrap();
                tally.on_end(now, MessageId(1), JobEnd::Failed, None);
            }
            assert!(keys.keys.len() <= KEYS_MAX + 1);
        }
        let all = keys.read(now, Reading::ZERO);
        let (key, reading) = all.iter().max_by_key(|it| it.1.rate_milli).unwrap();
        assert_eq!((*key, reading.rate_milli / 1000), ("busy", 100));
        assert_eq!(keys.tally("failing").unwrap().failures_in_row(), 5);
    }
}
