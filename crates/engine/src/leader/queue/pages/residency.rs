//! How many waiting messages a queue keeps in memory (ADR 12).

use tanda_model::EngineConfig;

use crate::leader::queue::Queue;
use crate::storage::page::PageKind;

/// The memory of a message in a list, with its entry.
const MESSAGE_BYTES: u64 = 128;

#[derive(Clone, Copy)]
pub(crate) struct Residency<'a> {
    pub(crate) queue: &'a Queue,
    pub(crate) config: &'a EngineConfig,
}

impl Residency<'_> {
    /// The messages in memory that may move to mixed pages, by kind.
    pub(super) fn pageable_by_kind(self) -> [(u64, PageKind); 3] {
        let queue = self.queue;
        // A redrive takes the delayed messages of a dead-letter queue from memory.
        let delayed = queue.delayed.pageable() * u64::from(!queue.is_dead_letter());
        [
            (queue.lanes.returned.pageable(), PageKind::Ready),
            (delayed, PageKind::Delayed),
            (queue.groups.tails.pageable(), PageKind::Behind),
        ]
    }

    /// The messages in memory that may move to mixed pages. Consumers keep the page they are in.
    #[inline]
    pub(super) fn pageable(self) -> u64 {
        let queue = self.queue;
        let all: u64 = self.pageable_by_kind().iter().map(|(count, _)| count).sum();
        let all = all + queue.throttled.lists.surplus();
        if all == 0 || queue.consumers.live().is_empty() {
            return all;
        }
        all.saturating_sub(queue.paged.last_loaded.into())
    }

    /// Whether new messages must be eligible for mixed pages, with `waiting` others in memory.
    #[inline]
    pub(crate) fn is_long(self, waiting: usize) -> bool {
        let Self { queue, config } = self;
        // Lane pages cost less, and suffice for a queue with few lanes.
        let in_fifos_max = || queue.keys.len() as u64 * u64::from(queue.lanes.lane_hot);
        waiting as u64 > config.queue_hot && in_fifos_max() / 2 > config.queue_hot
    }

    /// The messages that count against [`EngineConfig::pageable_hot`].
    #[inline]
    pub(crate) fn counted(self) -> u64 {
        match self.pageable() {
            0 => 0,
            all if self.queue.is_hot => all,
            all => all.min(self.total_surplus()),
        }
    }

    /// Whether the queue must write pages although memory is not short.
    pub(crate) fn is_over(self) -> bool {
        // A drain holds one page of each sorted run, and a run is as long as this allowance.
        let runs = self.queue.mixed.messages() * u64::from(self.config.page_messages);
        let surplus = self.total_surplus();
        surplus > self.config.queue_hot && surplus > 2 * runs.isqrt()
    }

    /// The kind of page for which most messages can be spared.
    pub(super) fn largest_surplus(self) -> PageKind {
        let largest = self.surplus().max_by_key(|(messages, _)| *messages);
        largest.map_or(PageKind::Ready, |(_, kind)| kind)
    }

    /// Whether the wait lists of throttles have a large part of the messages to page.
    pub(in crate::leader::queue) fn prefers_wait_lists(self) -> bool {
        match self.queue.is_hot && !self.is_over() {
            true => self.queue.throttled.lists.surplus() * 4 >= self.pageable(),
            false => self.throttled_surplus() * 4 >= self.total_surplus(),
        }
    }

    fn total_surplus(self) -> u64 {
        self.surplus().map(|(messages, _)| messages).sum::<u64>() + self.throttled_surplus()
    }

    /// Short wait lists would need a bookmark for every few messages.
    fn throttled_surplus(self) -> u64 {
        let lists = &self.queue.throttled.lists;
        lists
            .surplus()
            .saturating_sub(lists.len() as u64 * u64::from(self.config.page_messages / 32))
    }

    /// Each list keeps its next chunk, and the incomplete one at its end.
    fn surplus(self) -> impl Iterator<Item = (u64, PageKind)> {
        self.pageable_by_kind()
            .into_iter()
            .map(move |(messages, kind)| {
                let lists = match kind {
                    _ if messages == 0 => return (0, kind),
                    PageKind::Delayed => return (messages, kind),
                    PageKind::Lane | PageKind::Ready => self.queue.lanes.returned.pageable_lists(),
                    PageKind::Behind => self.queue.groups.held(),
                };
                (messages.saturating_sub(2 * lists * self.chunk(kind)), kind)
            })
    }

    /// The consecutive messages of a list that go to one page.
    pub(super) fn chunk(self, kind: PageKind) -> u64 {
        let Self { queue, config } = self;
        let lists = match kind == PageKind::Behind {
            true => queue.groups.held(),
            false => queue.lanes.active(),
        }
        .max(1);
        let page = u64::from(config.page_messages);
        // At this size, the bookmarks of the paged chunks need as much memory as the other chunks.
        let balanced = (queue.mixed.messages() / lists).isqrt() / 2;
        let budget = config
            .pageable_hot
            .max(config.hot_bytes as u64 / 4 / MESSAGE_BYTES);
        let affordable = (budget / 3 / lists).clamp(page / 128, page / 64);
        balanced.max(affordable).min(page / 4).max(1)
    }
}
