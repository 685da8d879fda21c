//! The broker process: listeners, threads, the real disk and clock, and configuration.
//!
//! This crate does all I/O on behalf of the deterministic crates: it passes bytes from sockets to
//! sessions, requests to the shard's node, and log writes to the disk. It contains no queue logic.
//! To run a broker in your own tests, use [`Embedded`].
//!
//! ```text
//!  socket ⇄ connection task (session) ──requests──► shard thread (node) ──► sync thread (disk)
//!                  ▲                                    │
//!                  └──────────── mailbox ◄──────────────┘
//! ```

mod alarms;
mod audit;
mod backup;
mod client;
mod clock;
mod cluster;
pub mod config;
mod connection_limit;
mod data_dir;
mod definitions;
mod disk;
pub mod doctor;
mod embedded;
mod explain;
mod force_recover;
mod freed_memory;
mod host;
mod http;
mod huge_pages;
mod keys;
mod listen;
mod listing;
mod logging;
mod node_key;
mod notify;
mod open_files;
mod platform;
mod protocols;
mod random;
mod read_only_disk;
mod registry;
mod repair;
mod restore;
mod run;
mod script;
mod secret_file;
mod server;
mod settings;
mod shard;
mod startup_gate;
mod temp_dir;
mod tls;
mod users;
mod volume;

// For the fuzz targets.
#[doc(hidden)]
pub use cluster::link::codec as link_codec;
pub use data_dir::{DataDir, DataDirError};
pub use definitions::{DefinitionsCheck, check_definitions, parse_definitions};
pub use disk::{DirLock, RealDisk, RealFile};
pub use embedded::{Embedded, EmbeddedError};
pub use force_recover::{ForceRefused, force_recover};
pub use huge_pages::defer_huge_pages;
pub use keys::BootstrapError;
pub use node_key::NodeKeyProblem;
pub use read_only_disk::{ReadOnlyDisk, ReadOnlyFile};
pub use repair::{Inspection, RepairError, Verdict};
pub use restore::{RestoreFailure, Restored, check_backup, restore};
pub use run::{RunError, run};
pub use server::{Server, StartError};
pub use tanda_cluster::{RETIRING, Survivor};
pub use tls::{TlsFileError, TlsFileProblem, check_tls_files};

// Names from earlier releases.
pub use salvage as rescue;

/// The results of inspecting and salvaging a data directory; see [`Inspection`].
pub mod salvage {
    pub use tanda_engine::{AbsentQueue, record_kind};
    pub use tanda_node::Salvaged;
    pub use tanda_wal::inspect::{
        BatchReport, Fault, FileReport, FileState, SegmentReport, Survey,
    };
}
