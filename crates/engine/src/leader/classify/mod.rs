//! Validates script results, schedules retries and logs classifications.

pub(crate) mod causes;

use std::sync::Arc;

use tanda_model::content::fila::Pairs;
use tanda_model::dead_letter::cause::{Stamp, StoredCause};
use tanda_model::ids::QueueIndex;
use tanda_model::{
    CallContent, Classification, Content, EnqueueCall, Form, Lsn, Millis, PublishError,
    QueueScripts, ScriptFault,
};

use self::causes::Causes;
use crate::ContentRead;
use crate::leader::context::Cx;
use crate::leader::queue::Queue;
use crate::leader::queue::incoming::{Incoming, MessageKeys, Origin};
use crate::leader::queue::scripts::hooks::Hooks;
use crate::leader::queue::scripts::parking::NextTry;
use crate::leader::store::lane_weight::LaneWeight;
use crate::leader::store::{QueueStore, RECORD_BYTES};
use crate::record::Kind;
use crate::record::classified::{Classified, ClassifiedFields, FailedTry, add_classified};
use crate::record::image::{begin_counted, finish_counted};
use crate::state::messages::MessageChange;
use crate::state::queue::entries::{Entry, Flags, Slot};

/// The least that a read from the disk counts for.
const DISK_READ_BYTES: usize = 16 << 10;

/// Content bytes that one step may copy; its other dead letters move without a cause.
const STEP_BYTES: usize = 16 << 20;

/// Error texts are truncated to this.
const ERROR_BYTES: usize = 512;

/// Retry delay for an unreadable message.
const UNREADABLE_MS: u64 = 60_000;

/// A call without a usable result.
#[derive(Clone, Debug)]
pub(crate) struct Faulted {
    pub(crate) error: String,
    pub(crate) timed_out: bool,
    /// The script never ran, so this does not count as an attempt.
    pub(crate) unreadable: bool,
}

impl Faulted {
    pub(crate) fn of(fault: ScriptFault) -> Self {
        let (mut error, timed_out, unreadable) = match fault {
            ScriptFault::Failed(error) => (error, false, false),
            ScriptFault::TimedOut => ("the script did not end in time".to_owned(), true, false),
            ScriptFault::Unreadable => ("the message cannot be read now".to_owned(), true, true),
        };
        error.truncate(error.floor_char_boundary(ERROR_BYTES));
        Self {
            error,
            timed_out,
            unreadable,
        }
    }
}

/// Checks a result against the size limits.
pub(super) fn checked(it: Classification) -> Result<Classification, ScriptFault> {
    let max = usize::from(u16::MAX);
    let key = it.fairness_key.as_ref().map_or(0, String::len);
    if key > max {
        let reason = format!("on_enqueue returned a fairness key of {key} bytes, more than {max}");
        return Err(ScriptFault::Failed(reason));
    }
    let bytes = it
        .attributes
        .iter()
        .map(|(name, value)| name.len() + value.len() + 4);
    let bytes = bytes.sum::<usize>();
    let max = Classification::ATTRIBUTE_BYTES_MAX;
    if bytes > max {
        let reason = format!("on_enqueue returned attributes of {bytes} bytes, more than {max}");
        return Err(ScriptFault::Failed(reason));
    }
    Ok(it)
}

/// The version of the script that a run used; 0 if it has since been replaced.
pub(super) fn version_of(queue: &Queue, ran: &QueueScripts) -> u64 {
    match (Hooks::on_enqueue(queue), &ran.on_enqueue) {
        (Some(a), Some(b)) if Arc::ptr_eq(a, b) => queue.settings().script_version,
        _ => 0,
    }
}

pub(super) fn unreadable_try(now: Millis) -> NextTry {
    NextTry::At(now.after_ms(UNREADABLE_MS))
}

/// The `Classified` record under construction.
#[derive(Debug, Default)]
pub(crate) struct ClassifiedRecord {
    record: Vec<u8>,
    count: u32,
    /// Messages with new contents, and the offsets of these in the record.
    contents: Vec<(Slot, usize)>,
}

/// The new values of a stored message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NewValues<'a> {
    pub(super) key: &'a str,
    pub(super) weight: u32,
    pub(super) group: Option<u128>,
    pub(super) dedup: Option<u128>,
    /// Encoded attributes; empty = none.
    pub(super) attributes: &'a [u8],
}

/// Changes the keys and attributes of stored messages.
#[derive(derive_more::Constructor)]
pub(crate) struct Classifier<'a> {
    store: &'a mut QueueStore,
}

impl Classifier<'_> {
    /// Counts and logs a failed attempt.
    pub(crate) fn record_try(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        slot: Slot,
        failed: FailedTry,
        out: &mut ClassifiedRecord,
    ) {
        let entry = &Classified::Failed(failed);
        self.store
            .apply(index, MessageChange::Classified(slot, entry));
        self.add_classified(cx, index, slot, entry, out);
    }

    /// Applies and logs a classification. Without `content` the message keeps its current one,
    /// which must have no attributes.
    pub(crate) fn record_classified(
        &mut self,
        cx: &mut Cx<'_>,
        MessageRef { index, slot }: MessageRef,
        new: NewValues<'_>,
        content: Option<Content<'_>>,
        out: &mut ClassifiedRecord,
    ) {
        let queue = self.store.queue_mut(index);
        let Entry { lane, flags, .. } = *queue.entries.at(slot);
        let mut bytes = Vec::new();
        let mut attributes = flags.has(Flags::ATTRIBUTES);
        // Rewrite the content only if the attributes changed.
        if let Some(content) = content
            && !content.attributes().eq(Pairs::new(new.attributes))
        {
            bytes.extend_from_slice(content.without_attributes());
            bytes.extend_from_slice(new.attributes);
            attributes = !new.attributes.is_empty();
        }
        let entry = &Classified::Done(ClassifiedFields {
            key: new.key,
            weight: new.weight.max(1),
            group: new.group,
            dedup: new.dedup,
            attributes,
            content: (!bytes.is_empty()).then_some((0, &bytes)),
        });
        // The message changes lanes.
        queue.lanes.remove_pending(lane);
        queue.lanes.release(lane, &queue.state.keys);
        self.store
            .apply(index, MessageChange::Classified(slot, entry));
        let queue = self.store.queue_mut(index);
        queue
            .lanes
            .add_pending(queue.state.entries.at(slot).lane, &queue.state.keys);
        self.add_classified(cx, index, slot, entry, out);
    }

    /// Gives a lane the weight of a message that was just classified. A `Classified` record sets
    /// only the weight of a new lane.
    pub(crate) fn adopt_weight(
        &mut self,
        cx: &mut Cx<'_>,
        MessageRef { index, slot }: MessageRef,
        out: &mut ClassifiedRecord,
    ) {
        let queue = self.store.queue(index);
        let Entry { lane, weight, .. } = *queue.entries.at(slot);
        if queue.keys.at(lane).weight != weight {
            self.finish_classified(cx, index, out);
            LaneWeight { lane, weight }.store(cx, self.store, index);
        }
    }

    fn add_classified(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        slot: Slot,
        entry: &Classified<'_>,
        out: &mut ClassifiedRecord,
    ) {
        let queue = self.store.queue(index);
        let Some(position) = queue.logged_position(slot) else {
            return;
        };
        if out.count == 0 {
            let id = queue.identity().id;
            begin_counted(&mut out.record, Kind::Classified, id, cx.now);
        }
        let offset = add_classified(&mut out.record, position, entry);
        out.count += 1;
        out.contents.extend(offset.map(|offset| (slot, offset)));
        if out.record.len() >= RECORD_BYTES {
            self.finish_classified(cx, index, out);
        }
    }

    /// Appends the record and updates its messages' content locations.
    pub(crate) fn finish_classified(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        out: &mut ClassifiedRecord,
    ) {
        if out.count == 0 {
            return;
        }
        finish_counted(&mut out.record, out.count);
        out.count = 0;
        let at = cx.journal.append(&out.record);
        self.store.queue_mut(index).wait_for(cx.journal.end());
        for (slot, offset) in out.contents.drain(..) {
            self.store.locate(index, slot, Lsn(at.0 + offset as u64));
        }
    }

    /// Rewrites each content with its cause. A cause never delays or prevents a dead-lettering, so
    /// it is skipped in a transaction, on a full disk and for an unreadable content.
    pub(crate) fn store_causes(&mut self, cx: &mut Cx<'_>, index: QueueIndex, causes: &mut Causes) {
        let pending = core::mem::take(&mut causes.pending);
        if pending.is_empty() || self.store.atomic().is_open() || self.store.space().is_full {
            return;
        }
        let mut record = ClassifiedRecord::default();
        let mut written_bytes = 0;
        for (slot, cause) in pending {
            if causes.spent_bytes >= STEP_BYTES {
                break;
            }
            let queue = self.store.queue(index);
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
            let stamp = Stamp::Local {
                queue: &queue.identity().name,
                at: self.store.config().wall_offset.to_wall(cx.now),
                redrives: queue.entries.at(slot).redrives,
            };
            let content = StoredCause::replace(content, Some((&cause, stamp)));
            written_bytes += content.len();
            if !cx.journal.has_room_for(written_bytes) {
                break;
            }
            let entry = &Classified::Rewritten(0, &content);
            self.store
                .apply(index, MessageChange::Classified(slot, entry));
            self.add_classified(cx, index, slot, entry, &mut record);
        }
        self.finish_classified(cx, index, &mut record);
    }

    /// Gives a message other headers or attributes.
    pub(crate) fn rewrite(&mut self, cx: &mut Cx<'_>, index: QueueIndex, slot: Slot, to: &[u8]) {
        let (entry, mut record) = (&Classified::Rewritten(0, to), ClassifiedRecord::default());
        self.store
            .apply(index, MessageChange::Classified(slot, entry));
        self.add_classified(cx, index, slot, entry, &mut record);
        self.finish_classified(cx, index, &mut record);
    }

    /// Computes a stored message's keys from its new values.
    pub(crate) fn late_keys(
        &self,
        index: QueueIndex,
        key: &str,
        attributes: &[u8],
        content: Content<'_>,
        idempotency_key: &[u8],
    ) -> Result<MessageKeys, ScriptFault> {
        let new = Incoming {
            content: content.without_attributes(),
            buffer: None,
            form: content.form(),
            attributes,
            key,
            weight: 0,
            is_confirmed: false,
            idempotency_key,
            delay_ms: 0,
            ttl_ms: None,
            priority: 0,
            transient: false,
            parked: None,
            origin: Origin::Published,
        };
        self.store
            .intake(index)
            .message_keys(&new)
            .map_err(|error| {
                let reason = if error == PublishError::OrderingKeyMissing {
                    "on_enqueue left no value for the ordering key"
                } else {
                    "the message exceeds the broker's current size limit"
                };
                ScriptFault::Failed(reason.to_owned())
            })
    }

    pub(crate) fn note_script_error(&mut self, index: QueueIndex, error: &str) {
        if let Some(hooks) = &mut self.store.queue_mut(index).hooks {
            hooks.note_error(error);
        }
    }
}

/// A message in memory.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MessageRef {
    pub(super) index: QueueIndex,
    pub(super) slot: Slot,
}

/// The fault used when the host omits a result.
pub(crate) fn no_result() -> ScriptFault {
    ScriptFault::Failed("the script host returned no result".to_owned())
}

/// Pairs a result with its content; an unreadable content makes it a fault.
pub(crate) fn with_content(
    result: Result<Classification, ScriptFault>,
    call: Option<&EnqueueCall>,
) -> (Result<Classification, ScriptFault>, Content<'_>) {
    match call.map(|call| (&call.content, call.form)) {
        Some((CallContent::Here(bytes), form)) => (result, Content::new(form, bytes)),
        Some((CallContent::Log { .. } | CallContent::Unreadable, _)) | None => {
            let nothing = Content::new(Form::Fila, &[]);
            (Err(ScriptFault::Unreadable), nothing)
        }
    }
}
