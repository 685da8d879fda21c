//! A memory limit across all connections.
//!
//! It counts what peers can make the broker buffer: undecoded input, partial requests, and
//! unwritten responses and deliveries. Each connection also has its own limits; this one matters
//! when there are thousands. The engine bounds the deliveries, so they never close a connection.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use parking_lot::Mutex;
use tanda_runtime::listen::connection_limit::RejectionCounter;
use tokio::time::Instant;

use super::admission::Admission;

/// A connection that holds less is never closed to free memory.
const SMALL_BYTES: usize = 64 << 10;

#[derive(Debug)]
pub(crate) struct ConnectionMemory {
    bytes_max: usize,
    /// Shared with the shard, which counts it toward `memory.limit`.
    held: Arc<AtomicUsize>,
    pub(super) admission: Arc<Admission>,
    /// Connections that hold more than [`SMALL_BYTES`].
    large: AtomicUsize,
    ended: Mutex<RejectionCounter>,
}

/// One connection's share of the memory.
#[derive(Debug)]
pub(super) struct Share {
    memory: Arc<ConnectionMemory>,
    held: usize,
}

impl ConnectionMemory {
    pub(crate) fn new(bytes_max: usize, limit_bytes: usize, held: Arc<AtomicUsize>) -> Arc<Self> {
        Arc::new(Self {
            bytes_max,
            held,
            admission: Admission::new(limit_bytes),
            large: AtomicUsize::new(0),
            ended: Mutex::default(),
        })
    }

    /// Half of an equal share among the large connections. When the total is over the limit, at
    /// least one connection is above this. Those below it stay open, so that a peer that fills the
    /// memory cannot push others out.
    fn share_bytes(&self) -> usize {
        let large = self.large.load(Ordering::Relaxed).max(1);
        (self.bytes_max / 2 / large).max(SMALL_BYTES)
    }
}

impl Share {
    pub(super) const fn new(memory: Arc<ConnectionMemory>) -> Self {
        Self { memory, held: 0 }
    }

    /// Records the connection's current usage. Returns false if the total is over the limit and
    /// this connection is above its share even without its deliveries.
    pub(super) fn note(&mut self, held: usize, delivery_bytes: usize) -> bool {
        let before = std::mem::replace(&mut self.held, held);
        let memory = &*self.memory;
        if held > before {
            memory.held.fetch_add(held - before, Ordering::Relaxed);
        } else if held < before {
            memory.held.fetch_sub(before - held, Ordering::Relaxed);
        }
        match (before > SMALL_BYTES, held > SMALL_BYTES) {
            (false, true) => memory.large.fetch_add(1, Ordering::Relaxed),
            (true, false) => memory.large.fetch_sub(1, Ordering::Relaxed),
            (true, true) | (false, false) => 0,
        };
        memory.held.load(Ordering::Relaxed) <= memory.bytes_max
            || held.saturating_sub(delivery_bytes) <= memory.share_bytes()
    }

    /// Logs a rate-limited warning that connections are being closed.
    pub(super) fn warn_closed(&self) {
        if let Some(ended) = self.memory.ended.lock().note(Instant::now()) {
            let bytes_max = self.memory.bytes_max;
            tracing::warn!(
                ended,
                bytes_max,
                "closed connections: their total buffer memory exceeds limits.connections_memory"
            );
        }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.note(0, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn only_connections_above_their_share_are_closed() {
        let memory = ConnectionMemory::new(10 * MIB, 0, Arc::default());
        let mut shares: Vec<Share> = (0..3).map(|_| Share::new(Arc::clone(&memory))).collect();
        assert!(shares[0].note(9 * MIB, 0));
        assert!(shares[1].note(MIB, 0));
        // Over the limit, but this connection is below its share, and small ones are always kept.
        assert!(shares[1].note(2 * MIB, 0));
        assert!(shares[2].note(SMALL_BYTES, 0));
        assert!(!shares[0].note(9 * MIB, 0));
        assert!(shares[0].note(9 * MIB, 8 * MIB), "mostly deliveries");
        assert!(shares[0].note(0, 0));
        assert!(shares[1].note(9 * MIB, 0));
        shares.clear();
        assert_eq!(memory.held.load(Ordering::Relaxed), 0);
        assert_eq!(memory.large.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn many_that_fill_it_together_are_all_above_their_share() {
        let memory = ConnectionMemory::new(10 * MIB, 0, Arc::default());
        let mut shares: Vec<Share> = (0..20).map(|_| Share::new(Arc::clone(&memory))).collect();
        let kept = shares
            .iter_mut()
            .filter_map(|share| share.note(MIB, 0).then_some(()));
        // From the eleventh on, each holds 1 MiB, which is more than half of 10 MiB / 11.
        assert_eq!(kept.count(), 10);
    }
}
