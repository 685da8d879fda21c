//! Reads reports, and waits for the values that are on disk.

use std::collections::VecDeque;

use tanda_model::ids::QueueIndex;
use tanda_model::manage::reports::{Reply, Report, ReportError};
use tanda_model::report::ReportKey;
use tanda_model::{AdminReply, Millis, ReplyTo};

use crate::leader::context::Cx;
use crate::leader::queue::retention::reports::find;
use crate::leader::store::{QueueStore, RECORD_BYTES};
use crate::record::report::{Role, Row, Value};
use crate::storage::fetches::{Read, Waiter};

/// The values that are fetched together with a missing one.
const VALUES_AHEAD: usize = 64;

/// A `ShowReports` in progress.
#[derive(Debug)]
pub(crate) struct Reading {
    keys: VecDeque<ReportKey>,
    found: Vec<Option<Report>>,
    bytes: usize,
}

impl Reading {
    pub(crate) fn new(keys: Vec<ReportKey>) -> Self {
        Self {
            keys: keys.into(),
            found: Vec::new(),
            bytes: 0,
        }
    }

    /// Runs one slice, and returns the reply after the last.
    pub(super) fn slice(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut QueueStore,
        (index, owner): (QueueIndex, ReplyTo),
    ) -> Option<AdminReply> {
        while let Some(key) = self.keys.front().filter(|_| self.bytes < RECORD_BYTES) {
            let row = find(store.queue(index), *key, cx.now).copied();
            let mut report = row.map(|it| describe(store, index, &it));
            if let Some((row, report)) = row.zip(report.as_mut())
                && let Some(Value::Of(kind)) = row.value
            {
                let (fetches, read) = (&mut store.storage_mut().fetches, read_of(&row));
                if !fetches.fetch(cx.journal, read, Waiter::operation(owner)) {
                    self.prefetch(cx, store, index, cx.now);
                    return None;
                }
                let mut bytes = Vec::new();
                if !(cx.journal.read_content(row.at, row.len, &mut bytes)).is_read() {
                    return Some(Reply::ShowReports(Err(ReportError::Unreadable)).into());
                }
                self.bytes += bytes.len();
                report.value = Some((kind, bytes.into()));
            }
            self.found.push(report);
            self.keys.pop_front();
        }
        Some(Reply::ShowReports(Ok(core::mem::take(&mut self.found))).into())
    }

    fn prefetch(&self, cx: &mut Cx<'_>, store: &QueueStore, index: QueueIndex, now: Millis) {
        let later = self.keys.iter().skip(1).take(VALUES_AHEAD);
        let rows = later.filter_map(|it| find(store.queue(index), *it, now));
        for row in rows.filter(|it| it.value.is_some()) {
            read_of(row).prefetch(cx.journal);
        }
    }
}

const fn read_of(row: &Row) -> Read {
    Read::Content(row.at, row.len)
}

/// A report without its value.
pub(crate) fn describe(store: &QueueStore, index: QueueIndex, row: &Row) -> Report {
    let queue = store.queue(index);
    let table = queue.reports.as_deref();
    let is_leased = row.is_held && queue.leases.find(row.id).is_some();
    let progress = || (store.agenda().reports).progress(queue.identity().id, row.id);
    let link = table.and_then(|it| it.link(row.key));
    let batch = table.filter(|_| row.role == Role::Batch);
    Report {
        key: row.key,
        id: row.id,
        reason_code: row.reason.map(|it| it as u8),
        is_held: row.is_held,
        is_leased,
        is_pinned: row.is_pinned,
        progress: is_leased.then(progress).flatten(),
        value: None,
        link: link.map(|it| Box::new((**it).clone())),
        failed_part: batch.and_then(|it| it.failed_part(row.key)),
    }
}
