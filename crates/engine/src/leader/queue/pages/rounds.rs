//! Fills mixed pages with messages that fair delivery needs at about the same time.
//!
//! Each round of turns takes a message from every lane or ordering group. A page with a long part
//! of one list would therefore stay in memory for many rounds, as would one of every other list.
//! The lists are instead cut into short chunks, and chunks of the same round share a page.

use core::cmp::Reverse;
use std::collections::BinaryHeap;

use tanda_model::{EngineConfig, Millis};

use super::bookmarks::{Bookmarks, ListPosition};
use super::residency::Residency;
use super::sweep::{Choice, may_page};
use crate::leader::queue::Queue;
use crate::leader::queue::lanes::returned::lane_of;
use crate::page_bytes;
use crate::state::queue::entries::Slot;
use crate::storage::page::{HEAD, PageKind};

/// Messages examined in one step, per message of a page.
const VISITS: usize = 8;

/// The chunks of one sorted run.
#[derive(Debug, Default)]
pub(super) struct Plan {
    /// The chunk that is needed last is written first.
    chunks: BinaryHeap<Chunk>,
    chunk_messages: usize,
    /// Set while the lists are being cut.
    cursor: Option<Cursor>,
    /// The eligible messages when the plan began, until it yields a page. A plan that yields none
    /// is repeated only when their number has changed much.
    unused_at: Option<u64>,
}

impl Plan {
    pub(super) fn memory_bytes(&self) -> usize {
        self.chunks.capacity() * size_of::<Chunk>()
    }
}

/// A hint: the messages may have left by the time that the chunk is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Chunk {
    priority: Reverse<u8>,
    round: u32,
    first: ListPosition,
}

#[derive(Clone, Copy, Debug, Default)]
struct Cursor {
    next: ListPosition,
    /// The messages of the list that have been passed, with those in pages before `counted_until`.
    depth: u64,
    counted_until: u64,
    /// The incomplete chunk, and its messages.
    open: Option<(Chunk, usize)>,
}

pub(super) struct Rounds<'a> {
    pub(super) queue: &'a Queue,
    pub(super) config: &'a EngineConfig,
    pub(super) now: Millis,
    /// `Ready` or `Behind`.
    pub(super) kind: PageKind,
}

impl Rounds<'_> {
    /// `None` if too few messages can be paged now.
    pub(super) fn choose(&self, plan: &mut Plan) -> Option<Choice> {
        if plan.cursor.is_none() && plan.chunks.is_empty() {
            let (queue, config) = (self.queue, self.config);
            let residency = Residency { queue, config };
            let pageable = residency.pageable();
            if plan
                .unused_at
                .is_some_and(|then| then.abs_diff(pageable) <= then / 8)
            {
                return None;
            }
            *plan = Plan {
                chunks: BinaryHeap::new(),
                chunk_messages: usize::try_from(residency.chunk(self.kind)).ok()?,
                cursor: Some(Cursor::default()),
                unused_at: Some(pageable),
            };
        }
        if let Some(cursor) = plan.cursor {
            plan.cursor = self.cut(plan, cursor);
            return Some(Choice::Continue);
        }
        let slots = self.fill_page(plan);
        if slots.is_empty()
            || plan.chunks.is_empty() && slots.len() < self.config.page_messages_min() as usize
        {
            return Some(Choice::Continue);
        }
        plan.unused_at = None;
        Some(Choice::Write(self.kind, slots))
    }

    /// Cuts the next messages into chunks. `None` after the last list.
    fn cut(&self, plan: &mut Plan, mut cursor: Cursor) -> Option<Cursor> {
        let mut visits = VISITS * self.config.page_messages.max(1) as usize;
        loop {
            let list = self.next_list(cursor.next.list)?;
            if list != cursor.next.list {
                cursor = Cursor::at_start_of(list);
            }
            for (position, slot) in self.messages(cursor.next) {
                cursor.next.position = position;
                if visits == 0 {
                    return Some(cursor);
                }
                visits -= 1;
                self.visit(plan, &mut cursor, slot);
            }
            cursor = Cursor::at_start_of(list.checked_add(1)?);
        }
    }

    fn visit(&self, plan: &mut Plan, cursor: &mut Cursor, slot: Slot) {
        let ListPosition { list, position } = cursor.next;
        if cursor.open.is_none() && position > cursor.counted_until {
            let (paged, next) = self
                .bookmarks()
                .count_from(list, cursor.counted_until, position);
            (cursor.depth, cursor.counted_until) = (cursor.depth + paged, next);
        }
        cursor.depth += 1;
        if cursor.depth <= plan.chunk_messages as u64 || !self.may_page(slot) {
            return;
        }
        let (chunk, count) = cursor
            .open
            .take()
            .unwrap_or_else(|| (self.chunk_at(cursor), 0));
        if count + 1 < plan.chunk_messages {
            cursor.open = Some((chunk, count + 1));
        } else {
            plan.chunks.push(chunk);
        }
    }

    fn chunk_at(&self, cursor: &Cursor) -> Chunk {
        let (first, queue) = (cursor.next, self.queue);
        let (priority, round) = if self.kind == PageKind::Behind {
            (0, cursor.depth + u64::from(queue.groups.linked(first.list)))
        } else {
            let lane = queue.lanes.at(lane_of(first.list));
            let returned = lane.returned.as_ref().map_or(0, |set| set.len());
            let in_fifo = u64::from(lane.ready).saturating_sub(returned as u64);
            let weight = queue.weight_of(lane_of(first.list)).max(1);
            (lane.priority, (cursor.depth + in_fifo) / u64::from(weight))
        };
        Chunk {
            priority: Reverse(priority),
            round: u32::try_from(round).unwrap_or(u32::MAX),
            first,
        }
    }

    fn fill_page(&self, plan: &mut Plan) -> Vec<Slot> {
        let most = self.config.page_messages.max(1) as usize;
        let mut room = page_bytes(self.config.page_messages) - HEAD;
        let (mut messages, mut sample) = (Vec::new(), Vec::new());
        for _ in 0..most {
            let has_room = messages.len() + plan.chunk_messages <= most;
            let Some(&Chunk { first, .. }) = plan.chunks.peek().filter(|_| has_room) else {
                break;
            };
            let before = messages.len();
            if !self.is_needed_soon(first, plan.chunk_messages) {
                let examined = self.messages(first).take(VISITS * plan.chunk_messages);
                let chunk = examined
                    .filter(|(_, slot)| self.may_page(*slot))
                    .take(plan.chunk_messages);
                messages.extend(
                    chunk.map(|(position, slot)| (ListPosition { position, ..first }, slot)),
                );
            }
            if let Some((_, slot)) = messages.get(before) {
                // The messages of a list have about the same size in a page.
                sample.clear();
                self.queue.image(*slot).encode(&mut sample);
                let bytes = sample.len() * (messages.len() - before);
                if bytes > room && before > 0 {
                    messages.truncate(before);
                    break;
                }
                room = room.saturating_sub(bytes);
            }
            plan.chunks.pop();
        }
        // A chunk that has lost messages reaches into the next one.
        messages.sort_by_key(|(at, _)| *at);
        messages.dedup();
        messages.into_iter().map(|(_, slot)| slot).collect()
    }

    /// Whether deliveries have brought a chunk to the front of its list.
    fn is_needed_soon(&self, first: ListPosition, chunk_messages: usize) -> bool {
        let is_earlier = |position| position < first.position;
        let mut front = self.messages(ListPosition {
            position: 0,
            ..first
        });
        !self
            .bookmarks()
            .first(first.list)
            .is_some_and(|(position, _)| is_earlier(position))
            && !front
                .nth(chunk_messages - 1)
                .is_some_and(|(position, _)| is_earlier(position))
    }

    fn next_list(&self, list: u32) -> Option<u32> {
        if self.kind == PageKind::Behind {
            let mut messages = self
                .queue
                .groups
                .tails
                .from(ListPosition { list, position: 0 });
            return messages.next().map(|(at, _)| at.list);
        }
        self.queue.lanes.returned.lists_to_page(list).next()
    }

    /// The messages in memory of one list, with their positions.
    fn messages(&self, from: ListPosition) -> impl Iterator<Item = (u64, Slot)> {
        let is_group = self.kind == PageKind::Behind;
        let tail = is_group
            .then(|| self.queue.groups.tails.from(from))
            .into_iter()
            .flatten();
        let tail =
            tail.map_while(move |(at, slot)| (at.list == from.list).then_some((at.position, slot)));
        let lane = self
            .queue
            .lanes
            .lane(lane_of(from.list))
            .filter(|_| !is_group);
        let set = lane.and_then(|lane| lane.returned.as_deref());
        tail.chain(set.into_iter().flat_map(move |set| set.all_from(from)))
    }

    fn bookmarks(&self) -> &Bookmarks {
        match self.kind == PageKind::Behind {
            true => &self.queue.groups.tails.bookmarks,
            false => &self.queue.lanes.returned.bookmarks,
        }
    }

    fn may_page(&self, slot: Slot) -> bool {
        may_page(self.queue, self.now, self.kind, slot)
    }
}

impl Cursor {
    fn at_start_of(list: u32) -> Self {
        let next = ListPosition { list, position: 0 };
        Self {
            next,
            ..Self::default()
        }
    }
}
