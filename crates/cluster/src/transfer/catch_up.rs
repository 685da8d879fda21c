//! Decides when a follower needs a snapshot, and from which leader.

use bytes::Bytes;
use tanda_consensus::{Group, Step};
use tanda_model::{Millis, NodeId};
use tanda_node::Follower;
use tanda_wal::Disk;

use super::receiver::{Received, SnapshotReceiver};
use crate::network::packet::Transfer;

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

    /// Starts or abandons a transfer, and installs its next part if it can.
    pub(crate) fn run<D: Disk>(
        &mut self,
        now: Millis,
        group: &Group,
        follower: &mut Follower<D>,
    ) -> Option<Received> {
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
        let received = receiver.install(group.last(), follower)?;
        self.receiver.take_if(|_| received.ended);
        self.needs_snapshot &= !received.began;
        Some(received)
    }

    /// The transfer's next request, with the recipient.
    pub(crate) fn take_fetch<D: Disk>(
        &mut self,
        now: Millis,
        follower: &Follower<D>,
    ) -> Option<(NodeId, Transfer)> {
        let receiver = self.receiver.as_mut()?;
        Some((receiver.source.0, receiver.take_fetch(now, follower)?))
    }

    /// `source` is the sender and this member's term.
    pub(crate) fn on_packet(&mut self, source: (NodeId, u32), transfer: Transfer, rest: Bytes) {
        self.receiver
            .take_if(|it| it.source == source && !it.on_packet(transfer, rest));
    }
}
