//! A queue's scripts and the work waiting for them.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use tanda_base::collections::ShrinkIfSparse;
use tanda_model::{
    CallContent, EnqueueCall, FailureCall, FailureReason, Limits, MessageId, Millis, PublishItem,
    QueueScripts,
};

use super::parking::{NextTry, Parking};
use crate::leader::deferred::PendingItem;
use crate::leader::queue::Queue;
use crate::state::queue::QueueState;
use crate::state::queue::entries::{Entries, Flags, Location, Slot};

/// Script state of a queue that has had scripts since startup.
#[derive(Debug, Default)]
pub(crate) struct Hooks {
    scripts: Arc<QueueScripts>,
    /// New messages not yet in a run, in arrival order.
    waiting: VecDeque<UnscriptedPublish>,
    /// Failed deliveries not yet in a run.
    failures: VecDeque<Failing>,
    /// All waiting new messages, including those in a run.
    held: Held,
    /// Bytes of the error texts in `failures`.
    error_bytes: usize,
    out: RunsInFlight,
    /// Whether the queue is in the engine's script work list.
    listed: bool,
    /// The script's most recent error.
    last_error: Option<Box<str>>,
}

/// A message count and total size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Held {
    messages: usize,
    bytes: usize,
}

/// Which kinds of run are in flight; at most one of each per queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct RunsInFlight {
    publish: bool,
    reclassify: bool,
    failure: bool,
}

/// A new message waiting for `on_enqueue`.
#[derive(Clone, Debug)]
pub(crate) struct UnscriptedPublish {
    pub(crate) pending_item: PendingItem,
    pub(crate) item: PublishItem,
    /// The buffer that the item's spans refer to.
    pub(crate) data: Bytes,
    /// The encoded `BCC` keys.
    pub(crate) attributes: Vec<u8>,
    /// The amount charged to [`Hooks::held`].
    pub(crate) bytes: usize,
}

/// A failed delivery waiting for `on_failure`.
#[derive(Clone, Debug)]
pub(crate) struct Failing {
    pub(crate) slot: Slot,
    pub(crate) id: MessageId,
    pub(crate) reason: FailureReason,
    pub(crate) error: Bytes,
    /// Overrides the retry delay.
    pub(crate) retry_after_ms: Option<u64>,
    /// The consumer limits the attempts, in place of a default `max-attempts`.
    pub(crate) has_own_limit: bool,
    /// The deferred nack reply, if any.
    pub(crate) pending_item: Option<PendingItem>,
}

/// Calls per run. If every call times out, the run occupies a host thread for about two seconds.
pub(crate) const RUN_CALLS: usize = 256;

/// Content bytes per run, unless it has a single call.
pub(crate) const RUN_BYTES: usize = 4 << 20;

/// Total size of a queue's waiting error texts, above which new ones are truncated.
const ERROR_BYTES: usize = 16 << 20;
/// The length they are truncated to.
const TRUNCATED_ERROR_BYTES: usize = 256;

impl ShrinkIfSparse for Hooks {
    fn shrink_if_sparse(&mut self) {
        self.waiting.shrink_if_sparse();
        self.failures.shrink_if_sparse();
    }
}

impl Hooks {
    pub(crate) const fn scripts(&self) -> &Arc<QueueScripts> {
        &self.scripts
    }

    /// The installed `on_enqueue`, which may lag behind the queue's settings.
    pub(crate) fn on_enqueue(queue: &Queue) -> Option<&Arc<str>> {
        queue.hooks.as_ref()?.scripts.on_enqueue.as_ref()
    }

    pub(crate) fn install(&mut self, new: QueueScripts) {
        if self.scripts.on_enqueue != new.on_enqueue || self.scripts.on_failure != new.on_failure {
            self.last_error = None;
        }
        self.scripts = Arc::new(new);
    }

    /// The new messages that wait for `on_enqueue` or are in its run.
    pub(crate) fn backlog(queue: &Queue) -> usize {
        queue.hooks.as_ref().map_or(0, |it| it.held.messages)
    }

    /// An empty backlog accepts any batch.
    pub(crate) const fn has_room_for(&self, messages: usize, bytes: usize, max: &Limits) -> bool {
        self.held.messages == 0
            || self.held.messages + messages <= max.script_waiting_max
                && self.held.bytes + bytes <= max.script_waiting_bytes_max
    }

    pub(crate) fn push_publish(&mut self, publish: UnscriptedPublish) {
        self.held.messages += 1;
        self.held.bytes += publish.bytes;
        self.waiting.push_back(publish);
    }

    /// Takes the new messages of the next run, unless a run is in flight.
    pub(crate) fn begin_publishes(&mut self) -> Option<Vec<UnscriptedPublish>> {
        if self.out.publish || self.waiting.is_empty() {
            return None;
        }
        let (mut items, mut bytes) = (Vec::new(), 0);
        while items.len() < RUN_CALLS
            && let Some(next) = self
                .waiting
                .pop_front_if(|it| items.is_empty() || bytes + it.bytes <= RUN_BYTES)
        {
            bytes += next.bytes;
            items.push(next);
        }
        self.out.publish = true;
        Some(items)
    }

    pub(crate) fn end_publishes(&mut self, items: &[UnscriptedPublish]) {
        self.out.publish = false;
        self.held.messages -= items.len();
        self.held.bytes -= items.iter().map(|it| it.bytes).sum::<usize>();
    }

    pub(crate) fn push_failure(&mut self, failing: Failing) {
        self.failures.push_back(failing);
    }

    /// Takes the failures of the next run, unless a run is in flight.
    pub(crate) fn begin_failures(&mut self, entries: &Entries) -> Option<Vec<Failing>> {
        if self.out.failure || self.failures.is_empty() {
            return None;
        }
        let (mut items, mut bytes) = (Vec::new(), 0);
        while items.len() < RUN_CALLS
            && bytes < RUN_BYTES
            && let Some(next) = self.failures.pop_front()
        {
            self.error_bytes -= next.error.len();
            bytes += next.error.len() + entries.live(next.slot).map_or(0, |it| it.len as usize);
            items.push(next);
        }
        self.out.failure = true;
        Some(items)
    }

    pub(crate) const fn end_failures(&mut self) {
        self.out.failure = false;
    }

    pub(crate) const fn is_reclassifying(&self) -> bool {
        self.out.reclassify
    }

    pub(crate) const fn set_reclassifying(&mut self, is_in_flight: bool) {
        self.out.reclassify = is_in_flight;
    }

    /// The messages and failures that are in no run yet.
    pub(crate) fn into_waiting(self) -> (Vec<UnscriptedPublish>, Vec<Failing>) {
        (self.waiting.into(), self.failures.into())
    }

    pub(crate) fn last_error(&self) -> Option<&str> {
        self.last_error.as_deref()
    }

    pub(crate) const fn set_listed(&mut self, is_listed: bool) {
        self.listed = is_listed;
    }

    /// Whether new messages must wait for a script, or behind others that do.
    pub(crate) fn holds_publishes(&self) -> bool {
        self.scripts.on_enqueue.is_some() || self.held.messages > 0
    }

    pub(crate) fn decides_failures(&self) -> bool {
        self.scripts.on_failure.is_some()
    }

    /// Copies a consumer's error text, so that it does not pin its frame.
    pub(crate) fn keep_error(&mut self, error: &[u8]) -> Bytes {
        let is_full = self.error_bytes.saturating_add(error.len()) > ERROR_BYTES;
        let text = core::str::from_utf8(error).unwrap_or_default();
        let end = if is_full {
            text.floor_char_boundary(TRUNCATED_ERROR_BYTES)
        } else {
            text.len()
        };
        let kept = Bytes::copy_from_slice(text.get(..end).unwrap_or_default().as_bytes());
        self.error_bytes += kept.len();
        kept
    }

    pub(crate) fn note_error(&mut self, error: &str) {
        self.last_error = Some(error.into());
    }

    /// Approximate memory usage.
    pub(crate) fn memory_bytes(&self) -> usize {
        let texts = [&self.scripts.on_enqueue, &self.scripts.on_failure];
        let texts = texts.into_iter().flatten().map(|text| text.len());
        size_of::<Self>()
            + texts.sum::<usize>()
            + self.held.bytes
            + self.held.messages * size_of::<UnscriptedPublish>()
            + self.failures.capacity() * size_of::<Failing>()
            + self.error_bytes
    }

    /// Whether the queue has script work or stopped messages to release, but is not listed.
    pub(crate) fn must_be_listed(&self, parking: &Parking) -> bool {
        !self.listed && self.has_work(parking)
    }

    fn has_work(&self, parking: &Parking) -> bool {
        (!self.waiting.is_empty() && !self.out.publish)
            || (!self.failures.is_empty() && !self.out.failure)
            || (parking.has_soon() && !self.out.reclassify)
            || parking.has_passable()
    }
}

/// Builds the script calls for a queue's stored messages.
pub(crate) struct ScriptCalls<'a>(pub(crate) &'a QueueState);

impl ScriptCalls<'_> {
    pub(crate) fn failure_call(&self, failing: &Failing) -> FailureCall {
        let entry = self.0.entries.at(failing.slot);
        FailureCall {
            content: self.call_content(failing.slot),
            form: entry.flags.form(),
            id: failing.id,
            attempts: entry.failures.saturating_add(1),
            redrives: u32::from(entry.redrives),
            reason: failing.reason,
            error: failing.error.clone(),
        }
    }

    /// Builds the `on_enqueue` call for a stored message.
    pub(crate) fn call_of(&self, slot: Slot) -> EnqueueCall {
        let (key, weight) = self.producers_values(slot);
        EnqueueCall {
            content: self.call_content(slot),
            form: self.0.entries.at(slot).flags.form(),
            fairness_key: key.into(),
            weight,
        }
    }

    fn call_content(&self, slot: Slot) -> CallContent {
        let entry = self.0.entries.at(slot);
        if entry.flags.has(Flags::TRANSIENT) {
            let body = self.0.transient.of(entry);
            return body.map_or(CallContent::Unreadable, |body| {
                CallContent::Here(Bytes::copy_from_slice(body))
            });
        }
        CallContent::Log {
            at: entry.at,
            len: entry.len,
        }
    }

    /// The message's current fairness key and weight.
    pub(crate) fn producers_values(&self, slot: Slot) -> (String, u32) {
        let entry = self.0.entries.at(slot);
        let key = self.0.keys.at(entry.lane).name.to_string();
        (key, entry.weight)
    }

    /// Whether deduplication had to wait for the script's result. Dead letters and redriven
    /// messages are not checked.
    pub(crate) fn checks_dedup_late(&self, slot: Slot) -> bool {
        let entry = self.0.entries.at(slot);
        debug_assert!(
            entry.location == Location::Parked,
            "{} is not parked",
            entry.id
        );
        entry.redrives == 0
            && !entry.flags.has(Flags::DEDUP)
            && !self.0.unclassified(slot).is_exempt()
    }
}

/// The first delay after a timeout; it doubles with each of them.
const BACKOFF_MS: u64 = 1_000;
const BACKOFF_MS_MAX: u64 = 60_000;

/// When to retry a message on which script `version` failed, after `timeouts` consecutive timeouts.
pub(crate) fn next_try(queue: &Queue, version: u64, timeouts: u32, now: Millis) -> NextTry {
    if version != queue.settings().script_version {
        return NextTry::Soon;
    }
    if timeouts == 0 {
        return NextTry::OnChange;
    }
    let doublings = (timeouts - 1).min(16);
    let delay_ms = (BACKOFF_MS << doublings).min(BACKOFF_MS_MAX);
    NextTry::At(now.after_ms(delay_ms))
}
