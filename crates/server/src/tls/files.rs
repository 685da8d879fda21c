//! Loads the PEM files and detects changes to them.

use std::{
    fmt::Display,
    fs::{self, File},
    io::Read,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::Arc,
};

use rustls::{
    InconsistentKeys, RootCertStore, ServerConfig,
    crypto::CryptoProvider,
    pki_types::{
        CertificateDer, PrivateKeyDer, UnixTime,
        pem::{Error as PemError, PemObject},
    },
    server::{WebPkiClientVerifier, danger::ClientCertVerifier},
    sign::{CertifiedKey, SingleCertAndKey},
};
use tanda_model::Millis;
use tanda_runtime::{
    config::{ClientAuth, Config},
    listen::TlsConfig,
};

use super::{
    error::{TlsFileError, TlsFileProblem},
    validity::{certificate_warning, expiry},
};

/// Size limit for a certificate chain, key or CA bundle.
const FILE_BYTES_MAX: u64 = 4 << 20;

const CERTIFICATE: &str = "tls.certificate";
const KEY: &str = "tls.key";
const CLIENT_CA: &str = "tls.client_ca";

#[derive(Clone, Debug)]
pub(crate) struct TlsFiles {
    certificate: PathBuf,
    key: PathBuf,
    client_ca: Option<PathBuf>,
    client_auth: ClientAuth,
}

/// Each file's modification time in ns, length, inode and device, for change detection. This also
/// detects a retargeted symlink.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Stamps([Option<(i128, u64, u64, u64)>; 3]);

impl TlsFiles {
    /// The configured files; `None` if no certificate is set.
    pub(crate) fn of(config: &Config) -> Option<Self> {
        Some(Self {
            certificate: config.tls_certificate.clone()?,
            key: config.tls_key.clone()?,
            client_ca: config.tls_client_ca.clone(),
            client_auth: config.tls_client_auth,
        })
    }

    /// Reads all files and checks that they are consistent. Also returns any warnings.
    ///
    /// # Errors
    /// Names the first unusable file and the reason.
    pub(crate) fn load(&self) -> Result<(TlsConfig, Vec<String>), TlsFileError> {
        let provider = tanda_runtime::credentials::crypto_provider();
        let mut warnings = Vec::new();
        let certified = self.certified(&provider, &mut warnings)?;
        let expires_at = certified.cert.iter().filter_map(expiry).min();
        let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .map_err(|error| self.about_certificate(TlsFileProblem::Certificate(error)))?;
        let builder = match &self.client_ca {
            None => builder.with_no_client_auth(),
            Some(path) => builder.with_client_cert_verifier(self.verifier(path, provider)?),
        };
        let mut config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(certified)));
        if self.client_ca.is_some() {
            // A resumed session restores the client's certificate without checking its expiry.
            config.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});
            config.send_tls13_tickets = 0;
        }
        let config = TlsConfig {
            server: Arc::new(config),
            expires_at: expires_at.unwrap_or(Millis::NEVER),
        };
        Ok((config, warnings))
    }

    pub(super) fn stamps(&self) -> Stamps {
        let stamp = |path: Option<&Path>| {
            let meta = fs::metadata(path?).ok()?;
            let modified = i128::from(meta.mtime()) * 1_000_000_000 + i128::from(meta.mtime_nsec());
            Some((modified, meta.len(), meta.ino(), meta.dev()))
        };
        Stamps([
            stamp(Some(&self.certificate)),
            stamp(Some(&self.key)),
            stamp(self.client_ca.as_deref()),
        ])
    }

    fn certified(
        &self,
        provider: &CryptoProvider,
        warnings: &mut Vec<String>,
    ) -> Result<CertifiedKey, TlsFileError> {
        let chain = certificates(CERTIFICATE, &self.certificate)?;
        if let Some(own) = chain.first()
            && let Some(warning) = certificate_warning(own, provider, UnixTime::now())
        {
            let path = self.certificate.display();
            warnings.push(format!("the certificate {path}: {warning}"));
        }
        warnings.extend(readable_by_others(&self.key));
        let key = private_key(&self.key)?;
        let key = provider
            .key_provider
            .load_private_key(key)
            .map_err(|error| fault(KEY, &self.key, TlsFileProblem::Key(error)))?;
        let certified = CertifiedKey::new(chain, key);
        match certified.keys_match() {
            Ok(()) | Err(rustls::Error::InconsistentKeys(InconsistentKeys::Unknown)) => {
                Ok(certified)
            }
            Err(rustls::Error::InconsistentKeys(_)) => {
                let problem = TlsFileProblem::OtherKey(self.certificate.clone());
                Err(fault(KEY, &self.key, problem))
            }
            Err(error) => Err(self.about_certificate(TlsFileProblem::Certificate(error))),
        }
    }

    fn verifier(
        &self,
        path: &Path,
        provider: Arc<CryptoProvider>,
    ) -> Result<Arc<dyn ClientCertVerifier>, TlsFileError> {
        let unusable = |error: &dyn Display| {
            fault(
                CLIENT_CA,
                path,
                TlsFileProblem::Authorities(error.to_string()),
            )
        };
        let mut roots = RootCertStore::empty();
        for certificate in certificates(CLIENT_CA, path)? {
            roots.add(certificate).map_err(|error| unusable(&error))?;
        }
        let builder = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider);
        let builder = match self.client_auth {
            ClientAuth::Required => builder,
            ClientAuth::Optional => builder.allow_unauthenticated(),
        };
        builder.build().map_err(|error| unusable(&error))
    }

    fn about_certificate(&self, problem: TlsFileProblem) -> TlsFileError {
        fault(CERTIFICATE, &self.certificate, problem)
    }
}

fn fault(option: &'static str, path: &Path, problem: TlsFileProblem) -> TlsFileError {
    TlsFileError {
        option,
        path: path.to_owned(),
        problem,
    }
}

fn read(option: &'static str, path: &Path) -> Result<Vec<u8>, TlsFileError> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| fault(option, path, TlsFileProblem::Read(error)))?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(fault(
            option,
            path,
            TlsFileProblem::TooLarge(FILE_BYTES_MAX),
        ));
    }
    tanda_text::normalize_pem(&bytes)
        .map_err(|error| fault(option, path, TlsFileProblem::Read(error)))
}

/// All certificates of a file; at least one.
fn certificates(
    option: &'static str,
    path: &Path,
) -> Result<Vec<CertificateDer<'static>>, TlsFileError> {
    let bytes = read(option, path)?;
    let found: Result<Vec<_>, PemError> = CertificateDer::pem_slice_iter(&bytes).collect();
    let found =
        found.map_err(|error| fault(option, path, TlsFileProblem::NotPem(describe(&error))))?;
    if found.is_empty() {
        let problem = TlsFileProblem::Nothing("CERTIFICATE");
        return Err(fault(option, path, problem));
    }
    Ok(found)
}

fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, TlsFileError> {
    let bytes = read(KEY, path)?;
    PrivateKeyDer::from_pem_slice(&bytes).map_err(|error| {
        let encrypted = |line: &[u8]| {
            line.starts_with(b"-----BEGIN ENCRYPTED PRIVATE KEY")
                || line.starts_with(b"Proc-Type: 4,ENCRYPTED")
        };
        let problem = if bytes.split(|byte| *byte == b'\n').any(encrypted) {
            TlsFileProblem::Encrypted
        } else if matches!(error, PemError::NoItemsFound) {
            TlsFileProblem::Nothing("PRIVATE KEY")
        } else {
            TlsFileProblem::NotPem(describe(&error))
        };
        fault(KEY, path, problem)
    })
}

/// Describes the error without quoting the file, which may contain a key.
fn describe(error: &PemError) -> &'static str {
    match error {
        PemError::MissingSectionEnd { .. } => "a section has no end",
        PemError::IllegalSectionStart { .. } => "the first line of a section cannot be read",
        PemError::Base64Decode(_) => "a section is not base64",
        PemError::NoItemsFound => "it has no sections",
        PemError::Io(_) | PemError::SectionTooLarge | _ => "it cannot be read",
    }
}

fn readable_by_others(key: &Path) -> Option<String> {
    let mode = fs::metadata(key).ok()?.mode();
    (mode & 0o007 != 0).then(|| {
        format!(
            "every user of this machine may open the private key {} (mode {:o}): run chmod o= \
             on it",
            key.display(),
            mode & 0o777
        )
    })
}
