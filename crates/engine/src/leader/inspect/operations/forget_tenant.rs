//! Forgets the history and times of a fairness key, its ended job batches, and the deduplication
//! keys and reports of its finished messages.

use core::ops::Range;

use tanda_model::AdminReply;
use tanda_model::ids::QueueIndex;
use tanda_model::manage::messages::{ForgetTenant, Forgotten, Reply};
use tanda_model::report::ReportKey;

use crate::leader::context::Cx;
use crate::leader::inspect::activity::Activity;
use crate::leader::store::QueueStore;
use crate::leader::store::dedup_keys::DedupKeys;
use crate::leader::store::job_batches::JobBatchLog;
use crate::leader::store::reports::ReportLog;
use crate::record::job_batch::JobBatchNumber;
use crate::record::report::{Role, Row};
use crate::state::queue::dedup::window_end;

/// The keys that a slice examines, and the histories that it forgets.
const SLICE_ITEMS: usize = 1024;
/// Each key hashes the fairness key, so a long one gets shorter slices.
const HASHED_BYTES_MAX: usize = 256 << 10;

/// A [`ForgetTenant`] in progress. Its work is fixed at the start, so it ends even if the tenant
/// keeps publishing.
#[derive(Debug)]
pub(crate) struct Forgetting {
    request: ForgetTenant,
    key_slots: Range<usize>,
    report_slots: Range<u32>,
    job_batches: Range<JobBatchNumber>,
    histories_left: usize,
    counts: Forgotten,
}

impl Forgetting {
    pub(super) fn start(store: &QueueStore, index: QueueIndex, request: ForgetTenant) -> Self {
        let queue = store.queue(index);
        let histories = store
            .histories()
            .messages_of(queue.identity().id, &request.fairness_key);
        Self {
            key_slots: 0..queue.dedup.slots(),
            report_slots: 0..queue.reports.as_ref().map_or(0, |it| it.slots()),
            job_batches: 0..queue.next_position(),
            histories_left: if request.dry_run { 0 } else { histories },
            counts: Forgotten {
                histories: histories as u64,
                ..Forgotten::default()
            },
            request,
        }
    }

    /// Runs one slice, and returns the reply after the last.
    pub(super) fn slice(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut QueueStore,
        index: QueueIndex,
    ) -> Option<AdminReply> {
        self.forget_reports(cx, store, index);
        if self.report_slots.is_empty() {
            self.forget_keys(cx, store, index);
        }
        self.forget_job_batches(cx, store, index);
        let count = self.histories_left.min(SLICE_ITEMS);
        self.histories_left -= count;
        let parts = store.queue_parts(index);
        parts
            .histories
            .forget(parts.queue.identity().id, &self.request.fairness_key, count);
        let is_done = self.report_slots.is_empty()
            && self.key_slots.is_empty()
            && self.job_batches.is_empty()
            && self.histories_left == 0;
        if is_done && !self.request.dry_run {
            Activity::forget_key(parts.queue, &self.request.fairness_key);
        }
        is_done.then(|| Reply::ForgetTenant(Ok(self.counts)).into())
    }

    fn forget_job_batches(&mut self, cx: &mut Cx<'_>, store: &mut QueueStore, index: QueueIndex) {
        let table = store.queue(index).job_batches();
        let Range { start, end } = self.job_batches;
        let mut rest = table.from(start).take_while(|(number, _)| *number < end);
        let mut forgotten = Vec::new();
        let mut busy = Vec::new();
        for (number, it) in rest.by_ref().take(SLICE_ITEMS) {
            if *it.key != *self.request.fairness_key || !it.state.has_ended() {
                continue;
            }
            if it.is_settled() {
                forgotten.push(number);
            } else if it.waiting_job().is_none() {
                busy.push(number);
            }
        }
        self.job_batches.start = rest.next().map_or(end, |(number, _)| number);
        drop(rest);
        self.counts.job_batches += (forgotten.len() + busy.len()) as u64;
        if !self.request.dry_run {
            let mut log = JobBatchLog::new(store, index);
            log.forget(cx, forgotten);
            for number in busy {
                log.update(cx, number, |it| {
                    it.is_obsolete = true;
                    // A batch with failed jobs would stay for their redrive.
                    it.jobs.removed += core::mem::take(&mut it.jobs.failed);
                });
            }
        }
    }

    fn forget_reports(&mut self, cx: &mut Cx<'_>, store: &mut QueueStore, index: QueueIndex) {
        let queue = store.queue(index);
        let window_ms = queue.settings().dedup_window_ms;
        let slots = self.report_slots.by_ref().take(SLICE_ITEMS);
        let rows = slots.filter_map(|slot| {
            let table = queue.reports.as_ref()?;
            let is_own =
                |it: &&Row| **table.accounts.tenant(it.account) == *self.request.fairness_key;
            table.at(slot).filter(is_own)
        });
        let (held, ended): (Vec<&Row>, Vec<_>) = rows.partition(|it| it.is_held);
        let keys = Vec::from_iter(ended.iter().map(|it| it.key));
        // Their link goes, so nothing else would release these parts.
        let parts = held.iter().filter(|it| it.role == Role::Part);
        let parts = Vec::from_iter(parts.map(|it| it.key));
        // A job counts once, although it may have a deduplication key too.
        let has_key = |it: &&ReportKey| queue.dedup.find_unexpired(it.0, window_ms, cx.now);
        self.counts.keys += keys.iter().filter(|it| has_key(it).is_none()).count() as u64;
        if !self.request.dry_run {
            let mut log = ReportLog::new(store, index);
            log.release(cx, parts);
            log.forget(cx, keys);
        }
    }

    fn forget_keys(&mut self, cx: &mut Cx<'_>, store: &mut QueueStore, index: QueueIndex) {
        let queue = store.queue(index);
        let window_ms = queue.settings().dedup_window_ms;
        let tenant = &self.request.fairness_key;
        let budget = (HASHED_BYTES_MAX / tenant.len().max(1)).clamp(1, SLICE_ITEMS);
        let slots = self.key_slots.by_ref().take(budget);
        let mut keys = Vec::new();
        for image in slots.filter_map(|slot| queue.dedup.image(slot)) {
            if image
                .left
                .is_some_and(|at| window_end(at, window_ms) > cx.now)
            {
                match image.belongs_to(tenant) {
                    Some(true) => keys.push((image.key, image.id)),
                    Some(false) => {}
                    None => self.counts.unattributed_keys += 1,
                }
            }
        }
        self.counts.keys += keys.len() as u64;
        if !self.request.dry_run {
            DedupKeys(store).forget(cx, index, &keys);
        }
    }
}
