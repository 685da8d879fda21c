//! Requests and formats for the broker's objects that several commands share.

pub(crate) mod jobs;
