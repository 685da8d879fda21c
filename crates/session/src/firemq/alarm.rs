//! Something runs short in the broker: the peer is asked to pause, and waits when it does not.

use tanda_wire::firemq::Op;
use tanda_wire::firemq::frame::{Split, split_frame};

use super::open::Open;

impl Open {
    /// Whether a message at the front of these bytes has to wait. What comes before a `close` is
    /// taken all the same: there is no later for it, and not much that was read ahead.
    pub(super) fn must_pause(&mut self, input: &[u8], frame_max: u32) -> bool {
        if !self.is_paused || self.is_leaving {
            return false;
        }
        self.is_leaving = holds_close(input, frame_max);
        !self.is_leaving
    }
}

/// Whether the peer closes the connection somewhere in these bytes, which begin with a frame.
fn holds_close(mut input: &[u8], frame_max: u32) -> bool {
    while let Ok(Split::Frame(frame)) = split_frame(input, frame_max) {
        if frame.op == Op::Close {
            return true;
        }
        input = input.get(frame.consumed..).unwrap_or_default();
    }
    false
}
