//! Ordering groups: only the head of each group can be delivered.

use ahash::RandomState;
use tanda_base::collections::{Chunks, IncrementalMap};

use crate::state::queue::entries::{Entries, NIL, Slot};

/// A group: its head is ready, delayed or leased; the others wait behind it in position order.
#[derive(Debug)]
struct Group {
    key: u128,
    head: Slot,
    first: Slot,
    last: Slot,
    waiting: u32,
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
pub(crate) struct Groups {
    groups: Chunks<Group>,
    free: Vec<u32>,
    by_key: IncrementalMap<u128, u32>,
    waiting: u64,
    /// Groups with messages behind their head.
    held: u64,
}

impl Groups {
    pub(crate) fn new(hasher: RandomState) -> Self {
        Self {
            groups: Chunks::new(),
            free: Vec::new(),
            by_key: IncrementalMap::new(hasher),
            waiting: 0,
            held: 0,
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

    #[expect(
        clippy::indexing_slicing,
        reason = "group numbers come from join and stay valid"
    )]
    fn at(&self, group: u32) -> &Group {
        &self.groups[group as usize]
    }

    #[expect(
        clippy::indexing_slicing,
        reason = "group numbers come from join and stay valid"
    )]
    fn at_mut(&mut self, group: u32) -> &mut Group {
        &mut self.groups[group as usize]
    }

    pub(crate) fn head(&self, group: u32) -> Slot {
        self.at(group).head
    }

    /// Messages behind the head of one group.
    pub(crate) fn behind(&self, group: u32) -> u64 {
        self.at(group).waiting.into()
    }

    /// The `count` groups with the most waiting messages, among the first `visits`.
    pub(crate) fn fullest(&self, visits: u32, count: usize) -> Vec<u32> {
        let visited = (0..visits).take(self.groups.len());
        let mut held: Vec<u32> = visited.filter(|it| self.behind(*it) > 0).collect();
        held.sort_unstable_by_key(|it| (core::cmp::Reverse(self.behind(*it)), *it));
        held.truncate(count);
        held
    }

    /// Whether `slot` is the head of `group`, which may no longer exist.
    pub(crate) fn is_head(&self, group: u32, slot: Slot) -> bool {
        let group = self.groups.get(group as usize);
        group.is_some_and(|group| group.head == slot)
    }

    /// Appends a message to its group. Returns true if it is the head.
    pub(crate) fn join(&mut self, entries: &mut Entries, slot: Slot, key: u128) -> bool {
        let group = match self.by_key.get(&key) {
            Some(group) => *group,
            None => self.add(key),
        };
        entries.set_group(slot, group);
        entries.set_next(slot, NIL);
        let it = self.at_mut(group);
        if it.head == NIL {
            it.head = slot;
            return true;
        }
        if it.first == NIL {
            it.first = slot;
        } else {
            entries.set_next(it.last, slot);
        }
        it.last = slot;
        it.waiting += 1;
        let first = it.waiting == 1;
        self.waiting += 1;
        self.held += u64::from(first);
        false
    }

    fn add(&mut self, key: u128) -> u32 {
        let fresh = Group {
            key,
            head: NIL,
            first: NIL,
            last: NIL,
            waiting: 0,
        };
        let group = if let Some(group) = self.free.pop() {
            *self.at_mut(group) = fresh;
            group
        } else {
            #[expect(
                clippy::cast_possible_truncation,
                reason = "one group per message at most"
            )]
            let group = self.groups.len() as u32;
            self.groups.push(fresh);
            group
        };
        self.by_key.insert(key, group);
        group
    }

    /// Removes the head and returns the new one.
    pub(crate) fn leave(&mut self, entries: &mut Entries, group: u32) -> Option<Slot> {
        let next = self.pop_waiting(entries, group);
        let it = self.at_mut(group);
        it.head = next.unwrap_or(NIL);
        if next.is_none() {
            (it.first, it.last) = (NIL, NIL);
            let key = it.key;
            self.by_key.remove(&key);
            self.free.push(group);
            self.shrink_if_empty();
        }
        next
    }

    /// Frees the slab once it is empty.
    fn shrink_if_empty(&mut self) {
        const KEPT: usize = 1024;
        if self.by_key.is_empty() && self.groups.len() > KEPT {
            self.groups = Chunks::new();
            self.free = Vec::new();
        }
    }

    /// Removes the first message behind the head.
    pub(crate) fn pop_waiting(&mut self, entries: &mut Entries, group: u32) -> Option<Slot> {
        let it = self.at_mut(group);
        let slot = it.first;
        if slot == NIL {
            return None;
        }
        it.first = entries.at(slot).next;
        it.waiting -= 1;
        if it.first == NIL {
            it.last = NIL;
        }
        let empty = it.waiting == 0;
        entries.set_next(slot, NIL);
        self.waiting -= 1;
        self.held -= u64::from(empty);
        Some(slot)
    }

    /// Removes a message from its group's wait list. Returns false if more than `most` precede it.
    pub(crate) fn take_waiting(
        &mut self,
        entries: &mut Entries,
        group: u32,
        slot: Slot,
        most: usize,
    ) -> bool {
        if self.at(group).first == slot {
            return self.pop_waiting(entries, group).is_some();
        }
        let mut before = self.at(group).first;
        for _ in 0..most {
            if before == NIL || entries.at(before).next == slot {
                break;
            }
            before = entries.at(before).next;
        }
        if before == NIL || entries.at(before).next != slot {
            return false;
        }
        entries.set_next(before, entries.at(slot).next);
        entries.set_next(slot, NIL);
        let it = self.at_mut(group);
        if it.last == slot {
            it.last = before;
        }
        // A predecessor remains, so `held` is unchanged.
        it.waiting -= 1;
        self.waiting -= 1;
        true
    }

    /// Removes the next waiting message with a position below `limit`, visiting each group once
    /// within the cursor's budget.
    pub(crate) fn purge_next(
        &mut self,
        entries: &mut Entries,
        cursor: &mut PurgeCursor,
        limit: u64,
    ) -> Option<Slot> {
        while cursor.visits > 0
            && let Some(it) = self.groups.get(cursor.group as usize)
        {
            cursor.visits -= 1;
            let first = it.first;
            if it.head != NIL && first != NIL && entries.at(first).position < limit {
                return self.pop_waiting(entries, cursor.group);
            }
            cursor.group += 1;
        }
        None
    }

    /// Live groups from `from` on.
    pub(crate) fn live_from(&self, from: u32) -> impl Iterator<Item = u32> {
        #[expect(
            clippy::cast_possible_truncation,
            reason = "one group per message at most"
        )]
        let end = self.groups.len() as u32;
        (from..end).filter(|group| self.at(*group).head != NIL)
    }

    /// Approximate memory usage.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.groups.capacity() * (size_of::<Group>() + size_of::<u32>())
            + self.by_key.memory_bytes()
    }

    pub(crate) fn assert_invariants(&self, entries: &Entries) {
        let mut waiting = 0;
        for group in self.live_from(0) {
            let it = self.at(group);
            assert_eq!(entries.at(it.head).group, group, "head of group {group}");
            let (mut walk, mut last) = (it.first, entries.at(it.head).position);
            let mut count = 0;
            while walk != NIL {
                let entry = entries.at(walk);
                assert_eq!(entry.group, group, "message behind group {group}");
                assert!(entry.position > last, "group {group} is out of order");
                last = entry.position;
                count += 1;
                walk = entry.next;
            }
            assert_eq!(count, it.waiting, "waiting messages of group {group}");
            waiting += u64::from(count);
        }
        assert_eq!(waiting, self.waiting, "waiting messages of all groups");
    }
}
