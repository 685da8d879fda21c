//! Runs the deterministic crates on a real machine: threads, the disk, the clock, links between
//! nodes, configuration, logins and the in-process client.

pub mod client;
pub mod clock;
pub mod cluster;
pub mod config;
pub mod credentials;
pub mod host;
pub mod listen;
pub mod logging;
pub mod login;
pub mod recovery;
pub mod registry;
pub mod settings;
pub mod shard;
pub mod startup;
pub mod storage;
