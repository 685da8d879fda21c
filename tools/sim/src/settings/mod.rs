//! Generates queue settings, and the requests that give them to a queue.

mod creator;
mod draw;
mod listing;
mod provision;

pub(crate) use creator::{Creator, EXCHANGE, Operation, is_policy_key};
pub(crate) use draw::{
    CONTROLLED, DRAWN_SEPARATELY, DUE_HEADER, Family, PRIORITY_HEADER, TTL_HEADER, ordering,
    ordering_parts, throttle,
};
pub(crate) use listing::{Ask, Listing};
pub(crate) use provision::provision;
