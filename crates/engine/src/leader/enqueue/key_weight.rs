//! A key has the weight of its newest message. This module exempts the messages that say nothing
//! about the key's present weight.

use tanda_model::Content;
use tanda_model::schedule::NAME_HEADER;

use crate::leader::queue::Queue;
use crate::leader::queue::incoming::{Incoming, Origin};
use crate::leader::store::lane_weight::LaneWeight;

/// The weight of a new message. A scheduled message without one gets that of its key, and so do a
/// final job and a copy that a consumer has republished.
#[inline]
pub(super) fn message_weight(queue: &Queue, new: &Incoming<'_>, key: &str) -> u32 {
    let header = || Content::new(new.form, new.content).header(NAME_HEADER.as_bytes());
    let is_scheduled = queue.schedules.is_some() && new.weight == 0 && header().is_some();
    if !is_scheduled && new.origin != Origin::FinalJob {
        return new.weight;
    }
    let lane = queue.keys.find(key, new.priority_in(queue));
    let lane = lane.unwrap_or_else(|| queue.keys.held_by(key).1);
    queue.keys.get(lane).map_or(0, |it| it.weight)
}

/// The weight to restore after the message is stored.
/// A returning message has an old weight, and a script has yet to give a parked message one.
#[inline]
pub(super) fn kept_weight(queue: &Queue, new: &Incoming<'_>) -> Option<LaneWeight> {
    if new.origin != Origin::Returned && (new.parked.is_none() || new.weight != 0) {
        return None;
    }
    let lane = queue
        .keys
        .find(&new.fairness_key_in(queue), new.priority_in(queue))?;
    let weight = queue.keys.at(lane).weight;
    (weight != new.weight.max(1)).then_some(LaneWeight { lane, weight })
}
