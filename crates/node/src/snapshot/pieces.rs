//! Splits the pending bytes of a snapshot into fixed-size pieces.

use std::collections::VecDeque;

/// Size of a piece. Small because a large write delays the log, and a multiple of the block size
/// for direct I/O.
pub(crate) const PIECE_BYTES: usize = 128 << 10;

/// The bytes waiting to be written.
#[derive(Debug, Default)]
pub(crate) struct Pieces {
    whole: VecDeque<Vec<u8>>,
    /// The remainder; shorter than a piece between calls.
    rest: Vec<u8>,
}

impl Pieces {
    /// Adds what `write` appends.
    pub(crate) fn extend(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        write(&mut self.rest);
        let (whole, rest) = self.rest.as_chunks::<PIECE_BYTES>();
        self.whole.extend(whole.iter().map(Vec::from));
        self.rest.drain(..self.rest.len() - rest.len());
    }

    /// The next whole piece.
    pub(crate) fn pop(&mut self) -> Option<Vec<u8>> {
        self.whole.pop_front()
    }

    /// Takes the remainder once all whole pieces are gone.
    pub(crate) fn take_rest(&mut self) -> Vec<u8> {
        debug_assert!(self.whole.is_empty(), "whole pieces come first");
        core::mem::take(&mut self.rest)
    }

    /// The number of pending bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.whole.len() * PIECE_BYTES + self.rest.len()
    }
}
