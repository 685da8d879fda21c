//! The queues whose dead letters must be sent to the meta group.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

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
    pub(crate) queues: BTreeMap<QueueId, Progress>,
    /// The queues that have a batch to send, in the order of their turns.
    pub(crate) due: VecDeque<QueueId>,
    pub(crate) listed: BTreeSet<QueueId>,
    pub(crate) in_flight_bytes: usize,
}

impl Departures {
    pub(crate) fn forget(&mut self, id: QueueId) {
        self.queues.remove(&id);
    }

    pub(crate) fn list(&mut self, id: QueueId) {
        if self.listed.insert(id) {
            self.due.push_back(id);
        }
    }

    /// Sends the waiting dead letter at this position, or with `None` retries the others.
    pub(super) fn depart(&mut self, id: QueueId, position: Option<u64>) {
        let progress = self.queues.entry(id).or_default();
        progress.fresh.extend(position);
        progress.is_retrying |= position.is_none();
        self.list(id);
    }
}

#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// The positions of the letters that have not been tried.
    pub(crate) fresh: VecDeque<u64>,
    /// Retries continue at this position.
    pub(crate) cursor: u64,
    pub(crate) is_retrying: bool,
    pub(crate) is_in_flight: bool,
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
        weight: 1,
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
