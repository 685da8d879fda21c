//! Recognizes the messages that `raft` alone would handle badly.

use raft::{Raft, StateRole};

use crate::index::Index;
use crate::{Body, Message};

/// A late rejection can lower `next_idx` to `matched` or below. `raft` then resends confirmed
/// entries, and waits for a heartbeat after each message unless it is resumed. Raising
/// `next_idx` instead would make a member that has lost those entries reject every append.
pub(crate) fn confirms_resent_entries(raft: &Raft<Index>, from: u64, message: &Message) -> bool {
    let Body::Appended {
        index,
        rejection: None,
        ..
    } = message.body
    else {
        return false;
    };
    let progress = raft.prs().get(from);
    raft.state == StateRole::Leader
        && raft.term == u64::from(message.term)
        && progress.is_some_and(|it| (it.next_idx..=it.matched).contains(&index))
}

/// `raft` requires that a new leader's log is durable. A correct vote implies that, because its
/// request waited for the log.
pub(crate) fn wins_too_early(raft: &Raft<Index>, message: &Message) -> bool {
    let is_alone = || raft.prs().conf().voters().ids().iter().eq([raft.id]);
    let may_win = matches!(message.body, Body::Vote { .. })
        || (message.body == Body::TimeoutNow && is_alone());
    may_win && raft.raft_log.persisted < raft.raft_log.last_index()
}
