//! The memory of messages on their way in or out, which is mostly freed within milliseconds.

use tanda_model::Millis;
use tanda_wal::Disk;

use crate::Node;

/// Buffers hold back publishers only if they stay for at least this long.
const WINDOW_MS: u64 = 1_000;

/// Separates lasting buffers from the short peaks of large messages.
#[derive(Debug, Default)]
pub(crate) struct Buffers {
    pub(crate) connection_bytes: u64,
    /// The smallest sizes in the current and the previous window.
    least: [u64; 2],
    window_end: Millis,
}

impl Buffers {
    /// Records a measurement, and returns how much of it has been there for a whole window.
    pub(crate) fn lasting(&mut self, now: Millis, bytes: u64) -> u64 {
        let [current, previous] = &mut self.least;
        if now >= self.window_end {
            (*current, *previous) = (bytes, *current);
            self.window_end = now.after_ms(WINDOW_MS);
        }
        *current = bytes.min(*current);
        (*current).min(*previous)
    }
}

impl<D: Disk> Node<D> {
    /// Reports the memory of all connections' buffers, which counts toward the node's limit.
    pub const fn note_connection_memory(&mut self, bytes: u64) {
        self.buffers.connection_bytes = bytes;
    }

    /// Connection buffers, large contents that are being sent, fetched data, and data that waits
    /// for the disk.
    pub(crate) fn buffer_bytes(&self) -> u64 {
        self.buffers.connection_bytes
            + self.engine.status().outbound_bytes()
            + self.store.fetcher.memory_bytes() as u64
            + self.backlog_bytes() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peak_counts_once_it_has_lasted_and_stops_counting_at_once() {
        let mut buffers = Buffers::default();
        let samples = [
            (0, 5),
            (900, 80),
            (1_000, 80),
            (1_900, 90),
            (2_000, 90),
            (2_010, 7),
        ];
        let lasting = samples.map(|(at, bytes)| buffers.lasting(Millis(at), bytes));
        assert_eq!(lasting, [0, 0, 5, 5, 80, 7]);
    }
}
