//! Blocked pops and lock requests, in arrival order, each with a deadline.

use std::collections::{BTreeMap, BTreeSet};

use super::op::ListSide;
use crate::{ConnId, Millis, ReplyTo};

/// What a client waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wanted {
    /// A list item.
    Item { side: ListSide },
    /// A lock with this TTL.
    Lock { ttl_ms: u64 },
}

/// A key has one wait list per kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WaitKind {
    Items,
    Locks,
}

/// A blocked command.
#[derive(Clone, Debug)]
pub(crate) struct Wait {
    pub(crate) reply: ReplyTo,
    pub(crate) key: Box<str>,
    pub(crate) wanted: Wanted,
    ends_at: Millis,
}

impl Wanted {
    const fn line(self) -> WaitKind {
        match self {
            Self::Item { .. } => WaitKind::Items,
            Self::Lock { .. } => WaitKind::Locks,
        }
    }
}

/// All blocked commands of a keyspace.
#[derive(Debug, Default)]
pub(crate) struct Waits {
    /// By arrival number.
    all: BTreeMap<u64, Wait>,
    lines: BTreeMap<(WaitKind, Box<str>), BTreeSet<u64>>,
    by_reply: BTreeMap<ReplyTo, u64>,
    ends: BTreeSet<(Millis, u64)>,
    arrived: u64,
}

impl Waits {
    /// Appends a wait to its list.
    pub(crate) fn add(&mut self, reply: ReplyTo, key: Box<str>, wanted: Wanted, ends_at: Millis) {
        self.arrived += 1;
        let number = self.arrived;
        let line = (wanted.line(), key.clone());
        self.lines.entry(line).or_default().insert(number);
        self.by_reply.insert(reply, number);
        self.ends.insert((ends_at, number));
        let wait = Wait {
            reply,
            key,
            wanted,
            ends_at,
        };
        self.all.insert(number, wait);
    }

    pub(crate) fn has(&self, line: WaitKind, key: &str) -> bool {
        !self.lines.is_empty() && self.lines.contains_key(&(line, key.into()))
    }

    pub(crate) fn take_first(&mut self, line: WaitKind, key: &str) -> Option<Wait> {
        if self.lines.is_empty() {
            return None;
        }
        let line = self.lines.get(&(line, key.into()))?;
        let number = line.first().copied()?;
        self.remove(number)
    }

    /// Removes the wait of this request.
    pub(crate) fn take(&mut self, reply: ReplyTo) -> Option<Wait> {
        let number = self.by_reply.get(&reply).copied()?;
        self.remove(number)
    }

    /// Removes a wait whose deadline has passed.
    pub(crate) fn take_timed_out(&mut self, now: Millis) -> Option<Wait> {
        let (ends_at, number) = self.ends.first().copied()?;
        if ends_at > now {
            return None;
        }
        self.remove(number)
    }

    /// Removes all waits of a closed connection.
    pub(crate) fn forget(&mut self, conn: ConnId) {
        let reply = |token| ReplyTo { conn, token };
        let gone = self.by_reply.range(reply(0)..=reply(u32::MAX));
        let gone: Vec<u64> = gone.map(|(_, number)| *number).collect();
        for number in gone {
            self.remove(number);
        }
    }

    fn remove(&mut self, number: u64) -> Option<Wait> {
        let wait = self.all.remove(&number)?;
        self.by_reply.remove(&wait.reply);
        self.ends.remove(&(wait.ends_at, number));
        let line = (wait.wanted.line(), wait.key.clone());
        if let Some(numbers) = self.lines.get_mut(&line) {
            numbers.remove(&number);
            if numbers.is_empty() {
                self.lines.remove(&line);
            }
        }
        Some(wait)
    }

    pub(crate) fn first_end(&self) -> Option<Millis> {
        self.ends.first().map(|(at, _)| *at)
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        const WAIT: usize = 512;
        self.all.len() * WAIT
    }

    pub(crate) fn assert_invariants(&self) {
        assert_eq!(self.all.len(), self.by_reply.len());
        assert_eq!(self.all.len(), self.ends.len());
        let in_wait_lists = self.lines.values().map(BTreeSet::len);
        assert_eq!(self.all.len(), in_wait_lists.sum::<usize>());
        assert!(self.lines.values().all(|line| !line.is_empty()));
    }
}
