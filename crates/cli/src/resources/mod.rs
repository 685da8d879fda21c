//! Requests and formats for the broker's objects that several commands share.

pub(crate) mod data_dir;
pub(crate) mod dead_letters;
pub(crate) mod definitions;
pub(crate) mod effective_settings;
pub(crate) mod grants;
pub(crate) mod health;
pub(crate) mod job_batches;
pub(crate) mod lists;
pub(crate) mod losses;
pub(crate) mod message_details;
pub(crate) mod messages;
pub(crate) mod tasks;
pub(crate) mod throttles;
pub(crate) mod times;
