//! The state that the caller stores for a group.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

use raft::RaftState;
use raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfChangeV2, ConfState, HardState};

use crate::{EntryHead, Position};

/// What a member must remember across restarts, besides its log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Vote {
    /// The newest term seen.
    pub term: u32,
    /// The member that got the vote in that term; 0 = none.
    pub candidate: u64,
}

/// The members of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// The members that vote.
    pub voters: BTreeSet<u64>,
    /// The members that only receive the log.
    pub learners: BTreeSet<u64>,
}

/// A member's stored state.
#[derive(Clone, Debug, Default)]
pub struct Recovered {
    /// The newest vote.
    pub vote: Vote,
    /// The committed entry before the first of `entries`.
    pub base: Position,
    /// The log.
    pub entries: VecDeque<EntryHead>,
    /// The newest entry applied, which is at least `base`.
    pub applied: u64,
    /// The members as of `applied`.
    pub members: Members,
}

/// What the caller must append to its log before any other call that changes the group.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct Writes {
    /// Pass this to [`Group::on_synced`](crate::Group::on_synced) once these and all earlier
    /// writes are durable.
    pub number: u64,
    /// A changed vote, to be written first.
    pub vote: Option<Vote>,
    /// New entries, which replace any at or after their indices. They are those of the message or
    /// the proposal, or the empty entry of a new leader.
    pub entries: Range<u64>,
}

impl Members {
    /// The changes of one member each that lead from `old` to these members.
    pub(crate) fn changes_from<'a>(
        &'a self,
        old: &'a ConfState,
    ) -> impl Iterator<Item = ConfChangeV2> {
        let added = self.voters.iter().filter(|id| !old.voters.contains(id));
        let learners = self.learners.iter().filter(|id| !old.learners.contains(id));
        let removed = old.voters.iter().chain(&old.learners);
        let removed = removed.filter(|id| !self.voters.contains(id) && !self.learners.contains(id));
        let changes = (added.map(|id| (ConfChangeType::AddNode, id)))
            .chain(learners.map(|id| (ConfChangeType::AddLearnerNode, id)))
            .chain(removed.map(|id| (ConfChangeType::RemoveNode, id)));
        changes.map(|(change_type, id)| {
            let mut change = ConfChangeV2::default();
            change.changes.push(ConfChangeSingle {
                change_type,
                node_id: *id,
                ..ConfChangeSingle::default()
            });
            change
        })
    }
}

pub(crate) fn raft_state(vote: Vote, commit: u64, members: Members) -> RaftState {
    let hard = HardState {
        term: vote.term.into(),
        vote: vote.candidate,
        commit,
        ..HardState::default()
    };
    RaftState::new(hard, ConfState::from((members.voters, members.learners)))
}

/// A leader that `raft` has forgotten, and the ticks for which it has been silent.
#[derive(Clone, Copy)]
pub(crate) struct Suspect {
    pub(crate) leader: u64,
    pub(crate) term: u32,
    pub(crate) ticks: usize,
}
