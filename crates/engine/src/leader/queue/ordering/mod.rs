//! Ordering groups: only the head of each group can be delivered.

pub(crate) mod debounce;
mod tails;

use ahash::RandomState;
use tanda_base::collections::{IncrementalMap, Slab};

use self::debounce::Bursts;
use self::tails::Tails;
use crate::state::queue::entries::{Entries, NIL, Slot};

/// A group: its head is ready, delayed or leased. The others wait behind it in position order,
/// first in a linked list and then in its [tail](self::tails).
#[derive(Debug)]
struct Group {
    /// As bytes: a `u128` would enlarge the struct by its alignment.
    key: [u8; 16],
    /// `NIL` while the next message is in a page.
    head: Slot,
    first: Slot,
    last: Slot,
    linked: u32,
    /// Messages in the list, the tail and pages.
    waiting: u32,
}

impl Group {
    const EMPTY: Self = Self {
        key: [0; 16],
        head: NIL,
        first: NIL,
        last: NIL,
        linked: 0,
        waiting: 0,
    };
}

/// Progress of a purge.
#[derive(Debug, Default)]
pub(crate) struct PurgeCursor {
    group: u32,
    /// Remaining visit budget.
    pub(crate) visits: u32,
}

/// All groups of a queue that have messages.
#[derive(Debug)]
pub(crate) struct OrderingGroups {
    groups: Slab<Group>,
    by_key: IncrementalMap<u128, u32>,
    waiting: u64,
    /// Groups with messages behind their head.
    held: u64,
    pub(super) tails: Tails,
    pub(crate) bursts: Bursts,
    /// Groups that had no head because their next message was in a page.
    headless: Vec<u32>,
}

impl OrderingGroups {
    pub(crate) fn new(hasher: RandomState) -> Self {
        Self {
            groups: Slab::new(),
            by_key: IncrementalMap::new(hasher),
            waiting: 0,
            held: 0,
            tails: Tails::default(),
            bursts: Bursts::default(),
            headless: Vec::new(),
        }
    }

    /// Messages behind a head.
    pub(crate) const fn waiting(&self) -> u64 {
        self.waiting
    }

    /// Groups with messages behind their head.
    pub(crate) const fn held(&self) -> u64 {
        self.held
    }

    /// A group that has ended reads as an empty one.
    fn at(&self, group: u32) -> &Group {
        self.groups.get(group).unwrap_or(&Group::EMPTY)
    }

    fn at_mut(&mut self, group: u32) -> &mut Group {
        self.groups.at_mut(group)
    }

    /// `None` while the group's next message is in a page.
    pub(crate) fn head(&self, group: u32) -> Option<Slot> {
        Some(self.at(group).head).filter(|head| *head != NIL)
    }

    pub(crate) fn find(&self, key: u128) -> Option<u32> {
        self.by_key.get(&key).copied()
    }

    /// The last message of a group that is in memory.
    fn last(&self, group: u32) -> Option<Slot> {
        let members = self.at(group);
        let in_tail = self.tails.of(group).next_back().map(|(_, slot)| slot);
        let linked = (members.first != NIL).then_some(members.last);
        in_tail.or(linked).or_else(|| self.head(group))
    }

    /// The first `count` messages of a group that are in memory, and its last one.
    fn members(&self, entries: &Entries, group: u32, count: usize) -> impl Iterator<Item = Slot> {
        let last = self.last(group);
        let linked = links(entries, self.at(group).first);
        let tail = self.tails.of(group).map(|(_, slot)| slot);
        let all = self.head(group).into_iter().chain(linked).chain(tail);
        all.take(count)
            .filter(move |it| Some(*it) != last)
            .chain(last)
    }

    /// Messages behind the head of one group.
    pub(crate) fn behind(&self, group: u32) -> u64 {
        self.at(group).waiting.into()
    }

    /// Messages between the head and the tail of one group.
    pub(super) fn linked(&self, group: u32) -> u32 {
        self.at(group).linked
    }

    /// `count` groups with waiting messages, among the first `visits`: those whose head has
    /// failed, which busy groups must not hide, and then the fullest.
    pub(crate) fn most_held(&self, entries: &Entries, visits: u32, count: usize) -> Vec<u32> {
        let visited = 0..visits.min(self.groups.end());
        let mut held: Vec<u32> = visited
            .filter(|it| self.behind(*it) > 0 && self.head(*it).is_some())
            .collect();
        held.sort_by_cached_key(|group| {
            let head = self.head(*group).map(|it| entries.at(it));
            let has_failed = head.is_some_and(|it| it.failures > 0 || it.deliveries > 1);
            core::cmp::Reverse((has_failed, self.behind(*group)))
        });
        held.truncate(count);
        held
    }

    /// Whether `slot` is the head of `group`, which may no longer exist.
    pub(super) fn is_head(&self, group: u32, slot: Slot) -> bool {
        let group = self.groups.get(group);
        group.is_some_and(|group| group.head == slot)
    }

    /// Appends a message to its group. Returns true if it is the head. The message goes to the
    /// tail if `linked_max` are linked.
    pub(crate) fn join(
        &mut self,
        entries: &mut Entries,
        slot: Slot,
        key: u128,
        linked_max: u32,
    ) -> bool {
        let group = self.find(key).unwrap_or_else(|| self.add(key));
        entries.set_group(slot, group);
        entries.set_next(slot, NIL);
        // After a restart, the messages in memory join a group that has its pages already.
        let position = entries.at(slot).position;
        let is_first = |(first, _)| position < first;
        let members = self.at(group);
        if members.head == NIL
            && (members.waiting == 0 || self.tails.bookmarks.first(group).is_some_and(is_first))
        {
            self.at_mut(group).head = slot;
            return true;
        }
        let members = self.at_mut(group);
        if members.linked == members.waiting && members.linked < linked_max {
            match members.first {
                NIL => members.first = slot,
                _ => entries.set_next(members.last, slot),
            }
            (members.last, members.linked) = (slot, members.linked + 1);
        } else {
            self.tails.insert(slot, entries.at(slot));
        }
        self.count_added(group, 1);
        false
    }

    /// At the start: counts messages in a page, and returns their group.
    pub(super) fn join_paged(&mut self, key: u128, count: u32) -> u32 {
        let group = self.find(key).unwrap_or_else(|| {
            let group = self.add(key);
            self.headless.push(group);
            group
        });
        self.count_added(group, count);
        group
    }

    fn count_added(&mut self, group: u32, count: u32) {
        self.held += u64::from(self.at(group).waiting == 0);
        self.at_mut(group).waiting += count;
        self.waiting += u64::from(count);
    }

    fn count_removed(&mut self, group: u32) {
        self.at_mut(group).waiting -= 1;
        self.held -= u64::from(self.at(group).waiting == 0);
        self.waiting -= 1;
    }

    fn add(&mut self, key: u128) -> u32 {
        let fresh = Group {
            key: key.to_ne_bytes(),
            ..Group::EMPTY
        };
        let group = self.groups.insert(fresh);
        self.by_key.insert(key, group);
        group
    }

    /// Replaces the head by the next message, and returns that unless it is in a page.
    pub(crate) fn advance(&mut self, entries: &mut Entries, group: u32) -> Option<Slot> {
        let members = self.at(group);
        let next = match members.first {
            NIL if members.waiting == 0 => None,
            NIL => self.tails.next(group),
            first => Some(first),
        };
        self.at_mut(group).head = next.unwrap_or(NIL);
        if let Some(next) = next {
            self.take_waiting(entries, group, next, 0);
        } else if self.at(group).waiting > 0 {
            self.headless.push(group);
        } else {
            self.by_key.remove(&u128::from_ne_bytes(self.at(group).key));
            self.groups.remove(group);
            self.bursts.on_group_ended(group);
        }
        next
    }

    pub(crate) const fn wants_page(&self) -> bool {
        !self.headless.is_empty()
    }

    /// The page with the next message of each group that has asked for one; `None` if the group
    /// no longer needs it.
    pub(crate) fn wanted_pages(&self) -> impl ExactSizeIterator<Item = Option<u64>> {
        self.headless.iter().rev().map(|group| {
            let members = self.groups.get(*group);
            members.filter(|it| it.head == NIL && it.waiting > 0)?;
            self.tails.bookmarks.first(*group).map(|(_, page)| page)
        })
    }

    /// Removes the first of [`Self::wanted_pages`], and returns how many there were. Each group
    /// asks once.
    pub(crate) fn pop_wanted_page(&mut self) -> usize {
        let listed = self.headless.len();
        self.headless.pop();
        if self.headless.is_empty() {
            self.headless.shrink_to(64);
        }
        listed
    }

    /// Removes a message that is behind its group's head. Returns false if it is linked and more
    /// than `most` precede it.
    pub(super) fn take_waiting(
        &mut self,
        entries: &mut Entries,
        group: u32,
        slot: Slot,
        most: usize,
    ) -> bool {
        let first = self.at(group).first;
        if first == slot {
            self.unlink(entries, group, NIL, slot);
        } else if !self.tails.remove(entries.at(slot)) {
            let Some(before) = links(entries, first)
                .take(most + 1)
                .find(|it| entries.at(*it).next == slot)
            else {
                return false;
            };
            self.unlink(entries, group, before, slot);
        }
        self.count_removed(group);
        true
    }

    fn unlink(&mut self, entries: &mut Entries, group: u32, before: Slot, slot: Slot) {
        let (members, next) = (self.at_mut(group), entries.at(slot).next);
        match before {
            NIL => members.first = next,
            _ => entries.set_next(before, next),
        }
        if members.last == slot {
            members.last = before;
        }
        members.linked -= 1;
        entries.set_next(slot, NIL);
    }

    /// Removes the next waiting message in memory with a position below `limit`, visiting each
    /// group once within the cursor's budget.
    pub(crate) fn purge_next(
        &mut self,
        entries: &mut Entries,
        cursor: &mut PurgeCursor,
        limit: u64,
    ) -> Option<Slot> {
        while cursor.visits > 0 && cursor.group < self.groups.end() {
            cursor.visits -= 1;
            let first = match self.at(cursor.group).first {
                NIL => self.tails.of(cursor.group).next().map(|(_, slot)| slot),
                first => Some(first),
            };
            if let Some(first) = first.filter(|it| entries.at(*it).position < limit) {
                self.take_waiting(entries, cursor.group, first, 0);
                return Some(first);
            }
            cursor.group += 1;
        }
        None
    }

    /// Live groups from `from` on.
    pub(super) fn live_from(&self, from: u32) -> impl Iterator<Item = u32> {
        (from..self.groups.end()).filter(|it| self.groups.get(*it).is_some())
    }

    /// Approximate memory usage.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.groups.memory_bytes()
            + self.by_key.memory_bytes()
            + self.tails.memory_bytes()
            + self.bursts.memory_bytes()
    }

    pub(crate) fn assert_invariants(&self, entries: &Entries) {
        let mut waiting = 0;
        for group in self.live_from(0) {
            let members = self.at(group);
            let tail = self.tails.of(group).map(|(_, slot)| slot);
            let behind: Vec<_> = links(entries, members.first).chain(tail).collect();
            let all: Vec<_> = self.head(group).into_iter().chain(behind.clone()).collect();
            let is_member = |slot: &Slot| entries.at(*slot).group == group;
            assert!(all.iter().all(is_member), "messages of group {group}");
            let is_sorted = all.is_sorted_by_key(|slot| entries.at(*slot).position);
            assert!(is_sorted, "group {group} is out of order");
            let linked = links(entries, members.first).count();
            assert_eq!(
                linked, members.linked as usize,
                "linked messages of group {group}"
            );
            let first_paged = self.tails.bookmarks.first(group);
            let first_paged = first_paged.map_or(u64::MAX, |(position, _)| position);
            let unpaged = self
                .head(group)
                .into_iter()
                .chain(links(entries, members.first));
            let last = unpaged.last().map_or(0, |slot| entries.at(slot).position);
            assert!(last < first_paged, "group {group} has passed a page");
            let is_stuck = members.head == NIL && self.tails.next(group).is_some();
            assert!(!is_stuck, "group {group} has no head");
            let count = behind.len() as u64 + self.tails.bookmarks.count_before(group, u64::MAX);
            assert_eq!(
                count,
                u64::from(members.waiting),
                "waiting messages of group {group}"
            );
            waiting += count;
        }
        assert_eq!(waiting, self.waiting, "waiting messages of all groups");
    }
}

/// The linked list that starts at `first`.
fn links(entries: &Entries, first: Slot) -> impl Iterator<Item = Slot> {
    let live = |slot: Slot| Some(slot).filter(|it| *it != NIL);
    core::iter::successors(live(first), move |slot| live(entries.at(*slot).next))
}
