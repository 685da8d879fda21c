//! The last step of recovery for a queue's storage: removes the transient messages that had spilled
//! to the log, and counts the messages of mixed pages into the schedule.

use tanda_model::{DepartureReason, ReplayError};

use super::pager::Pager;
use crate::leader::context::Cx;
use crate::leader::queue::pages::census::PageCensus;
use crate::record::{Kind, POSITIONS_MAX, begin, put_positions};
use crate::state::messages::MessageChange;
use crate::state::queue::entries::Slot;
use crate::state::queue::job_batches::changes::JobBatchChange;
use crate::state::queue::ledger::LedgerChange;
use crate::state::queue::mixed;
use crate::storage::page_ref::PageRef;

#[derive(derive_more::Constructor)]
pub(crate) struct PageRecovery<'a> {
    pager: Pager<'a>,
}

impl PageRecovery<'_> {
    /// Call before any message of the queue is scheduled.
    pub(crate) fn run(mut self, cx: &mut Cx<'_>) -> Result<(), ReplayError> {
        self.remove_all_spilled(cx)?;
        let queue = self.pager.queue_mut();
        let id = queue.identity().id;
        PageCensus::run(queue).ok_or_else(|| ReplayError {
            problem: format!("the mixed pages of queue {id} do not match its fairness keys"),
        })
    }

    /// Reads only the pages that hold spilled messages, one at a time.
    fn remove_all_spilled(&mut self, cx: &mut Cx<'_>) -> Result<(), ReplayError> {
        let has_spilled = |page: &&PageRef| {
            page.summary
                .as_ref()
                .is_some_and(|it| it.spilled.messages > 0)
        };
        let entries = &self.pager.queue().entries;
        self.remove_spilled(cx, entries.live_slots(0, entries.slots()).collect());
        let (mut after, mut bytes) = (0, Vec::new());
        loop {
            let queue = self.pager.queue();
            let Some(page) = &queue.mixed.after(after).find(has_spilled).cloned() else {
                return Ok(());
            };
            after = page.id;
            let id = queue.identity().id;
            let images = mixed::read(self.pager.storage, cx.journal, id, page, &mut bytes);
            let images = images.ok_or_else(|| ReplayError {
                problem: format!(
                    "page {after} of queue {id} in slot {} cannot be read",
                    page.slot.0
                ),
            })?;
            let slots = self.pager.page_in_mixed(cx, page, &images);
            let rest = self.remove_spilled(cx, slots);
            if let Some(page) = self.pager.write_page(cx, page.kind, &rest) {
                let written = rest.get(..page.count as usize).unwrap_or_default();
                self.pager.queue_mut().state.page_out(written, page);
            }
        }
    }

    /// Returns the messages that remain.
    fn remove_spilled(&mut self, cx: &mut Cx<'_>, slots: Vec<Slot>) -> Vec<Slot> {
        let pager = &mut self.pager;
        let reason = DepartureReason::NotRecovered;
        let queue = pager.queue();
        let (spilled, rest): (Vec<_>, _) = slots.into_iter().partition(|it| queue.is_spilled(*it));
        for slots in spilled.chunks(POSITIONS_MAX) {
            let (queue, record) = (pager.state.queues.at(pager.index), &mut *pager.record);
            let mut positions: Vec<_> = slots
                .iter()
                .map(|it| queue.entries.at(*it).position)
                .collect();
            positions.sort_unstable();
            begin(record, Kind::Removed, queue.identity().id, cx.now);
            put_positions(record, &positions);
            record.push(reason as u8);
            cx.journal.append(record);
            let counted = LedgerChange::Departed(Some(reason), slots.len() as u64);
            pager.apply(MessageChange::Counted(counted));
            let lost = JobBatchChange::Departing(slots, cx.now, reason);
            pager.apply(MessageChange::JobBatch(lost));
            for slot in slots {
                pager.apply(MessageChange::Removed(*slot, cx.now, None));
            }
        }
        rest
    }
}
