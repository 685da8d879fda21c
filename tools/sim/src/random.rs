//! Random numbers: one seed, one stream per concern.
//!
//! A stream's draws depend on the seed and the stream's name only, so a change in how one concern
//! draws leaves the others as they were.

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

/// One stream (SplitMix64).
#[derive(Clone, Debug)]
pub(crate) struct Random(SplitMix64);

impl Random {
    /// The stream `name` of `seed`.
    pub(crate) fn stream(seed: u64, name: &str) -> Self {
        let mut generator = SplitMix64::seed_from_u64(seed);
        for byte in name.bytes() {
            let state = u64::from_le_bytes(generator.state());
            generator = SplitMix64::seed_from_u64(state ^ u64::from(byte));
            generator.next_u64();
        }
        Self(generator)
    }

    /// A uniformly random number.
    pub(crate) fn draw(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// From 0 to `bound - 1`; 0 for a bound of 0.
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        if bound == 0 {
            return 0;
        }
        self.draw() % bound
    }

    /// A random index below `len`.
    pub(crate) fn index(&mut self, len: usize) -> usize {
        usize::try_from(self.below(len as u64)).unwrap_or(0)
    }

    /// From `low` to `high`, both included.
    pub(crate) fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high - low + 1)
    }

    /// True once in `of` draws.
    pub(crate) fn one_in(&mut self, of: u64) -> bool {
        self.below(of) == 0
    }

    /// True in `percent` of 100 draws.
    pub(crate) fn percent(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    /// One of `items`; `None` when there are none.
    pub(crate) fn pick<'a, T>(&mut self, items: &'a [T]) -> Option<&'a T> {
        items.get(self.index(items.len()))
    }

    /// A copy of one of `values`; the default when there are none.
    pub(crate) fn one_of<T: Copy + Default>(&mut self, values: &[T]) -> T {
        self.pick(values).copied().unwrap_or_default()
    }

    /// A length that is mostly small, sometimes up to `max`, and often 1.
    pub(crate) fn length(&mut self, max: usize) -> usize {
        let bits = u64::from(u64::BITS - (max as u64).leading_zeros());
        let shift = self.below(bits + 1);
        let below = (1_u64 << shift.min(40)).min(max as u64).max(1);
        1 + self.index(usize::try_from(below).unwrap_or(max))
    }
}
