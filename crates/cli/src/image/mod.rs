//! What lets the container image take the place of RabbitMQ's: its command, its volume and its
//! configuration files.

pub(crate) mod command;
pub(crate) mod config_files;
pub(crate) mod volume;
