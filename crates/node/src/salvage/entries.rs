//! Turns a cluster member's log into the records that it would apply.

use std::collections::VecDeque;

use tanda_model::Lsn;

use crate::entries::record::{HEADER_BYTES, Header, Kind};

/// Unlike recovery, it accepts gaps.
#[derive(Default)]
pub(super) struct LenientEntries {
    /// Entries that a later one may still replace.
    pending: VecDeque<PendingEntry>,
    commit: u64,
    /// A snapshot from the leader has begun and not ended.
    pub(super) is_incomplete: bool,
}

pub(super) struct PendingEntry {
    pub(super) index: u64,
    pub(super) at: Lsn,
    pub(super) record: Vec<u8>,
}

/// What to do with a record.
pub(super) enum Unwrapped<'a> {
    Apply(Lsn, &'a [u8]),
    /// The state is now that of this entry, and empty if `is_reset`.
    Base {
        index: u64,
        is_reset: bool,
    },
    Nothing,
}

impl LenientEntries {
    pub(super) fn unwrap<'a>(&mut self, at: Lsn, record: &'a [u8]) -> Unwrapped<'a> {
        let Some((
            Header {
                kind,
                index,
                commit,
                ..
            },
            rest,
        )) = Header::decode(record)
        else {
            return Unwrapped::Apply(at, record);
        };
        let at = Lsn(at.0 + HEADER_BYTES as u64);
        match kind {
            Kind::Part => return Unwrapped::Apply(at, rest),
            Kind::Base | Kind::Reset => {
                let is_reset = kind == Kind::Reset;
                self.pending.clear();
                (self.commit, self.is_incomplete) = (index, is_reset);
                return Unwrapped::Base { index, is_reset };
            }
            Kind::Entry | Kind::Configuration => {
                while self.pending.pop_back_if(|it| it.index >= index).is_some() {}
                if kind == Kind::Entry && !rest.is_empty() {
                    let record = rest.to_vec();
                    self.pending.push_back(PendingEntry { index, at, record });
                }
            }
            Kind::Vote => {}
        }
        self.commit = self.commit.max(commit);
        Unwrapped::Nothing
    }

    /// Counts the remaining entries as committed, because the leader may have confirmed them.
    pub(super) const fn end(&mut self) {
        self.commit = u64::MAX;
    }

    pub(super) fn next_committed(&mut self) -> Option<PendingEntry> {
        self.pending.pop_front_if(|it| it.index <= self.commit)
    }
}
