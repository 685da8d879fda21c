//! The member that receives a snapshot.

use std::collections::BTreeMap;

use bytes::Bytes;
use tanda_consensus::Position;
use tanda_model::{Millis, NodeId};
use tanda_node::{Base, Follower};
use tanda_wal::Disk;

use super::{WINDOW_BYTES, WINDOW_PARTS};
use crate::membership::configuration::ClusterConfiguration;
use crate::network::packet::{PartHead, Transfer, split};

/// Interval at which an unanswered request is repeated.
const FETCH_MS: u64 = 200;
/// No part is installed while the unsynced bytes exceed this.
const UNDURABLE_BYTES_MAX: usize = 8 << 20;

pub(crate) struct SnapshotReceiver {
    /// The leader and its term.
    pub(crate) source: (NodeId, u32),
    id: u64,
    /// The number of parts installed, and the number that the last request has acknowledged.
    next: u64,
    acknowledged: u64,
    /// The parts that wait for the disk or for an earlier part, with their records.
    parts: BTreeMap<u64, (PartHead, Bytes)>,
    fetch_at: Millis,
}

/// The effect of a part on the transfer.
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
            acknowledged: 0,
            parts: BTreeMap::new(),
            fetch_at: Millis(0),
        }
    }

    /// The next request, if one is due. It acknowledges the installed parts, and a repetition makes
    /// the leader resend a lost part.
    pub(crate) fn take_fetch<D: Disk>(
        &mut self,
        now: Millis,
        follower: &Follower<D>,
    ) -> Option<Transfer> {
        let has_installed = self.acknowledged < self.next;
        (has_installed || self.is_ready(follower) && self.fetch_at <= now).then(|| {
            (self.acknowledged, self.fetch_at) = (self.next, now.after_ms(FETCH_MS));
            Transfer::Fetch {
                id: self.id,
                number: self.next,
            }
        })
    }

    fn is_ready<D: Disk>(&self, follower: &Follower<D>) -> bool {
        follower.store().undurable_bytes() <= UNDURABLE_BYTES_MAX
            && (self.next > 0 || follower.is_state_free())
    }

    /// Keeps a part for [`Self::install`]. Returns false if the leader has ended the transfer.
    pub(crate) fn on_packet(&mut self, transfer: Transfer, rest: Bytes) -> bool {
        match transfer {
            Transfer::Failed { id } => return id != self.id,
            Transfer::Part { id, number, head } if id == self.id && self.has_room_for(number) => {
                self.parts.insert(number, (head, rest));
            }
            Transfer::Fetch { .. } | Transfer::Part { .. } => {}
        }
        true
    }

    fn has_room_for(&self, number: u64) -> bool {
        let bytes: u64 = self.parts.values().map(|it| it.1.len() as u64).sum();
        (self.next..self.next + WINDOW_PARTS as u64).contains(&number)
            && (number == self.next || bytes < WINDOW_BYTES)
    }

    /// Installs the next part, if it has arrived and the disk keeps up. It installs only one, so
    /// that a full window does not delay heartbeats. `last` is the end of the member's log.
    pub(crate) fn install<D: Disk>(
        &mut self,
        last: Position,
        follower: &mut Follower<D>,
    ) -> Option<Received> {
        if !self.is_ready(follower) {
            return None;
        }
        let (head, rest) = self.parts.remove(&self.next)?;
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
            return Some(Received {
                ended: true,
                ..Received::default()
            });
        };
        let base = Base {
            term: position.term,
            index: position.index,
            stable_from,
            configuration,
        };
        let began = self.next == 0;
        if began {
            follower.begin_install(base.clone());
        }
        records.iter().for_each(|record| follower.install(record));
        if is_last && follower.store().failed().is_none() {
            follower.end_install(base);
        }
        self.next += 1;
        Some(Received {
            began,
            ended: is_last,
            is_complete: is_last,
        })
    }
}
