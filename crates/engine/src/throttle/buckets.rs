//! The buckets of all throttles, indexed by key and by timer.

use std::collections::{BTreeSet, VecDeque};

use ahash::RandomState;
use tanda_base::collections::{IncrementalTable, ShrinkIfSparse, Slab};
use tanda_model::ids::NIL;
use tanda_model::{Millis, UsageByVhost, VhostId};

use super::history::{History, NextAvailable};
use super::rules::Rules;
use super::tickets::{Ticket, Tickets};

/// Identifies a bucket: a throttle and the values of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct BucketKey<'a> {
    pub(crate) throttle: u32,
    /// The bucket of messages that lack a part of the key.
    pub(crate) shared: bool,
    /// One value per part, each with its length ([`super::values`]).
    pub(crate) values: &'a [u8],
}

/// One bucket.
#[derive(Debug)]
pub(crate) struct Bucket {
    /// `NIL` = the bucket was removed.
    pub(crate) throttle: u32,
    /// The throttle's virtual host.
    vhost: Option<VhostId>,
    pub(crate) shared: bool,
    pub(crate) values: Box<[u8]>,
    pub(crate) history: History,
    /// `None` while there is no ticket.
    pub(crate) tickets: Option<Box<Tickets>>,
    /// Whether the bucket is in `open`.
    is_open: bool,
    /// The timer's deadline.
    armed: Option<Millis>,
}

/// The buckets of all throttles.
#[derive(Debug)]
pub(crate) struct Buckets {
    slots: Slab<Bucket>,
    /// What the number of a removed bucket reads as.
    removed: Bucket,
    table: IncrementalTable<u32>,
    hasher: RandomState,
    timers: BTreeSet<(Millis, u32)>,
    /// Buckets that may have capacity for a ticket.
    open: VecDeque<u32>,
    /// Memory of histories and values.
    held_bytes: UsageByVhost<Option<VhostId>>,
    /// Memory of the throttles that have a bucket, which outlast their declarations.
    pub(super) throttle_bytes: UsageByVhost<Option<VhostId>>,
    counts: UsageByVhost<Option<VhostId>>,
    pub(super) ticket_bytes: usize,
}

impl Buckets {
    pub(crate) fn new(hasher: &RandomState) -> Self {
        Self {
            slots: Slab::new(),
            removed: Bucket::new(
                BucketKey {
                    throttle: NIL,
                    shared: false,
                    values: &[],
                },
                None,
            ),
            table: IncrementalTable::new(),
            hasher: hasher.clone(),
            timers: BTreeSet::new(),
            open: VecDeque::new(),
            held_bytes: UsageByVhost::default(),
            throttle_bytes: UsageByVhost::default(),
            counts: UsageByVhost::default(),
            ticket_bytes: 0,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.slots.len()
    }

    /// The exclusive upper bound of all bucket indices.
    pub(crate) fn end(&self) -> u32 {
        self.slots.end()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.slots.capacity() * (size_of::<Bucket>() + 2 * size_of::<u32>())
            + self.timers.len() * (size_of::<(Millis, u32)>() + 8)
            + self.held_bytes.total()
            + self.throttle_bytes.total()
    }

    /// The number and the memory of a virtual host's buckets.
    pub(crate) fn usage_of(&self, vhost: Option<VhostId>) -> (usize, usize) {
        let count = self.counts.of(&vhost);
        (
            count,
            count * size_of::<Bucket>()
                + self.held_bytes.of(&vhost)
                + self.throttle_bytes.of(&vhost),
        )
    }

    pub(crate) fn find(&self, key: BucketKey<'_>) -> Option<u32> {
        let slots = &self.slots;
        let same = |at: &u32| slots.get(*at).is_some_and(|it| it.key() == key);
        self.table.find(self.hasher.hash_one(key), same).copied()
    }

    pub(crate) fn find_or_add(&mut self, key: BucketKey<'_>, vhost: Option<VhostId>) -> u32 {
        if let Some(found) = self.find(key) {
            return found;
        }
        let fresh = Bucket::new(key, vhost);
        self.held_bytes.add(vhost, fresh.values.len());
        self.counts.add(vhost, 1);
        let at = self.slots.insert(fresh);
        let hash = |at: &u32| self.hasher.hash_one(self.slots.at(*at).key());
        self.table.insert_unique(hash(&at), at, hash);
        at
    }

    pub(crate) fn at(&self, bucket: u32) -> &Bucket {
        self.slots.get(bucket).unwrap_or(&self.removed)
    }

    pub(super) fn at_mut(&mut self, bucket: u32) -> &mut Bucket {
        self.slots.at_mut(bucket)
    }

    pub(crate) fn live(&self, bucket: u32) -> Option<&Bucket> {
        self.slots.get(bucket)
    }

    pub(crate) fn live_mut(&mut self, bucket: u32) -> Option<&mut Bucket> {
        self.slots.get_mut(bucket)
    }

    /// Modifies a bucket's history and updates the memory accounting.
    pub(crate) fn change(&mut self, bucket: u32, change: impl FnOnce(&mut History)) {
        let history = &mut self.at_mut(bucket).history;
        let before = history.memory_bytes();
        change(history);
        let after = history.memory_bytes();
        if after != before {
            let vhost = self.at(bucket).vhost;
            self.held_bytes.add(vhost, after);
            self.held_bytes.remove(&vhost, before);
        }
    }

    /// Modifies a bucket's tickets and updates the memory accounting.
    pub(crate) fn change_tickets<T>(
        &mut self,
        bucket: u32,
        change: impl FnOnce(&mut Tickets) -> T,
    ) -> T {
        let tickets = &mut self.slots.at_mut(bucket).tickets;
        self.ticket_bytes -= tickets.as_deref().map_or(0, Tickets::memory_bytes);
        let result = change(tickets.get_or_insert_default());
        tickets.take_if(|it| it.all().is_empty());
        self.ticket_bytes += tickets.as_deref().map_or(0, Tickets::memory_bytes);
        result
    }

    /// Arms the timer of a bucket without tickets, or removes it if idle and then returns true.
    pub(super) fn expire(&mut self, bucket: u32, rules: &Rules, now: Millis) -> bool {
        let at = self.at(bucket).history.idle_at(rules);
        let is_idle = at.is_some_and(|at| at <= now);
        match is_idle {
            true => self.remove(bucket),
            false => self.arm(bucket, at),
        }
        is_idle
    }

    /// Schedules a bucket to wake its next ticket, or to end a reservation.
    pub(super) fn schedule(&mut self, bucket: u32, next: NextAvailable) {
        let it = self.at_mut(bucket);
        let lapses = it.tickets().iter().filter_map(Ticket::lapses_at);
        let at = match next {
            NextAvailable::At(at) => lapses.chain([at]).min(),
            NextAvailable::Now | NextAvailable::OnRelease => lapses.min(),
        };
        if next == NextAvailable::Now && !core::mem::replace(&mut it.is_open, true) {
            self.open.push_back(bucket);
        }
        self.arm(bucket, at);
    }

    /// Sets the time at which the bucket is followed again.
    pub(crate) fn arm(&mut self, bucket: u32, at: Option<Millis>) {
        let before = core::mem::replace(&mut self.at_mut(bucket).armed, at);
        if before == at {
            return;
        }
        if let Some(before) = before {
            self.timers.remove(&(before, bucket));
        }
        if let Some(at) = at {
            self.timers.insert((at, bucket));
        }
    }

    fn remove(&mut self, bucket: u32) {
        self.arm(bucket, None);
        let hash = |at: &u32| self.hasher.hash_one(self.slots.at(*at).key());
        self.table.remove(hash(&bucket), |at| *at == bucket, hash);
        if let Some(it) = self.slots.remove(bucket) {
            let freed = it.values.len() + it.history.memory_bytes();
            self.held_bytes.remove(&it.vhost, freed);
            self.counts.remove(&it.vhost, 1);
        }
        if self.slots.is_empty() {
            self.slots = Slab::new();
            self.open = VecDeque::new();
        }
    }

    /// Pops a bucket whose timer is due.
    pub(crate) fn pop_due(&mut self, now: Millis) -> Option<u32> {
        let (at, bucket) = self.timers.first().copied()?;
        if at > now {
            return None;
        }
        self.timers.pop_first();
        self.at_mut(bucket).armed = None;
        Some(bucket)
    }

    /// Pops a bucket that may have capacity for a ticket.
    pub(crate) fn pop_open(&mut self) -> Option<u32> {
        while let Some(bucket) = self.open.pop_front() {
            self.open.shrink_if_sparse();
            let it = self.slots.get_mut(bucket);
            if let Some(it) = it.filter(|it| it.is_open) {
                it.is_open = false;
                return Some(bucket);
            }
        }
        None
    }

    pub(crate) fn has_open(&self) -> bool {
        !self.open.is_empty()
    }

    pub(crate) fn next_time(&self) -> Option<Millis> {
        self.timers.first().map(|(at, _)| *at)
    }

    pub(crate) fn assert_invariants(&self) {
        let mut held_bytes = UsageByVhost::default();
        for (_, at) in &self.timers {
            assert!(self.live(*at).is_some(), "removed bucket {at} has a timer");
        }
        for (at, it) in self.slots.iter() {
            assert_eq!(self.find(it.key()), Some(at), "bucket {at} by its values");
            held_bytes.add(it.vhost, it.values.len() + it.history.memory_bytes());
            assert_eq!(it.is_open, self.open.contains(&at), "bucket {at} is open");
            let timer = it.armed.map(|armed| self.timers.contains(&(armed, at)));
            assert!(timer != Some(false), "bucket {at} has no timer");
        }
        assert_eq!(held_bytes, self.held_bytes, "memory of histories");
        assert_eq!(self.table.len(), self.len(), "buckets by value");
        assert_eq!(self.counts.total(), self.len(), "buckets by vhost");
    }
}

impl Bucket {
    fn new(key: BucketKey<'_>, vhost: Option<VhostId>) -> Self {
        Self {
            throttle: key.throttle,
            vhost,
            shared: key.shared,
            values: key.values.into(),
            history: History::default(),
            tickets: None,
            is_open: false,
            armed: None,
        }
    }

    pub(crate) fn tickets(&self) -> &[Ticket] {
        self.tickets.as_deref().map_or(&[], Tickets::all)
    }

    pub(crate) fn waiting_queues(&self) -> u32 {
        self.tickets.as_deref().map_or(0, Tickets::waiting_queues)
    }

    pub(crate) fn key(&self) -> BucketKey<'_> {
        BucketKey {
            throttle: self.throttle,
            shared: self.shared,
            values: &self.values,
        }
    }
}
