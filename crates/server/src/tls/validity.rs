//! Warns about server certificates that clients may reject.

use std::time::Duration;

use rustls::{
    crypto::CryptoProvider,
    pki_types::{CertificateDer, UnixTime},
};
use tanda_model::Millis;
use webpki::{EndEntityCert, Error, KeyUsage};
use x509_cert::{Certificate, der::Decode};

/// How long before expiry to warn.
const SOON: Duration = Duration::from_hours(14 * 24);
const DAY_SECS: u64 = 24 * 60 * 60;

/// When a certificate expires; `None` if it cannot be parsed.
pub(super) fn expiry(certificate: &CertificateDer<'_>) -> Option<Millis> {
    let certificate = Certificate::from_der(certificate).ok()?;
    let not_after = certificate.tbs_certificate().validity().not_after;
    Some(Millis(not_after.to_unix_duration().as_secs() * 1000))
}

/// A warning about a server certificate, if there is any.
pub(super) fn certificate_warning(
    certificate: &CertificateDer<'_>,
    provider: &CryptoProvider,
    now: UnixTime,
) -> Option<String> {
    let certificate = match EndEntityCert::try_from(certificate) {
        Ok(certificate) => certificate,
        Err(error) => return Some(format!("clients may refuse it: {error}")),
    };
    if let Some(warning) = warning_at(&certificate, provider, now) {
        return Some(warning);
    }
    let soon = UnixTime::since_unix_epoch(Duration::from_secs(now.as_secs()) + SOON);
    let Error::CertExpired { not_after, .. } = verify(&certificate, provider, soon) else {
        return None;
    };
    let left = not_after.as_secs().saturating_sub(now.as_secs()) / DAY_SECS;
    Some(format!("it expires in {left} days"))
}

fn warning_at(
    certificate: &EndEntityCert<'_>,
    provider: &CryptoProvider,
    now: UnixTime,
) -> Option<String> {
    let error = verify(certificate, provider, now);
    // The issuer is checked last, so nothing else is wrong.
    if error == Error::UnknownIssuer {
        return None;
    }
    if let Error::CertExpired { not_after, .. } = error {
        let ago = now.as_secs().saturating_sub(not_after.as_secs()) / DAY_SECS;
        return Some(format!("it expired {ago} days ago: clients will refuse it"));
    }
    if let Error::CertNotValidYet { not_before, .. } = error {
        let ahead = not_before.as_secs().saturating_sub(now.as_secs()) / DAY_SECS;
        return Some(format!(
            "it becomes valid only in {ahead} days: clients will refuse it"
        ));
    }
    if error == Error::CaUsedAsEndEntity {
        return Some(
            "it is a CA certificate, which some clients, including `tanda`, refuse from a \
             server: pass `-addext basicConstraints=CA:FALSE` to `openssl req -x509`"
                .to_owned(),
        );
    }
    Some(format!("clients may refuse it: {error}"))
}

/// Checks the certificate on its own. With no trust anchors this always fails; `UnknownIssuer`
/// means that nothing else is wrong.
fn verify(certificate: &EndEntityCert<'_>, provider: &CryptoProvider, at: UnixTime) -> Error {
    let algorithms = provider.signature_verification_algorithms.all;
    let usage = KeyUsage::server_auth();
    certificate
        .verify_for_usage(algorithms, &[], &[], at, usage, None, None)
        .err()
        .unwrap_or(Error::UnknownIssuer)
}
