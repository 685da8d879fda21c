//! Holds appends until their entries are in memory. To Raft, that is a delay in the network.

use std::collections::{BTreeMap, VecDeque};
use std::task::{Poll, ready};

use bytes::Bytes;
use tanda_consensus::{Body as Raft, Message};
use tanda_model::NodeId;
use tanda_node::ReadFailure;
use tanda_wal::Disk;

use super::Io;
use crate::network::packet::Body;

/// Further appends to a member are dropped, and Raft repeats them.
const WAITING_MAX: usize = 1024;

/// The unsent appends to each member, in order. Only the first one's entries are being read.
#[derive(Default)]
pub(super) struct Appends(BTreeMap<u64, VecDeque<Append>>);

struct Append {
    message: Message,
    /// The bytes of its first entries.
    records: Vec<Bytes>,
    is_fetching: bool,
}

impl Appends {
    /// Sends a message, or holds it if it is an append that must wait.
    pub(super) fn send<D: Disk>(&mut self, io: &mut Io<'_, D>, to: u64, message: Message) {
        let is_append = matches!(message.body, Raft::Append { .. });
        let append = Append {
            message,
            records: Vec::new(),
            is_fetching: false,
        };
        if let Some(waiting) = self.0.get_mut(&to).filter(|_| is_append) {
            waiting.extend((waiting.len() < WAITING_MAX).then_some(append));
        } else if let Some(unsent) = append.try_send(io, to) {
            self.0.insert(to, [unsent].into());
        }
    }

    /// Sends the appends whose entries have been fetched.
    pub(super) fn resume<D: Disk>(&mut self, io: &mut Io<'_, D>) {
        self.0.retain(|to, waiting| {
            while let Some(append) = waiting.pop_front() {
                if let Some(unsent) = append.try_send(io, *to) {
                    waiting.push_front(unsent);
                    return true;
                }
            }
            false
        });
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}

impl Append {
    /// Returns the append if it must wait. One with an unreadable entry is dropped.
    fn try_send<D: Disk>(mut self, io: &mut Io<'_, D>, to: u64) -> Option<Self> {
        let Poll::Ready(is_read) = self.read(io) else {
            return Some(self);
        };
        if is_read {
            io.peers
                .send_records(io.out, NodeId(to), Body::Raft(self.message), &self.records);
        }
        None
    }

    fn read<D: Disk>(&mut self, io: &mut Io<'_, D>) -> Poll<bool> {
        let Raft::Append {
            previous, entries, ..
        } = &self.message.body
        else {
            return Poll::Ready(true);
        };
        let last = previous.index + entries.len() as u64;
        for index in previous.index + 1 + self.records.len() as u64..=last {
            let mut log = io.store.replicated_log();
            let polled = log.poll(index);
            if polled.is_pending() && !core::mem::replace(&mut self.is_fetching, true) {
                (index + 1..=last).for_each(|later| drop(log.poll(later)));
            }
            match ready!(polled) {
                Some(Ok(record)) => self.records.push(record),
                Some(Err(failure)) => {
                    on_unreadable(io, index, &failure);
                    return Poll::Ready(false);
                }
                None => return Poll::Ready(false),
            }
        }
        Poll::Ready(true)
    }
}

/// Handles an entry that cannot be read for a follower. Raft retries the append. A corrupt entry is
/// compacted away, so that the follower gets a snapshot instead.
fn on_unreadable<D: Disk>(io: &mut Io<'_, D>, index: u64, failure: &ReadFailure) {
    let error = &failure.message;
    io.out.note(format!(
        "a log entry cannot be read for another node: {error}; check the disk"
    ));
    if failure.is_damage {
        io.store.replicated_log().compact(index);
    }
}
