//! Blocked commands, in arrival order, each with a deadline.

use std::collections::{BTreeMap, BTreeSet};

use tanda_base::{ConnId, Millis, ReplyTo};

use crate::op::ListSide;

/// What a client waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WaitTarget {
    /// A list item.
    Item { side: ListSide },
    /// A lock with this TTL.
    Lock { ttl_ms: u64 },
    /// A permit of a semaphore.
    Permit,
    /// The other parties of a barrier.
    Barrier,
}

/// A key has one wait list per kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WaitKind {
    Items,
    Locks,
    Permits,
    Barrier,
}

/// A blocked command.
#[derive(Clone, Debug)]
pub(crate) struct Wait {
    pub(crate) reply: ReplyTo,
    pub(crate) key: Box<str>,
    pub(crate) target: WaitTarget,
    deadline: Millis,
}

impl WaitTarget {
    const fn kind(self) -> WaitKind {
        match self {
            Self::Item { .. } => WaitKind::Items,
            Self::Lock { .. } => WaitKind::Locks,
            Self::Permit => WaitKind::Permits,
            Self::Barrier => WaitKind::Barrier,
        }
    }
}

/// All blocked commands of a keyspace.
#[derive(Debug, Default)]
pub(crate) struct Waits {
    /// By arrival number.
    all: BTreeMap<u64, Wait>,
    /// The arrival numbers of the waits on each key.
    lists: BTreeMap<(WaitKind, Box<str>), BTreeSet<u64>>,
    by_reply: BTreeMap<ReplyTo, u64>,
    deadlines: BTreeSet<(Millis, u64)>,
    last_number: u64,
    /// When the lease of each awaited lock ends, if its key outlives it.
    lease_ends: BTreeMap<Box<str>, Millis>,
    by_lease_end: BTreeSet<(Millis, Box<str>)>,
}

impl Waits {
    /// Appends a wait to its list.
    pub(crate) fn add(
        &mut self,
        reply: ReplyTo,
        key: Box<str>,
        target: WaitTarget,
        deadline: Millis,
    ) {
        self.last_number += 1;
        let number = self.last_number;
        let list = (target.kind(), key.clone());
        self.lists.entry(list).or_default().insert(number);
        self.by_reply.insert(reply, number);
        self.deadlines.insert((deadline, number));
        let wait = Wait {
            reply,
            key,
            target,
            deadline,
        };
        self.all.insert(number, wait);
    }

    pub(crate) fn has(&self, kind: WaitKind, key: &str) -> bool {
        !self.lists.is_empty() && self.lists.contains_key(&(kind, key.into()))
    }

    pub(crate) fn count(&self, kind: WaitKind, key: &str) -> usize {
        self.lists.get(&(kind, key.into())).map_or(0, BTreeSet::len)
    }

    /// Sets or removes the time at which [`Self::take_ended_lease`] returns an awaited lock.
    pub(crate) fn set_lease_end(&mut self, key: &str, at: Option<Millis>) {
        if let Some((key, before)) = self.lease_ends.remove_entry(key) {
            self.by_lease_end.remove(&(before, key));
        }
        if let Some(at) = at {
            self.lease_ends.insert(key.into(), at);
            self.by_lease_end.insert((at, key.into()));
        }
    }

    pub(crate) fn take_ended_lease(&mut self, now: Millis) -> Option<Box<str>> {
        let (_, key) = self.by_lease_end.first().filter(|it| it.0 <= now)?.clone();
        self.set_lease_end(&key, None);
        Some(key)
    }

    pub(crate) fn take_first(&mut self, kind: WaitKind, key: &str) -> Option<Wait> {
        if self.lists.is_empty() {
            return None;
        }
        let list = self.lists.get(&(kind, key.into()))?;
        let number = list.first().copied()?;
        self.remove(number)
    }

    /// Removes the wait of this request.
    pub(crate) fn take(&mut self, reply: ReplyTo) -> Option<Wait> {
        let number = self.by_reply.get(&reply).copied()?;
        self.remove(number)
    }

    /// Removes a wait whose deadline has passed.
    pub(crate) fn take_timed_out(&mut self, now: Millis) -> Option<Wait> {
        let (deadline, number) = self.deadlines.first().copied()?;
        if deadline > now {
            return None;
        }
        self.remove(number)
    }

    /// Removes all waits of a closed connection.
    pub(crate) fn remove_conn(&mut self, conn: ConnId) {
        let reply = |token| ReplyTo { conn, token };
        let numbers = self.by_reply.range(reply(0)..=reply(u32::MAX));
        let numbers: Vec<u64> = numbers.map(|(_, number)| *number).collect();
        for number in numbers {
            self.remove(number);
        }
    }

    fn remove(&mut self, number: u64) -> Option<Wait> {
        let wait = self.all.remove(&number)?;
        self.by_reply.remove(&wait.reply);
        self.deadlines.remove(&(wait.deadline, number));
        let list = (wait.target.kind(), wait.key.clone());
        if let Some(numbers) = self.lists.get_mut(&list) {
            numbers.remove(&number);
            if numbers.is_empty() {
                self.lists.remove(&list);
                if list.0 == WaitKind::Locks {
                    self.set_lease_end(&list.1, None);
                }
            }
        }
        Some(wait)
    }

    pub(crate) fn first_deadline(&self) -> Option<Millis> {
        let timeout = self.deadlines.first().map(|it| it.0);
        let lease_end = self.by_lease_end.first().map(|it| it.0);
        timeout.into_iter().chain(lease_end).min()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        const WAIT: usize = 512;
        self.all.len() * WAIT
    }

    pub(crate) fn assert_invariants(&self) {
        assert_eq!(self.all.len(), self.by_reply.len());
        assert_eq!(self.all.len(), self.deadlines.len());
        let in_wait_lists = self.lists.values().map(BTreeSet::len);
        assert_eq!(self.all.len(), in_wait_lists.sum::<usize>());
        assert!(self.lists.values().all(|list| !list.is_empty()));
    }
}
