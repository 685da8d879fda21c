//! The records that only a cluster's member writes (docs/development/formats/replication.md).

use bytes::Bytes;

/// The header has the layout of an engine record's, so that older builds reject the kind.
pub(crate) const HEADER_BYTES: usize = 26;
const VERSION: u8 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Kind {
    /// An entry with an engine record, or with nothing.
    Entry = 64,
    /// An entry with the cluster's members.
    Configuration = 65,
    /// The vote; `index` is the candidate.
    Vote = 66,
    /// The state is complete as of an entry.
    Base = 67,
    /// The state is discarded, and a snapshot as of an entry follows.
    Reset = 68,
    /// A record of that snapshot.
    Part = 69,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) kind: Kind,
    pub(crate) term: u32,
    pub(crate) index: u64,
    /// An entry that is known to be committed. In a `Base`, it is [`Base::stable_from`].
    pub(crate) commit: u64,
}

impl Header {
    pub(crate) fn encode(self) -> [u8; HEADER_BYTES] {
        let mut bytes = [0; HEADER_BYTES];
        bytes[..2].copy_from_slice(&[self.kind as u8, VERSION]);
        bytes[6..10].copy_from_slice(&self.term.to_be_bytes());
        bytes[10..18].copy_from_slice(&self.index.to_be_bytes());
        bytes[18..].copy_from_slice(&self.commit.to_be_bytes());
        bytes
    }

    /// The header and the rest; `None` for any other record, which the engine then judges.
    pub(crate) fn decode(record: &[u8]) -> Option<(Self, &[u8])> {
        use Kind::{Base, Configuration, Entry, Part, Reset, Vote};

        let ([kind, VERSION, 0, 0, 0, 0], rest) = record.split_first_chunk()? else {
            return None;
        };
        let mut kinds = [Entry, Configuration, Vote, Base, Reset, Part].into_iter();
        let kind = kinds.find(|it| *it as u8 == *kind)?;
        let (term, rest) = rest.split_first_chunk()?;
        let (index, rest) = rest.split_first_chunk()?;
        let (commit, rest) = rest.split_first_chunk()?;
        let header = Self {
            kind,
            term: u32::from_be_bytes(*term),
            index: u64::from_be_bytes(*index),
            commit: u64::from_be_bytes(*commit),
        };
        Some((header, rest))
    }
}

/// The committed entry that a state corresponds to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Base {
    /// The entry's term.
    pub term: u32,
    /// The entry's index.
    pub index: u64,
    /// Parts of a snapshot are newer than its entry. The state is exact again from this entry on.
    pub stable_from: u64,
    /// The cluster's members as of the entry, which the node does not interpret.
    pub configuration: Bytes,
}

impl Base {
    pub(crate) fn of(header: Header, configuration: &[u8]) -> Self {
        Self {
            term: header.term,
            index: header.index,
            stable_from: header.commit,
            configuration: Bytes::copy_from_slice(configuration),
        }
    }

    pub(crate) fn encode(&self, kind: Kind) -> Vec<u8> {
        let header = Header {
            kind,
            term: self.term,
            index: self.index,
            commit: self.stable_from,
        };
        [&header.encode(), &*self.configuration].concat()
    }
}
