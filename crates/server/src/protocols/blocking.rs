//! Thresholds for encoding and decoding work that would block other tasks for too long.

use tanda_engine::{AdminReply, Event, QueueEvent};

/// Input above this size is decoded with `block_in_place`.
pub(super) const LONG_INPUT_BYTES: usize = 4 << 20;
/// Responses with more items are encoded with `block_in_place`.
const LONG_ANSWER_ITEMS: usize = 16 << 10;

pub(super) fn is_long(event: &Event) -> bool {
    let items = if let Event::Admin { reply, .. } = event {
        if let AdminReply::Stats(Ok(stats)) = &**reply {
            stats.keys.len()
        } else if let AdminReply::Queues(queues) = &**reply {
            queues.len()
        } else {
            0
        }
    } else if let Event::Queue(_, QueueEvent::Published(results)) = event {
        results.len()
    } else {
        0
    };
    items > LONG_ANSWER_ITEMS
}
