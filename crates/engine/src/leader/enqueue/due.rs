//! The time before which a new message is not delivered.

use tanda_model::Millis;
use tanda_model::content::due_time::DueTime;
use tanda_model::ids::QueueIndex;

use crate::leader::core::LeaderCore;
use crate::leader::inspect::activity::timing::TimingWatch;
use crate::leader::queue::incoming::Incoming;

/// The later of a new message's delay and its `due-header`.
#[inline]
pub(super) fn due_of(
    core: &mut LeaderCore,
    index: QueueIndex,
    new: &Incoming<'_>,
    now: Millis,
) -> Option<Millis> {
    let delayed = (new.delay_ms > 0).then(|| now.after_ms(new.delay_ms));
    match new.due_time_in(core.queue(index)) {
        DueTime::Absent => delayed,
        DueTime::At(wall) => {
            TimingWatch::on_valid_due_time(core.queue_mut(index));
            let due = core.config().wall_offset.to_own(wall);
            delayed.max((due > now).then_some(due))
        }
        DueTime::Invalid => {
            TimingWatch::on_invalid_due_time(core.queue_mut(index), now);
            delayed
        }
    }
}
