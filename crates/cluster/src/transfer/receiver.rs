//! The member that receives a snapshot.

use bytes::Bytes;
use tanda_consensus::Position;
use tanda_model::{Millis, NodeId};
use tanda_node::{Base, Follower};
use tanda_wal::Disk;

use crate::configuration::ClusterConfiguration;
use crate::packet::{PartHead, Transfer, split};

/// Interval at which an unanswered request is repeated.
const FETCH_MS: u64 = 200;
/// No part is fetched while the unsynced bytes exceed this.
const UNDURABLE_BYTES_MAX: usize = 8 << 20;

pub(crate) struct SnapshotReceiver {
    /// The leader and its term.
    pub(crate) source: (NodeId, u32),
    id: u64,
    next: u64,
    fetch_at: Millis,
}

/// The effect of a packet on the transfer.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Received {
    /// The first part has replaced the follower's state and log.
    pub(crate) began: bool,
    /// The transfer is over.
    pub(crate) ended: bool,
    /// The transfer has succeeded.
    pub(crate) is_complete: bool,
}

impl SnapshotReceiver {
    pub(crate) const fn new(source: (NodeId, u32), id: u64) -> Self {
        Self {
            source,
            id,
            next: 0,
            fetch_at: Millis(0),
        }
    }

    /// The next request, if one is due.
    pub(crate) fn take_fetch<D: Disk>(
        &mut self,
        now: Millis,
        follower: &Follower<D>,
    ) -> Option<Transfer> {
        let has_room = follower.store().undurable_bytes() <= UNDURABLE_BYTES_MAX;
        let is_ready = has_room && (self.next > 0 || follower.is_state_free());
        (is_ready && self.fetch_at <= now).then(|| {
            self.fetch_at = now.after_ms(FETCH_MS);
            Transfer::Fetch {
                id: self.id,
                number: self.next,
            }
        })
    }

    /// `last` is the end of the member's log.
    pub(crate) fn on_packet<D: Disk>(
        &mut self,
        transfer: Transfer,
        rest: Bytes,
        last: Position,
        follower: &mut Follower<D>,
    ) -> Received {
        let failed = Received {
            ended: true,
            ..Received::default()
        };
        let head = match transfer {
            Transfer::Failed { id } if id == self.id => return failed,
            Transfer::Part { id, number, head } if (id, number) == (self.id, self.next) => head,
            Transfer::Fetch { .. } | Transfer::Part { .. } | Transfer::Failed { .. } => {
                return Received::default();
            }
        };
        let PartHead {
            position,
            stable_from,
            configuration,
            lens,
            is_last,
        } = head;
        let is_valid = ClusterConfiguration::decode(&configuration).is_some()
            && (1..=self.source.1).contains(&position.term)
            && (1..1 << 62).contains(&position.index);
        // Discarding the log is safe if the snapshot is newer than its last entry: the snapshot's
        // entry was committed without this member, so no commit depends on this log.
        let is_current = match self.next {
            0 => position > last || follower.replica().is_none(),
            _ => position == last,
        };
        let Some(records) = split(rest, lens.into_iter()).filter(|_| is_valid && is_current) else {
            return failed;
        };
        let base = Base {
            term: position.term,
            index: position.index,
            stable_from,
            configuration,
        };
        let began = self.next == 0;
        if began && !follower.is_state_free() {
            return Received::default();
        } else if began {
            follower.begin_install(base.clone());
        }
        records.iter().for_each(|record| follower.install(record));
        if is_last && follower.store().failed().is_none() {
            follower.end_install(base);
        }
        (self.next, self.fetch_at) = (self.next + 1, Millis(0));
        Received {
            began,
            ended: is_last,
            is_complete: is_last,
        }
    }
}
