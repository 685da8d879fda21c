//! Connects the Raft group to the node's log and to the other members.

mod appends;
mod window;

use std::collections::VecDeque;

use bytes::Bytes;
use tanda_consensus::{Body as Raft, EntryHead, Group, Message, Position, Recovered, Step, Vote};
use tanda_model::{Lsn, Millis, NodeId};
use tanda_node::{Entries, Entry, Store};
use tanda_wal::Disk;

use self::appends::Appends;
use self::window::AppendWindows;
use crate::membership::configuration::ClusterConfiguration;
use crate::network::packet::{Body, Outbox, split};
use crate::network::peers::Peers;

/// The log and the network, borrowed for the Raft group's writes and messages.
pub(crate) struct Io<'a, D: Disk> {
    pub(crate) now: Millis,
    pub(crate) store: &'a mut Store<D>,
    pub(crate) peers: &'a Peers,
    pub(crate) out: &'a mut Outbox,
}

pub(crate) struct Replication {
    pub(crate) group: Group,
    /// Writes that are not durable yet: the end of each in the log, and its number.
    unsynced: VecDeque<(Lsn, u64)>,
    windows: AppendWindows,
    appends: Appends,
}

impl Replication {
    pub(crate) fn new(
        id: NodeId,
        seed: u64,
        configuration: &ClusterConfiguration,
        entries: &Entries,
    ) -> Result<Self, String> {
        let ((term, index), (vote_term, candidate)) = (entries.base(), entries.vote());
        let recovered = Recovered {
            vote: Vote {
                term: vote_term,
                candidate,
            },
            base: Position { term, index },
            entries: (index + 1..)
                .map_while(|index| entries.get(index))
                .map(head_of)
                .collect(),
            applied: entries.applied(),
            members: configuration.members(),
        };
        Ok(Self {
            group: Group::new(id.0, seed, recovered)?,
            unsynced: VecDeque::new(),
            windows: AppendWindows::default(),
            appends: Appends::default(),
        })
    }

    /// Runs `change` on the Raft group, then performs the resulting writes and sends the messages.
    pub(crate) fn with<D: Disk, R>(
        &mut self,
        io: &mut Io<'_, D>,
        change: impl FnOnce(&mut Group) -> R,
    ) -> R {
        self.propose(io);
        let result = change(&mut self.group);
        self.write_and_send(io, 0, &[]);
        result
    }

    /// Changes a follower's group while its log is closed. The change must cause no writes.
    pub(crate) fn with_closed_log(
        &mut self,
        peers: &Peers,
        out: &mut Outbox,
        change: impl FnOnce(&mut Group),
    ) {
        if self.group.is_leader() {
            return;
        }
        change(&mut self.group);
        while let Some((to, message)) = self.group.take_message() {
            peers.send(out, NodeId(to), Body::Raft(message));
        }
    }

    /// Handles a message, with the bytes that followed its envelope.
    pub(crate) fn step<D: Disk>(
        &mut self,
        io: &mut Io<'_, D>,
        from: NodeId,
        message: &Message,
        rest: Bytes,
    ) -> Step {
        let (mut first, mut records) = (0, Some(Vec::new()));
        if let Raft::Append {
            previous, entries, ..
        } = &message.body
        {
            first = previous.index.saturating_add(1);
            records = split(rest, entries.iter().map(|head| head.len));
        }
        let Some(records) = records else {
            return Step::Done;
        };
        self.propose(io);
        let step = self.group.step(from.0, message);
        self.write_and_send(io, first, &records);
        step
    }

    /// Proposes the engine's new entries to Raft. This must precede any other change to the group.
    pub(crate) fn propose<D: Disk>(&mut self, io: &mut Io<'_, D>) {
        self.write_and_send(io, 0, &[]);
        while let Some(entries) = io.store.replicated_log().entries() {
            let count = self.group.propose(entries.unproposed().map(head_of));
            if count == 0 {
                return;
            }
            entries.on_proposed(count);
            self.write_and_send(io, 0, &[]);
        }
    }

    /// Appends the group's pending writes to the log, and sends its messages. `records` holds the
    /// contents of received entries, starting at the index `first`.
    fn write_and_send<D: Disk>(&mut self, io: &mut Io<'_, D>, first: u64, records: &[Bytes]) {
        if let Some(writes) = self.group.take_writes() {
            let mut log = io.store.replicated_log();
            if let Some(vote) = writes.vote {
                log.append_vote((vote.term, vote.candidate));
            }
            for index in writes.entries {
                let head = self.group.head(index).unwrap_or_default();
                let stored = log.entries().and_then(|entries| entries.get(index));
                if stored.is_none_or(|entry| entry.term != head.term) {
                    let offset = index
                        .checked_sub(first)
                        .and_then(|it| usize::try_from(it).ok());
                    let bytes = offset
                        .and_then(|it| records.get(it))
                        .map_or(&[][..], |it| it);
                    log.append(
                        (head.term, index),
                        head.changes_members,
                        bytes,
                        self.group.commit(),
                    );
                }
            }
            self.unsynced.push_back((io.store.end(), writes.number));
        }
        if io.store.failed().is_some() {
            return;
        }
        let mut synced = None;
        while let Some((_, number)) = self.unsynced.pop_front_if(|it| it.0 <= io.store.durable()) {
            synced = Some(number);
        }
        if let Some(number) = synced {
            self.group.on_synced(number);
        }
        if self.group.is_leader() {
            self.appends.resume(io);
        } else {
            // Another leader may replace the entries.
            self.appends.clear();
        }
        while let Some((to, mut message)) = self.group.take_message() {
            let member = (to, self.group.matched(to));
            let admit = |log| self.windows.admit(io.now, member, &mut message, log);
            if !io.store.entries().is_some_and(admit) {
                continue;
            }
            self.appends.send(io, to, message);
        }
    }
}

const fn head_of(entry: Entry) -> EntryHead {
    EntryHead {
        term: entry.term,
        len: entry.len,
        changes_members: entry.is_configuration,
    }
}
