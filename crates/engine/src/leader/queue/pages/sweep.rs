//! Chooses the messages of a queue's next mixed page.
//!
//! A cursor sweeps over the delayed messages by due time, and starts again at the end. The pages of
//! one sweep thus form a sorted run, and the queue needs about one page of each run at a time.
//!
//! [`Rounds`] chooses ready and ordered messages. If memory is too short for a few messages of each
//! list, the cursor sweeps over those too, by list and position, which needs the fewest bookmarks.

use tanda_model::{EngineConfig, Millis};

use super::bookmarks::{Bookmarks, ListPosition};
use super::residency::Residency;
use super::rounds::{Plan, Rounds};
use crate::leader::queue::Queue;
use crate::leader::queue::lanes::returned::{is_pageable, lane_of};
use crate::state::queue::entries::{Flags, Slot};
use crate::storage::page::PageKind;

/// Messages examined in one attempt, per message of a page.
const VISITS: usize = 16;
/// A list's share of a page is sparse below this fraction of it.
const SPARSE_PART: u32 = 16;
/// This many sparse pages of a list are merged, so that bookmarks do not grow with the messages.
const MERGED_PAGES: usize = 8;
/// Merging may rewrite this many messages for each new one.
const MERGED_PER_MESSAGE: u64 = 4;

/// A message's place in a sweep.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, derive_more::Constructor)]
struct Key {
    due_or_list: u64,
    position: u64,
}

/// Where the sweeps of a queue continue.
#[derive(Debug, Default)]
pub(super) struct Cursors {
    ready: Key,
    delayed: Key,
    behind: Key,
    /// The position up to which new messages have paid for merges.
    merged_until: u64,
    ready_plan: Plan,
    behind_plan: Plan,
}

impl Cursors {
    pub(in crate::leader::queue) fn memory_bytes(&self) -> usize {
        self.ready_plan.memory_bytes() + self.behind_plan.memory_bytes()
    }

    fn plan(&mut self, kind: PageKind) -> &mut Plan {
        match kind == PageKind::Behind {
            true => &mut self.behind_plan,
            false => &mut self.ready_plan,
        }
    }
}

/// What to do next for a queue that has too many messages in memory.
#[derive(Debug)]
pub(crate) enum Choice {
    Write(PageKind, Vec<Slot>),
    /// Load these pages, so that their messages are written together.
    Merge(Vec<u64>),
    /// The choice needs another step.
    Continue,
}

pub(crate) struct Sweep<'a> {
    pub(crate) queue: &'a mut Queue,
    pub(crate) config: &'a EngineConfig,
    pub(crate) now: Millis,
}

impl Sweep<'_> {
    /// `None` if too few messages can be paged now.
    pub(crate) fn choose(&mut self) -> Option<Choice> {
        let (config, now) = (self.config, self.now);
        let residency = Residency {
            queue: self.queue,
            config,
        };
        let by_kind = residency.pageable_by_kind().into_iter();
        if self.queue.is_hot && !residency.is_over() {
            let (pageable, kind) = by_kind.max_by_key(|(messages, _)| *messages)?;
            return self.sweep(kind, pageable);
        }
        let kind = residency.largest_surplus();
        if kind == PageKind::Delayed {
            return self.sweep(kind, self.queue.delayed.pageable());
        }
        let mut plan = core::mem::take(self.queue.paged.cursors.plan(kind));
        let queue = &*self.queue;
        let choice = Rounds {
            queue,
            config,
            now,
            kind,
        }
        .choose(&mut plan);
        *self.queue.paged.cursors.plan(kind) = plan;
        choice
    }

    fn sweep(&mut self, kind: PageKind, pageable: u64) -> Option<Choice> {
        let least = self.config.page_messages_min();
        let most = self.config.page_messages.max(1);
        let from = *self.cursor(kind);
        let mut found = self.collect(kind, from);
        let is_short =
            (found.messages.len() as u64) < (pageable / 2).clamp(least.into(), most.into());
        if is_short && found.next.is_none() && from != Key::default() {
            found = self.collect(kind, Key::default());
        }
        if found.messages.len() < least as usize {
            *self.cursor(kind) = found.next.unwrap_or_default();
            return None;
        }
        *self.cursor(kind) = found.messages.first()?.0;
        if let Some(pages) = self.pages_to_merge(kind, &found.messages) {
            self.cursor(kind).position = 0;
            return Some(Choice::Merge(pages));
        }
        let slots = found.messages.into_iter().map(|(_, slot)| slot);
        Some(Choice::Write(kind, slots.collect()))
    }

    fn cursor(&mut self, kind: PageKind) -> &mut Key {
        let cursors = &mut self.queue.paged.cursors;
        match kind {
            PageKind::Lane | PageKind::Ready => &mut cursors.ready,
            PageKind::Delayed => &mut cursors.delayed,
            PageKind::Behind => &mut cursors.behind,
        }
    }

    fn collect(&self, kind: PageKind, from: Key) -> Found {
        let queue = &*self.queue;
        let list = u32::try_from(from.due_or_list).unwrap_or(u32::MAX);
        let start = ListPosition {
            list,
            position: from.position,
        };
        match kind {
            PageKind::Lane | PageKind::Ready => {
                let lists = queue.lanes.returned.lists_to_page(list);
                let messages = lists.flat_map(|list| {
                    let from = start.max(ListPosition { list, position: 0 });
                    let set = queue.lanes.at(lane_of(list)).returned.iter();
                    let later = set.flat_map(move |set| set.later_from(from));
                    later.map(move |(position, slot)| (Key::new(list.into(), position), slot))
                });
                self.take(kind, messages)
            }
            PageKind::Delayed => {
                let before = (Millis(from.due_or_list), from.position.saturating_sub(1));
                let messages = queue.delayed.after(Some(before.max((self.now, u64::MAX))));
                let messages =
                    messages.map(|((due, position), slot)| (Key::new(due.0, position), slot));
                self.take(kind, messages)
            }
            PageKind::Behind => {
                let messages = queue.groups.tails.from(start);
                let messages =
                    messages.map(|(at, slot)| (Key::new(at.list.into(), at.position), slot));
                self.take(kind, messages)
            }
        }
    }

    fn take(&self, kind: PageKind, messages: impl Iterator<Item = (Key, Slot)>) -> Found {
        let (queue, most) = (&*self.queue, self.config.page_messages.max(1) as usize);
        let mut found = Found::default();
        for (visits, (key, slot)) in messages.enumerate() {
            if found.messages.len() == most || visits == VISITS * most {
                found.next = Some(key);
                break;
            }
            // The state does not know the due time of a short internal delay.
            let is_logged =
                kind != PageKind::Delayed || queue.due(slot) == Some(Millis(key.due_or_list));
            if is_logged && may_page(queue, self.now, kind, slot) {
                found.messages.push((key, slot));
            }
        }
        found
    }

    /// The sparse pages of the first list among `messages` that has many of them.
    fn pages_to_merge(&mut self, kind: PageKind, messages: &[(Key, Slot)]) -> Option<Vec<u64>> {
        let bookmarks: &Bookmarks = match kind {
            PageKind::Lane | PageKind::Delayed => return None,
            PageKind::Ready => &self.queue.lanes.returned.bookmarks,
            PageKind::Behind => &self.queue.groups.tails.bookmarks,
        };
        let cost = MERGED_PAGES as u64 * u64::from(self.config.page_messages) / MERGED_PER_MESSAGE;
        let merged_until = self
            .queue
            .paged
            .cursors
            .merged_until
            .saturating_add(cost.max(1));
        if merged_until > self.queue.next_position() {
            return None;
        }
        // Merging full pages would only write them again.
        let full = self.config.page_messages;
        let sparse = (full / SPARSE_PART).max(2).min(full);
        let lists = messages.chunk_by(|(a, _), (b, _)| a.due_or_list == b.due_or_list);
        let firsts = lists.filter_map(<[_]>::first);
        let mut lists = firsts.filter_map(|(key, _)| u32::try_from(key.due_or_list).ok());
        let list = lists.find(|list| {
            bookmarks
                .sparse_pages(*list, sparse)
                .nth(MERGED_PAGES - 1)
                .is_some()
        })?;
        let pages = bookmarks
            .sparse_pages(list, sparse)
            .take(MERGED_PAGES)
            .collect();
        self.queue.paged.cursors.merged_until = merged_until;
        Some(pages)
    }
}

/// Whether a mixed page of this kind can hold a waiting message.
pub(super) fn may_page(queue: &Queue, now: Millis, kind: PageKind, slot: Slot) -> bool {
    let entry = queue.entries.at(slot);
    let key = queue.keys.at(entry.lane);
    let fits_kind = match kind {
        PageKind::Lane | PageKind::Ready => {
            is_pageable(entry) && !queue.throttled.is_woken(entry.lane, slot)
        }
        PageKind::Delayed => is_pageable(entry),
        PageKind::Behind => !entry.flags.has(Flags::TRANSIENT),
    };
    // A page names a lane by its key, which leaves out the size class.
    fits_kind
        && key.size_class == 0
        && key.name.len() <= KEY_BYTES_MAX
        && queue
            .expiry
            .expires_at(queue, slot)
            .is_none_or(|at| at > now)
}

/// Messages with longer fairness keys stay in memory, since few of them would fit into a page.
pub(in crate::leader::queue) const KEY_BYTES_MAX: usize = 1024;

#[derive(Default)]
struct Found {
    messages: Vec<(Key, Slot)>,
    /// The first message that was not examined.
    next: Option<Key>,
}
