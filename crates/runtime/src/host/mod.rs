//! The operating system and its resources: memory, file descriptors, randomness and alarms.

pub mod alarms;
pub mod open_files;
pub mod platform;
pub mod random;
pub mod temp_dir;
