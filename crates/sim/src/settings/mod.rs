//! Generates queue settings, and the requests that give them to a queue.

mod creator;
mod draw;
mod provision;

pub(crate) use creator::{Creator, EXCHANGE, Operation};
pub(crate) use draw::{Family, PRIORITY_HEADER, TTL_HEADER};
pub(crate) use provision::provision;
