//! Pages that cannot be read.

use tanda_model::Millis;

use crate::leader::queue::Queue;

impl Queue {
    /// Stalls a lane with an unreadable page until `again`.
    pub(crate) fn stall(&mut self, lane: u32, again: Millis) {
        self.lanes.stall(lane);
        self.stalled.push_back((again, lane));
    }

    /// Resumes stalled lanes whose retry is due.
    pub(crate) fn end_stalls(&mut self, now: Millis) {
        while let Some((_, lane)) = self.stalled.pop_front_if(|(at, _)| *at <= now) {
            self.lanes.end_stall(&self.state.entries, lane);
        }
    }
}
