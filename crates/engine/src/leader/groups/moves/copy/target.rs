//! The target's side of a copy. It writes and loads the same pages as the source, and logs that, so
//! that neither it nor its followers need more memory than the source.

use std::collections::BTreeMap;

use tanda_model::QueueId;
use tanda_model::cluster::call::ReturnKind;
use tanda_model::cluster::copy::{ChunkId, CopyChunk};
use tanda_model::cluster::group::QueuePlacement;
use tanda_model::ids::QueueIndex;

use super::updates;
use crate::leader::context::Cx;
use crate::leader::groups::moves::import::{Importer, decode_queue, shift_due};
use crate::leader::store::QueueStore;
use crate::leader::store::accounting::Accounting;
use crate::leader::store::job_batches::JobBatchLog;
use crate::leader::store::reports::ReportLog;
use crate::leader::store::schedules::ScheduleLog;
use crate::record::job_batch::JobBatchRecord;
use crate::record::page::{PageWritten, PagedLane};
use crate::record::reader::{Header, Reader};
use crate::record::relay::RelayRecord;
use crate::record::report::ReportRecord;
use crate::record::{Kind, ledger, schedule};
use crate::state::messages::MessageChange;
use crate::state::queue::entries::Slot;
use crate::state::queue::ledger::LedgerChange;
use crate::state::queue::tracker::Update;
use crate::storage::page_ref::PageKey;

/// The deduplication keys that expire with one chunk: as many as the largest one adds.
const EXPIRED_KEYS_MAX: usize = 64 << 10;

/// The partial copies that this leader can continue.
#[derive(Debug, Default)]
pub(crate) struct IncomingCopies(BTreeMap<QueueId, Incoming>);

#[derive(Debug)]
struct Incoming {
    next: ChunkId,
    /// Added to due times. All chunks share it, so that delayed messages keep their order.
    ahead_ms: u64,
    /// The messages in memory, by queue and position.
    slots: BTreeMap<(QueueIndex, u64), Slot>,
    /// By the source's id of a page.
    pages: BTreeMap<u64, PageKey>,
}

impl IncomingCopies {
    pub(crate) fn on_queue_deleted(&mut self, id: QueueId) {
        self.0.remove(&id);
    }

    /// Logs and applies a chunk. After a failure, the copy cannot continue.
    pub(crate) fn store(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut QueueStore,
        chunk: &CopyChunk,
    ) -> ReturnKind {
        let first = (chunk.id.sequence == 0).then(|| Incoming {
            next: chunk.id,
            ahead_ms: chunk.read_at.until(cx.now),
            slots: BTreeMap::new(),
            pages: BTreeMap::new(),
        });
        let running = self.0.remove(&chunk.queue);
        let Some(mut copy) = first.or(running).filter(|it| it.next == chunk.id) else {
            return ReturnKind::Missing;
        };
        let mut writer = ChunkWriter {
            store,
            copy: &mut copy,
        };
        if writer.write(cx, chunk).is_none() {
            return ReturnKind::Busy;
        }
        if chunk.graces.is_none() {
            copy.next = chunk.id.next();
            self.0.insert(chunk.queue, copy);
        }
        ReturnKind::Done
    }
}

struct ChunkWriter<'a> {
    store: &'a mut QueueStore,
    copy: &'a mut Incoming,
}

impl ChunkWriter<'_> {
    fn write(&mut self, cx: &mut Cx<'_>, chunk: &CopyChunk) -> Option<()> {
        let (own, records) = chunk.records.split_first()?;
        let known = self.store.index_of(chunk.queue);
        let (pressure, queues) = (self.store.pressure(), self.store.queues());
        let lacks_memory = |it| {
            pressure
                .on_queue(queues, it)
                .any(|it| pressure.is_refusing(it))
        };
        if known.is_some_and(|it| {
            self.store.placement(it) != QueuePlacement::Copying || lacks_memory(it)
        }) {
            return None;
        }
        let index =
            Importer::new(self.store).add_queue(cx, decode_queue(own)?, QueuePlacement::Copying)?;
        let ahead_ms = chunk.read_at.until(cx.now);
        let written = records
            .iter()
            .try_for_each(|it| self.write_record(cx, it, ahead_ms));
        if let Some(window_ms) = chunk.dedup_window_ms {
            let queue = &mut self.store.queue_mut(index).state;
            queue.dedup.expire(
                window_ms,
                chunk.read_at.after_ms(ahead_ms),
                EXPIRED_KEYS_MAX,
            );
        }
        for index in self.store.lookup().with_dead_letters(index) {
            // The view depends on the settings, which may have changed.
            Accounting::new(self.store).reset_view(index);
            self.store.queue_mut(index).active_at = cx.now;
        }
        written?;
        if chunk.graces.is_some() {
            Importer::new(self.store).add_queue(cx, decode_queue(own)?, QueuePlacement::Frozen)?;
        }
        Some(())
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "all other records are updates"
    )]
    fn write_record(&mut self, cx: &mut Cx<'_>, record: &[u8], ahead_ms: u64) -> Option<()> {
        let reader = &mut Reader::new(record);
        let Header { kind, queue, .. } = Header::decode(reader).ok()?;
        let index = self.store.index_of(queue);
        let index = index.filter(|it| self.store.placement(*it) == QueuePlacement::Copying)?;
        let delay_ms = self.copy.ahead_ms;
        match kind {
            Kind::Control | Kind::Remembered => {
                Importer::new(self.store)
                    .import_record(cx, record, ahead_ms)
                    .ok()?;
            }
            Kind::Relay => self
                .store
                .commit_relay(cx, index, RelayRecord::decode(reader).ok()?),
            Kind::Image => {
                let slots = Importer::new(self.store)
                    .import_record(cx, record, delay_ms)
                    .ok()?;
                self.index_slots(index, slots);
            }
            Kind::Weights => {
                let lanes = (0..reader.u32().ok()?).map(|_| PagedLane::decode(reader).ok());
                for lane in lanes.collect::<Option<Vec<_>>>()? {
                    self.store.apply(index, MessageChange::Weight(lane));
                }
                cx.journal.append(record);
            }
            Kind::Schedule => {
                let name = reader.short().ok()?;
                let new = schedule::decode(reader).ok()?;
                let new = new.map(|(spec, progress)| (spec.into(), progress));
                ScheduleLog(self.store).write(cx, index, name, new);
            }
            Kind::JobBatch => {
                let mut record = JobBatchRecord::decode(reader).ok()?;
                if let JobBatchRecord::Set(_, job_batch) = &mut record {
                    job_batch.active_at = job_batch.active_at.after_ms(ahead_ms);
                }
                JobBatchLog::new(self.store, index).write(cx, &record);
            }
            Kind::Report => {
                let mut record = ReportRecord::decode(reader).ok()?;
                record.shift_times(ahead_ms);
                ReportLog::new(self.store, index).write_record(cx, &record);
            }
            Kind::Ledger => {
                let counts = ledger::decode(reader).ok()?;
                self.store.apply(index, MessageChange::Ledger(&counts));
                cx.journal.append(&ledger::encode(&counts, queue, cx.now));
            }
            Kind::PageWritten => self.page_out(cx, index, &PageWritten::decode(reader).ok()?)?,
            Kind::PageLoaded => {
                let page = self.copy.pages.remove(&reader.u64().ok()?)?;
                let slots = self.store.pager(index).load_unscheduled(cx, page)?;
                self.index_slots(index, slots);
            }
            _ => {
                let all = updates::decode(kind, reader, |due| shift_due(due, delay_ms)).ok()?;
                let applied = all
                    .iter()
                    .map_while(|it| self.apply(cx, index, *it))
                    .count();
                for record in updates::encode(queue, cx.now, all.get(..applied)?) {
                    cx.journal.append(&record);
                }
                return (applied == all.len()).then_some(());
            }
        }
        Some(())
    }

    fn apply(&mut self, cx: &Cx<'_>, index: QueueIndex, update: Update) -> Option<Slot> {
        let slots = &mut self.copy.slots;
        let change = match update {
            Update::Lease(at, change) => MessageChange::Lease(*slots.get(&(index, at))?, change),
            Update::Removed(at) => {
                let slot = slots.remove(&(index, at))?;
                // The last chunk brings the source's ledger, which has the reason.
                let copy = LedgerChange::Departed(None, 1);
                self.store.apply(index, MessageChange::Counted(copy));
                MessageChange::Removed(slot, cx.now, None)
            }
            Update::PageLoaded(_) => return None,
        };
        Some(self.store.apply(index, change))
    }

    fn index_slots(&mut self, index: QueueIndex, slots: Vec<Slot>) {
        let entries = &self.store.queue(index).entries;
        let indexed = slots
            .into_iter()
            .map(|it| ((index, entries.at(it).position), it));
        self.copy.slots.extend(indexed);
    }

    /// Messages that no longer fit into a mixed page stay in memory.
    fn page_out(&mut self, cx: &mut Cx<'_>, index: QueueIndex, it: &PageWritten) -> Option<()> {
        let slots = it
            .positions
            .iter()
            .map(|at| self.copy.slots.get(&(index, *at)).copied());
        let mut slots = slots.collect::<Option<Vec<_>>>()?;
        let lane = self.store.queue(index).entries.at(*slots.first()?).lane;
        let page = self.store.pager(index).write_page(cx, it.kind, &slots)?;
        slots.truncate(page.count as usize);
        for position in it.positions.iter().take(slots.len()) {
            self.copy.slots.remove(&(index, *position));
        }
        self.copy.pages.insert(it.id, page.key(lane));
        self.store.queue_mut(index).state.page_out(&slots, page);
        Some(())
    }
}
