//! Arguments that several commands accept.

pub(crate) mod config_args;
pub(crate) mod settings;
pub(crate) mod throttle;
pub(crate) mod verb;
