//! What lets the container image take the place of RabbitMQ's: its command, its volume and its
//! configuration files.

pub(crate) mod command;
pub(crate) mod config_files;
pub(crate) mod volume;

use crate::connect::variable;

/// Only the Dockerfile sets this variable.
pub(crate) fn is_in_image() -> bool {
    variable("TANDA_IMAGE").is_some_and(|it| tanda_text::parse_bool(&it) == Some(true))
}
