//! The reads that are queued or running, each with its waiters. A target is read once for all.

use std::collections::VecDeque;

use hashbrown::HashMap;

use super::claims::{ClaimId, Claims};
use super::job::{Target, Ticket};
use super::schedule::{Account, Schedule};

/// A job takes no more targets once it has this many bytes.
const JOB_BYTES: usize = 512 << 10;
/// The table keeps this capacity while it is empty.
const IDLE_CAPACITY: usize = 4096;

pub(super) struct Requests {
    waiters: HashMap<Target, Waiters, ahash::RandomState>,
    pub(super) schedule: Schedule,
    /// The size of the queued hints.
    hinted_bytes: usize,
}

#[derive(Default)]
pub(super) struct Waiters {
    /// The first claim is separate, since most reads have no other.
    pub(super) claim: Option<ClaimId>,
    pub(super) other_claims: Vec<ClaimId>,
    pub(super) has_engine: bool,
    pub(super) is_hinted: bool,
    is_running: bool,
}

/// The targets of one job.
#[derive(Default)]
pub(super) struct Selection {
    pub(super) targets: Vec<Target>,
    /// Neighbouring targets count as one read.
    pub(super) reads: usize,
    bytes: usize,
}

impl Requests {
    pub(super) fn new(readers: usize, [a, b, c, d]: [u64; 4]) -> Self {
        Self {
            waiters: HashMap::with_hasher(ahash::RandomState::with_seeds(a, b, c, d)),
            schedule: Schedule::new(readers),
            hinted_bytes: 0,
        }
    }

    pub(super) const fn hinted_bytes(&self) -> usize {
        self.hinted_bytes
    }

    /// A target may be queued in several accounts, and is read in the first turn that reaches it.
    pub(super) fn add_for_claim(&mut self, target: Target, account: Account, claim: ClaimId) {
        let waiters = self.waiters.entry(target).or_default();
        waiters.other_claims.extend(waiters.claim.replace(claim));
        waiters.is_hinted = false;
        if !waiters.is_running {
            self.schedule.push(account, target);
        }
    }

    pub(super) fn add_for_engine(&mut self, target: Target) {
        let waiters = self.waiters.entry(target).or_default();
        if !core::mem::replace(&mut waiters.has_engine, true) && !waiters.is_running {
            let account = match target {
                Target::Content { .. } => Account::Contents,
                Target::Page(_) => Account::Pages,
            };
            self.schedule.push(account, target);
        }
    }

    pub(super) fn add_hint(&mut self, target: Target) {
        if !self.waiters.contains_key(&target) {
            self.waiters.entry(target).or_default().is_hinted = true;
            self.hinted_bytes += target.bytes();
            self.schedule.push(Account::Hints, target);
        }
    }

    /// Selects the targets of the next job, and drops those that have lost their waiters.
    pub(super) fn select(
        &mut self,
        claims: &Claims,
        reads_max: usize,
        has_cache_room: bool,
    ) -> Option<(Ticket, Selection)> {
        let mut job = Selection::default();
        loop {
            let take = |account, queued: &mut VecDeque<Target>| {
                while let Some(target) = queued.pop_front_if(|it| job.accepts(*it, reads_max)) {
                    if account == Account::Hints {
                        self.hinted_bytes -= target.bytes();
                    }
                    match self.waiters.get_mut(&target).filter(|it| !it.is_running) {
                        Some(waiters) if waiters.exist(claims) => {
                            waiters.is_running = true;
                            job.push(target);
                        }
                        Some(_) => drop(self.waiters.remove(&target)),
                        None => {}
                    }
                }
            };
            let account = self.schedule.take_turn(has_cache_room, take)?;
            if !job.targets.is_empty() {
                let bytes = job.bytes;
                return Some((Ticket { account, bytes }, job));
            }
        }
    }

    pub(super) fn finish(&mut self, target: Target) -> Waiters {
        let waiters = self.waiters.remove(&target).unwrap_or_default();
        if self.waiters.is_empty() {
            self.waiters.shrink_to(IDLE_CAPACITY);
        }
        waiters
    }
}

impl Waiters {
    fn exist(&self, claims: &Claims) -> bool {
        let mut own = self.claim.iter().chain(&self.other_claims);
        self.has_engine || self.is_hinted || own.any(|id| claims.contains(*id))
    }
}

impl Selection {
    fn accepts(&self, target: Target, reads_max: usize) -> bool {
        self.bytes < JOB_BYTES && (self.reads < reads_max.max(1) || self.continues_with(target))
    }

    fn push(&mut self, target: Target) {
        self.reads += usize::from(!self.continues_with(target));
        self.bytes += target.bytes();
        self.targets.push(target);
    }

    fn continues_with(&self, target: Target) -> bool {
        self.targets
            .last()
            .is_some_and(|last| target.follows(*last))
    }
}
