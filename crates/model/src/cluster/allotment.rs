//! The call for allotments: throttle tokens that a data group may use once in every window.

use serde::{Deserialize, Serialize};

use crate::ThrottleLimit;
use crate::cluster::throttle::Ask;

/// Begins, renews or ends the allotment of one bucket.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AllotmentAsk {
    /// The bucket, and the number of tokens that the group wants in all.
    pub ask: Ask,
    /// The only limit of the throttle, as far as the group knows.
    pub limit: ThrottleLimit,
    /// The allotment that the answer replaces.
    pub held: Option<HeldTokens>,
}

/// What becomes of the tokens of an allotment. Those neither kept nor used are free at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldTokens {
    /// The [`Allotment::id`].
    pub id: u64,
    /// The tokens that the group continues to use.
    pub kept: u32,
    /// The returned tokens that count for one more window.
    pub used: u32,
}

/// The answer to an [`AllotmentAsk`]. The default is a refusal without tokens.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Allotment {
    /// Identifies the tokens in the next ask.
    pub id: u64,
    /// The tokens that the group has now.
    pub count: u32,
    /// The group's fair part of the limit, above which it must return tokens. `None` if the
    /// throttle allows no allotment.
    pub fair_count: Option<u32>,
    /// The time after which to ask again.
    pub renew_ms: u64,
}
