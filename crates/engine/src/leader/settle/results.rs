//! Removes the tracked jobs that have completed, in one record with their results.

use tanda_model::DepartureReason;
use tanda_model::ids::QueueIndex;
use tanda_model::manage::reports::ValueKind;
use tanda_model::report::{RESULT_BYTES_MAX, ReportKey, TEXT_BYTES_MAX};

use crate::leader::context::Cx;
use crate::leader::queue::Queue;
use crate::leader::queue::retention::reports::budget;
use crate::leader::store::messages::Messages;
use crate::leader::store::reports::ReportLog;
use crate::leader::store::{QueueStore, RECORD_BYTES};
use crate::record::atomic::absolute;
use crate::record::report::{ReportRecord, Role, Value};
use crate::state::queue::entries::Slot;

/// The record bytes of a report, without its tenant and its value.
const REPORT_BYTES: usize = 64;

#[derive(Debug)]
struct Completion {
    slot: Slot,
    key: ReportKey,
    kind: ValueKind,
    value: Vec<u8>,
}

/// The results of one queue's acknowledgements.
#[derive(Debug, Default)]
pub(super) struct Results {
    all: Vec<Completion>,
    bytes: usize,
}

impl Results {
    pub(super) const fn is_full(&self) -> bool {
        self.bytes >= RECORD_BYTES
    }

    /// Takes an acknowledged job, unless it is not tracked.
    pub(super) fn push(
        &mut self,
        cx: &Cx<'_>,
        queue: &Queue,
        slot: Slot,
        (kind, value): (ValueKind, &[u8]),
    ) -> Option<()> {
        let table = queue.reports.as_ref()?;
        let row = table.of_job(queue.entries.at(slot).id);
        let row = row.filter(|it| it.role.is_tracked())?;
        let tenant = table.accounts.tenant(row.account);
        let (len, most) = (value.len(), budget(queue).bytes);
        let refusal = if kind == ValueKind::NoResult {
            Some(String::from_utf8_lossy(value.get(..TEXT_BYTES_MAX).unwrap_or(value)).into_owned())
        } else if len > RESULT_BYTES_MAX {
            Some(format!(
                "the result has {len} bytes of JSON, and at most {RESULT_BYTES_MAX} are stored"
            ))
        } else if !cx.journal.has_room_for(self.bytes + len) {
            Some("the broker's disk was full".to_owned())
        } else if row.role == Role::Part && table.accounts.pinned_of(tenant).bytes >= most {
            Some(format!(
                "the results of the tenant's parts had reached max-results-bytes ({most})"
            ))
        } else {
            None
        };
        let completion = Completion {
            slot,
            key: row.key,
            kind: refusal.as_ref().map_or(kind, |_| ValueKind::NoResult),
            value: refusal.map_or_else(|| value.to_vec(), String::into_bytes),
        };
        self.bytes += REPORT_BYTES + tenant.len() + completion.value.len();
        self.all.push(completion);
        Some(())
    }

    #[inline]
    pub(super) fn write(&mut self, cx: &mut Cx<'_>, store: &mut QueueStore, index: QueueIndex) {
        if !self.all.is_empty() {
            core::mem::take(self).write_all(cx, store, index);
        }
    }

    fn write_all(self, cx: &mut Cx<'_>, store: &mut QueueStore, index: QueueIndex) {
        let slots = Vec::from_iter(self.all.iter().map(|it| it.slot));
        let mut step = store.atomic_mut().begin(cx);
        let reason = DepartureReason::Acknowledged;
        Messages::new(store).remove_all(&mut step.cx(), index, &slots, reason);
        let (queue, mut record) = (store.queue(index), Vec::with_capacity(self.bytes));
        ReportRecord::begin_set(&mut record, queue.identity().id, step.cx().now);
        for it in &self.all {
            if let Some((table, row)) = queue.reports.as_ref().zip(queue.report(it.key)) {
                let mut image = table.image(row).with_value(Value::Of(it.kind), &it.value);
                // An earlier attempt has begun a continuation, which this one has not repeated.
                image.row.is_pinned &= image.link.take().is_none();
                image.encode(&mut record);
            }
        }
        let at = step.cx().journal.append(&record);
        let (cx, base) = store.atomic_mut().end(step);
        ReportLog::new(store, index).apply(&record, absolute(at, base.unwrap_or_default()), cx.now);
        store.queue_mut(index).last_lsn = cx.journal.end();
    }
}
