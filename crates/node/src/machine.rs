//! What a [`Store`](crate::Store) needs of the state whose records it keeps.

use tanda_engine::{Engine, Garbage, Journal, Relocator, Replica, SegmentUse};
use tanda_model::Millis;

/// An engine or a replica. The methods are those of [`Engine`].
pub(crate) trait Machine {
    fn stored(&self) -> u64;
    fn memory_bytes(&self) -> u64;
    /// The part of that memory that follows the messages and keys, without reused buffers.
    fn state_bytes(&self) -> u64;
    fn segment_use(&self, segment: u64) -> SegmentUse;
    fn take_unreferenced(&mut self, out: &mut Vec<u64>);
    fn take_garbage(&mut self) -> Option<Garbage>;
    fn begin_snapshot(&mut self, now: Millis, journal: &dyn Journal);
    fn snapshot_slice(&mut self, budget: usize, out: &mut Vec<Vec<u8>>) -> bool;
    fn relocator<'a>(&'a mut self, journal: &'a mut dyn Journal) -> Relocator<'a>;
}

impl Machine for Engine {
    fn stored(&self) -> u64 {
        self.status().stored()
    }

    fn memory_bytes(&self) -> u64 {
        self.memory_bytes()
    }

    fn state_bytes(&self) -> u64 {
        self.status().vhost_memory_bytes()
    }

    fn segment_use(&self, segment: u64) -> SegmentUse {
        self.status().segment_use(segment)
    }

    fn take_unreferenced(&mut self, out: &mut Vec<u64>) {
        self.pickup().take_unreferenced(out);
    }

    fn take_garbage(&mut self) -> Option<Garbage> {
        self.pickup().take_garbage()
    }

    fn begin_snapshot(&mut self, now: Millis, journal: &dyn Journal) {
        self.begin_snapshot(now, journal);
    }

    fn snapshot_slice(&mut self, budget: usize, out: &mut Vec<Vec<u8>>) -> bool {
        self.snapshot_slice(budget, out)
    }

    fn relocator<'a>(&'a mut self, journal: &'a mut dyn Journal) -> Relocator<'a> {
        self.relocator(journal)
    }
}

impl Machine for Replica {
    fn stored(&self) -> u64 {
        self.counts().stored
    }

    fn memory_bytes(&self) -> u64 {
        self.memory_bytes()
    }

    fn state_bytes(&self) -> u64 {
        self.memory_bytes()
    }

    fn segment_use(&self, segment: u64) -> SegmentUse {
        self.segment_use(segment)
    }

    fn take_unreferenced(&mut self, out: &mut Vec<u64>) {
        self.take_unreferenced(out);
    }

    fn take_garbage(&mut self) -> Option<Garbage> {
        None
    }

    fn begin_snapshot(&mut self, _: Millis, _: &dyn Journal) {
        self.begin_snapshot();
    }

    fn snapshot_slice(&mut self, budget: usize, out: &mut Vec<Vec<u8>>) -> bool {
        self.snapshot_slice(budget, out)
    }

    fn relocator<'a>(&'a mut self, journal: &'a mut dyn Journal) -> Relocator<'a> {
        self.relocator(journal)
    }
}
