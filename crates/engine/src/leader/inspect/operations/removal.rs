//! One step of a removal by filter.

use tanda_model::ids::QueueIndex;
use tanda_model::manage::browse::{BrowseError, Filter};
use tanda_model::manage::messages::{RemovalProgress, RemovalStep, Reply};
use tanda_model::{
    AdminReply, Content, Event, Feature, LeaseMode, MessageId, QueueEvent, ReplyTo, SubId,
};

use super::filter::Matcher;
use super::scan::{Scan, WINDOW_MESSAGES};
use super::taker::{NotTaken, Taker};
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::queue::Queue;
use crate::leader::queue::browse::found::Found;
use crate::leader::store::access::QueueParts;
use crate::leader::store::dedup_keys::{DedupKeys, KeyFate};
use crate::state::queue::entries::{Flags, Location, Slot};

#[derive(Debug)]
pub(crate) struct Removing {
    request: RemovalStep,
    mode: RemovalMode,
    index: QueueIndex,
    scan: Scan,
    taker: Taker,
    /// The messages that are removed at the end of this slice.
    taken: Vec<Slot>,
    progress: RemovalProgress,
    is_over: bool,
}

/// Which of the matching messages a step removes, and what happens to their deduplication keys.
#[derive(Clone, Copy, Debug)]
pub(super) enum RemovalMode {
    Waiting(KeyFate),
    /// Includes leased messages.
    Forced(KeyFate),
    /// Like `Forced`, for the jobs of cancelled job batches.
    CancelledJobBatches,
}

impl RemovalMode {
    pub(super) fn reply(self, result: Result<RemovalProgress, BrowseError>) -> AdminReply {
        match self {
            Self::Waiting(KeyFate::Remember) => Reply::RemovalStep(result).into(),
            Self::Waiting(KeyFate::Forget) => Reply::ForgettingStep(result).into(),
            Self::Forced(_) | Self::CancelledJobBatches => Reply::ForcedStep(result).into(),
        }
    }
}

impl Removing {
    pub(super) fn start(
        queue: &mut Queue,
        index: QueueIndex,
        owner: ReplyTo,
        request: RemovalStep,
        mode: RemovalMode,
    ) -> Self {
        let mut scan = Scan::open(queue, owner, request.positions.clone(), WINDOW_MESSAGES);
        // A later pass tries such a page again.
        scan.skips_unreadable = matches!(mode, RemovalMode::CancelledJobBatches);
        Self {
            scan,
            request,
            mode,
            index,
            taker: Taker::new(index, owner),
            taken: Vec::new(),
            progress: RemovalProgress::default(),
            is_over: false,
        }
    }

    /// Runs one slice, and returns the reply after the last.
    pub(super) fn slice(&mut self, cx: &mut Cx<'_>, core: &mut LeaderCore) -> Option<AdminReply> {
        self.advance(cx, core).map(|result| self.reply(result))
    }

    /// Runs one slice, and returns the result after the last.
    pub(super) fn advance(
        &mut self,
        cx: &mut Cx<'_>,
        core: &mut LeaderCore,
    ) -> Option<Result<RemovalProgress, BrowseError>> {
        if !self.request.dry_run {
            core.note_operation_step(self.index, cx.now);
        }
        let QueueParts { queue, storage, .. } = core.queue_parts(self.index);
        // The window holds the messages in every state, so that `examined` shows the progress.
        let of_key = Filter {
            fairness_key: self.request.filter.fairness_key.clone(),
            ..Filter::default()
        };
        let filled = self.scan.begin_slice(cx, queue, storage, &of_key);
        if filled == Ok(true) && !self.is_over {
            self.is_over = self.visit_some(cx, core);
            let keys = match self.mode {
                RemovalMode::Waiting(keys) | RemovalMode::Forced(keys) => keys,
                RemovalMode::CancelledJobBatches => KeyFate::Forget,
            };
            cancel(
                cx,
                core,
                self.index,
                &core::mem::take(&mut self.taken),
                keys,
            );
        }
        let is_done = filled.is_err() || self.is_over && self.taker.finish(cx, core);
        if is_done {
            self.progress.next = self.scan.close(core.queue_mut(self.index));
        }
        is_done.then(|| filled.map(|_| self.progress))
    }

    pub(super) fn reply(&self, result: Result<RemovalProgress, BrowseError>) -> AdminReply {
        self.mode.reply(result)
    }

    /// Returns true at the end of the step.
    fn visit_some(&mut self, cx: &mut Cx<'_>, core: &mut LeaderCore) -> bool {
        while self.progress.removed < self.request.count
            && let Some(found) = self.scan.current(core.queue_mut(self.index))
        {
            if self.scan.is_slice_over() {
                return self.scan.is_last_slice();
            }
            match self
                .visit(cx, core, &found)
                .inspect_err(|why| self.scan.charge(*why))
            {
                Ok(is_removed) => self.progress.removed += u64::from(is_removed),
                Err(NotTaken::Loaded | NotTaken::Walking) => continue,
                Err(NotTaken::Fetching) => return false,
                Err(NotTaken::PageLimit) => return true,
                Err(NotTaken::InUse) => self.progress.in_use += 1,
                Err(NotTaken::Unreadable) => self.progress.unreadable += 1,
            }
            self.progress.examined += 1;
            self.scan.advance(core.queue_mut(self.index), &found);
        }
        true
    }

    /// Returns whether the message matches.
    fn visit(
        &mut self,
        cx: &mut Cx<'_>,
        core: &mut LeaderCore,
        found: &Found,
    ) -> Result<bool, NotTaken> {
        let (queues, storage) = core.queues_and_storage();
        let (queue, matcher) = (queues.at(self.index), Matcher(&self.request.filter));
        let is_cancelled = || {
            found
                .job_batch
                .is_some_and(|it| queue.job_batches().is_cancelled(it))
        };
        if !matcher.matches_found(queue, found)
            || matches!(self.mode, RemovalMode::CancelledJobBatches) && !is_cancelled()
        {
            return Ok(false);
        }
        if matcher.needs_content() {
            if !self.scan.fetch(cx, queue, storage, found) {
                return Err(NotTaken::Fetching);
            }
            let bytes = self
                .scan
                .read(cx, queue, found)
                .ok_or(NotTaken::Unreadable)?;
            let content = Content::new(Flags::from_bits(found.message.flags).form(), &bytes);
            if !matcher.matches_content(queues, self.index, content) {
                return Ok(false);
            }
        }
        if !matches!(self.mode, RemovalMode::Waiting(_))
            && let Some(lease) = queue.leases.find(found.message.id)
        {
            if !self.request.dry_run {
                self.taken.push(lease.slot);
            }
            return Ok(true);
        }
        if matches!(
            found.location,
            Location::Leased | Location::Deciding | Location::HeldForRedrive
        ) {
            return Err(NotTaken::InUse);
        }
        if !self.request.dry_run {
            self.taken.push(self.taker.take(cx, core, found)?);
        }
        Ok(true)
    }
}

/// Removes messages that are leased or taken.
pub(super) fn cancel(
    cx: &mut Cx<'_>,
    core: &mut LeaderCore,
    index: QueueIndex,
    slots: &[Slot],
    keys: KeyFate,
) {
    if slots.is_empty() {
        return;
    }
    let workers = Vec::from_iter(slots.iter().filter_map(|it| end_lease(core, index, *it)));
    DedupKeys(core).cancel_messages(cx, index, slots, keys);
    if core.config().supports(Feature::CancelNotices) {
        for (sub, id) in workers {
            let event = Event::Queue(sub.token, QueueEvent::Cancelled(id));
            cx.emit(sub.conn, cx.journal.end(), event);
        }
    }
}

/// Ends the message's lease, if it has one. Returns the subscription of a worker that held it.
fn end_lease(core: &mut LeaderCore, index: QueueIndex, slot: Slot) -> Option<(SubId, MessageId)> {
    let queue = core.store.queue_mut(index);
    let id = queue.entries.at(slot).id;
    let lease = queue.end_lease(id).filter(|it| it.consumer != 0)?;
    let consumers = &mut core.consumers;
    let holder = consumers.index_of(lease.consumer);
    let holder = holder.and_then(|it| consumers.at(it));
    let worker = holder.filter(|it| it.is_live() && it.options.owner.is_some());
    let worker = worker.map(|it| (it.sub, id));
    if holder.is_some_and(|it| it.options.lease == LeaseMode::Connection) {
        consumers.cancelled.insert(lease.consumer, id, lease.since);
    }
    core.flow().on_settled(lease.consumer, slot);
    worker
}
