//! What a command reads from the user while it runs.

mod confirm;
pub(crate) mod lines;
pub(crate) mod messages;
pub(crate) mod password;
mod signals;

pub(crate) use confirm::ConfirmArgs;
pub(crate) use signals::StopSignals;
