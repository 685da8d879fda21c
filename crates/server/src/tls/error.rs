//! Errors in the TLS files.

use std::{fmt, io, path::PathBuf};

/// An unusable TLS file.
#[derive(Debug)]
pub struct TlsFileError {
    /// The option that names it.
    pub option: &'static str,
    /// The file.
    pub path: PathBuf,
    /// What is wrong with it.
    pub problem: TlsFileProblem,
}

/// What is wrong with a file.
#[derive(Debug, thiserror::Error)]
pub enum TlsFileProblem {
    /// It cannot be read.
    #[error("cannot be read: {0}")]
    Read(#[source] io::Error),
    /// It exceeds this size limit in bytes.
    #[error("is larger than {0} bytes, which is too large for a PEM file")]
    TooLarge(u64),
    /// It is not valid PEM, for this reason.
    #[error("is not a PEM file: {0}")]
    NotPem(&'static str),
    /// It has no PEM section with this label.
    #[error("has no \"-----BEGIN {0}-----\" in it: expected PEM")]
    Nothing(&'static str),
    /// The private key is encrypted, which is not supported.
    #[error(
        "holds an encrypted private key: decrypt it (openssl pkey -in ... -out ...) and \
         let only the broker's user read it"
    )]
    Encrypted,
    /// A certificate in it cannot be used.
    #[error("holds a certificate that cannot be used: {0}")]
    Certificate(#[source] rustls::Error),
    /// The private key in it cannot be used.
    #[error("holds a private key that cannot be used: {0}")]
    Key(#[source] rustls::Error),
    /// The private key does not match the certificate in this file.
    #[error(
        "does not belong to the certificate {0} (option tls.certificate; the server \
         certificate must come first in that file)"
    )]
    OtherKey(PathBuf),
    /// Its CA certificates cannot be used.
    #[error("holds no usable CA certificate: {0}")]
    Authorities(String),
}

impl fmt::Display for TlsFileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.path.display();
        write!(f, "{path} (option {}) {}", self.option, self.problem)
    }
}

impl std::error::Error for TlsFileError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.problem.source()
    }
}
