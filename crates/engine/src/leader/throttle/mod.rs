//! Throttle checks in the scheduler: admitting, parking and waking messages.

pub(crate) mod admit;
pub(crate) mod claim_gate;
pub(crate) mod claim_review;
pub(crate) mod consumer_keys;
mod job_claims;
pub(crate) mod kept;
pub(crate) mod limits;
pub(crate) mod namespace;
pub(crate) mod overrides;
mod oversized;
pub(crate) mod queue_keys;
pub(crate) mod sorter;
mod wait_list;
pub(crate) mod wanted;
