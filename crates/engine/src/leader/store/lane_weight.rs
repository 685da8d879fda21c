//! Sets the weight of a lane without storing a message.

use tanda_model::ids::QueueIndex;

use super::QueueStore;
use crate::leader::context::Cx;
use crate::record::page::{PagedLane, encode_weights};
use crate::state::messages::MessageChange;

pub(crate) struct LaneWeight {
    pub(crate) lane: u32,
    pub(crate) weight: u32,
}

impl LaneWeight {
    pub(crate) fn store(self, cx: &mut Cx<'_>, store: &mut QueueStore, index: QueueIndex) {
        let queue = store.queue(index);
        let lane = PagedLane {
            key: &queue.keys.at(self.lane).name.clone(),
            priority: queue.keys.priority(self.lane),
            weight: self.weight,
        };
        if !queue.is_transient() {
            cx.journal
                .append(&encode_weights(queue.identity().id, [lane].into_iter()));
        }
        store.apply(index, MessageChange::Weight(lane));
    }
}
