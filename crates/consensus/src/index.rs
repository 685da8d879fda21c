//! The log as `raft` sees it: entries without bytes.

use std::collections::VecDeque;

use raft::eraftpb::{Entry, Snapshot};
use raft::{GetEntriesContext, RaftState, Storage, StorageError};

use crate::{EntryHead, Position};

/// An append carries about this many bytes, or one larger entry.
pub(crate) const BATCH_BYTES: usize = 1 << 20;
/// What an entry counts toward [`BATCH_BYTES`] besides its bytes.
pub(crate) const ENTRY_BYTES: usize = 128;

pub(crate) struct Index {
    pub(crate) initial: RaftState,
    /// The entry before the first of `heads`.
    pub(crate) base: Position,
    pub(crate) heads: VecDeque<EntryHead>,
}

impl Index {
    pub(crate) fn head(&self, index: u64) -> Option<EntryHead> {
        self.heads.get(self.offset(index)?).copied()
    }

    /// Stores an entry, in place of any at or after its index.
    pub(crate) fn put(&mut self, index: u64, head: EntryHead) {
        self.heads.truncate(self.offset(index).unwrap_or(0));
        self.heads.push_back(head);
    }

    /// Forgets the entries up to `index`.
    pub(crate) fn compact(&mut self, index: u64) {
        while self.base.index < index
            && let Some(head) = self.heads.pop_front()
        {
            self.base = Position {
                term: head.term,
                index: self.base.index + 1,
            };
        }
        if self.heads.len() < self.heads.capacity() / 8 {
            self.heads.shrink_to(4096.max(2 * self.heads.len()));
        }
    }

    fn offset(&self, index: u64) -> Option<usize> {
        usize::try_from(index.checked_sub(self.base.index + 1)?).ok()
    }
}

impl Storage for Index {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(self.initial.clone())
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        let is_limited = max_size.into().is_some();
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for index in low..high {
            let head = self.head(index).ok_or(StorageError::Compacted)?;
            bytes += head.len as usize + ENTRY_BYTES;
            if is_limited && bytes > BATCH_BYTES && !entries.is_empty() {
                break;
            }
            entries.push(head.to_raft(index));
        }
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if index == self.base.index {
            return Ok(self.base.term.into());
        }
        Ok(self.head(index).ok_or(StorageError::Compacted)?.term.into())
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.base.index + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.base.index + self.heads.len() as u64)
    }

    /// Only says where the log begins; the caller transfers the state.
    fn snapshot(&self, _: u64, _: u64) -> raft::Result<Snapshot> {
        let mut snapshot = Snapshot::default();
        let metadata = snapshot.mut_metadata();
        (metadata.index, metadata.term) = (self.base.index, self.base.term.into());
        Ok(snapshot)
    }
}
