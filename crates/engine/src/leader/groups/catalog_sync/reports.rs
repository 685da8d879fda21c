//! Reports the settings of a data group's queues until the meta group has them. That group lists
//! unavailable queues, and a forced recovery recreates lost ones from its copy.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::cluster::call::{CallKind, ReturnKind};
use tanda_model::cluster::catalog::SettingsReport;
use tanda_model::{GroupId, Millis, QueueId};

use crate::leader::context::Cx;
use crate::leader::groups::calls::{CallPurpose, Calls};
use crate::leader::store::QueueStore;

const RETRY_MS: u64 = 100;
const REPORT_QUEUES_MAX: usize = 256;
const REPORT_BYTES: usize = 256 << 10;

/// One report is in flight at a time.
#[derive(Debug, Default)]
pub(crate) struct SettingsReports {
    unreported: BTreeSet<QueueId>,
    in_flight: Vec<QueueId>,
    retry_at: Millis,
    /// All queues have been listed under the current leaders of both groups. A new leader does not
    /// know which reports have arrived.
    has_listed_all: bool,
    /// In the meta group, the [`SettingsReport::as_of`] of each group's newest report.
    newest: BTreeMap<GroupId, u64>,
}

impl SettingsReports {
    /// Call when a queue of a data group is updated or activated.
    pub(crate) fn add(&mut self, store: &QueueStore, id: QueueId) {
        if store.is_data_group() {
            self.unreported.insert(id);
        }
    }

    pub(super) const fn on_new_meta_leader(&mut self) {
        self.has_listed_all = false;
    }

    pub(super) fn next_time(&self) -> Option<Millis> {
        (self.in_flight.is_empty() && !self.unreported.is_empty()).then_some(self.retry_at)
    }

    pub(crate) fn send_due(&mut self, cx: &mut Cx<'_>, store: &QueueStore, calls: &mut Calls) {
        if !core::mem::replace(&mut self.has_listed_all, true) {
            let sources = store.queues().iter().filter(|(_, it)| !it.is_dead_letter());
            self.unreported
                .extend(sources.map(|(_, it)| it.identity().id));
        }
        if self.next_time().is_none_or(|at| cx.now < at) {
            return;
        }
        let (mut queues, mut bytes) = (Vec::new(), 0);
        while queues.len() < REPORT_QUEUES_MAX
            && bytes < REPORT_BYTES
            && let Some(id) = self.unreported.pop_first()
        {
            // A frozen queue is reported by the group that activates it.
            let queue = store.index_of(id).map(|it| store.queue(it));
            if let Some(queue) = queue.filter(|it| it.placement().is_here()) {
                bytes += queue.definition().memory_bytes();
                queues.push((id, queue.definition().clone()));
                self.in_flight.push(id);
            }
        }
        if queues.is_empty() {
            return;
        }
        let call = CallKind::Settings(SettingsReport {
            group: store.config().group,
            as_of: cx.journal.order().0,
            queues,
        });
        calls.call(cx, GroupId::META, call, CallPurpose::Settings);
    }

    pub(crate) fn on_result(&mut self, now: Millis, result: Option<ReturnKind>) {
        let sent = core::mem::take(&mut self.in_flight);
        if result != Some(ReturnKind::Done) {
            self.unreported.extend(sent);
            self.retry_at = now.after_ms(RETRY_MS);
        }
    }

    /// In the meta group: false for a report that a later one has overtaken.
    pub(crate) fn accept(&mut self, report: &SettingsReport) -> bool {
        let newest = self.newest.entry(report.group).or_default();
        *newest = report.as_of.max(*newest);
        *newest == report.as_of
    }
}
