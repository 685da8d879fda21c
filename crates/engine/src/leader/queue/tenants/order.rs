//! Lanes in the order of their rounds, and within a round in the order of their arrival.
//!
//! The tree has one entry for each round, so its depth does not grow with the lanes of a round.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included};

use tanda_base::collections::SparseVec;
use tanda_model::Millis;

use super::accounts::Accounts;
use crate::state::queue::entries::NIL;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    /// Lanes compete only within a tier, and the lowest tier goes first.
    pub(super) tier: u8,
    pub(super) size_class: u8,
    pub(super) round: u64,
}

#[derive(Debug, Default)]
pub(super) struct LaneOrder {
    /// The first and the last lane of each rank.
    lists: BTreeMap<Rank, (u32, u32)>,
    links: SparseVec<Link>,
}

#[derive(Clone, Copy, Debug)]
struct Link {
    rank: Rank,
    prev: u32,
    next: u32,
}

impl LaneOrder {
    pub(super) fn len(&self) -> u32 {
        u32::try_from(self.links.len()).unwrap_or(u32::MAX)
    }

    pub(super) fn rank_of(&self, lane: u32) -> Option<Rank> {
        self.links.get(lane).map(|it| it.rank)
    }

    /// The lowest round of a tier and size class, and its first lane.
    pub(super) fn first(&self, tier: u8, size_class: u8) -> Option<(u64, u32)> {
        let from = Rank {
            tier,
            size_class,
            round: 0,
        };
        let first = self.lists.first_key_value().filter(|it| *it.0 >= from);
        let (rank, list) = first.or_else(|| self.lists.range(from..).next())?;
        (rank.tier == tier && rank.size_class == size_class).then_some((rank.round, list.0))
    }

    pub(super) fn lanes(&self) -> impl Iterator<Item = u32> {
        self.lists.values().flat_map(|it| self.list_from(it.0))
    }

    /// The lanes in later rounds of the same tier and size class.
    pub(super) fn lanes_after(&self, rank: Rank) -> impl Iterator<Item = u32> {
        let last = Rank {
            round: u64::MAX,
            ..rank
        };
        let lists = self.lists.range((Excluded(rank), Included(last)));
        lists.flat_map(|(_, list)| self.list_from(list.0))
    }

    fn list_from(&self, first: u32) -> impl Iterator<Item = u32> {
        let next = |lane: &u32| Some(self.links.get(*lane)?.next).filter(|it| *it != NIL);
        core::iter::successors(Some(first), next)
    }

    pub(super) fn push(&mut self, lane: u32, rank: Rank) {
        // Keys with equal jobs all move to the last round.
        let list = match self.lists.last_entry().filter(|it| *it.key() == rank) {
            Some(last) => last.into_mut(),
            None => self.lists.entry(rank).or_insert((lane, NIL)),
        };
        let prev = core::mem::replace(&mut list.1, lane);
        if let Some(it) = self.links.get_mut(prev) {
            it.next = lane;
        }
        self.links.insert(
            lane,
            Link {
                rank,
                prev,
                next: NIL,
            },
        );
    }

    pub(super) fn remove(&mut self, lane: u32) {
        let Some(Link { rank, prev, next }) = self.links.remove(lane) else {
            return;
        };
        if prev == NIL && next == NIL {
            self.lists.remove(&rank);
            return;
        }
        if let Some(it) = self.links.get_mut(prev) {
            it.next = next;
        } else if let Some(list) = self.lists.get_mut(&rank) {
            list.0 = next;
        }
        if let Some(it) = self.links.get_mut(next) {
            it.prev = prev;
        } else if let Some(list) = self.lists.get_mut(&rank) {
            list.1 = prev;
        }
    }

    /// A lane keeps its place if its round is the same.
    pub(super) fn set_round(&mut self, lane: u32, round: u64) {
        if let Some(rank) = self.rank_of(lane).filter(|it| it.round != round) {
            self.remove(lane);
            self.push(lane, Rank { round, ..rank });
        }
    }

    /// Moves the lanes of an account to its present round.
    pub(super) fn rank_again(&mut self, now: Millis, accounts: &Accounts, account: u32) {
        let round = accounts.at(account).round(now);
        for lane in accounts.lanes_of(account) {
            self.set_round(lane, round);
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        (self.links.len() + self.lists.len()) * size_of::<Option<Link>>()
    }
}
