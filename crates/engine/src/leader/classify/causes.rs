//! Stores the cause of a dead letter in its content, before the message leaves its queue.

use tanda_model::ids::QueueIndex;

use super::ClassifiedRecord;
use crate::leader::context::Cx;
use crate::record::classified::Classified;
use crate::record::put_short;
use crate::state::messages::MessageChange;
use crate::state::queue::entries::Slot;
use crate::{Content, ContentRead, DeadLetterCause, DeadLetterReason, Engine};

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
