//! Removes the messages of queues that have left the meta group, whose entries stay there.

use tanda_model::ids::QueueIndex;
use tanda_model::{Millis, QueueId};

use crate::leader::context::Cx;
use crate::leader::store::QueueStore;
use crate::leader::store::dedup_keys::DedupKeys;
use crate::leader::store::job_batches::JobBatchLog;
use crate::leader::store::reports::ReportLog;
use crate::leader::store::schedules::ScheduleLog;
use crate::record::{Kind, begin, put_positions};
use crate::state::messages::MessageChange;
use crate::state::queue::entries::Slot;
use crate::state::queue::keys::PageCursor;
use crate::state::queue::ledger::LedgerChange;

/// The slots, lanes and deduplication keys that one slice visits.
const SLICE: u32 = 4096;
const SCHEDULES_PER_SLICE: usize = 256;
const JOB_BATCHES_PER_SLICE: usize = 1024;
const REPORTS_PER_SLICE: u32 = 1024;
/// The delay after an unreadable page.
const RETRY_MS: u64 = 1_000;

/// Works through `Agenda::discards`, one slice in each pass.
#[derive(Debug, Default)]
pub(crate) struct Discarder {
    queue: QueueId,
    slot: Slot,
    report: u32,
    page: PageCursor,
    next_at: Millis,
}

impl Discarder {
    pub(crate) fn next_time(&self, store: &QueueStore) -> Option<Millis> {
        (!store.agenda().discards.is_empty()).then_some(self.next_at)
    }

    pub(crate) fn run(&mut self, cx: &mut Cx<'_>, store: &mut QueueStore) {
        let Some(&queue) = store
            .agenda()
            .discards
            .first()
            .filter(|_| self.next_at <= cx.now)
        else {
            return;
        };
        if self.queue != queue {
            *self = Self {
                queue,
                ..Self::default()
            };
        }
        if store
            .index_of(queue)
            .is_none_or(|it| self.discard_slice(cx, store, it))
        {
            store.agenda_mut().discards.remove(&queue);
        }
    }

    /// Returns true once the queue is empty.
    fn discard_slice(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut QueueStore,
        index: QueueIndex,
    ) -> bool {
        if let Some(all) = &store.queue(index).schedules {
            let names = all.after(None).take(SCHEDULES_PER_SLICE);
            for name in names.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
                ScheduleLog(store).write(cx, index, &name, None);
            }
            return false;
        }
        let job_batches = store
            .queue(index)
            .job_batches()
            .from(0)
            .take(JOB_BATCHES_PER_SLICE);
        let numbers: Vec<_> = job_batches.map(|(number, _)| number).collect();
        if !numbers.is_empty() {
            JobBatchLog::new(store, index).forget(cx, numbers);
            return false;
        }
        if let Some(table) = &store.queue(index).reports
            && self.report < table.slots()
        {
            let slots = self.report..self.report.saturating_add(REPORTS_PER_SLICE);
            self.report = slots.end;
            let keys = slots.filter_map(|it| Some(table.at(it)?.key)).collect();
            ReportLog::new(&mut store.changing(index), index).forget(cx, keys);
            return false;
        }
        let (queue, mut lanes) = (store.queue(index), SLICE);
        let (mut slots, cursor) = (Vec::new(), self.page);
        if queue.entries.len() > 0 {
            slots.extend(queue.entries.live_slots(self.slot, SLICE));
            self.slot = self.slot.saturating_add(SLICE);
        } else if let Some(page) = queue.next_page(&mut self.page, &mut lanes, |_| true) {
            if !cx.journal.fetch_page(page.slot) {
                (self.page, self.next_at) = (cursor, cx.now.after_ms(1));
                return false;
            }
            let page = page.key(self.page.lane);
            match store.pager(index).load_unscheduled(cx, page) {
                Some(loaded) => slots = loaded,
                None => self.next_at = cx.now.after_ms(RETRY_MS),
            }
        } else if lanes > 0 {
            self.page = PageCursor::default();
        }
        if !slots.is_empty() {
            let entries = &store.queue(index).entries;
            let positions: Vec<_> = slots.iter().map(|it| entries.at(*it).position).collect();
            begin(store.record_mut(), Kind::Removed, self.queue, cx.now);
            put_positions(store.record_mut(), &positions);
            store.append(cx);
            let copies = LedgerChange::Departed(None, slots.len() as u64);
            store.apply(index, MessageChange::Counted(copies));
        }
        let mut guard = store.changing(index);
        for slot in slots {
            guard.apply(index, MessageChange::Removed(slot, cx.now, None));
        }
        for record in guard.queue(index).transit.clearing_records() {
            guard.commit_relay(cx, index, record);
        }
        // The deduplication keys have left with the messages.
        let owner = guard.queues().dedup_owner(index);
        DedupKeys(&mut guard.changing(owner)).expire(cx, owner, Millis::NEVER, SLICE as usize);
        drop(guard);
        store.queue(index).messages() == 0 && store.queue(owner).dedup.next_end(0).is_none()
    }
}
