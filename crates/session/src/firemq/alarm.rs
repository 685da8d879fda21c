//! Resource alarms: the peer is asked to pause, and is blocked if it keeps publishing.

use tanda_wire::firemq::Op;
use tanda_wire::firemq::frame::{LENGTH_BYTES, Split, split_frame};

use super::open::Open;

impl Open {
    /// Whether the publish at the start of `input` must wait. Publishes before a `close` are
    /// accepted, because they cannot wait and the read-ahead bounds them.
    pub(super) fn must_pause(&mut self, input: &[u8], frame_max: u32) -> bool {
        if !self.is_paused || self.is_leaving {
            return false;
        }
        self.is_leaving = contains_close(input, frame_max);
        !self.is_leaving
    }

    /// Whether the incomplete frame in `input` is a publish that must wait. A blocked connection
    /// would otherwise hold the memory of a whole large message.
    pub(super) fn must_pause_early(&self, input: &[u8]) -> bool {
        let op = input.get(LENGTH_BYTES).copied().map(Op::from_wire);
        self.is_paused && !self.is_leaving && op == Some(Op::Publish)
    }
}

/// Whether `input`, which starts at a frame boundary, contains `close`.
fn contains_close(mut input: &[u8], frame_max: u32) -> bool {
    while let Ok(Split::Frame(frame)) = split_frame(input, frame_max) {
        if frame.op == Op::Close {
            return true;
        }
        input = input.get(frame.consumed..).unwrap_or_default();
    }
    false
}
