//! A self-signed certificate for the loopback address.

use std::error::Error;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

pub(super) struct Certificate {
    pub(super) chain_path: String,
    pub(super) key_path: String,
    /// Trusts only this certificate.
    pub(super) connector: TlsConnector,
}

impl Certificate {
    pub(super) fn create(dir: &Path) -> Result<Self, Box<dyn Error>> {
        let created = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
        let [chain_path, key_path] =
            ["chain", "key"].map(|it| format!("{}/{it}.pem", dir.display()));
        fs::write(&chain_path, created.cert.pem())?;
        fs::write(&key_path, created.signing_key.serialize_pem())?;
        let mut roots = RootCertStore::empty();
        roots.add(created.cert.der().clone())?;
        let config = ClientConfig::builder()
            .with_root_certificates(roots)
            .with_no_client_auth();
        Ok(Self {
            chain_path,
            key_path,
            connector: Arc::new(config).into(),
        })
    }
}
