//! What a command reads from the user while it runs.

pub(crate) mod confirm;
pub(crate) mod lines;
pub(crate) mod messages;
pub(crate) mod password;
pub(crate) mod signals;
