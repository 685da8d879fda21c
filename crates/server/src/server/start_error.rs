//! Why a broker did not start.

use std::{fmt, io, net::SocketAddr, path::PathBuf};

use tanda_node::OpenError;

use crate::{data_dir::DataDirError, keys::BootstrapError, tls::TlsFileError};

/// Why a broker did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory cannot be used.
    #[error("{0}")]
    DataDir(#[source] DataDirError),
    /// The log in it cannot be used.
    #[error("cannot recover the data directory {data_dir}: {source}")]
    Open {
        /// The data directory.
        data_dir: String,
        /// Why.
        source: Box<OpenError>,
    },
    /// A door cannot be opened.
    #[error(fmt = fmt_bind)]
    Bind {
        /// The door.
        door: &'static str,
        /// Its address.
        addr: SocketAddr,
        /// What the system said.
        source: io::Error,
    },
    /// The certificate or key of TLS cannot be used.
    #[error("{0}")]
    Tls(#[source] TlsFileError),
    /// The users of the configuration cannot be made, for this reason.
    #[error("cannot make [[users]]: {0}")]
    Users(String),
    /// The virtual host that Fila is to serve cannot be made, for this reason.
    #[error("cannot make fila.vhost: {0}")]
    FilaVhost(String),
    /// The file of definitions cannot be loaded.
    #[error("cannot load {path} (load_definitions): {problem}")]
    Definitions {
        /// The file.
        path: PathBuf,
        /// What is wrong with it, or what of it was refused.
        problem: String,
    },
    /// The first API key cannot be made.
    #[error("{0}")]
    Bootstrap(#[source] BootstrapError),
    /// The system makes no thread.
    #[error("cannot start a thread: {0}")]
    Thread(#[source] io::Error),
    /// The host's limits do not allow the configuration, for this reason.
    #[error("{0}")]
    Limits(String),
}

fn fmt_bind(
    door: &str,
    addr: &SocketAddr,
    source: &io::Error,
    f: &mut fmt::Formatter<'_>,
) -> fmt::Result {
    let option = door.replace(' ', "-");
    write!(f, "cannot listen on {addr} (option --{option}): {source}")?;
    if source.kind() == io::ErrorKind::AddrInUse {
        write!(
            f,
            "; another process has this port: stop it, choose another address, or \
             close the door with --no-{option}"
        )?;
    }
    Ok(())
}
