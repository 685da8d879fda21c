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
#[derive(Debug)]
pub enum TlsFileProblem {
    /// It cannot be read.
    Read(io::Error),
    /// It exceeds this size limit in bytes.
    TooLarge(u64),
    /// It is not valid PEM, for this reason.
    NotPem(&'static str),
    /// It has no PEM section with this label.
    Nothing(&'static str),
    /// The private key is encrypted, which is not supported.
    Encrypted,
    /// A certificate in it cannot be used.
    Certificate(rustls::Error),
    /// The private key in it cannot be used.
    Key(rustls::Error),
    /// The private key does not match the certificate in this file.
    OtherKey(PathBuf),
    /// Its CA certificates cannot be used.
    Authorities(String),
}

impl fmt::Display for TlsFileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { option, path, .. } = self;
        write!(f, "{} (option {option}) ", path.display())?;
        match &self.problem {
            TlsFileProblem::Read(error) => write!(f, "cannot be read: {error}"),
            TlsFileProblem::TooLarge(max) => write!(
                f,
                "is larger than {max} bytes, which is too large for a PEM file"
            ),
            TlsFileProblem::NotPem(what) => write!(f, "is not a PEM file: {what}"),
            TlsFileProblem::Nothing(name) => {
                write!(f, "has no \"-----BEGIN {name}-----\" in it: expected PEM")
            }
            TlsFileProblem::Encrypted => f.write_str(
                "holds an encrypted private key: decrypt it (openssl pkey -in ... -out ...) and \
                 let only the broker's user read it",
            ),
            TlsFileProblem::Certificate(error) => {
                write!(f, "holds a certificate that cannot be used: {error}")
            }
            TlsFileProblem::Key(error) => {
                write!(f, "holds a private key that cannot be used: {error}")
            }
            TlsFileProblem::OtherKey(certificate) => write!(
                f,
                "does not belong to the certificate {} (option tls.certificate; the server \
                 certificate must come first in that file)",
                certificate.display()
            ),
            TlsFileProblem::Authorities(what) => {
                write!(f, "holds no usable CA certificate: {what}")
            }
        }
    }
}

impl std::error::Error for TlsFileError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match &self.problem {
            TlsFileProblem::Read(error) => Some(error),
            TlsFileProblem::Certificate(error) | TlsFileProblem::Key(error) => Some(error),
            TlsFileProblem::TooLarge(_)
            | TlsFileProblem::NotPem(_)
            | TlsFileProblem::Nothing(_)
            | TlsFileProblem::Encrypted
            | TlsFileProblem::OtherKey(_)
            | TlsFileProblem::Authorities(_) => None,
        }
    }
}
