//! Seeded random numbers (SplitMix64).

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

/// A stream of numbers; the same seed gives the same stream.
#[derive(Clone, Debug)]
pub(crate) struct Random(SplitMix64);

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        Self(SplitMix64::seed_from_u64(seed))
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// A number below `bound`, or 0 if `bound` is 0.
    pub(crate) fn below(&mut self, bound: usize) -> usize {
        let bound = (bound as u64).max(1);
        usize::try_from(self.next() % bound).unwrap_or_default()
    }

    /// A byte, biased toward boundary values.
    pub(crate) fn byte(&mut self) -> u8 {
        let [kind, raw, ..] = self.next().to_be_bytes();
        match kind % 8 {
            0 => 0,
            1 => 1,
            2 => 0xFF,
            3 => 0x80,
            _ => raw,
        }
    }
}
