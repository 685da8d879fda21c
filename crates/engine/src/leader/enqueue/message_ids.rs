//! Message ids: UUIDv7, increasing.

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};
use tanda_model::{MessageId, Millis};

/// Generates increasing ids: within a millisecond the random part is incremented.
#[derive(Debug)]
pub(crate) struct MessageIds {
    last: Millis,
    /// `rand_b` of the newest id.
    tail: u64,
    /// Ids must be unique, not secret, so a seeded generator suffices.
    random: SplitMix64,
}

/// Bits of `rand_b`, and the bits of its random start value; the rest is headroom for increments.
const TAIL_BITS: u32 = 62;
const TAIL_START_BITS: u32 = 61;

impl MessageIds {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            last: Millis(0),
            tail: 0,
            random: SplitMix64::seed_from_u64(seed),
        }
    }

    /// Ensures that future ids are later than `newest`.
    pub(crate) fn start_after(&mut self, newest: Millis) {
        if newest.0 >= self.last.0 {
            self.last = Millis(newest.0.saturating_add(1));
            self.restart();
        }
    }

    /// The timestamp of the newest id, or the lower bound set at startup.
    pub(crate) const fn newest(&self) -> Millis {
        self.last
    }

    fn restart(&mut self) {
        self.tail = self.random.next_u64() >> (64 - TAIL_START_BITS);
    }

    /// The next id. Its time is `now`, or the last id's when that is later.
    pub(crate) fn next(&mut self, now: Millis) -> MessageId {
        if now.0 > self.last.0 {
            self.last = now;
            self.restart();
        } else {
            self.tail += 1;
        }
        let time = (self.last.0 as u128 & 0xffff_ffff_ffff) << 80;
        let version = 7_u128 << 76;
        let variant = 2_u128 << TAIL_BITS;
        MessageId(time | version | variant | self.tail as u128)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_grow_whatever_the_clock_does() {
        let mut ids = MessageIds::new(7);
        ids.start_after(Millis(1_000));
        let mut last = ids.next(Millis(1_000));
        assert!(last.enqueued_at() > Millis(1_000));
        for now in [1_001, 1_001, 900, 1_500, 1_500, 1_400, 2_000] {
            let id = ids.next(Millis(now));
            assert!(id > last, "{id} after {last}");
            assert_eq!(id.to_string().as_bytes()[14], b'7', "version of {id}");
            assert!(
                matches!(id.to_string().as_bytes()[19], b'8'..=b'b'),
                "variant of {id}"
            );
            assert_eq!(MessageId::parse(&id.to_string()), Some(id));
            last = id;
        }
        assert_eq!(last.enqueued_at(), Millis(2_000));
    }
}
