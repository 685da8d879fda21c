//! Encoding and decoding work that would block other tasks for too long.

use tanda_model::{AdminReply, Event, QueueEvent, WatchEvent};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::block_in_place;

/// Input and contents above this size are converted with `block_in_place`.
pub(super) const LONG_INPUT_BYTES: usize = 4 << 20;
/// Responses with more items are encoded with `block_in_place`.
const LONG_ANSWER_ITEMS: usize = 16 << 10;

/// Runs `work`. If it is long, another thread serves the other connections meanwhile.
pub(super) fn run(is_long: bool, work: impl FnOnce()) {
    // A program may embed the broker in a runtime that has no other thread.
    if is_long && Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread {
        block_in_place(work);
    } else {
        work();
    }
}

pub(super) fn is_long(event: &Event) -> bool {
    // Amaquet validates a whole payload before it sends the first piece.
    if let Event::Queue(_, QueueEvent::Got(Ok(got))) = event {
        let mut items = got.batch.iter().flat_map(|batch| &batch.items);
        return items.any(|item| item.len as usize > LONG_INPUT_BYTES);
    } else if let Event::Watch(_, WatchEvent::Message(message)) = event {
        return message.content.len() > LONG_INPUT_BYTES;
    } else if let Event::Kv {
        result: Ok(reply), ..
    } = event
    {
        return reply.memory_bytes() > LONG_INPUT_BYTES;
    }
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
