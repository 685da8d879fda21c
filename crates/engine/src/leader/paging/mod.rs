//! Pages long backlogs out to disk, and back in when they are needed.
//!
//! Both directions are logged, so that replay needs no more memory than the leader did.

pub(crate) mod agenda;
pub(crate) mod pager;
pub(crate) mod prefetch;
pub(crate) mod reads;
pub(crate) mod recovery;
pub(crate) mod relocate;
pub(crate) mod survivor;

use tanda_model::ids::QueueIndex;

use self::agenda::PagingAgenda;
use self::pager::Pager;
use crate::leader::context::Cx;

/// Maximum pages read per step; each is one disk read.
pub(crate) const READS_MAX: u32 = 16;

/// Maximum pages written per step.
pub(crate) const WRITES_MAX: u32 = 32;

/// One pass over the queues that need pages loaded or written, with what remains of its budgets.
pub(crate) struct PagingPass {
    reads: u32,
    lane_writes: u32,
    /// Separate, so that long lanes cannot use up the budget of the other queues.
    mixed_writes: u32,
}

impl PagingPass {
    pub(crate) const fn new(writes: u32, earned_writes: u32) -> Self {
        Self {
            reads: READS_MAX,
            lane_writes: writes,
            mixed_writes: writes.saturating_add(earned_writes),
        }
    }

    /// Points `pager` at the next queue and loads or writes its pages. Returns the queue, which
    /// needs its bookkeeping.
    pub(crate) fn next(
        &mut self,
        cx: &mut Cx<'_>,
        mut pager: Pager<'_>,
        agenda: &mut PagingAgenda,
    ) -> Option<QueueIndex> {
        while self.reads > 0
            && let Some(index) = agenda.to_load.pop_front()
        {
            if let Some(queue) = pager.state.queues.get_mut(index) {
                queue.awaits_page = false;
                pager.index = index;
                pager.load_for_groups(cx, &mut self.reads);
                return Some(index);
            }
        }
        self.reads = 0;
        while self.lane_writes > 0
            && let Some(index) = agenda.long_lanes.pop()
        {
            if let Some(queue) = pager.state.queues.get_mut(index) {
                queue.fills_pages = false;
                pager.index = index;
                pager.write_lane_pages(cx, &mut self.lane_writes);
                return Some(index);
            }
        }
        self.lane_writes = 0;
        while self.mixed_writes > 0
            && let Some((size, index)) = agenda.largest_if_over()
        {
            pager.index = index;
            if pager.state.queues.get(index).is_some()
                && let Some(cost) = pager.write_mixed(cx)
            {
                self.mixed_writes = self.mixed_writes.saturating_sub(cost);
                return Some(index);
            }
            self.mixed_writes -= 1;
            agenda.forget(size, index);
        }
        None
    }
}
