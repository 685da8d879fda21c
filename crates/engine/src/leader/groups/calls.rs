//! Calls from one group to another.

use std::collections::BTreeMap;

use tanda_model::cluster::call::{Call, CallKind, Order, ReturnKind};
use tanda_model::cluster::throttle::HistoryCursor;
use tanda_model::dead_letter::letter::Letter;
use tanda_model::dead_letter::relay::LetterBatch;
use tanda_model::{CALLS, Event, GroupId, GroupReply, Lsn, Millis, QueueId};

use super::dead_letters::departures::SentLetterBatch;
use super::dead_letters::receipts::ReceiptCheck;
use super::dead_letters::relay::Recipients;
use crate::leader::context::Cx;
use crate::leader::inspect::operations::Operation;
use crate::record::job_batch::JobBatchNumber;
use crate::record::orphan::Orphan;

/// What a call is for.
#[derive(Debug)]
pub(crate) enum CallPurpose {
    /// The result does not matter.
    Notice,
    Create(QueueId),
    Check(QueueId),
    Activate(QueueId),
    Export(QueueId),
    Import(QueueId),
    Share(u64),
    /// A request for a policy lease, with the time at which it was sent.
    Lease(Millis),
    Settings,
    Survey,
    /// A part of the relay with this number.
    Arrive(u64, Recipients),
    Receipts(ReceiptCheck),
    Depart(SentLetterBatch),
    Orphans(QueueId, Vec<Orphan>),
    FinalJobs(QueueId, Vec<JobBatchNumber>),
    Redrive(Box<Operation>),
    Tokens,
    /// A chunk of the history of the throttle with this number.
    Recall(u32, HistoryCursor),
}

/// The calls that this engine has sent.
#[derive(Debug, Default)]
pub(crate) struct Calls {
    /// The calls without a result, by ticket.
    pub(super) open: BTreeMap<u32, (GroupId, CallPurpose)>,
    next_ticket: u32,
    /// In the meta group, the epoch of its orders.
    pub(crate) epoch: u64,
}

impl Calls {
    /// Ends a call. An order that was fenced has no result, and raises the epoch.
    pub(crate) fn finish(
        &mut self,
        ticket: u32,
        result: &mut Option<ReturnKind>,
    ) -> Option<(GroupId, CallPurpose)> {
        let call = self.open.remove(&ticket)?;
        // After a forced recovery, an earlier leader may have had a higher epoch. A deposed leader
        // gains nothing here, because its calls wait for a commit.
        if let Some(ReturnKind::Fenced(epoch)) = *result {
            self.epoch = self.epoch.max(epoch + 1);
            *result = None;
        }
        Some(call)
    }

    /// Whether a redrive of this queue waits for a call.
    pub(crate) fn has_operation_of(&self, id: QueueId) -> bool {
        self.open
            .values()
            .any(|(_, purpose)| matches!(purpose, CallPurpose::Redrive(it) if it.queue == Some(id)))
    }

    /// Ignores the results of a move's open calls, which the queue's next move must not get.
    pub(super) fn ignore_chunks_of(&mut self, id: QueueId) {
        for (_, purpose) in self.open.values_mut() {
            if matches!(purpose, CallPurpose::Export(it) | CallPurpose::Import(it) if *it == id) {
                *purpose = CallPurpose::Notice;
            }
        }
    }

    pub(crate) fn call(
        &mut self,
        cx: &mut Cx<'_>,
        to: GroupId,
        call: CallKind,
        purpose: CallPurpose,
    ) {
        // A slow disk must not cost a group its lease.
        let is_lease = matches!(purpose, CallPurpose::Lease(_));
        let after = if is_lease {
            Lsn::ZERO
        } else {
            cx.journal.end()
        };
        let token = self.next_ticket;
        self.next_ticket = token.wrapping_add(1);
        self.open.insert(token, (to, purpose));
        let reply = Box::new(GroupReply::Call(to, Call(call)).into());
        cx.emit(CALLS, after, Event::Admin { token, reply });
    }

    pub(super) fn order(
        &mut self,
        cx: &mut Cx<'_>,
        to: GroupId,
        order: Order,
        purpose: CallPurpose,
    ) {
        let epoch = self.epoch;
        self.call(cx, to, CallKind::Order { epoch, order }, purpose);
    }

    /// See `Located::as_of`.
    pub(super) fn stamp(&self, cx: &Cx<'_>) -> u64 {
        cx.journal.order().0.max(self.epoch)
    }

    /// Suspends a redrive until the targets of its letters have answered.
    pub(crate) fn relay_redrive(
        &mut self,
        cx: &mut Cx<'_>,
        operation: Operation,
        letters: LetterBatch<Letter>,
    ) {
        let purpose = CallPurpose::Redrive(Box::new(operation));
        self.call(cx, GroupId::META, CallKind::relay(letters), purpose);
    }
}
