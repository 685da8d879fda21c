//! The queues whose dead letters must be sent to the meta group.

use std::collections::{BTreeSet, VecDeque};

use tanda_model::group::QueuePlacement;
use tanda_model::relay::BatchStamp;

use crate::leader::context::Cx;
use crate::leader::enqueue::RefusedMessage;
use crate::leader::queue::Queue;
use crate::leader::x_death::death::Reason;
use crate::record::image::{Image, ImageContent};
use crate::{Content, MessageId, QueueId};

pub(crate) const BATCH_LETTERS: usize = 512;
pub(crate) const BATCH_BYTES: usize = 1 << 20;

/// A queue with this many waiting dead letters drops its rejected publishes.
pub(crate) const REFUSED_WAITING_MAX: usize = 1 << 17;

#[derive(Debug, Default)]
pub(crate) struct Departures {
    /// The queues that have a batch to send, in the order of their turns.
    due: VecDeque<QueueId>,
    listed: BTreeSet<QueueId>,
    pub(crate) in_flight_bytes: usize,
}

impl Departures {
    pub(crate) fn list(&mut self, id: QueueId) {
        if self.listed.insert(id) {
            self.due.push_back(id);
        }
    }

    pub(crate) fn take_due(&mut self) -> Option<QueueId> {
        self.listed.take(&self.due.pop_front()?)
    }
}

/// The stamp of a batch that leaves now. A deleted source has no queue.
pub(crate) fn stamp(cx: &Cx<'_>, source: Option<&Queue>) -> BatchStamp {
    let moved = match source.map(|it| it.placement()) {
        Some(QueuePlacement::Here { since }) => since,
        _ => u64::MAX,
    };
    BatchStamp {
        moved,
        log_index: cx.journal.order().0,
        sent_at: cx.now,
    }
}

/// A rejected publish as a waiting dead letter of its queue.
pub(crate) fn refused_image<'a>(
    queue: &Queue,
    id: MessageId,
    refused: &'a RefusedMessage,
    group: Option<u128>,
) -> Image<'a> {
    let (form, bytes) = (refused.form, &refused.content[..]);
    let key = refused
        .key
        .get(..refused.key.floor_char_boundary(u16::MAX.into()))
        .unwrap_or_default();
    let priority = refused
        .priority
        .min(queue.settings().max_priority.unwrap_or(0));
    Image {
        position: queue.next_position(),
        id,
        content: ImageContent::Here { offset: 0, bytes },
        key,
        priority,
        weight: refused.weight,
        key_weight: (queue.keys.find(key, priority)).map_or(1, |lane| queue.keys.at(lane).weight),
        deliveries: 0,
        failures: 0,
        redrives: 0,
        due: Some(Reason::MaxLength.marker()),
        lease: None,
        group,
        dedup: false,
        attributes: Content::new(form, bytes).without_attributes().len() < bytes.len(),
        unclassified: None,
        expires: None,
        form,
        body_len: queue.measure_body(form, bytes),
        is_spilled: false,
    }
}
