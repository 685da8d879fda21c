//! The broker process: startup, listeners, TLS and the connections of the messaging protocols.
//!
//! This crate passes bytes from sockets to sessions, and their requests to the shard of
//! `tanda-runtime`. It serves the HTTP API of `tanda-management`, and contains no queue logic.
//!
//! To run a broker in your own tests, use [`Embedded`]. The other items serve the `tanda` command,
//! and any release may change them.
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

pub use embedded::{Embedded, EmbeddedError};
pub use huge_pages::defer_huge_pages;
pub use run::{RunError, run};
pub use server::{Server, StartError};
pub use tls::{TlsFileError, TlsFileProblem, check_tls_files};
