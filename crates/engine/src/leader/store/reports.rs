//! Logs and applies changes of reports, and lists them for the nodes that watch.

use tanda_model::ids::QueueIndex;
use tanda_model::manage::reports::ValueKind;
use tanda_model::report::{ReportKey, TEXT_BYTES_MAX};
use tanda_model::{DepartureReason, Lsn, MessageId, Millis};

use super::QueueStore;
use crate::leader::context::Cx;
use crate::record::atomic::HEADER;
use crate::record::reader::Reader;
use crate::record::report::{ReportImage, ReportRecord, Role, Row, Value};
use crate::state::messages::{LeaseChange, MessageChange};
use crate::state::queue::entries::Slot;
use crate::state::queue::reports::Departure;

/// A record holds a report's whole state, so no `Stored` record may be open.
#[derive(derive_more::Constructor)]
pub(crate) struct ReportLog<'a> {
    store: &'a mut QueueStore,
    index: QueueIndex,
}

impl ReportLog<'_> {
    /// A record with values cannot be part of an atomic step, which has no address yet.
    pub(crate) fn write(&mut self, cx: &mut Cx<'_>, record: &[u8]) {
        let at = cx.journal.append(record);
        self.apply(record, at, cx.now);
    }

    /// Applies a record of this leader, which the log has at `at`.
    pub(crate) fn apply(&mut self, record: &[u8], at: Lsn, now: Millis) {
        let reader = &mut Reader::new(record);
        #[expect(clippy::cast_possible_truncation, reason = "a header is short")]
        let decoded = (reader.bytes(HEADER as u32)).and_then(|_| ReportRecord::decode(reader));
        let Ok(record) = decoded else {
            unreachable!("the leader has encoded an invalid report")
        };
        match &record {
            ReportRecord::Set(images) => images.iter().for_each(|it| self.note(&it.row)),
            ReportRecord::Forgotten(keys) => {
                keys.iter().for_each(|it| self.note_key(Role::Job, *it))
            }
            ReportRecord::Released(_) => {}
        }
        (self.store).apply(self.index, MessageChange::Report(&record, at, now));
    }

    pub(crate) fn forget(&mut self, cx: &mut Cx<'_>, keys: Vec<ReportKey>) {
        if !keys.is_empty() {
            self.write_record(cx, &ReportRecord::Forgotten(keys));
        }
    }

    pub(crate) fn release(&mut self, cx: &mut Cx<'_>, keys: Vec<ReportKey>) {
        if !keys.is_empty() {
            self.write_record(cx, &ReportRecord::Released(keys));
        }
    }

    pub(crate) fn write_record(&mut self, cx: &mut Cx<'_>, record: &ReportRecord<'_>) {
        let id = self.store.queue(self.index).identity().id;
        self.write(cx, &record.to_bytes(id, cx.now));
    }

    /// Changes a report, and replaces its value. No record can name a value that a report has,
    /// because its address differs between nodes.
    pub(crate) fn replace(
        &mut self,
        cx: &mut Cx<'_>,
        key: ReportKey,
        value: Option<(ValueKind, &[u8])>,
        change: impl FnOnce(&mut ReportImage<'_>),
    ) -> Option<()> {
        let queue = self.store.queue(self.index);
        let table = queue.reports.as_ref()?;
        let mut image = table.image(table.get(key)?);
        image.row.drop_value();
        if let Some((kind, bytes)) = value {
            image = image.with_value(Value::Of(kind), bytes);
        }
        change(&mut image);
        let record = ReportRecord::Set(vec![image]).to_bytes(queue.identity().id, cx.now);
        self.write(cx, &record);
        Some(())
    }

    /// Keeps the error of a tracked job's attempt, unless the disk is full.
    #[inline(never)]
    pub(crate) fn on_failure(&mut self, cx: &mut Cx<'_>, id: MessageId, error: &[u8]) {
        if let Some(row) = self.of_job(id).filter(|it| it.role.is_tracked()) {
            let error = String::from_utf8_lossy(error.get(..TEXT_BYTES_MAX + 4).unwrap_or(error));
            let (kept, _) = error.split_at(error.floor_char_boundary(TEXT_BYTES_MAX));
            let has_room = !kept.is_empty() && cx.journal.has_room_for(kept.len());
            let value = has_room.then_some((ValueKind::Error, kept.as_bytes()));
            if value.is_some() || row.value.is_some() {
                self.replace(cx, row.key, value, |_| {});
            }
        }
    }

    #[inline(never)]
    pub(crate) fn on_progress(&mut self, id: MessageId, progress: &[u8]) {
        if let Some(row) = self.of_job(id).filter(|it| it.role == Role::Job)
            && self.set_progress(id, Some(progress))
        {
            self.note(&row);
        }
    }

    #[inline(never)]
    pub(super) fn on_lease(&mut self, slot: Slot, change: LeaseChange) {
        let id = self.store.queue(self.index).entries.at(slot).id;
        if !matches!(change, LeaseChange::Extended(_))
            && let Some(row) = self.of_job(id).filter(|it| it.role == Role::Job)
        {
            self.set_progress(id, None);
            self.note(&row);
        }
    }

    /// Call while the messages are in `holder`, which is the queue or its dead-letter queue.
    #[inline(never)]
    pub(super) fn on_departure(
        &mut self,
        holder: QueueIndex,
        slots: &[Slot],
        (time, reason): (Millis, DepartureReason),
        is_move: bool,
    ) {
        for &slot in slots {
            let id = self.store.queue(holder).entries.at(slot).id;
            if let Some(row) = self.of_job(id) {
                self.set_progress(id, None);
                self.note(&row);
                let departure = Departure {
                    slot,
                    time,
                    reason,
                    is_move,
                };
                self.store.changed.insert(self.index);
                self.store
                    .apply(holder, MessageChange::Departing(departure));
            }
        }
    }

    fn note(&mut self, row: &Row) {
        self.note_key(row.role, row.key);
    }

    /// Lists a report as changed.
    pub(crate) fn note_key(&mut self, role: Role, key: ReportKey) {
        let key = match role {
            Role::Job | Role::Batch => key,
            Role::Part => key.batch(),
            Role::Untracked | Role::Notice => return,
        };
        let id = self.store.queue(self.index).identity().id;
        self.store.agenda.reports.feeds.note(id, key);
    }

    fn set_progress(&mut self, id: MessageId, progress: Option<&[u8]>) -> bool {
        let queue = self.store.queue(self.index).identity().id;
        self.store.agenda.reports.set_progress(queue, id, progress)
    }

    fn of_job(&self, id: MessageId) -> Option<Row> {
        let table = self.store.queue(self.index).reports.as_ref()?;
        table.of_job(id).copied()
    }
}
