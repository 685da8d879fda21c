//! A queue's scripts, and the messages that wait for their results.

pub(crate) mod hooks;
pub(crate) mod parking;
