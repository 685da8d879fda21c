//! Stores the cause of a dead letter in its content, before the message leaves its queue.

use crate::leader::Cx;
use crate::leader::queue::Queue;
use crate::leader::script::classify::ClassifiedRecord;
use crate::record::classified::Classified;
use crate::record::put_short;
use crate::state::messages::MessageChange;
use crate::state::queue::entries::{Flags, Slot};
use crate::{Content, ContentRead, DeadLetterCause, DeadLetterReason, Engine};
use tanda_model::ids::QueueIndex;

/// Content bytes that one step may copy; its other dead letters move without a cause.
const STEP_BYTES: usize = 16 << 20;
/// The least that a read from the disk counts for.
const DISK_READ_BYTES: usize = 16 << 10;

/// The causes that one step has yet to store.
#[derive(Debug, Default)]
pub(crate) struct Causes {
    pending: Vec<(Slot, Vec<u8>)>,
    spent_bytes: usize,
}

impl Causes {
    /// Renews the budget.
    pub(crate) const fn begin_step(&mut self) {
        self.spent_bytes = 0;
    }

    pub(crate) fn push(&mut self, slot: Slot, reason: DeadLetterReason, error: &[u8]) {
        self.pending
            .push((slot, DeadLetterCause::encode(reason, error)));
    }
}

impl Engine {
    /// Rewrites each content with its cause. A cause never delays or prevents a dead-lettering, so
    /// it is skipped in a transaction, on a full disk and for an unreadable content.
    pub(crate) fn store_causes(&mut self, cx: &mut Cx<'_>, index: QueueIndex, causes: &mut Causes) {
        let pending = core::mem::take(&mut causes.pending);
        if pending.is_empty() || self.atomic.is_open() || self.space.is_full {
            return;
        }
        let mut record = ClassifiedRecord::default();
        let mut written_bytes = 0;
        for (slot, cause) in pending {
            if causes.spent_bytes >= STEP_BYTES {
                break;
            }
            let queue = self.state.queues.at(index);
            let mut bytes = Vec::new();
            let read = queue.read_whole(cx, slot, &mut bytes);
            causes.spent_bytes += match read {
                ContentRead::Cached => bytes.len(),
                ContentRead::FromDisk | ContentRead::Unavailable | ContentRead::Damaged => {
                    bytes.len().max(DISK_READ_BYTES)
                }
            };
            let content = Content::new(queue.entries.at(slot).flags.form(), &bytes);
            if !read.is_read() || content.payload().is_err() {
                continue;
            }
            let content = with_cause(content, &cause);
            written_bytes += content.len();
            if !cx.journal.has_room_for(written_bytes) {
                break;
            }
            let entry = &Classified::Rewritten(0, &content);
            self.apply(index, MessageChange::Classified(slot, entry));
            self.add_classified(cx, index, slot, entry, &mut record);
        }
        self.finish_classified(cx, index, &mut record);
    }
}

impl Queue {
    /// Appends a message's content, with its attributes, to `into`.
    pub(crate) fn read_whole(
        &self,
        cx: &mut Cx<'_>,
        slot: Slot,
        into: &mut Vec<u8>,
    ) -> ContentRead {
        let entry = self.entries.at(slot);
        if !entry.flags.has(Flags::TRANSIENT) {
            return cx.journal.read_content(entry.at, entry.len, into);
        }
        self.transient
            .of(entry)
            .map_or(ContentRead::Unavailable, |body| {
                into.extend_from_slice(body);
                ContentRead::Cached
            })
    }
}

/// A copy of `content` in which `cause` replaces any earlier cause.
fn with_cause(content: Content<'_>, cause: &[u8]) -> Vec<u8> {
    let others = content.attributes();
    let others = others.filter(|(name, _)| *name != DeadLetterCause::ATTRIBUTE);
    let pairs: Vec<_> = others
        .chain([(DeadLetterCause::ATTRIBUTE, cause)])
        .collect();
    let mut out = content.without_attributes().to_vec();
    // Script attributes total under 65,536 bytes and take at least four each, so the count fits.
    let count = u16::try_from(pairs.len()).unwrap_or(u16::MAX);
    out.extend_from_slice(&count.to_be_bytes());
    for (name, value) in pairs {
        put_short(&mut out, name);
        put_short(&mut out, value);
    }
    out
}
