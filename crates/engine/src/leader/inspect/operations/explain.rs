//! Explains a queue or one of its messages.

use tanda_model::ids::QueueIndex;
use tanda_model::{AdminReply, MessageId, MessageStatus, QueueNotFound, ReplyTo, VhostId};

use super::search::{Search, Searched};
use super::{Operation, Work};
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::enqueue::Inbound;
use crate::leader::inspect::Inspector;
use crate::leader::inspect::details::cause_of;
use crate::leader::queue::browse::found::{Found, PageReader};
use crate::leader::routing::RouteScratch;
use crate::state::queue::entries::Location;

/// The search for a message to explain.
#[derive(Debug)]
pub(crate) struct Explaining {
    search: Search,
    /// The requested queue, and then its dead-letter queue.
    searched: QueueIndex,
}

/// Explains why a queue or one of its messages waits.
#[derive(derive_more::Constructor)]
pub(crate) struct Explainer<'a> {
    core: &'a mut LeaderCore,
    inbound: &'a Inbound,
    routes: &'a RouteScratch,
}

impl Explainer<'_> {
    /// Returns an operation if the message must be searched for.
    #[must_use]
    pub(crate) fn explain(
        &mut self,
        cx: &mut Cx<'_>,
        reply: ReplyTo,
        (vhost, name): (VhostId, &str),
        message: Option<MessageId>,
    ) -> Option<Operation> {
        let Some(index) = self.core.find_in(vhost, name) else {
            cx.answer(reply, AdminReply::Explained(Err(QueueNotFound)));
            return None;
        };
        let queue = self.core.queue(index);
        let leased = message.and_then(|id| queue.leases.find(id));
        if let (Some(id), None) = (message, leased) {
            let queue = self.core.queue_mut(index);
            let search = Search::open(queue, reply, id);
            let work = Work::Explain(Explaining {
                search,
                searched: index,
            });
            return Some(Operation::of(queue, reply, work));
        }
        let location = leased.map(|lease| self.inspector().status_of(cx, index, lease.slot));
        let mut explanation = self.inspector().explanation(cx, index, location);
        if let Some(lease) = leased {
            let cause = cause_of(cx, queue, &Found::in_memory(queue, lease.slot));
            explanation.details.dead_letter = message.zip(cause);
        }
        cx.answer(reply, AdminReply::Explained(Ok(explanation)));
        None
    }

    pub(super) fn slice(
        &mut self,
        cx: &mut Cx<'_>,
        reply: ReplyTo,
        index: QueueIndex,
        work: &mut Explaining,
    ) -> Option<AdminReply> {
        let (id, searched) = (work.search.id, work.searched);
        let found = match work.search.slice(cx, self.core, searched) {
            Searched::More => return None,
            Searched::Found(found) => Some(found),
            Searched::Absent | Searched::Unreadable => None,
        };
        work.search.close(self.core.queue_mut(searched));
        if found.is_none()
            && let Some(next) = self.core.dead_letters_of(searched)
        {
            work.search = Search::open(self.core.queue_mut(next), reply, id);
            work.searched = next;
            return None;
        }
        let status = match &found {
            None => MessageStatus::Unknown,
            Some(found) if searched == index => self.status(cx, index, found),
            Some(_) => MessageStatus::DeadLettered {
                queue: self.core.queue(searched).identity().name.to_string(),
            },
        };
        let mut explanation = self.inspector().explanation(cx, index, Some(status));
        if let Some(found) = found {
            let (queue, details) = (self.core.queue(searched), &mut explanation.details);
            details.dead_letter = cause_of(cx, queue, &found).map(|it| (id, it));
            let key = found.group.filter(|_| found.location == Location::Behind);
            let group = key.and_then(|it| queue.groups.find(it));
            details
                .groups
                .extend(group.and_then(|it| self.inspector().held_group(cx, searched, it)));
        }
        Some(AdminReply::Explained(Ok(explanation)))
    }

    fn status(&mut self, cx: &mut Cx<'_>, index: QueueIndex, found: &Found) -> MessageStatus {
        if let Some(slot) = found.slot {
            return self.inspector().status_of(cx, index, slot);
        }
        let (queues, storage) = self.core.queues_and_storage();
        let (queue, journal) = (queues.at(index), &mut *cx.journal);
        let page = found.page(queue);
        let others =
            page.and_then(|it| PageReader { storage, journal }.read(queue, found.lane, it));
        self.inspector()
            .paged_status(cx, index, found, &others.unwrap_or_default())
    }

    fn inspector(&self) -> Inspector<'_> {
        Inspector::new(self.core, self.inbound, self.routes)
    }
}
