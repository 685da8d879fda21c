//! Releases a target's receipts once their source has logged the removal of its letters.
//!
//! The target asks, so the source keeps nothing after a removal, and no failure leaves a receipt
//! behind. An answer leaves the source only when its log is committed.

use tanda_model::cluster::call::{CallKind, ReturnKind};
use tanda_model::dead_letter::relay::LetterBatchStamp;
use tanda_model::{GroupHint, GroupId, QueueId};

use super::orphans::OrphanSchedule;
use crate::leader::agenda::receipts::{Progress, QueuePair};
use crate::leader::context::Cx;
use crate::leader::groups::calls::{CallPurpose, Calls};
use crate::leader::store::QueueStore;
use crate::record::relay::{Receipt, RelayRecord};
use crate::state::queue::transit::RECORD_RECEIPTS;

/// How long a target keeps the stamp of a silent source. Calls time out within seconds.
const STAMP_MS: u64 = 300_000;
/// The least that a check costs of a pass's [`RECORD_RECEIPTS`].
const CHECK_COST: usize = 64;

/// A check that waits for another group.
#[derive(Debug)]
pub(crate) struct ReceiptCheck {
    pair: QueuePair,
    receipts: Vec<Receipt>,
    /// If the source was deleted, the further groups that may have its orphans.
    unasked: Option<Vec<GroupId>>,
}

impl ReceiptCheck {
    fn positions(&self) -> Vec<u64> {
        self.receipts.iter().map(|it| it.position).collect()
    }
}

/// Both sides of a check.
#[derive(derive_more::Constructor)]
pub(crate) struct ReceiptChecker<'a> {
    store: &'a mut QueueStore,
    calls: &'a mut Calls,
    orphans: &'a OrphanSchedule,
    /// In the meta group, the data groups.
    groups: &'a [GroupHint],
}

impl ReceiptChecker<'_> {
    /// Begins the checks that are due.
    pub(crate) fn run(&mut self, cx: &mut Cx<'_>) {
        let mut cost = 0;
        while cost < RECORD_RECEIPTS
            && let Some((pair, progress)) = self.store.agenda_mut().receipts.take_due(cx.now)
        {
            cost += CHECK_COST + self.begin(cx, pair, progress);
        }
    }

    /// Returns the number of receipts in the check.
    fn begin(&mut self, cx: &mut Cx<'_>, pair: QueuePair, progress: Progress) -> usize {
        let Some(index) = self.store.lookup().served(pair.target) else {
            self.store.agenda_mut().receipts.forget(pair);
            return 0;
        };
        let (transit, source) = (&self.store.queue(index).transit, pair.source);
        let receipts = transit.receipts(source, progress.after);
        let count = receipts.len();
        if count == 0 && progress.after.is_none() {
            let ends_at = progress.received_at.after_ms(STAMP_MS);
            let has_stamp = transit.newest_stamp(source) != LetterBatchStamp::default();
            if self.store.config().has_groups && has_stamp && cx.now < ends_at {
                self.store.agenda_mut().receipts.schedule(pair, ends_at);
            } else {
                self.store.agenda_mut().receipts.forget(pair);
                self.store
                    .commit_relay(cx, index, RelayRecord::Forgotten { source });
            }
            return 0;
        }
        let check = ReceiptCheck {
            pair,
            receipts,
            unasked: None,
        };
        if self.store.is_data_group() && self.store.lookup().served(source).is_none() {
            self.ask(cx, GroupId::META, check);
        } else {
            let answer = self.answer(source, &check.positions());
            self.on_answer(cx, check, Some(answer));
        }
        count
    }

    fn ask(&mut self, cx: &mut Cx<'_>, group: GroupId, check: ReceiptCheck) {
        let call = CallKind::CheckReceipts(check.pair.source, check.positions());
        self.calls
            .call(cx, group, call, CallPurpose::Receipts(check));
    }

    /// Says which of a source's letters are gone, or which groups can tell.
    pub(crate) fn answer(&self, source: QueueId, positions: &[u64]) -> ReturnKind {
        if self.orphans.has_any_of(source, &self.store.state().orphans) {
            return ReturnKind::Busy;
        }
        let Some(queue) = self.store.index_of(source).map(|it| self.store.queue(it)) else {
            return match self.store.is_data_group() {
                true => ReturnKind::Missing,
                false => ReturnKind::SourceDeleted(self.groups.iter().map(|it| it.group).collect()),
            };
        };
        if queue.placement().is_frozen() {
            return ReturnKind::Busy;
        }
        if !queue.placement().is_here() {
            return ReturnKind::SourceIn(queue.placement().group(GroupId::META));
        }
        let is_gone = |position: &u64| {
            queue.pending_dead_letters.waiting.at(*position).is_none()
                && queue.transit.redrive_destination(*position).is_none()
                && queue
                    .job_batches()
                    .get(*position)
                    .is_none_or(|it| it.waiting_job().is_none())
        };
        ReturnKind::LettersGone(positions.iter().map(is_gone).collect())
    }

    pub(crate) fn on_answer(
        &mut self,
        cx: &mut Cx<'_>,
        mut check: ReceiptCheck,
        answer: Option<ReturnKind>,
    ) {
        match answer {
            Some(ReturnKind::LettersGone(gone)) => return self.release(cx, &check, gone),
            Some(ReturnKind::SourceIn(group)) => return self.ask(cx, group, check),
            // A new meta leader knows no groups at first.
            Some(ReturnKind::SourceDeleted(groups))
                if !groups.is_empty() || !self.store.config().has_groups =>
            {
                check.unasked = Some(groups)
            }
            Some(ReturnKind::Missing) if check.unasked.is_some() => {}
            _ => return self.release(cx, &check, []),
        }
        match check.unasked.as_mut().and_then(Vec::pop) {
            Some(group) => self.ask(cx, group, check),
            None => self.release(cx, &check, core::iter::repeat(true)),
        }
    }

    fn release(
        &mut self,
        cx: &mut Cx<'_>,
        check: &ReceiptCheck,
        gone: impl IntoIterator<Item = bool>,
    ) {
        let QueuePair { target, source } = check.pair;
        let index = self.store.lookup().served(target);
        // A restored message with the same ID may have replaced a receipt meanwhile.
        let is_current =
            |it| index.is_some_and(|at| self.store.queue(at).transit.has_receipt(source, it));
        let answered = check.receipts.iter().zip(gone);
        let ids: Vec<_> = answered
            .filter_map(|(it, is_gone)| (is_gone && is_current(*it)).then_some(it.id))
            .collect();
        let after = check.receipts.get(RECORD_RECEIPTS - 1).map(|it| it.id);
        self.store
            .agenda_mut()
            .receipts
            .on_checked(check.pair, cx.now, after, ids.len());
        if let Some(index) = index.filter(|_| !ids.is_empty()) {
            self.store
                .commit_relay(cx, index, RelayRecord::Released { source, ids });
        }
    }
}
