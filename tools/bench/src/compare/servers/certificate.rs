//! A self-signed certificate for the loopback address.

use tanda_test_support::TempDir;
use tanda_test_support::certificates::{Client, Identity};
use tokio_rustls::TlsConnector;

pub(super) struct Certificate {
    pub(super) chain_path: String,
    pub(super) key_path: String,
    /// Trusts only this certificate.
    pub(super) connector: TlsConnector,
    _dir: TempDir,
}

impl Certificate {
    pub(super) fn create() -> Self {
        let (dir, identity) = (TempDir::new(), Identity::self_signed());
        let [chain_path, key_path] = identity.write(&dir, "server");
        Self {
            chain_path,
            key_path,
            connector: Client::trusting(&identity.certificate).config().into(),
            _dir: dir,
        }
    }
}
