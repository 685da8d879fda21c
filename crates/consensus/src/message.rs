//! The messages between members, and their conversion to those of `raft`.

use raft::eraftpb::{self, Entry, EntryType, MessageType};
use serde::{Deserialize, Serialize};

/// Marks the election of a leadership transfer in `raft`.
const TRANSFER: &[u8] = b"CampaignTransfer";
/// Larger indices and terms are rejected, so that adding to them cannot overflow.
const INDEX_MAX: u64 = 1 << 62;
const TERM_MAX: u32 = u32::MAX - 1024;

/// The place of an entry in the log. A later position belongs to a more recent log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    /// The term of the leader that created the entry.
    pub term: u32,
    /// The entry's index.
    pub index: u64,
}

/// An entry without its bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryHead {
    /// The term of the leader that created the entry.
    pub term: u32,
    /// The number of bytes.
    pub len: u32,
    /// The entry changes the group's members.
    pub changes_members: bool,
}

/// Identifies a request for the commit index; it must be unique in the group.
pub type ReadId = u128;

/// A message to another member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// The sender's term; 0 in [`Body::ReadIndex`].
    pub term: u32,
    /// The content.
    pub body: Body,
}

/// The kinds of message. They are those of the Raft paper and thesis, except for `Compacted`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the fields are those of Raft")]
pub enum Body {
    Append {
        previous: Position,
        commit: u64,
        entries: Vec<EntryHead>,
    },
    /// A rejection has the position from which the leader should try again.
    Appended {
        index: u64,
        commit: u64,
        rejection: Option<Position>,
    },
    /// The leader's log begins after this position. A member that lacks it needs a snapshot.
    Compacted(Position),
    Heartbeat {
        commit: u64,
        read: Option<ReadId>,
    },
    HeartbeatResponse {
        commit: u64,
        read: Option<ReadId>,
    },
    RequestVote {
        is_pre_vote: bool,
        is_transfer: bool,
        last: Position,
        commit: Position,
    },
    Vote {
        is_pre_vote: bool,
        is_granted: bool,
        commit: Position,
    },
    TimeoutNow,
    ReadIndex(ReadId),
    ReadIndexResponse(ReadId, u64),
}

impl Message {
    /// Whether a correct member could have sent the message. `raft` panics on some others.
    pub(crate) fn is_valid(&self) -> bool {
        let is_entry = |at: &Position| (1..=self.term).contains(&at.term) && at.index < INDEX_MAX;
        let is_valid = match &self.body {
            Body::ReadIndex(_) => return self.term == 0,
            Body::Append {
                previous, entries, ..
            } => {
                let terms = entries.iter().map(|entry| entry.term);
                let terms = [previous.term].into_iter().chain(terms).chain([self.term]);
                is_entry(previous) && terms.is_sorted()
            }
            Body::Compacted(base) => is_entry(base) && base.index > 0,
            Body::Appended { .. }
            | Body::Heartbeat { .. }
            | Body::HeartbeatResponse { .. }
            | Body::RequestVote { .. }
            | Body::Vote { .. }
            | Body::TimeoutNow
            | Body::ReadIndexResponse(..) => true,
        };
        is_valid && (1..TERM_MAX).contains(&self.term)
    }

    pub(crate) fn to_raft(&self, from: u64, to: u64) -> eraftpb::Message {
        let mut it = eraftpb::Message {
            from,
            to,
            term: self.term.into(),
            ..Default::default()
        };
        it.msg_type = self.fill(&mut it);
        it
    }

    /// Sets the fields that the body gives, and returns the type.
    fn fill(&self, it: &mut eraftpb::Message) -> MessageType {
        use MessageType as Type;

        match &self.body {
            Body::Append {
                previous,
                commit,
                entries,
            } => {
                ((it.index, it.log_term), it.commit) = (split(previous), *commit);
                it.entries = to_raft(previous.index + 1, entries).collect();
                Type::MsgAppend
            }
            Body::Appended {
                index,
                commit,
                rejection,
            } => {
                (it.index, it.commit, it.reject) = (*index, *commit, rejection.is_some());
                (it.reject_hint, it.log_term) = split(&rejection.unwrap_or_default());
                Type::MsgAppendResponse
            }
            // An empty append makes a member that has this position confirm it.
            Body::Compacted(base) => {
                ((it.index, it.log_term), it.commit) = (split(base), base.index);
                Type::MsgAppend
            }
            Body::Heartbeat { commit, read } => {
                (it.commit, it.context) = (*commit, context(*read));
                Type::MsgHeartbeat
            }
            Body::HeartbeatResponse { commit, read } => {
                (it.commit, it.context) = (*commit, context(*read));
                Type::MsgHeartbeatResponse
            }
            Body::RequestVote {
                is_pre_vote,
                is_transfer,
                last,
                commit,
            } => {
                (it.index, it.log_term) = split(last);
                (it.commit, it.commit_term) = split(commit);
                it.context = if *is_transfer { TRANSFER } else { b"" }.into();
                if *is_pre_vote {
                    Type::MsgRequestPreVote
                } else {
                    Type::MsgRequestVote
                }
            }
            Body::Vote {
                is_pre_vote,
                is_granted,
                commit,
            } => {
                (it.reject, (it.commit, it.commit_term)) = (!is_granted, split(commit));
                if *is_pre_vote {
                    Type::MsgRequestPreVoteResponse
                } else {
                    Type::MsgRequestVoteResponse
                }
            }
            Body::TimeoutNow => Type::MsgTimeoutNow,
            Body::ReadIndex(read) => {
                it.entries.push(read_entry(read));
                Type::MsgReadIndex
            }
            Body::ReadIndexResponse(read, index) => {
                it.index = *index;
                it.entries.push(read_entry(read));
                Type::MsgReadIndexResp
            }
        }
    }

    /// `None` for messages that never leave a member.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other types are local")]
    pub(crate) fn from_raft(
        it: &eraftpb::Message,
        head_at: impl Fn(u64) -> Option<EntryHead>,
    ) -> Option<Self> {
        use MessageType as Type;

        let (last, commit) = (Position::of(it.index, it.log_term), it.commit);
        let entry_read = || read_id(&it.entries.first()?.data);
        let read = read_id(&it.context);
        let body = match it.msg_type {
            Type::MsgAppend => {
                let entries = it.entries.iter().map(|entry| head_at(entry.index));
                Body::Append {
                    previous: last,
                    commit,
                    entries: entries.collect::<Option<_>>()?,
                }
            }
            Type::MsgAppendResponse => {
                let rejection = it.reject.then(|| Position::of(it.reject_hint, it.log_term));
                Body::Appended {
                    index: it.index,
                    commit,
                    rejection,
                }
            }
            Type::MsgSnapshot => {
                let base = it.get_snapshot().get_metadata();
                Body::Compacted(Position::of(base.index, base.term))
            }
            Type::MsgHeartbeat => Body::Heartbeat { commit, read },
            Type::MsgHeartbeatResponse => Body::HeartbeatResponse { commit, read },
            Type::MsgRequestVote | Type::MsgRequestPreVote => Body::RequestVote {
                is_pre_vote: it.msg_type == Type::MsgRequestPreVote,
                is_transfer: it.context == TRANSFER,
                last,
                commit: Position::of(commit, it.commit_term),
            },
            Type::MsgRequestVoteResponse | Type::MsgRequestPreVoteResponse => Body::Vote {
                is_pre_vote: it.msg_type == Type::MsgRequestPreVoteResponse,
                is_granted: !it.reject,
                commit: Position::of(commit, it.commit_term),
            },
            Type::MsgTimeoutNow => Body::TimeoutNow,
            Type::MsgReadIndex => Body::ReadIndex(entry_read()?),
            Type::MsgReadIndexResp => Body::ReadIndexResponse(entry_read()?, it.index),
            _ => return None,
        };
        Some(Self {
            term: narrow(it.term),
            body,
        })
    }
}

impl Position {
    pub(crate) fn of(index: u64, term: u64) -> Self {
        Self {
            term: narrow(term),
            index,
        }
    }
}

impl EntryHead {
    pub(crate) fn to_raft(self, index: u64) -> Entry {
        let entry_type = match self.changes_members {
            true => EntryType::EntryConfChange,
            false => EntryType::EntryNormal,
        };
        Entry {
            entry_type,
            term: self.term.into(),
            index,
            ..Entry::default()
        }
    }
}

fn to_raft(first: u64, heads: &[EntryHead]) -> impl Iterator<Item = Entry> {
    (first..)
        .zip(heads)
        .map(|(index, head)| head.to_raft(index))
}

fn split(at: &Position) -> (u64, u64) {
    (at.index, at.term.into())
}

fn context<T: From<Vec<u8>>>(read: Option<ReadId>) -> T {
    Vec::from_iter(read.into_iter().flat_map(ReadId::to_be_bytes)).into()
}

fn read_entry(read: &ReadId) -> Entry {
    Entry {
        data: context(Some(*read)),
        ..Entry::default()
    }
}

pub(crate) fn read_id(context: &[u8]) -> Option<ReadId> {
    context.try_into().ok().map(ReadId::from_be_bytes)
}

pub(crate) fn narrow(term: u64) -> u32 {
    u32::try_from(term).unwrap_or(u32::MAX)
}
