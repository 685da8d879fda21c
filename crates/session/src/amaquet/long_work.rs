//! Predicts the calls that parse or write much JSON.
//!
//! A small event can start the next request of a large BATCH or complete its response, and a write
//! releases the replies that waited for it, so the driver cannot tell from the argument alone.

use tanda_model::Event;
use tanda_wire::amaquet::Split;

use super::command::Call;
use super::events::memory_bytes;
use super::input::split;
use super::link::Link;
use crate::Work;

/// Lower than the driver's threshold, because each level of a request is scanned separately.
const LONG_BYTES: usize = 256 << 10;

pub(super) fn is_long(link: &Link, work: Work<'_>) -> bool {
    match work {
        Work::Bytes(input) => {
            link.is_published()
                && input.len() > LONG_BYTES
                && matches!(split(link, input), Ok(Split::Frame(_)))
        }
        Work::Event(event) => link.is_published() && json_bytes(link, event) > LONG_BYTES,
        Work::Written(count) => {
            let unwritten = link.outbound.unwritten().saturating_sub(count as u64);
            let released = link.protocol.deferred.iter().map(|it| json_bytes(link, it));
            unwritten <= link.config.limits.reply_bytes_max && released.sum::<usize>() > LONG_BYTES
        }
    }
}

/// The most that handling the event may parse and write.
fn json_bytes(link: &Link, event: &Event) -> usize {
    let call = match event {
        Event::Kv { token, .. }
        | Event::Queue(token, _)
        | Event::Admin { token, .. }
        | Event::StorageFailed { token }
        | Event::Unavailable { token, .. } => link.pending.call(*token),
        Event::Watch(..) | Event::Blocked(_) => None,
    };
    let Some(Call::Published(command)) = call else {
        return memory_bytes(event);
    };
    // GET receives the messages of a queue in such replies, whose size is not counted.
    let is_listing = command.is_large_read() && matches!(event, Event::Admin { .. });
    memory_bytes(event)
        + if is_listing {
            LONG_BYTES
        } else {
            command.json_bytes()
        }
}
