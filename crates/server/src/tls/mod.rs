//! TLS for the listeners: loads the `tls.*` files and reloads them while the broker runs.
//!
//! ```text
//!  files ──load──► Certificates ──current()──► handshake of each new connection
//!    ▲                  ▲
//!    └── stamps, every tls.reload_interval; SIGHUP
//! ```

mod certificates;
mod error;
mod files;
mod subject;
mod users;
mod validity;

use tanda_runtime::config::Config;

pub(crate) use certificates::Certificates;
pub use error::{TlsFileError, TlsFileProblem};
pub(crate) use files::TlsFiles;
pub(crate) use users::CertificateUsers;

/// Validates the `tls.*` files as startup would, and returns any warnings. Does nothing if no files
/// are configured.
///
/// # Errors
/// Names the first unusable file and the reason.
pub fn check_tls_files(config: &Config) -> Result<Vec<String>, TlsFileError> {
    let Some(files) = TlsFiles::of(config) else {
        return Ok(Vec::new());
    };
    files.load().map(|(_, warnings)| warnings)
}
