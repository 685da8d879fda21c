//! Decides whose reads start next.

use std::collections::{BTreeMap, VecDeque};

use tanda_model::QueueId;

use super::job::{Target, Ticket};

/// An account runs at most this many jobs for each free reader. However long its reads take, it
/// therefore leaves readers for the others.
const JOBS_PER_FREE_READER: usize = 3;

/// The reads of one account start in order, and the accounts take turns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Account {
    /// The deliveries and script jobs of a queue.
    Queue(QueueId),
    /// The pages and the contents that the engine waits for.
    Pages,
    Contents,
    Hints,
    ReadAhead,
}

pub(super) struct Schedule {
    accounts: BTreeMap<Account, Load>,
    /// The accounts that have queued reads.
    turns: VecDeque<Account>,
    running: usize,
    readers: usize,
    /// The bytes that running jobs will add to the cache.
    cache_bytes: usize,
}

#[derive(Default)]
struct Load {
    queued: VecDeque<Target>,
    running: usize,
}

impl Schedule {
    pub(super) const fn new(readers: usize) -> Self {
        Self {
            accounts: BTreeMap::new(),
            turns: VecDeque::new(),
            running: 0,
            readers,
            cache_bytes: 0,
        }
    }

    pub(super) const fn has_readers(&self) -> bool {
        self.readers > 0
    }

    pub(super) const fn is_running(&self) -> bool {
        self.running > 0
    }

    pub(super) const fn cache_bytes(&self) -> usize {
        self.cache_bytes
    }

    pub(super) fn push(&mut self, account: Account, target: Target) {
        let load = self.accounts.entry(account).or_default();
        if load.queued.is_empty() {
            self.turns.push_back(account);
        }
        load.queued.push_back(target);
    }

    pub(super) fn may_start(&self, account: Account) -> bool {
        let running = self.accounts.get(&account).map_or(0, |load| load.running);
        running < (self.readers - self.running).saturating_mul(JOBS_PER_FREE_READER)
            && (running == 0 || self.running + 1 < self.readers)
    }

    /// Gives the next account its turn, in which `take` removes reads from its queue.
    pub(super) fn take_turn(
        &mut self,
        has_cache_room: bool,
        take: impl FnOnce(Account, &mut VecDeque<Target>),
    ) -> Option<Account> {
        if self.running == self.readers {
            return None;
        }
        let may_start = |it: &Account| self.may_start(*it) && (has_cache_room || !it.fills_cache());
        let account = self.turns.remove(self.turns.iter().position(may_start)?)?;
        let load = self.accounts.get_mut(&account)?;
        take(account, &mut load.queued);
        if !load.queued.is_empty() {
            self.turns.push_back(account);
        } else if load.running == 0 {
            self.accounts.remove(&account);
        }
        Some(account)
    }

    pub(super) fn on_started(&mut self, ticket: Ticket) {
        self.accounts.entry(ticket.account).or_default().running += 1;
        self.running += 1;
        if ticket.account.fills_cache() {
            self.cache_bytes += ticket.bytes;
        }
    }

    pub(super) fn on_finished(&mut self, ticket: Ticket) {
        let Some(load) = self.accounts.get_mut(&ticket.account) else {
            return;
        };
        load.running -= 1;
        self.running -= 1;
        if ticket.account.fills_cache() {
            self.cache_bytes -= ticket.bytes;
        }
        if load.running == 0 && load.queued.is_empty() {
            self.accounts.remove(&ticket.account);
        }
    }
}

impl Account {
    const fn fills_cache(self) -> bool {
        matches!(self, Self::Pages | Self::Contents | Self::Hints)
    }
}
