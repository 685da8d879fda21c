//! Decides when a follower needs a snapshot, and from which leader.

use bytes::Bytes;
use tanda_consensus::{Group, Step};
use tanda_model::{Millis, NodeId};
use tanda_node::Follower;
use tanda_wal::Disk;

use super::receiver::{Received, SnapshotReceiver};
use crate::packet::Transfer;

pub(crate) struct CatchUp {
    own_id: NodeId,
    seed: u64,
    /// The leader no longer has the entries that this member needs.
    pub(crate) needs_snapshot: bool,
    receiver: Option<SnapshotReceiver>,
}

impl CatchUp {
    pub(crate) const fn new(own_id: NodeId, seed: u64) -> Self {
        Self {
            own_id,
            seed,
            needs_snapshot: false,
            receiver: None,
        }
    }

    pub(crate) const fn on_step(&mut self, step: Step) {
        match step {
            Step::Done => {}
            Step::Matched => self.needs_snapshot = false,
            Step::NeedsSnapshot => self.needs_snapshot = true,
        }
    }

    /// Starts or abandons a transfer, and returns its next request with the recipient.
    pub(crate) fn take_fetch<D: Disk>(
        &mut self,
        now: Millis,
        group: &Group,
        follower: &Follower<D>,
    ) -> Option<(NodeId, Transfer)> {
        let is_needed = self.needs_snapshot || follower.replica().is_none();
        // Raft forgets its leader when the first part replaces the log, so keep the current source
        // until the term changes.
        let current = self.receiver.as_ref().map(|it| it.source);
        let source = group.leader().map(|id| (NodeId(id), group.term()));
        let source = source.or_else(|| current.filter(|it| it.1 == group.term()));
        let source = source.filter(|it| it.0 != self.own_id && is_needed);
        self.receiver.take_if(|it| Some(it.source) != source);
        let (source, id) = (source?, self.seed ^ now.0);
        let receiver = self
            .receiver
            .get_or_insert_with(|| SnapshotReceiver::new(source, id));
        Some((source.0, receiver.take_fetch(now, follower)?))
    }

    pub(crate) fn on_packet<D: Disk>(
        &mut self,
        from: NodeId,
        transfer: Transfer,
        rest: Bytes,
        group: &Group,
        follower: &mut Follower<D>,
    ) -> Received {
        let source = (from, group.term());
        let Some(receiver) = self.receiver.as_mut().filter(|it| it.source == source) else {
            return Received::default();
        };
        let received = receiver.on_packet(transfer, rest, group.last(), follower);
        self.receiver.take_if(|_| received.ended);
        self.needs_snapshot &= !received.began;
        received
    }
}
