//! The time during which a node may route publishes with its own copy of the bindings (ADR 19).
//!
//! The meta leader sends a [`RouteNotice`] for each change, and in answer to each request for a
//! [`NodeLease`]. A node acknowledges a notice at once, and routes nothing until it has applied the
//! notice's entry. A node with a slow disk therefore delays no change.

use serde::{Deserialize, Serialize};
use tanda_forward::CurrentRoutes;
use tanda_model::Millis;
use tanda_model::cluster::local_routes::LeaderRoutes;
use tanda_wal::Disk;

use crate::leases::node::NodeLease;
use crate::member::role::Role;

/// A change waits this long for a node that has failed. It covers two renewals.
pub(crate) const ROUTE_LEASE_MS: u64 = 1_000;

/// Identifies a state of the routes. Later ones are greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct RouteRevision {
    pub(crate) term: u32,
    /// See [`tanda_engine::RouteState::revision`].
    pub(crate) number: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RouteNotice {
    pub(crate) revision: RouteRevision,
    /// The log has all changes of this revision up to this entry, which may not be committed yet.
    pub(crate) index: u64,
    pub(crate) of_leader: LeaderRoutes,
}

#[derive(Debug, Default)]
pub(crate) struct RouteLease {
    notice: RouteNotice,
    /// The notice's sender had no newer one at this time.
    as_of: Option<Millis>,
}

impl RouteLease {
    /// `asked_at` is the time of the request that the notice answers, if any.
    pub(crate) fn on_notice(&mut self, notice: RouteNotice, asked_at: Option<Millis>) {
        let (term, known_term) = (notice.revision.term, self.notice.revision.term);
        if term > known_term {
            self.as_of = asked_at;
        } else if term == known_term {
            self.as_of = self.as_of.max(asked_at);
        }
        if notice.revision > self.notice.revision {
            self.notice = notice;
        }
    }

    /// The node's routing state, if it may use it for a request that arrived before `now`.
    pub(crate) fn current<'a, D: Disk>(
        &'a self,
        now: Millis,
        term: u32,
        lease: &NodeLease,
        role: &'a Role<D>,
    ) -> Option<CurrentRoutes<'a>> {
        // The node has acknowledged a newer leader's notice before Raft has seen that term.
        if self.notice.revision.term > term {
            return None;
        }
        let since = Millis(now.0.saturating_sub(ROUTE_LEASE_MS - 1));
        let (notice, tables) = if let Some(it) = role.leadership() {
            let (state, notice) = (it.node.engine().route_state(), it.routes.notice());
            (state.revision() == notice.revision.number).then_some((notice, state.tables()))?
        } else {
            let tables = role.follower()?.replica()?.route_tables();
            (self.as_of >= Some(since)).then_some((&self.notice, tables))?
        };
        let entries = role.entries().filter(|it| it.is_stable())?;
        // Only Raft's answer proves that no newer leader existed at the start of the lease.
        let is_current = notice.revision.term == term
            && lease.is_current_as_of(since)
            && entries.applied() >= notice.index;
        is_current.then_some(CurrentRoutes {
            tables,
            of_leader: &notice.of_leader,
        })
    }
}
