//! Stores and releases the links of continuations.

use std::sync::Arc;

use tanda_model::content::with_header;
use tanda_model::ids::QueueIndex;
use tanda_model::manage::reports::{MarkCancelled, ReleaseLink, Report, ReportError, StoreLink};
use tanda_model::report::{CONTINUED_HEADER, DEPTH_HEADER, DEPTH_MAX, Link, ReportKey};
use tanda_model::{Content, DepartureReason, MessageId};

use crate::leader::classify::Classifier;
use crate::leader::context::Cx;
use crate::leader::inspect::operations::reports::describe;
use crate::leader::queue::retention::reports::{budget, may_pin};
use crate::leader::store::QueueStore;
use crate::leader::store::reports::ReportLog;
use crate::record::report::{ReportImage, ReportRecord, Role, Row};
use crate::state::queue::entries::Slot;

/// The parts that one request releases.
const RELEASED_MAX: u32 = 1024;

#[derive(derive_more::Constructor)]
pub(super) struct Links<'a> {
    store: &'a mut QueueStore,
    index: QueueIndex,
}

impl Links<'_> {
    /// `slot` is the leased parent.
    pub(super) fn store(
        &mut self,
        cx: &mut Cx<'_>,
        slot: Slot,
        request: StoreLink,
    ) -> Result<Report, ReportError> {
        let row = self.parent_row(cx, slot)?;
        let queue = self.store.queue(self.index);
        if queue
            .reports
            .as_ref()
            .and_then(|it| it.link(row.key))
            .is_some()
            && self.has(&row)
        {
            return Ok(describe(self.store, self.index, &row));
        }
        let mut bytes = Vec::new();
        (queue.read_whole(cx, slot, &mut bytes).is_read()).ok_or(ReportError::Unreadable)?;
        let content = Content::new(queue.entries.at(slot).flags.form(), &bytes);
        let link = Link {
            parent: row.id,
            parent_key: row.key,
            tenant: queue.key_of(slot).to_owned(),
            parent_queue: request.job.queue.name,
            parts_queue: request.parts_queue,
            final_queue: request.final_queue,
            parts: request.parts,
            depth: depth_of(content)?,
        };
        self.check_room(cx, &link.tenant, 1, bytes.len())?;
        // Without the header after a crash, a worker would only run the handler again.
        let marked = with_header(content, CONTINUED_HEADER, "1");
        self.write(cx, row, link);
        Classifier::new(self.store).rewrite(cx, self.index, slot, &marked);
        let row = self.store.queue(self.index).report(row.key);
        Ok(describe(
            self.store,
            self.index,
            row.ok_or(ReportError::LeaseLost)?,
        ))
    }

    pub(super) fn pin_parts(&mut self, cx: &mut Cx<'_>, link: Link) -> Result<(), ReportError> {
        let (queue, key) = (
            self.store.queue(self.index),
            ReportKey::of_batch(link.parent),
        );
        let (count, most) = (u64::from(link.parts) + 1, budget(queue).messages);
        if queue.report(key).is_some_and(|it| it.is_pinned) {
            return Ok(());
        }
        if count > most {
            return Err(ReportError::Invalid(format!(
                "the continuation has {} parts, which must be fewer than the max-results ({most}) \
                 of their queue",
                link.parts
            )));
        }
        self.check_room(cx, &link.tenant, count, 0)?;
        let row = Row {
            key,
            id: link.parent,
            role: Role::Batch,
            ..Row::default()
        };
        self.write(cx, row, link);
        Ok(())
    }

    /// Returns the index of the next part to release, if any.
    pub(super) fn release(&mut self, cx: &mut Cx<'_>, request: &ReleaseLink) -> Option<u32> {
        let (row, link) = self.find(request.key, request.parent)?;
        let parts = if row.role == Role::Batch {
            link.parts
        } else {
            0
        };
        let end = request.from.saturating_add(RELEASED_MAX).min(parts);
        let keys = (request.from..end).map(|it| row.key.part(it));
        let keys = keys.chain((end == parts).then_some(row.key));
        let queue = self.store.queue(self.index);
        let keys =
            Vec::from_iter(keys.filter(|it| queue.report(*it).is_some_and(|it| it.is_pinned)));
        ReportLog::new(self.store, self.index).release(cx, keys);
        (end < parts).then_some(end)
    }

    pub(super) fn mark_cancelled(&mut self, cx: &mut Cx<'_>, request: &MarkCancelled) {
        // A parent that is still in its queue gets its reason when it leaves.
        let found = self.find(request.key, request.parent);
        if found.is_some_and(|(row, _)| row.reason.is_some()) {
            ReportLog::new(self.store, self.index).replace(cx, request.key, None, |it| {
                it.row.reason = Some(DepartureReason::Cancelled);
            });
        }
    }

    /// The parent's report, or the one that an untracked parent is to get.
    fn parent_row(&self, cx: &Cx<'_>, slot: Slot) -> Result<Row, ReportError> {
        let queue = self.store.queue(self.index);
        let id = queue.entries.at(slot).id;
        let known = queue.reports.as_ref().and_then(|it| it.of_job(id));
        let problem = if known.is_some_and(|it| it.role == Role::Part) {
            "a part cannot continue; let the final job continue instead"
        } else if queue.is_dead_letter() {
            "a dead letter cannot continue; send a new job instead"
        } else if queue.is_transient_message(slot) && !queue.is_transient() {
            "a transient job cannot continue; send it as persistent"
        } else {
            let key = queue.dedup.key_of(id).map(ReportKey);
            return Ok(known.copied().unwrap_or_else(|| Row {
                key: key.unwrap_or_else(|| ReportKey::of_message(id, 0)),
                id,
                since: cx.now,
                role: key.map_or(Role::Untracked, |_| Role::Job),
                is_held: true,
                ..Row::default()
            }));
        };
        Err(ReportError::Invalid(problem.to_owned()))
    }

    /// Whether the table has this report, and not an earlier job's with its key.
    fn has(&self, row: &Row) -> bool {
        (self.store.queue(self.index).report(row.key)).is_some_and(|it| it.id == row.id)
    }

    fn find(&self, key: ReportKey, parent: MessageId) -> Option<(Row, Arc<Link>)> {
        let table = self.store.queue(self.index).reports.as_ref()?;
        let link = table.link(key).filter(|it| it.parent == parent)?;
        Some((*table.get(key)?, Arc::clone(link)))
    }

    fn check_room(
        &self,
        cx: &Cx<'_>,
        tenant: &str,
        count: u64,
        bytes: usize,
    ) -> Result<(), ReportError> {
        let (queue, space) = (self.store.queue(self.index), self.store.space());
        let text = if space.is_full && !space.lacks_only_memory || !cx.journal.has_room_for(bytes) {
            space.shortage.to_owned()
        } else if !may_pin(queue, tenant, count) {
            format!(
                "the running continuations of the queue {:?} have reached its max-results or \
                 max-results-bytes",
                queue.identity().name
            )
        } else {
            return Ok(());
        };
        Err(ReportError::NoRoom(text))
    }

    fn write(&mut self, cx: &mut Cx<'_>, mut row: Row, link: Link) {
        (row.is_pinned, row.since) = (true, cx.now);
        row.drop_value();
        let link = Arc::new(link);
        let image = ReportImage {
            row,
            tenant: &link.tenant,
            link: Some(Arc::clone(&link)),
            inline: None,
        };
        ReportLog::new(self.store, self.index).write_record(cx, &ReportRecord::Set(vec![image]));
    }
}

/// The continuations that have led to a job, if it may have another.
fn depth_of(content: Content<'_>) -> Result<u32, ReportError> {
    let header = content.rare_header(DEPTH_HEADER);
    let depth = header.and_then(|it| str::from_utf8(&it).ok()?.parse().ok());
    let depth = depth.unwrap_or(0);
    (depth <= DEPTH_MAX).then_some(depth).ok_or_else(|| {
        ReportError::Invalid(format!(
            "final jobs have continued {DEPTH_MAX} times, which is the limit; return a result"
        ))
    })
}
