//! Decides whether the next message of a queue with tenants or throttles may be delivered.

use tanda_model::FrameLimit;
use tanda_model::ids::QueueIndex;

use super::Picked;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::queue::lanes::oldest::Subset;
use crate::leader::queue::lanes::peek::LanePage;
use crate::leader::queue::tenants::trial::{Trial, TrialWait};
use crate::leader::queue::tenants::{TenantGate, Verdict};
use crate::leader::throttle::admit::Admission;
use crate::leader::throttle::job_gate::JobGate;
use crate::leader::throttle::wanted::Scratch;

/// Applies the limits of keys and the throttles. Returns the message that goes instead of the
/// next lane's first, if there is one.
#[inline]
pub(super) fn admit(
    core: &mut LeaderCore,
    cx: &mut Cx<'_>,
    index: QueueIndex,
    limit: FrameLimit,
    scratch: &mut Scratch,
) -> Result<Option<Trial>, Picked> {
    let queue = core.queue_mut(index);
    let mut trial = None;
    // Before the throttles, so that a message that must wait uses none of their capacity.
    if queue.tenants.is_some() {
        match TenantGate(queue).admit(cx.now, limit) {
            Verdict::Deliver => {}
            Verdict::Held(lane) => {
                core.gate().unwake_lane(cx.now, index, lane);
                return Err(Picked::Again);
            }
            Verdict::Nothing => return Err(Picked::Nothing),
        }
        trial = match Trial::choose(queue, cx.now, limit).transpose() {
            Ok(trial) => trial,
            Err(TrialWait::InPage(page)) => return Err(Picked::InPage(page)),
            Err(TrialWait::Paused) => return Err(Picked::Again),
        };
    }
    let admission = if queue.throttled.is_any() || queue.settings().costs.is_some() {
        JobGate::new(core.gate(), index, cx.now).admit(cx, limit, &mut trial, scratch)
    } else {
        Admission::Go
    };
    match admission {
        Admission::Go => Ok(trial),
        Admission::Again => Err(Picked::Again),
        Admission::InPage(lane) => Err(in_next_page(core, index, lane)),
        Admission::Nothing => Err(Picked::Nothing),
    }
}

pub(super) fn in_next_page(core: &LeaderCore, index: QueueIndex, lane: u32) -> Picked {
    let lanes = &core.queue(index).lanes;
    Picked::InPage(LanePage::next(lanes, lane, Subset::All))
}
