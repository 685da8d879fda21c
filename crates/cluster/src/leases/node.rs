//! The time during which a node may rely on its own tables of users and keys.
//!
//! The node asks the leader for the commit index. Once it has applied that index, it holds a lease
//! that starts at the time of the request. The leader confirms a change to those tables only when
//! every node has applied it or has no lease from before the change.
//!
//! A node that lags, or that reopens its log after leading, would lose its lease and disconnect its
//! clients. The leader therefore also sends a digest of its tables, and a node with the same tables
//! renews its lease at once.

use std::collections::VecDeque;

use tanda_consensus::ReadId;
use tanda_model::{GroupId, Millis};

use crate::view::published::PublishedState;

pub(crate) const LEASE_MS: u64 = tanda_model::NODE_LEASE_MS;
const RENEW_MS: u64 = 400;
/// Data groups renew less often: no client depends on their leases, and a renewal takes seven
/// packets.
const REPLICA_RENEW_MS: u64 = 1_000;
/// The interval at which an unanswered request is repeated.
const RETRY_MS: u64 = 100;
const ANSWERS_MAX: usize = 8;

#[derive(Debug)]
pub(crate) struct NodeLease {
    /// Makes the requests of this process unique in the cluster.
    prefix: u64,
    renew_ms: u64,
    ask_at: Millis,
    /// Commit indices that are not applied yet, each with the time of its request.
    answers: VecDeque<(u64, Millis)>,
    /// The node has applied everything that was committed at this time.
    current_as_of: Option<Millis>,
    /// The last digest from the leader, with the request that it answers.
    offered: Option<(ReadId, u64)>,
    /// The digest that the leader's tables had at this time.
    digest_as_of: Option<(u64, Millis)>,
}

impl NodeLease {
    pub(crate) const fn new(prefix: u64, group: GroupId) -> Self {
        Self {
            prefix,
            renew_ms: if group.is_meta() {
                RENEW_MS
            } else {
                REPLICA_RENEW_MS
            },
            ask_at: Millis(0),
            answers: VecDeque::new(),
            current_as_of: None,
            offered: None,
            digest_as_of: None,
        }
    }

    /// Schedules the next request.
    pub(crate) const fn ask_at(&mut self, at: Millis) {
        self.ask_at = at;
    }

    /// The next request, if one is due.
    pub(crate) fn take_request(&mut self, now: Millis) -> Option<ReadId> {
        (self.ask_at <= now).then(|| {
            self.ask_at = now.after_ms(RETRY_MS);
            (u128::from(self.prefix) << 64) | u128::from(now.0)
        })
    }

    /// Stores the leader's digest. It is used only once Raft answers the request, which proves that
    /// the sender was still the leader.
    pub(crate) const fn on_digest(&mut self, id: ReadId, digest: u64) {
        self.offered = Some((id, digest));
    }

    /// The time of a request, unless another process sent it.
    pub(crate) fn asked_at(&self, now: Millis, id: ReadId) -> Option<Millis> {
        let asked_at = u64::try_from(id ^ (u128::from(self.prefix) << 64)).map(Millis);
        asked_at.ok().filter(|at| *at <= now)
    }

    pub(crate) fn on_answer(&mut self, now: Millis, id: ReadId, index: u64, own: &PublishedState) {
        let Some(asked_at) = self.asked_at(now, id) else {
            return;
        };
        if self.ask_at == asked_at.after_ms(RETRY_MS) {
            self.ask_at = asked_at.after_ms(self.renew_ms);
        }
        // A digest only extends a valid lease, so that a starting node catches up before it serves.
        if let Some((_, digest)) = self.offered.take_if(|it| it.0 == id)
            && self.is_valid(now, own)
            && digest == own.digest()
        {
            self.digest_as_of = Some((digest, asked_at));
        }
        if self.answers.len() == ANSWERS_MAX {
            self.answers.pop_front();
        }
        self.answers.push_back((index, asked_at));
    }

    pub(crate) fn on_applied(&mut self, applied: u64) {
        while let Some((_, asked_at)) = self.answers.pop_front_if(|it| it.0 <= applied) {
            self.current_as_of = self.current_as_of.max(Some(asked_at));
        }
    }

    pub(crate) fn is_current_as_of(&self, time: Millis) -> bool {
        self.current_as_of >= Some(time)
    }

    pub(crate) fn is_valid(&self, now: Millis, own: &PublishedState) -> bool {
        now < self.end(own)
    }

    pub(crate) fn end(&self, own: &PublishedState) -> Millis {
        let by_digest = self
            .digest_as_of
            .filter(|it| Some(it.1) > self.current_as_of && it.0 == own.digest());
        let as_of = by_digest.map(|it| it.1).or(self.current_as_of);
        as_of.map_or(Millis(0), |at| at.after_ms(LEASE_MS))
    }
}
