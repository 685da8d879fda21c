//! Throttle checks in the scheduler: admitting, parking and waking messages.

pub(crate) mod above_limit;
pub(crate) mod admit;
pub(crate) mod consumer_keys;
mod job_costs;
pub(crate) mod job_gate;
mod job_tickets;
pub(crate) mod kept;
pub(crate) mod namespace;
pub(crate) mod overrides;
pub(crate) mod queue_keys;
pub(crate) mod sorter;
pub(crate) mod ticket_review;
mod wait_list;
pub(crate) mod wanted;
