//! The broker process: startup, listeners, TLS and the connections of the messaging protocols.
//!
//! This crate passes bytes from sockets to sessions, and their requests to the shard of
//! `tanda-runtime`. It serves the HTTP API of `tanda-management`, and contains no queue logic.
//! To run a broker in your own tests, use [`Embedded`].
//!
//! ```text
//!  socket ⇄ connection task (session) ──requests──► shard thread (node) ──► sync thread (disk)
//!                  ▲                                    │
//!                  └──────────── mailbox ◄──────────────┘
//! ```

pub mod doctor;
mod embedded;
mod freed_memory;
mod huge_pages;
mod notify;
mod protocols;
mod run;
mod server;
mod tls;

// For the fuzz targets.
pub use embedded::{Embedded, EmbeddedError};
pub use huge_pages::defer_huge_pages;
pub use run::{RunError, run};
pub use server::{Server, StartError};
pub use tanda_cluster::{RETIRING, Survivor};
pub use tanda_management::definitions::{DefinitionsCheck, check_definitions, parse_definitions};
#[doc(hidden)]
pub use tanda_runtime::cluster::link::codec as link_codec;
#[doc(hidden)]
pub use tanda_runtime::host::platform::memory_bytes;
#[doc(hidden)]
pub use tanda_runtime::listen::proxy_header;
#[doc(hidden)]
pub use tanda_runtime::login::oauth::TokenVerifier;
#[doc(hidden)]
pub use tanda_runtime::recovery::queue_backup;
pub use tanda_runtime::{
    config,
    credentials::node_key::NodeKeyProblem,
    login::keys::BootstrapError,
    recovery::{
        force_recover::{ForceRefused, force_recover},
        repair::{Inspection, RepairError, Verdict},
        restore::{OmittedKey, RestoreFailure, Restored, check_backup, restore},
    },
    storage::{
        data_dir::{DataDir, DataDirError},
        disk::{DirLock, RealDisk, RealFile},
        read_only_disk::{ReadOnlyDisk, ReadOnlyFile},
    },
};
pub use tls::{TlsFileError, TlsFileProblem, check_tls_files};

/// The results of inspecting and salvaging a data directory; see [`Inspection`].
pub mod salvage {
    pub use tanda_engine::{AbsentQueue, record_kind};
    pub use tanda_node::Salvaged;
    pub use tanda_wal::inspect::{
        BatchReport, Fault, FileReport, FileState, SegmentReport, Survey,
    };
}
