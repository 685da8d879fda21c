//! A public key that verifies tokens, from a JWK or a PEM file.

use std::path::Path;

use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, jwk::Jwk};
use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer, pem::PemObject};
use serde::Deserialize;
use serde_json::Value;
use x509_cert::{Certificate, der::Decode, spki::SubjectPublicKeyInfoOwned};

use crate::credentials::jwt;

const RSA_OID: &str = "1.2.840.113549.1.1.1";
const EC_OID: &str = "1.2.840.10045.2.1";
const ED25519_OID: &str = "1.3.101.112";

#[derive(Clone, Debug)]
pub(super) struct SigningKey {
    id: Option<String>,
    /// The only algorithm that the key is for, if its JWK names one.
    algorithm: Option<Algorithm>,
    pub(super) key: DecodingKey,
}

impl SigningKey {
    /// `None` for an encryption key, a shared secret or an unknown type.
    pub(super) fn from_jwk(jwk: &Value) -> Option<Self> {
        let text = |name| jwk.get(name).and_then(Value::as_str);
        let key = DecodingKey::from_jwk(&Jwk::deserialize(jwk).ok()?).ok()?;
        if key.family() == AlgorithmFamily::Hmac || text("use").is_some_and(|it| it != "sig") {
            return None;
        }
        Some(Self {
            id: text("kid").map(str::to_owned),
            algorithm: text("alg").map(str::parse).transpose().ok()?,
            key,
        })
    }

    pub(super) fn read(id: &str, path: &str) -> Result<Self, String> {
        let text = tanda_text::read_file(Path::new(path))
            .map_err(|error| format!("cannot read {path} (oauth.signing_keys): {error}"))?;
        let key = match serde_json::from_str(&text) {
            Ok(jwk) => Self::from_jwk(&jwk),
            Err(_) => Self::from_pem(&text),
        };
        let id = Some(id.to_owned());
        key.map(|key| Self { id, ..key }).ok_or_else(|| {
            format!(
                "{path} (oauth.signing_keys): expected one JWK, or a PEM block PUBLIC KEY or \
                 CERTIFICATE, for RSA with at least 2048 bits, P-256, P-384 or Ed25519"
            )
        })
    }

    fn from_pem(text: &str) -> Option<Self> {
        let pem = tanda_text::normalize_pem(text.as_bytes()).ok()?;
        let info = if let Ok(der) = SubjectPublicKeyInfoDer::from_pem_slice(&pem) {
            SubjectPublicKeyInfoOwned::from_der(&der).ok()?
        } else {
            let der = CertificateDer::from_pem_slice(&pem).ok()?;
            let certificate = Certificate::from_der(&der).ok()?;
            certificate
                .tbs_certificate()
                .subject_public_key_info()
                .clone()
        };
        let bytes = info.subject_public_key.as_bytes()?;
        let key = match (info.algorithm.oid.to_string().as_str(), bytes.len()) {
            (RSA_OID, 256..) => DecodingKey::from_rsa_der(bytes),
            (EC_OID, 65 | 97) => DecodingKey::from_ec_der(bytes),
            (ED25519_OID, 32) => DecodingKey::from_ed_der(bytes),
            _ => return None,
        };
        Some(Self {
            id: None,
            algorithm: None,
            key,
        })
    }

    /// Whether a token with this header may use the key.
    pub(super) fn matches(&self, id: Option<&str>, algorithm: Algorithm) -> bool {
        (id.is_none() || id == self.id.as_deref())
            && self.algorithm.is_none_or(|it| it == algorithm)
            && jwt::fits(self.key.family(), algorithm)
    }
}
