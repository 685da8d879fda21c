//! Searches a queue for a message id, in slices.

use tanda_model::ids::QueueIndex;

use super::{Job, Work};
use crate::leader::cleanup::DeletedQueues;
use crate::leader::consumers::Consumers;
use crate::leader::context::{Cx, SLICE_SLOTS};
use crate::leader::enqueue::Inbound;
use crate::leader::inspect::Inspector;
use crate::leader::inspect::details::{cause_in_memory, cause_in_page};
use crate::leader::paging::READS_MAX;
use crate::leader::queue::found::PageReader;
use crate::leader::routing::RouteScratch;
use crate::leader::store::QueueStore;
use crate::state::queue::entries::{Location, Slot};
use crate::state::queue::keys::PageCursor;
use crate::throttle::registry::Throttles;
use crate::{
    AdminReply, DeadLetterCause, HeldGroup, MessageId, MessageStatus, QueueNotFound, ReplyTo,
    VhostId,
};

/// Progress of a search.
#[derive(Debug)]
pub(crate) struct Search {
    pub(crate) id: MessageId,
    scope: SearchScope,
    stage: Stage,
    /// Set with the result: why the message was dead-lettered, and the group that it waits in.
    cause: Option<DeadLetterCause>,
    group: Option<Box<HeldGroup>>,
}

/// The queue being searched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SearchScope {
    /// The requested queue.
    Messages,
    /// Its dead-letter queue.
    DeadLetters,
}

/// Pages are searched before memory, because messages move from pages into memory. Pages written
/// during the search come last.
#[derive(Clone, Copy, Debug)]
enum Stage {
    Pages {
        next: PageCursor,
        written_after: u64,
    },
    Memory {
        next: Slot,
        pages_before: u64,
    },
}

/// The result of one slice.
enum SearchResult {
    Location(MessageStatus),
    /// The message is not in this queue.
    Not,
    /// The search continues.
    More,
}

impl Search {
    pub(crate) const fn new(id: MessageId) -> Self {
        Self {
            id,
            scope: SearchScope::Messages,
            stage: Stage::START,
            cause: None,
            group: None,
        }
    }
}

impl Stage {
    const START: Self = Self::Pages {
        next: PageCursor { lane: 0, from: 0 },
        written_after: 0,
    };
}

/// Explains why a queue or one of its messages waits.
#[derive(derive_more::Constructor)]
pub(crate) struct Explainer<'a> {
    store: &'a mut QueueStore,
    consumers: &'a Consumers,
    throttles: &'a Throttles,
    inbound: &'a Inbound,
    routes: &'a RouteScratch,
    deleted_queues: &'a DeletedQueues,
}

impl Explainer<'_> {
    /// Returns a job if the message must be searched for.
    #[must_use]
    pub(crate) fn explain(
        &mut self,
        cx: &mut Cx<'_>,
        reply: ReplyTo,
        (vhost, name): (VhostId, &str),
        message: Option<MessageId>,
    ) -> Option<Job> {
        let Some(index) = self.store.find_in(vhost, name) else {
            cx.answer(reply, AdminReply::Explained(Err(QueueNotFound)));
            return None;
        };
        let queue = self.store.queue(index);
        let leased = message.and_then(|id| queue.leases.find(id));
        if let (Some(id), None) = (message, leased) {
            // Only leased messages are indexed by id; others need a scan.
            let work = Work::Find(Search::new(id));
            return Some(Job {
                reply,
                queue: Some(queue.identity().id),
                work,
            });
        }
        let location = leased.map(|lease| self.inspector().status_of(cx, index, lease.slot));
        let mut explanation = self.inspector().explanation(cx, index, location);
        if let Some(lease) = leased {
            explanation.details.dead_letter = message.zip(cause_in_memory(cx, queue, lease.slot));
        }
        cx.answer(reply, AdminReply::Explained(Ok(explanation)));
        None
    }

    pub(super) fn find_slice(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        search: &mut Search,
    ) -> Option<AdminReply> {
        let dead_letters = self.store.dead_letters_of(index);
        let searched = match (search.scope, dead_letters) {
            (SearchScope::DeadLetters, Some(dead_letters)) => dead_letters,
            (SearchScope::Messages | SearchScope::DeadLetters, _) => index,
        };
        if self.store.queue(searched).paged() == 0
            && matches!(
                search.stage,
                Stage::Pages {
                    written_after: 0,
                    ..
                }
            )
        {
            search.stage = self.in_memory();
        }
        let found = match search.stage {
            Stage::Pages { .. } => self.find_in_pages(cx, searched, search),
            Stage::Memory { .. } => self.find_in_memory(cx, searched, search),
        };
        let location = match (found, search.scope) {
            (SearchResult::More, _) => return None,
            (SearchResult::Location(location), SearchScope::Messages) => location,
            (SearchResult::Location(_), SearchScope::DeadLetters) => MessageStatus::DeadLettered {
                queue: self.store.queue(searched).identity().name.to_string(),
            },
            (SearchResult::Not, SearchScope::Messages) if dead_letters.is_some() => {
                (search.scope, search.stage) = (SearchScope::DeadLetters, Stage::START);
                return None;
            }
            (SearchResult::Not, SearchScope::Messages | SearchScope::DeadLetters) => {
                MessageStatus::Unknown
            }
        };
        let mut explanation = self.inspector().explanation(cx, index, Some(location));
        let details = &mut explanation.details;
        details.dead_letter = search.cause.take().map(|cause| (search.id, cause));
        details.groups.extend(search.group.take().map(|it| *it));
        Some(AdminReply::Explained(Ok(explanation)))
    }

    /// The stage that follows the first page scan.
    const fn in_memory(&self) -> Stage {
        Stage::Memory {
            next: 0,
            pages_before: self.store.storage.last_page_id,
        }
    }

    fn find_in_memory(
        &self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        search: &mut Search,
    ) -> SearchResult {
        let Stage::Memory { next, pages_before } = &mut search.stage else {
            return SearchResult::Not;
        };
        let queue = self.store.queue(index);
        let mut slots = queue.entries.live_slots(*next, SLICE_SLOTS);
        if let Some(slot) = slots.find(|slot| queue.entries.at(*slot).id == search.id) {
            let entry = queue.entries.at(slot);
            search.cause = cause_in_memory(cx, queue, slot);
            search.group = (entry.location == Location::Behind)
                .then(|| {
                    self.inspector()
                        .held_group(cx, index, entry.group)
                        .map(Box::new)
                })
                .flatten();
            return SearchResult::Location(self.inspector().status_of(cx, index, slot));
        }
        *next = next.saturating_add(SLICE_SLOTS);
        if *next >= queue.entries.slots() {
            if *pages_before == self.store.storage.last_page_id {
                return SearchResult::Not;
            }
            search.stage = Stage::Pages {
                next: PageCursor { lane: 0, from: 0 },
                written_after: *pages_before,
            };
        }
        SearchResult::More
    }

    fn find_in_pages(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        search: &mut Search,
    ) -> SearchResult {
        let Stage::Pages {
            mut next,
            written_after,
        } = search.stage
        else {
            return SearchResult::Not;
        };
        let queue = self.store.state.queues.at(index);
        let mut budget = SLICE_SLOTS;
        for _ in 0..READS_MAX {
            let Some(page) = queue.next_page(&mut next, &mut budget, |it| it.id > written_after)
            else {
                if budget == 0 {
                    break;
                }
                if written_after > 0 {
                    return SearchResult::Not;
                }
                search.stage = self.in_memory();
                return SearchResult::More;
            };
            let (storage, journal) = (&mut self.store.storage, &mut *cx.journal);
            let messages = PageReader { storage, journal }.read(queue, next.lane, page);
            let messages = messages.unwrap_or_default();
            if let Some(it) = messages.iter().find(|it| it.message.id == search.id) {
                search.cause = cause_in_page(cx, queue, &it.message);
                let group = it.group.and_then(|key| queue.groups.find(key));
                search.group = group
                    .and_then(|it| self.inspector().held_group(cx, index, it))
                    .map(Box::new);
                return SearchResult::Location(
                    self.inspector().paged_status(cx, index, it, &messages),
                );
            }
        }
        search.stage = Stage::Pages {
            next,
            written_after,
        };
        SearchResult::More
    }

    fn inspector(&self) -> Inspector<'_> {
        Inspector::new(
            self.store,
            self.consumers,
            self.throttles,
            self.inbound,
            self.routes,
            self.deleted_queues,
        )
    }
}
