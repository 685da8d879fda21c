//! The connection task of all three clients.

pub(crate) mod budget;
pub(crate) mod connector;
pub(crate) mod dial;
pub(crate) mod nodes;
#[cfg(test)]
pub(crate) mod pipe;
pub(crate) mod protocol;
mod stream;
mod task;

pub(crate) use task::{TaskConfig, start, start_in_background};
