//! When a member may start an election, and when it starts one before the timeout.

use tanda_consensus::{Body, Group};
use tanda_model::{Millis, NodeId};
use tanda_wal::Disk;

use super::{Cx, GroupMembership};
use crate::fitness::Grade;

/// A node that should not lead starts an election only if no other has won one within this time.
const DRAINED_WAIT_MS: u64 = 1_500;
/// The same while a fitter majority is up, which may need several rounds after this node's term.
const UNFIT_WAIT_MS: u64 = 8_000;
/// The longest that a follower postpones elections while a leader starts its engine.
const BUSY_MS_MAX: u32 = 120_000;
/// Time for the other voters to notice the end too. Until then, they refuse their votes.
const NOTICE_MS: u64 = 10;
/// The voters take turns, because simultaneous elections split the votes.
const TURN_MS: u64 = 40;

#[derive(Debug)]
pub(crate) struct Candidacy {
    /// This node starts no election before this time.
    quiet_until: Millis,
    /// The last time at which a leader was known.
    led_at: Millis,
    /// This member's next pre-vote, while it suspects its leader.
    next_turn: Option<Millis>,
    round_ms: u64,
    /// The last leader other than this member, unless it has since handed over or restarted.
    lost_leader: Option<NodeId>,
}

impl Candidacy {
    pub(crate) const fn new(now: Millis) -> Self {
        Self {
            quiet_until: now,
            led_at: now,
            next_turn: None,
            round_ms: 0,
            lost_leader: None,
        }
    }

    pub(crate) fn on_tick(&mut self, now: Millis, own_id: NodeId, group: &Group) {
        let Some(leader) = group.leader().map(NodeId) else {
            return;
        };
        self.led_at = now;
        if leader != own_id && group.suspect().is_none() {
            self.lost_leader = Some(leader);
        }
    }

    pub(crate) fn on_message(&mut self, from: NodeId, body: &Body) {
        if *body == Body::TimeoutNow {
            self.on_left(from);
        }
    }

    pub(crate) fn on_left(&mut self, id: NodeId) {
        self.lost_leader.take_if(|it| *it == id);
    }

    /// Only meaningful while this member leads.
    pub(crate) const fn lost_leader(&self) -> Option<NodeId> {
        self.lost_leader
    }

    /// The leader has announced that it may be silent for `busy_ms`.
    pub(crate) fn postpone(&mut self, now: Millis, busy_ms: u32) {
        self.quiet_until = now.after_ms(busy_ms.min(BUSY_MS_MAX).into());
    }

    pub(crate) fn is_allowed<D: Disk>(&self, cx: &Cx<'_, D>, own: &GroupMembership<D>) -> bool {
        let grade = |id| cx.published.grades.of_member(&own.configuration, id);
        let if_reachable = |id| own.peers.is_reachable(cx.now, id).then(|| grade(id));
        let voters = own.configuration.voters().map(if_reachable);
        let wait_ms = if grade(own.id) > Grade::TOLERABLE && grade(own.id).is_outranked(voters) {
            UNFIT_WAIT_MS
        } else {
            let is_drained = own.configuration.is_draining(own.id);
            u64::from(is_drained || cx.published.has_unusable_disk()) * DRAINED_WAIT_MS
        };
        !own.is_leaving
            && self.quiet_until.max(self.led_at.after_ms(wait_ms)) <= cx.now
            && cx.role.follower().is_some_and(|it| it.replica().is_some())
    }

    /// `candidates` are the voters except the leader, in the same order on every member.
    pub(crate) fn begin_turns(
        &mut self,
        now: Millis,
        own_id: NodeId,
        candidates: impl Iterator<Item = NodeId>,
    ) {
        let candidates: Vec<_> = candidates.collect();
        let rank = candidates.iter().position(|it| *it == own_id);
        let first_turn = rank.map(|it| now.after_ms(NOTICE_MS + it as u64 * TURN_MS));
        self.next_turn = self.next_turn.or(first_turn);
        self.round_ms = self.round_ms.max(candidates.len() as u64 * TURN_MS);
    }

    /// Whether the member should start a pre-vote now.
    pub(crate) fn take_turn(&mut self, now: Millis, group: &Group) -> bool {
        if group.suspect().is_none() {
            (self.next_turn, self.round_ms) = (None, 0);
        }
        let is_due = self.next_turn.is_some_and(|at| at <= now);
        if is_due {
            self.next_turn = Some(now.after_ms(self.round_ms));
            // A slow network or disk must get the time to finish a pre-vote.
            self.round_ms *= 2;
        }
        is_due
    }

    pub(crate) fn next_deadline(&self) -> Millis {
        self.next_turn.unwrap_or(Millis::NEVER)
    }
}
