//! Startup errors.

use std::{fmt, io, net::SocketAddr, path::PathBuf};

use tanda_node::OpenError;
use tanda_runtime::{login::keys::BootstrapError, storage::data_dir::DataDirError};

use super::sockets::{AMAQUET_NATIVE, CLUSTER};
use crate::tls::TlsFileError;

/// Startup errors.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory cannot be used.
    #[error("{0}")]
    DataDir(#[source] DataDirError),
    /// The log cannot be recovered.
    #[error("cannot recover the data directory {data_dir}: {source}")]
    Open {
        /// The data directory.
        data_dir: String,
        /// The underlying error.
        source: Box<OpenError>,
    },
    /// A listener cannot be bound.
    #[error(fmt = fmt_bind)]
    Bind {
        /// The listener's name.
        door: &'static str,
        /// Its address.
        addr: SocketAddr,
        /// The underlying error.
        source: io::Error,
    },
    /// The TLS certificate or key is unusable.
    #[error("{0}")]
    Tls(#[source] TlsFileError),
    /// The configured users cannot be created.
    #[error("cannot apply [[users]]: {0}")]
    Users(String),
    /// Fila's virtual host cannot be created.
    #[error("cannot create fila.vhost: {0}")]
    FilaVhost(String),
    /// The definitions file cannot be loaded.
    #[error("cannot load {path} (load_definitions): {problem}")]
    Definitions {
        /// The file.
        path: PathBuf,
        /// What is wrong with the file, or which entries were rejected.
        problem: String,
    },
    /// The bootstrap API key cannot be created.
    #[error("{0}")]
    Bootstrap(#[source] BootstrapError),
    /// A thread cannot be spawned.
    #[error("cannot start a thread: {0}")]
    Thread(#[source] io::Error),
    /// The configuration cannot work on this host: its limits are too low, or a file for the
    /// cluster's secret or for token login is unusable.
    #[error("{0}")]
    Limits(String),
}

fn fmt_bind(
    listener: &str,
    addr: &SocketAddr,
    source: &io::Error,
    f: &mut fmt::Formatter<'_>,
) -> fmt::Result {
    let is_cluster = listener == CLUSTER;
    let option = if is_cluster {
        "cluster-listen".to_owned()
    } else {
        listener.replace(' ', "-")
    };
    write!(f, "cannot listen on {addr} (option --{option}): {source}")?;
    if source.kind() != io::ErrorKind::AddrInUse {
        return Ok(());
    }
    f.write_str("; another process is using this port: stop it, ")?;
    if is_cluster {
        f.write_str("or choose another address")
    } else if listener.starts_with(AMAQUET_NATIVE) {
        write!(
            f,
            "choose another address, or disable the listener with --{option} ''"
        )
    } else {
        write!(
            f,
            "choose another address, or disable the listener with --no-{option}"
        )
    }
}
