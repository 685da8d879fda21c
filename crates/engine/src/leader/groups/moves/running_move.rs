//! What the meta group knows about one move.

use tanda_model::cluster::call::ReturnKind;
use tanda_model::cluster::copy::CopyRequest;
use tanda_model::{
    AdminReply, ClusterChangeError, EngineConfig, GroupId, Millis, NodeId, QueueId, ReplyTo,
};

use super::copy::pace::{NextStep, Pace};
use super::copy::window::Window;
use crate::leader::inspect::move_size::BALANCE_MESSAGES_MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// The source serves the queue.
    Copying,
    /// The source may be too busy to freeze the queue until this time.
    Paused(Millis),
    Decided,
}

#[derive(Debug)]
pub(super) struct RunningMove {
    pub(super) from: GroupId,
    pub(super) to: GroupId,
    /// The node that is to lead; `None` if the move only improves the balance.
    pub(super) node: Option<NodeId>,
    pub(super) requesters: Vec<ReplyTo>,
    pub(super) phase: Phase,
    /// The move ends once its open calls have returned.
    pub(super) is_cancelled: bool,
    pub(super) pace: Pace,
    pub(super) window: Window,
    /// The chunks that the target has yet to confirm.
    pub(super) unconfirmed: u32,
    pub(super) retry_at: Option<Millis>,
}

/// An operator's request to move a queue to `node`.
#[derive(Clone, Copy, Debug)]
pub(super) struct MoveRequest {
    pub(super) reply: ReplyTo,
    pub(super) node: NodeId,
}

impl RunningMove {
    pub(super) fn new(
        config: &EngineConfig,
        (from, to): (GroupId, GroupId),
        request: Option<MoveRequest>,
    ) -> Self {
        Self {
            from,
            to,
            node: request.map(|it| it.node),
            requesters: Vec::from_iter(request.map(|it| it.reply)),
            phase: Phase::Copying,
            is_cancelled: false,
            pace: Pace::new(config),
            window: Window::new(),
            unconfirmed: 0,
            retry_at: None,
        }
    }

    pub(super) fn is_paused(&self) -> bool {
        self.phase != Phase::Copying
    }

    pub(super) fn next_step(&self) -> NextStep {
        match self.pace.next_step() {
            _ if self.is_paused() => NextStep::Copy,
            // A small queue is cheap to copy again, and the balancer waits for its move.
            NextStep::Wait if self.node.is_none() => NextStep::Pause,
            step @ (NextStep::Copy | NextStep::Wait | NextStep::Pause | NextStep::Fail) => step,
        }
    }

    /// Whether a request may follow those in flight. The first one of a copy and the one that
    /// freezes the queue travel alone, because the later ones depend on their results.
    pub(super) fn may_extend(&self, window_max: u64) -> bool {
        self.pace.last.is_some()
            && self.pace.is_frozen == self.is_paused()
            && !self.pace.is_complete
            && !self.is_cancelled
            && self.next_step() == NextStep::Copy
            && self.window.has_room(self.pace.scale, window_max)
    }

    /// The request that has the source read the next chunk.
    pub(super) fn next_request(&mut self, now: Millis, queue: QueueId) -> CopyRequest {
        self.pace.on_request();
        self.window.on_request(now, self.pace.scale);
        CopyRequest {
            queue,
            after: self.pace.last,
            messages_max: self.node.map_or(BALANCE_MESSAGES_MAX, |_| u64::MAX),
            budget: self.pace.budget(),
            freezes: self.is_paused(),
        }
    }

    /// The answer to the operator if the copy must not continue.
    pub(super) fn copy_failure(&self) -> Option<AdminReply> {
        if self.is_cancelled {
            return Some(refused(
                "a later request has cancelled the move, so the queue stays where it was"
                    .to_owned(),
            ));
        }
        (self.next_step() == NextStep::Fail).then(too_fast)
    }

    /// The answer to the operator if the source returns no chunk.
    pub(super) fn source_failure(&self, result: Option<&ReturnKind>) -> AdminReply {
        let from = self.from;
        match result {
            Some(ReturnKind::Busy) => refused(
                "the queue is busy with a purge, a redrive or a script, or cannot be read; try \
                 again"
                    .to_owned(),
            ),
            Some(ReturnKind::Unreadable) => refused(format!(
                "group {from} cannot read a message, so the queue stays where it was; see the log \
                 of the group's leader"
            )),
            Some(ReturnKind::Missing) => refused(format!(
                "the queue was deleted, or group {from} changed its leader during the move; try \
                 again"
            )),
            _ => failed(from, None),
        }
    }
}

pub(super) const fn refused(problem: String) -> AdminReply {
    AdminReply::ClusterChanged(Err(ClusterChangeError::Refused(problem)))
}

pub(super) fn failed(group: GroupId, result: Option<&ReturnKind>) -> AdminReply {
    let cause = match result {
        Some(ReturnKind::Busy) => "is short of space on disk or in memory",
        Some(ReturnKind::Missing) => "changed its leader",
        _ => "did not answer",
    };
    refused(format!(
        "group {group} {cause}, so the queue stays where it was; see `tanda cluster status`"
    ))
}

fn too_fast() -> AdminReply {
    refused(
        "the queue changes faster than it can be copied, so it stays where it was; slow its \
         publishers and try again"
            .to_owned(),
    )
}
