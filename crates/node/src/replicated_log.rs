//! Reading and writing the replicated log of a cluster's member.

use core::task::Poll;

use bytes::Bytes;
use tanda_wal::Disk;

use crate::entries::record::{Header, Kind};
use crate::fetch::{ReadFailure, Target};
use crate::{Entries, Store};

/// The operations of consensus on a [`Store`]. They do nothing unless it belongs to a cluster. A
/// failed append fails the store.
pub struct ReplicatedLog<'a, D: Disk>(pub(crate) &'a mut Store<D>);

impl<D: Disk> ReplicatedLog<'_, D> {
    /// The entries.
    pub const fn entries(&mut self) -> Option<&mut Entries> {
        self.0.entries.as_mut()
    }

    /// Appends an entry of another leader, or the first one of this node's term. It replaces those
    /// at and after `index`. `commit` may be beyond it.
    pub fn append(
        &mut self,
        (term, index): (u32, u64),
        is_configuration: bool,
        bytes: &[u8],
        commit: u64,
    ) {
        let kind = if is_configuration {
            Kind::Configuration
        } else {
            Kind::Entry
        };
        let header = Header {
            kind,
            term,
            index,
            commit: commit.min(index - 1),
        };
        if let Some(entries) = &mut self.0.entries {
            let appended = entries.append(&mut self.0.log, header, &[bytes]);
            self.0.on_appended(appended);
        }
    }

    /// Appends the leader's change of the members.
    pub fn append_configuration(&mut self, configuration: &[u8]) {
        if let Some(entries) = &mut self.0.entries {
            let appended =
                entries.append_own(&mut self.0.log, Kind::Configuration, &[configuration]);
            self.0.on_appended(appended);
        }
    }

    /// Commits the whole log and then a change of the members, in a new term, without consensus.
    pub fn force_configuration(&mut self, configuration: &[u8]) {
        let Some(entries) = &self.0.entries else {
            return;
        };
        let last = entries.last_term();
        let (term, index) = (entries.vote().0.max(last) + 1, entries.last() + 1);
        self.append((term, index), true, configuration, 0);
        self.entries()
            .into_iter()
            .for_each(|it| it.on_committed(index));
        self.append_vote((term, 0));
    }

    /// Appends a vote for a candidate in a term.
    pub fn append_vote(&mut self, vote: (u32, u64)) {
        let Some(entries) = &mut self.0.entries else {
            return;
        };
        let (header, before) = (entries.vote_record(vote), self.0.log.end());
        entries.on_vote(header);
        let appended = self.0.log.append_uncached(&header.encode());
        self.0.snapshots.on_named(before, self.0.log.end());
        self.0.on_appended(appended);
    }

    /// Records the commit index, unless the log has it.
    pub(crate) fn append_commit(&mut self) {
        let entries = self.0.entries.as_ref();
        if let Some(vote) = entries
            .filter(|it| it.has_unwritten_commit())
            .map(Entries::vote)
        {
            self.append_vote(vote);
        }
    }

    /// The bytes of an entry; `None` if it is not kept. Bytes that are not cached are fetched:
    /// poll again after the next outcome of [`Store::take_fetch`].
    pub fn poll(&mut self, index: u64) -> Poll<Option<Result<Bytes, ReadFailure>>> {
        let entry = self.0.entries.as_ref().and_then(|it| it.get(index));
        let Some(entry) = entry.filter(|it| it.len > 0) else {
            return Poll::Ready(entry.map(|_| Ok(Bytes::new())));
        };
        let (at, len) = (entry.payload_at(), entry.len);
        let (fetcher, log) = (&mut self.0.fetcher, &mut self.0.log);
        let read = match fetcher.read_cached(log, at, len) {
            Some(read) => read,
            None if fetcher.fetch(log, Target::Content { at, len }) => {
                fetcher.read_blocking(log, at, len)
            }
            None => return Poll::Pending,
        };
        let read = read.map(|chunk| Some(chunk.bytes.slice_ref(chunk.content(at, len)?)));
        Poll::Ready(read.transpose())
    }

    /// Forgets applied entries up to `index`, so that their segments can be freed.
    pub fn compact(&mut self, index: u64) {
        let oldest = self.0.oldest_entry_window();
        if let Some(entries) = &mut self.0.entries {
            entries.compact(index);
        }
        if self.0.oldest_entry_window() != oldest {
            self.0.sweep_soon();
            self.0.reclaim.on_files_changed(self.0.now);
        }
    }
}
