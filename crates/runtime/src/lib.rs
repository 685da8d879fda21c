//! Runs the deterministic crates on a real machine: threads, the disk, the clock, links between
//! nodes, configuration, logins and the in-process client.
//!
//! Programs should depend on `tanda-server`, which re-exports the stable part of this crate.

pub mod alarms;
pub mod audit;
pub mod backup;
pub mod client;
pub mod clock;
pub mod cluster;
pub mod config;
pub mod connection_limit;
pub mod credentials;
pub mod data_dir;
pub mod disk;
pub mod force_recover;
pub mod host;
pub mod keys;
pub mod listen;
pub mod logging;
pub mod node_key;
pub mod oauth;
pub mod open_files;
pub mod platform;
pub mod random;
pub mod read_only_disk;
pub mod registry;
pub mod repair;
pub mod restore;
pub mod script;
pub mod secret_file;
pub mod settings;
pub mod shard;
pub mod startup_gate;
pub mod temp_dir;
pub mod users;
pub mod volume;
