//! Where the entries of the replicated log are in this node's own log.
//!
//! The log is never truncated: an entry replaces earlier ones with the same or a higher index. Each
//! entry and vote also records a commit index, up to which recovery applies the entries.
//!
//! base ≤ applied ≤ commit ≤ last, and durable commit ≤ written commit ≤ commit.

pub(crate) mod record;

use std::collections::VecDeque;

use bytes::Bytes;
use tanda_model::Lsn;
use tanda_wal::{AppendError, Disk, Log};

pub use self::record::Base;
use self::record::{HEADER_BYTES, Header, Kind};

/// An entry without its bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The term of the leader that created it.
    pub term: u32,
    /// The number of bytes.
    pub len: u32,
    /// The bytes describe the cluster's members. Otherwise they are an engine record, or none.
    pub is_configuration: bool,
    /// The address of the entry's record.
    at: Lsn,
}

impl Entry {
    pub(crate) const fn payload_at(self) -> Lsn {
        Lsn(self.at.0 + HEADER_BYTES as u64)
    }
}

/// The replicated log of a cluster's member.
#[derive(Debug, Default)]
pub struct Entries {
    /// The term and index of the entry before the first of `entries`.
    base: (u32, u64),
    entries: VecDeque<Entry>,
    /// The applied configuration and any newer ones, each with its index.
    configurations: VecDeque<(u64, Bytes)>,
    /// The term and the candidate.
    vote: (u32, u64),
    is_complete: bool,
    stable_from: u64,
    applied: u64,
    commit: u64,
    written_commit: u64,
    /// The end of the flush in flight, and the commit index that it records.
    flushing_commit: (Lsn, u64),
    durable_commit: u64,
    /// While the node leads: its term, and the newest entry that was handed to consensus.
    leading: Option<(u32, u64)>,
    pub(crate) unknown_positions: u64,
}

impl Entries {
    /// The term and index of the entry before the first that is kept.
    #[must_use]
    pub const fn base(&self) -> (u32, u64) {
        self.base
    }

    /// The index of the newest entry.
    #[must_use]
    pub fn last(&self) -> u64 {
        self.base.1 + self.entries.len() as u64
    }

    /// The entry at `index`, if it is kept.
    #[must_use]
    pub fn get(&self, index: u64) -> Option<Entry> {
        self.entries.get(self.offset(index)?).copied()
    }

    /// The newest entry that is committed, synced and applied.
    #[must_use]
    pub const fn applied(&self) -> u64 {
        self.applied
    }

    /// The newest term seen, and the candidate that got this node's vote in it.
    #[must_use]
    pub const fn vote(&self) -> (u32, u64) {
        self.vote
    }

    /// The index and bytes of the applied configuration.
    #[must_use]
    pub fn configuration(&self) -> (u64, &[u8]) {
        self.configurations
            .front()
            .map_or((0, &[]), |(index, configuration)| (*index, configuration))
    }

    /// Whether recovery would apply the applied configuration. Otherwise a restart could need the
    /// vote of a node that it removes.
    #[must_use]
    pub fn is_configuration_recoverable(&self) -> bool {
        self.configuration().0 <= self.durable_commit
    }

    /// False while the node waits for a snapshot, or for the rest of one.
    #[must_use]
    pub const fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Whether the state is complete, and no part of it is newer than the applied entry.
    #[must_use]
    pub const fn is_stable(&self) -> bool {
        self.is_stable_at(self.applied)
    }

    /// Whether the state is exact once this entry is applied.
    #[must_use]
    pub const fn is_stable_at(&self, index: u64) -> bool {
        self.is_complete && index >= self.stable_from
    }

    /// The term of the newest entry.
    #[must_use]
    pub fn last_term(&self) -> u32 {
        self.entries.back().map_or(self.base.0, |it| it.term)
    }

    /// The members as of the newest entry, which may not be committed.
    #[must_use]
    pub fn newest_configuration(&self) -> &[u8] {
        self.configurations
            .back()
            .map_or(&[], |(_, configuration)| configuration)
    }

    /// The log space from entry `index` to the newest.
    #[must_use]
    pub fn bytes_from(&self, index: u64) -> u64 {
        let ends = self.get(index).zip(self.entries.back());
        ends.map_or(0, |(first, last)| {
            last.payload_at().0 + u64::from(last.len) - first.at.0
        })
    }

    /// The leader's entries that consensus does not have yet.
    pub fn unproposed(&self) -> impl Iterator<Item = Entry> {
        let proposed = self
            .leading
            .map_or_else(|| self.last(), |(_, proposed)| proposed);
        (proposed + 1..).map_while(|index| self.get(index))
    }

    /// Consensus has taken `count` of the [unproposed](Self::unproposed) entries.
    pub const fn on_proposed(&mut self, count: usize) {
        if let Some((_, proposed)) = &mut self.leading {
            *proposed += count as u64;
        }
    }

    pub(crate) fn set_leading(&mut self, term: Option<u32>) {
        self.leading = term.map(|term| (term, self.last()));
    }

    pub(crate) const fn commit(&self) -> u64 {
        self.commit
    }

    pub(crate) fn on_committed(&mut self, index: u64) {
        self.commit = self.commit.max(index.min(self.last()));
    }

    pub(crate) fn on_applied(&mut self, index: u64) {
        self.applied = self.applied.max(index.min(self.commit));
        while self
            .configurations
            .get(1)
            .is_some_and(|(at, _)| *at <= self.applied)
        {
            self.configurations.pop_front();
        }
    }

    /// Appends an entry of the leader's, and returns the address of its bytes.
    pub(crate) fn append_own<D: Disk>(
        &mut self,
        log: &mut Log<D>,
        kind: Kind,
        parts: &[&[u8]],
    ) -> Result<Lsn, AppendError> {
        let term = self.leading.map_or(self.vote.0, |(term, _)| term);
        let header = Header {
            kind,
            term,
            index: self.last() + 1,
            commit: self.commit,
        };
        self.append(log, header, parts)
    }

    pub(crate) fn append<D: Disk>(
        &mut self,
        log: &mut Log<D>,
        header: Header,
        parts: &[&[u8]],
    ) -> Result<Lsn, AppendError> {
        let encoded = header.encode();
        let at = match parts {
            [payload] => log.append_parts(&[&encoded, *payload])?,
            _ => log.append_parts(&[&[encoded.as_slice()], parts].concat())?,
        };
        self.put(at, header, parts);
        Ok(Lsn(at.0 + HEADER_BYTES as u64))
    }

    /// Whether an entry may follow: it must leave no gap, and replace nothing that is committed.
    pub(crate) fn accepts(&self, index: u64) -> bool {
        self.is_complete && index > self.commit && index <= self.last() + 1
    }

    /// Notes the record of an entry that the log [accepts](Self::accepts).
    pub(crate) fn put(&mut self, at: Lsn, header: Header, parts: &[&[u8]]) {
        let Header {
            kind,
            term,
            index,
            commit,
        } = header;
        assert!(
            self.accepts(index),
            "entry {index} after commit {}",
            self.commit
        );
        self.entries.truncate(self.offset(index).unwrap_or(0));
        while self
            .configurations
            .pop_back_if(|(at, _)| *at >= index)
            .is_some()
        {}
        self.on_commit_written(commit);
        let is_configuration = kind == Kind::Configuration;
        if is_configuration {
            self.configurations
                .push_back((index, parts.concat().into()));
        }
        let len = parts.iter().map(|part| part.len()).sum::<usize>();
        let len = u32::try_from(len).unwrap_or(u32::MAX);
        self.entries.push_back(Entry {
            term,
            len,
            is_configuration,
            at,
        });
    }

    /// The record of a vote, which also records the commit index.
    pub(crate) const fn vote_record(&self, (term, candidate): (u32, u64)) -> Header {
        Header {
            kind: Kind::Vote,
            term,
            index: candidate,
            commit: self.commit,
        }
    }

    pub(crate) fn on_vote(&mut self, header: Header) {
        self.vote = (header.term, header.index);
        self.on_commit_written(header.commit);
    }

    fn on_commit_written(&mut self, commit: u64) {
        self.on_committed(commit);
        self.written_commit = self.written_commit.max(commit.min(self.commit));
    }

    /// Whether an entry has changed a message that the replica lacks, which is a bug.
    #[must_use]
    pub const fn has_diverged(&self) -> bool {
        self.unknown_positions > 0 && self.is_stable()
    }

    pub(crate) const fn has_unwritten_commit(&self) -> bool {
        self.written_commit < self.commit
    }

    /// Replaces all entries by a `Base` or `Reset` record.
    pub(crate) fn on_base(&mut self, kind: Kind, base: Base) {
        *self = Self {
            base: (base.term, base.index),
            configurations: [(base.index, base.configuration)].into(),
            vote: self.vote,
            is_complete: kind == Kind::Base,
            stable_from: base.stable_from,
            applied: base.index,
            commit: base.index,
            written_commit: base.index,
            ..Self::default()
        };
    }

    /// The newest entry in the state. A leader applies its entries before they are committed.
    pub(crate) fn state_index(&self) -> u64 {
        if self.leading.is_some() {
            self.last()
        } else {
            self.applied
        }
    }

    /// The record with which a snapshot of the state begins.
    pub(crate) fn snapshot_record(&self) -> Vec<u8> {
        let index = self.state_index();
        let configuration = self.configurations.iter().rfind(|(at, _)| *at <= index);
        let base = Base {
            term: self.get(index).map_or(self.base.0, |entry| entry.term),
            index,
            stable_from: 0,
            configuration: configuration
                .map(|(_, configuration)| configuration.clone())
                .unwrap_or_default(),
        };
        base.encode(if self.is_complete {
            Kind::Base
        } else {
            Kind::Reset
        })
    }

    /// The address of the entry after `index`, or `end` if that is lower or there is none.
    pub(crate) fn end_of(&self, index: u64, end: Lsn) -> Lsn {
        let next = self.get(index.max(self.base.1) + 1);
        next.map_or(end, |entry| entry.at.min(end))
    }

    pub(crate) const fn on_flush_begun(&mut self, end: Lsn) {
        self.flushing_commit = (end, self.written_commit);
    }

    pub(crate) fn on_durable(&mut self, durable: Lsn) {
        if self.flushing_commit.0 <= durable {
            self.durable_commit = self.durable_commit.max(self.flushing_commit.1);
        }
    }

    /// Recovery would apply all records before this position.
    pub(crate) fn recoverable(&self, durable: Lsn) -> Lsn {
        self.end_of(self.durable_commit, durable)
    }

    /// The address of the oldest entry that is kept.
    pub(crate) fn oldest(&self) -> Option<Lsn> {
        self.entries.front().map(|entry| entry.at)
    }

    /// Forgets the entries up to `index`, as far as recovery does not need their addresses.
    pub(crate) fn compact(&mut self, index: u64) {
        while self.base.1 < index.min(self.applied).min(self.durable_commit)
            && let Some(entry) = self.entries.pop_front()
        {
            self.base = (entry.term, self.base.1 + 1);
        }
        if self.entries.len() < self.entries.capacity() / 8 {
            self.entries.shrink_to(4096.max(2 * self.entries.len()));
        }
    }

    pub(crate) fn memory_bytes(&self) -> u64 {
        (self.entries.capacity() * size_of::<Entry>()) as u64
    }

    fn offset(&self, index: u64) -> Option<usize> {
        usize::try_from(index.checked_sub(self.base.1 + 1)?).ok()
    }
}
