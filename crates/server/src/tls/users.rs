//! Maps client certificates to users.

use rustls::pki_types::CertificateDer;
use tanda_runtime::{
    config::{CertificateName, Config},
    credentials::Principals,
};
use tokio::sync::watch;

use super::subject;

/// Chooses among the spellings of a certificate's subject.
#[derive(Clone, Debug)]
pub(crate) struct CertificateUsers {
    which: CertificateName,
    principals: watch::Receiver<Principals>,
}

impl CertificateUsers {
    pub(crate) const fn new(config: &Config, principals: watch::Receiver<Principals>) -> Self {
        let which = config.auth_certificate_name;
        Self { which, principals }
    }

    /// The first spelling that names a user. Without such a user it is the last spelling,
    /// RabbitMQ's, which the audit log then shows for the refused login.
    pub(crate) fn name_of(&self, certificate: &CertificateDer<'_>) -> Option<String> {
        let names = subject::user_names(certificate, self.which);
        let principals = self.principals.borrow();
        let is_user = |name: &&String| principals.users.find(name).is_some();
        let known = names.iter().find(is_user);
        known.or_else(|| names.last()).cloned()
    }
}
