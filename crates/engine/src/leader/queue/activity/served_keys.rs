//! Deliveries per fairness key, for the busiest keys of a queue.
//!
//! A lane exists only while it has messages, so these counters cannot be part of it.

use ahash::RandomState;
use hashbrown::HashMap;
use tanda_model::stats::meter::WINDOW_MS;
use tanda_model::{Meter, Millis, Reading};

const KEYS_MAX: usize = 200;
/// Longer keys are not counted individually.
const KEY_BYTES_MAX: usize = 255;

#[derive(Debug)]
pub(super) struct ServedKeys {
    keys: HashMap<Box<[u8]>, Meter, RandomState>,
    key_bytes: usize,
    /// All deliveries with a key, including keys that are not in the table.
    keyed: Meter,
    /// Until then, a full table takes no new key.
    evicts_at: Millis,
}

impl ServedKeys {
    pub(super) fn new(hasher: RandomState) -> Self {
        Self {
            keys: HashMap::with_hasher(hasher),
            key_bytes: 0,
            keyed: Meter::default(),
            evicts_at: Millis(0),
        }
    }

    /// Counts one delivery.
    pub(super) fn add(&mut self, now: Millis, key: &[u8]) {
        if key.is_empty() {
            return;
        }
        self.keyed.add(now, 1);
        if let Some(meter) = self.keys.get_mut(key) {
            return meter.add(now, 1);
        }
        if self.keys.len() == KEYS_MAX && now >= self.evicts_at {
            self.evict(now);
        }
        if self.keys.len() < KEYS_MAX && key.len() <= KEY_BYTES_MAX {
            self.key_bytes += key.len();
            self.keys.entry(key.into()).or_default().add(now, 1);
        }
    }

    /// Drops the slowest quarter. A busy key soon takes one of the places, and then keeps it.
    fn evict(&mut self, now: Millis) {
        self.evicts_at = now.after_ms(WINDOW_MS);
        let mut keys: Vec<_> = self.keys.drain().collect();
        keys.sort_by_cached_key(|(key, meter)| (meter.read(now).rate_milli, key.clone()));
        self.keys.extend(keys.into_iter().skip(KEYS_MAX / 4));
        self.key_bytes = self.keys.keys().map(|key| key.len()).sum();
    }

    /// Every key in no particular order, and the empty key with the rest of `all` deliveries.
    pub(super) fn read(&self, now: Millis, all: Reading) -> Vec<(&[u8], Reading)> {
        let keyed = self.keyed.read(now);
        let unkeyed = Reading {
            total: all.total.saturating_sub(keyed.total),
            rate_milli: all.rate_milli.saturating_sub(keyed.rate_milli),
        };
        let keys = self.keys.iter().map(|(key, it)| (&**key, it.read(now)));
        keys.chain([(&[][..], unkeyed)]).collect()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.keys.capacity() * size_of::<(Box<[u8]>, Meter)>() + self.key_bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_key_is_found_among_many_and_the_table_stays_bounded() {
        let mut keys = ServedKeys::new(RandomState::with_seeds(1, 2, 3, 4));
        let mut now = Millis(0);
        for step in 0..30_000_u64 {
            now = Millis(step);
            keys.add(now, &step.to_be_bytes());
            if step >= 1000 && step % 10 == 0 {
                keys.add(now, b"busy");
            }
            assert!(keys.keys.len() <= KEYS_MAX);
        }
        let all = keys.read(now, Reading::ZERO);
        let (key, reading) = all.iter().max_by_key(|it| it.1.rate_milli).unwrap();
        assert_eq!((*key, reading.rate_milli / 1000), (&b"busy"[..], 100));
    }
}
