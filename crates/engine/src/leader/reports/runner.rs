//! Sends notices, and forgets the reports that have expired or exceed a budget.

use tanda_model::ids::QueueIndex;
use tanda_model::report::ReportKey;
use tanda_model::{Lsn, Millis};

use super::notices::NoticeSender;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::enqueue::Inbound;
use crate::leader::queue::retention::reports::{budget, expires_at};
use crate::leader::store::RECORD_BYTES;
use crate::record::report::ReportRecord;
use crate::state::messages::MessageChange;

/// The queues of one pass, and the notices and forgotten reports of each.
const PASS_QUEUES: usize = 4;
const PASS_NOTICES: usize = 32;
const PASS_FORGOTTEN: u64 = 512;

#[derive(derive_more::Constructor)]
pub(crate) struct ReportRunner<'a> {
    core: &'a mut LeaderCore,
    inbound: &'a mut Inbound,
}

impl ReportRunner<'_> {
    #[inline]
    pub(crate) fn run(&mut self, cx: &mut Cx<'_>) {
        for _ in 0..PASS_QUEUES {
            let Some(id) = self.core.agenda_mut().reports.timers.pop_due(cx.now) else {
                break;
            };
            if let Some(index) = self.core.lookup().served(id) {
                self.send_notices(cx, index);
                self.forget(cx, index);
                // The bookkeeping sets the timer again.
                drop(self.core.changing(index));
            }
        }
    }

    fn send_notices(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let (mut sender, mut bytes) = (NoticeSender::new(self.core, self.inbound, index), 0);
        for _ in 0..PASS_NOTICES {
            match sender.send_next(cx).filter(|it| bytes + it < RECORD_BYTES) {
                Some(sent) => bytes += sent,
                None => break,
            }
        }
    }

    fn forget(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let queue = self.core.queue(index);
        let (id, mut keys) = (queue.identity().id, Vec::new());
        let excess = self.core.agenda().reports.excess(self.core.config());
        let excess = excess.filter(|it| it.0 == id).map_or(0, |it| it.1);
        // Each removal can change which tenant is the largest.
        for count in 0..PASS_FORGOTTEN {
            let Some(key) = self.next_to_forget(index, cx.now, count < excess) else {
                break;
            };
            let record = ReportRecord::Forgotten(vec![key]);
            (self.core).apply(index, MessageChange::Report(&record, Lsn::ZERO, cx.now));
            keys.push(key);
        }
        if !keys.is_empty() {
            (cx.journal).append(&ReportRecord::Forgotten(keys).to_bytes(id, cx.now));
        }
    }

    fn next_to_forget(&self, index: QueueIndex, now: Millis, is_excess: bool) -> Option<ReportKey> {
        let queue = self.core.queue(index);
        let (table, mut budget) = (queue.reports.as_ref()?, budget(queue));
        budget.messages *= u64::from(!is_excess);
        let expired = table.oldest().filter(|it| expires_at(queue, it) <= now);
        Some(expired.or_else(|| table.surplus(budget))?.key)
    }
}
