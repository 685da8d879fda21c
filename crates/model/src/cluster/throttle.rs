//! The calls about the tokens and the owners of throttles.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{GroupId, KeyPart, ThrottleLimit, ThrottleSpec};

/// A data group's exchange with the grantor of throttle tokens.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TokenRequest {
    /// The requesting group.
    pub group: GroupId,
    /// All throttles that the group's queues have, if the grantor may not know them.
    pub declared: Option<Vec<ThrottleSpec>>,
    /// Grants that have ended: the id, and the tokens used.
    pub reports: Vec<(u64, u32)>,
    /// The buckets for which the group needs tokens.
    pub asks: Vec<Ask>,
}

/// A request for tokens from one bucket.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Ask {
    /// The throttle's qualified name.
    pub name: String,
    /// The definition of the throttle's key.
    pub key: Vec<KeyPart>,
    /// The bucket is the one that messages without a key value share.
    pub shared: bool,
    /// The encoded key values that select the bucket.
    pub values: Bytes,
    /// The number of tokens wanted.
    pub tokens: u32,
}

/// The answer to an [`Ask`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Grant {
    /// The group may use these tokens.
    Tokens {
        /// Identifies the grant in [`TokenRequest::reports`].
        id: u64,
        /// The number of tokens.
        count: u32,
    },
    /// The bucket has no capacity.
    Wait {
        /// The time after which to ask again.
        ms: u64,
    },
    /// Tokens that exceed a limit of a tenant's own bucket, so only one job may use them.
    AboveLimit {
        /// As for `Tokens`.
        id: u64,
        /// The job's cost.
        count: u32,
    },
    /// The job costs more than this limit of a bucket that tenants share.
    Excluded(ThrottleLimit),
    /// The meta group has no memory for another bucket.
    OutOfBuckets,
}

/// A request for tokens, which the meta group may answer by handing over their throttle.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct GrantRequest {
    /// The declarations, reports and asks.
    pub tokens: TokenRequest,
    /// The time for which the tokens may be used.
    pub term_ms: u64,
    /// For each ask, the number of queues that wait for its bucket.
    pub queues: Vec<u32>,
    /// For each ask, the job that goes next, if the throttle counts cost.
    pub jobs: Vec<Option<NextJob>>,
    /// The histories of which the group has received a part.
    pub cursors: Vec<(ThrottleId, HistoryCursor)>,
    /// For each declaration, the limits that an override replaces, because no consumer has them.
    pub replaceable: Vec<Vec<ThrottleLimit>>,
}

/// The job for which a group asks. Fewer tokens than its cost are of no use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NextJob {
    /// The tokens that it needs.
    pub cost: u32,
    /// Nothing else holds the job back, so other groups wait for it.
    pub keeps_turn: bool,
}

/// The cost of a [`NextJob`], as a 0.1.6 node needs it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantCost {
    /// A hash of the job's fairness key. Later releases send 0, which stands for several tenants.
    pub tenant: u32,
    /// Unlike the tokens that the job needs, this can exceed every limit.
    pub cost: u32,
}

/// Identifies a throttle in every group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ThrottleId {
    /// The qualified name.
    pub name: String,
    /// The definition of the key.
    pub key: Vec<KeyPart>,
}

/// A position among the buckets of one leader. Any other leader begins at its first bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryCursor {
    /// The epoch of that leader.
    pub epoch: u64,
    /// The next bucket to read.
    pub bucket: u32,
}

/// A part of a throttle's history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryChunk {
    /// The fields of a *merged* record; empty if the chunk has no bucket.
    pub fields: Bytes,
    /// Where the next chunk begins; `None` in the last.
    pub next: Option<HistoryCursor>,
}
