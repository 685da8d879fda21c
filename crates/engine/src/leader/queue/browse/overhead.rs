//! Estimates how much of a queue's contents is not their bodies.
//!
//! Entries and pages have no room for a body's length. The leader instead averages the overhead of
//! new messages, and reads a few stored ones if it has not seen them arrive.

use tanda_model::ids::QueueIndex;
use tanda_model::manage::browse::Load;
use tanda_model::{Content, QueueId};

use super::found::{Found, PageReader};
use crate::Journal;
use crate::leader::queue::Queue;
use crate::leader::queue::incoming::Incoming;
use crate::leader::queue::retention::limits::body_bytes;
use crate::state::queue::entries::Flags;
use crate::state::queue::keys::PageCursor;

/// The messages that one measurement reads. The result is exact for a queue of this length.
const MEASURED_MAX: usize = 16;
/// The slots, and the lanes, that are searched for those messages.
const SEARCHED_MAX: u32 = 64 * 1024;
/// The lengths of the reads that look for the end of a message's headers.
const HEAD_BYTES: [u32; 2] = [1 << 10, 256 << 10];

/// The estimates by queue index. It stays empty unless samples count body bytes.
#[derive(Debug, Default)]
pub(crate) struct Overheads(Vec<(QueueId, Overhead)>);

impl Overheads {
    #[expect(clippy::indexing_slicing, reason = "the table has just been extended")]
    pub(crate) fn of(&mut self, index: QueueIndex, queue: &Queue) -> &mut Overhead {
        let (index, id) = (index as usize, queue.identity().id);
        self.0
            .resize(self.0.len().max(index + 1), Default::default());
        let entry = &mut self.0[index];
        // A new queue can have the index of a deleted one.
        if entry.0 != id {
            *entry = (id, Overhead::default());
        }
        &mut entry.1
    }
}

/// The bytes of properties, headers and attributes that a number of messages have together.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Overhead(Load);

impl Overhead {
    /// Counts a message that has just entered the queue.
    pub(crate) fn on_stored(&mut self, queue: &Queue, new: &Incoming<'_>) {
        let messages = queue.messages();
        if messages - 1 <= self.0.messages {
            let own = new.stored_bytes() - body_bytes(new.form, new.content);
            let bytes = self.of(messages - 1) + own;
            self.0 = Load { messages, bytes };
        }
    }

    /// Whether messages have arrived uncounted, or enough have left to change the average.
    pub(crate) fn is_outdated(self, queue: &Queue) -> bool {
        let (known, messages) = (self.0.messages, queue.messages());
        let is_much_shorter = messages <= (known - known / 4).max(MEASURED_MAX as u64);
        messages > known
            || (1..known).contains(&messages) && is_much_shorter
            || self.of(messages) > queue.bytes()
    }

    /// Replaces the estimate, and returns the number of messages that it has read.
    pub(crate) fn measure(&mut self, queue: &Queue, mut reader: PageReader<'_>) -> usize {
        let slots = queue.entries.live_slots(0, SEARCHED_MAX).take(MEASURED_MAX);
        let mut found: Vec<_> = slots.map(|it| Found::in_memory(queue, it)).collect();
        let (mut cursor, mut lanes) = (PageCursor::default(), SEARCHED_MAX);
        if found.len() < MEASURED_MAX
            && let Some(page) = queue.next_page(&mut cursor, &mut lanes, |_| true)
        {
            found.extend(reader.read(queue, cursor.lane, page).unwrap_or_default());
            found.truncate(MEASURED_MAX);
        }
        let mut sum = Load::default();
        for bytes in found
            .iter()
            .filter_map(|it| read(queue, it, reader.journal))
        {
            sum.messages += 1;
            sum.bytes += bytes;
        }
        let average = if sum.messages > 0 { Self(sum) } else { *self };
        let messages = queue.messages();
        let bytes = average.of(queue.messages()).min(queue.bytes());
        self.0 = Load { messages, bytes };
        found.len()
    }

    /// Converts the content bytes of some messages to body bytes.
    pub(crate) fn deduct(self, contents: Load) -> Load {
        Load {
            bytes: contents.bytes.saturating_sub(self.of(contents.messages)),
            ..contents
        }
    }

    fn of(self, messages: u64) -> u64 {
        let total = u128::from(self.0.bytes) * u128::from(messages);
        u64::try_from(total / u128::from(self.0.messages.max(1))).unwrap_or(0)
    }
}

/// The overhead of one message; `None` if the message is unreadable.
fn read(queue: &Queue, found: &Found, journal: &mut dyn Journal) -> Option<u64> {
    let message = found.message;
    let form = Flags::from_bits(message.flags).form();
    let body = match found
        .slot
        .and_then(|it| queue.transient.of(queue.entries.at(it)))
    {
        Some(content) => Content::new(form, content).payload_range(),
        None => HEAD_BYTES.into_iter().find_map(|len| {
            let mut head = Vec::new();
            let read = journal.read_content(message.at, message.len.min(len), &mut head);
            Content::new(form, &head)
                .payload_range()
                .filter(|_| read.is_read())
        }),
    };
    u64::from(message.len).checked_sub(body?.len() as u64)
}
