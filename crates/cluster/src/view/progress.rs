//! Which members of a group have caught up, and how far the others lag.
//!
//! A single status is not enough to tell. A restarted member reports itself as a follower before it
//! knows what it has missed, and a member reports a snapshot as applied as soon as the transfer
//! begins.

use std::collections::BTreeMap;

use tanda_model::{Millis, NodeId, NodeRole};

use crate::network::peers::{Peers, Status};

/// A member has fallen behind if it lacks an entry that was committed this long ago.
const BEHIND_MS: u64 = 5_000;
/// How long after a node's crash the leaders of data groups may still report its replicas as up.
const OUTDATED_MS: u64 = 2_400;

#[derive(Debug, Default)]
pub(crate) struct GroupProgress {
    /// The newest commit index that any member has reported.
    commit: u64,
    members: BTreeMap<NodeId, MemberProgress>,
}

#[derive(Debug, Default)]
struct MemberProgress {
    incarnation: u64,
    /// The applied index, ignoring a snapshot that is still being transferred.
    applied: u64,
    is_incomplete: bool,
    /// The commit index that the member should reach next, and when that target was set.
    target: Option<(u64, Millis)>,
    is_caught_up: bool,
    /// When the member's process last sent a packet; `None` if it has announced that it is
    /// stopping.
    heard_at: Option<Millis>,
    /// The last `heard_at` of the member's previous process.
    crashed_at: Option<Millis>,
}

impl GroupProgress {
    pub(crate) fn update(&mut self, now: Millis, own_id: NodeId, own: &Status, peers: &Peers) {
        let statuses = || peers.ids().filter_map(|id| Some((id, peers.status(id)?)));
        self.commit = statuses().map(|it| it.1.commit).fold(own.commit, u64::max);
        self.members
            .retain(|id, _| *id == own_id || peers.get(*id).is_some());
        for (id, status) in statuses().chain([(own_id, own)]) {
            let it = self.members.entry(id).or_default();
            it.on_status(status, peers.get(id).and_then(|peer| peer.heard_at));
            let is_reachable = id == own_id || peers.is_reachable(now, id);
            if is_reachable && !status.is_leaving && !it.is_incomplete {
                it.update_caught_up(now, self.commit);
            } else {
                (it.target, it.is_caught_up) = (None, false);
            }
        }
    }

    pub(crate) fn is_caught_up(&self, id: NodeId) -> bool {
        self.members.get(&id).is_some_and(|it| it.is_caught_up)
    }

    /// The number of committed entries that a member has not applied; at least 1 while its state is
    /// incomplete.
    pub(crate) fn lag_entries(&self, id: NodeId) -> u64 {
        self.members.get(&id).map_or(0, |it| {
            self.commit
                .saturating_sub(it.applied)
                .max(it.is_incomplete.into())
        })
    }

    /// Whether a node has restarted so quickly that reports may describe its previous process.
    pub(crate) fn has_just_restarted(&self, now: Millis, id: NodeId) -> bool {
        let crashed_at = self.members.get(&id).and_then(|it| it.crashed_at);
        crashed_at.is_some_and(|at| now < at.after_ms(OUTDATED_MS))
    }
}

impl MemberProgress {
    fn on_status(&mut self, status: &Status, heard_at: Option<Millis>) {
        if core::mem::replace(&mut self.incarnation, status.incarnation) != status.incarnation {
            (self.target, self.is_caught_up, self.crashed_at) = (None, false, self.heard_at);
        }
        self.heard_at = heard_at.filter(|_| !status.is_leaving);
        self.is_incomplete = status.role == NodeRole::CatchingUp;
        if !self.is_incomplete {
            self.applied = status.applied;
        }
    }

    /// Updates `is_caught_up`. Under load a status always trails the current commit index, so it is
    /// compared with an earlier one.
    fn update_caught_up(&mut self, now: Millis, commit: u64) {
        let (index, since) = *self.target.get_or_insert((commit, now));
        let is_in_time = now < since.after_ms(BEHIND_MS);
        if self.applied >= index.min(commit) {
            self.is_caught_up = is_in_time || self.applied >= commit;
            self.target = Some((commit, now));
        } else {
            self.is_caught_up &= is_in_time;
        }
    }
}
