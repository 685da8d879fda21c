//! The request of a 0.1.6 node for allotments, which the meta group decodes and refuses.

use serde::{Deserialize, Serialize};

use crate::cluster::throttle::Ask;
use crate::{GroupId, ThrottleLimit};

/// A request for tokens that a group may use once in every window.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AllotmentRequest {
    group: GroupId,
    pub(super) asks: Vec<(AllotmentAsk, u32)>,
    call_ms: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct AllotmentAsk {
    ask: Ask,
    limit: ThrottleLimit,
    held: Option<(u64, u32, u32)>,
}
