//! Answers the requests about reports.

use tanda_model::ids::QueueIndex;
use tanda_model::manage::monitor::Slice;
use tanda_model::manage::reports::{
    LeasedJob, QueueName, Reply, Report, ReportError, Request, SHOWN_REPORTS_MAX,
};
use tanda_model::report::{Link, ReportKey};
use tanda_model::{Feature, Millis, ReplyTo};

use super::links::Links;
use crate::leader::context::Cx;
use crate::leader::inspect::operations::reports::{Reading, describe};
use crate::leader::inspect::operations::{Operation, Work};
use crate::leader::store::QueueStore;
use crate::state::queue::entries::Slot;

/// The queues and the links of one slice of `TakeDueLinks`, and the links of one queue in it.
const SLICE_QUEUES: usize = 4096;
const SLICE_LINKS: usize = 256;
const QUEUE_LINKS: usize = 64;
/// A link is checked again after a quarter of its age, within these bounds.
const CHECK_MS_MIN: u64 = 5_000;
const CHECK_MS_MAX: u64 = 600_000;

#[derive(derive_more::Constructor)]
pub(crate) struct ReportAdmin<'a> {
    store: &'a mut QueueStore,
}

impl ReportAdmin<'_> {
    /// Returns an operation whose first slice runs at once.
    #[must_use]
    pub(crate) fn on_request(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        request: Request,
    ) -> Option<Operation> {
        let index = (request.queue()).map_or(Err(ReportError::QueueNotFound), |it| self.find(it));
        let reply = match (request, index) {
            (Request::ShowReports(mut it), Ok(index)) => {
                it.keys.truncate(SHOWN_REPORTS_MAX as usize);
                let work = Work::Reports(Box::new(Reading::new(it.keys)));
                return Some(Operation::of(self.store.queue(index), to, work));
            }
            (Request::AwaitReports(it), Ok(index)) => {
                let id = self.store.queue(index).identity().id;
                (self.store.agenda_mut().reports.feeds).on_request(cx, to, id, it.cursor);
                return None;
            }
            (Request::ShowReports(_), Err(error)) => Reply::ShowReports(Err(error)),
            (Request::AwaitReports(_), Err(error)) => Reply::AwaitReports(Err(error)),
            (Request::ShowLeasedReport(it), index) => {
                Reply::ShowLeasedReport(index.and_then(|index| self.show_leased(index, &it.job)))
            }
            (Request::StoreLink(it), index) => Reply::StoreLink(index.and_then(|index| {
                let slot = self.leased(index, &it.job)?;
                Links::new(self.store, index).store(cx, slot, it)
            })),
            (Request::PinParts(it), index) => Reply::PinParts(
                index.and_then(|index| Links::new(self.store, index).pin_parts(cx, it.link)),
            ),
            (Request::ReleaseLink(it), index) => Reply::ReleaseLink(
                index.map(|index| Links::new(self.store, index).release(cx, &it)),
            ),
            (Request::MarkCancelled(it), index) => Reply::MarkCancelled(
                index.map(|index| Links::new(self.store, index).mark_cancelled(cx, &it)),
            ),
            (Request::TakeDueLinks(it), _) => Reply::TakeDueLinks(self.take_due(cx.now, it.from)),
        };
        cx.answer(to, reply.into());
        None
    }

    fn find(&self, queue: &QueueName) -> Result<QueueIndex, ReportError> {
        (self.store.config().supports(Feature::Reports)).ok_or(ReportError::NeedsFinalize)?;
        let index = self.store.find_in(queue.vhost, &queue.name);
        index.ok_or(ReportError::QueueNotFound)
    }

    fn leased(&self, index: QueueIndex, job: &LeasedJob) -> Result<Slot, ReportError> {
        let queue = self.store.queue(index);
        let slot = queue.leases.find(job.id).map(|it| it.slot);
        slot.filter(|it| queue.entries.at(*it).attempt() == job.delivery)
            .ok_or(ReportError::LeaseLost)
    }

    fn show_leased(
        &self,
        index: QueueIndex,
        job: &LeasedJob,
    ) -> Result<Option<Report>, ReportError> {
        self.leased(index, job)?;
        let table = self.store.queue(index).reports.as_ref();
        let row = table.and_then(|it| it.of_job(job.id));
        Ok(row.map(|it| describe(self.store, index, it)))
    }

    fn take_due(&mut self, now: Millis, from: u32) -> Slice<Vec<(QueueName, ReportKey, Link)>> {
        let (mut indexes, mut part) = (from..self.store.queues().end(), Vec::new());
        for index in indexes.by_ref().take(SLICE_QUEUES) {
            let queue = self.store.queues().get(index);
            if queue.is_some_and(|it| it.reports.is_some() && it.placement().is_here()) {
                part.extend((0..QUEUE_LINKS).map_while(|_| self.take_next(now, index)));
            }
            if part.len() >= SLICE_LINKS {
                break;
            }
        }
        let next = indexes.next();
        Slice { part, next }
    }

    fn take_next(
        &mut self,
        now: Millis,
        index: QueueIndex,
    ) -> Option<(QueueName, ReportKey, Link)> {
        let queue = self.store.queue_mut(index);
        let name = QueueName {
            vhost: queue.identity().vhost,
            name: queue.identity().name.to_string(),
        };
        let table = queue.state.reports.as_mut()?;
        let key = table.link_checks.pop_due(now)?;
        let delay_ms = (table.get(key)?.since.until(now) / 4).clamp(CHECK_MS_MIN, CHECK_MS_MAX);
        table.link_checks.set(key, now.after_ms(delay_ms));
        Some((name, key, (**table.link(key)?).clone()))
    }
}
