//! TLS settings shared by the CLI's connections.

use std::{
    fs,
    path::{Path, PathBuf},
};

use clap::Args;
use tanda_client::Tls;

use crate::{connect::variable, failure::Failure};

const TLS_ENV: &str = "TANDA_TLS";
const CA_ENV: &str = "TANDA_CA";
const CERT_ENV: &str = "TANDA_CLIENT_CERT";
const KEY_ENV: &str = "TANDA_CLIENT_KEY";
const NAME_ENV: &str = "TANDA_SERVER_NAME";

#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TlsArgs {
    /// Use TLS; the Fila address must be a TLS listener. Implied by the other TLS flags. Without
    /// --ca, the system's CAs are trusted [env: TANDA_TLS=1]
    #[arg(long, hide_short_help = true)]
    tls: bool,
    /// Trust only the CA certificates in this PEM file [env: TANDA_CA]
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    ca: Option<PathBuf>,
    /// Client certificate, as a PEM file; requires --key [env: TANDA_CLIENT_CERT]
    #[arg(
        long = "cert",
        id = "tls_cert",
        value_name = "FILE",
        hide_short_help = true
    )]
    cert: Option<PathBuf>,
    /// Private key for --cert, as a PEM file [env: TANDA_CLIENT_KEY]
    #[arg(
        long = "key",
        id = "tls_key",
        value_name = "FILE",
        hide_short_help = true
    )]
    key: Option<PathBuf>,
    /// Name in the broker's certificate, if it is not the address's host [env: TANDA_SERVER_NAME]
    #[arg(long, value_name = "NAME", hide_short_help = true)]
    server_name: Option<String>,
}

/// Resolved TLS settings.
#[derive(Clone, Debug, Default)]
pub(crate) struct Encryption {
    is_enabled: bool,
    is_required: bool,
    ca: Option<PathBuf>,
    cert: Option<PathBuf>,
    key: Option<PathBuf>,
    server_name: Option<String>,
}

impl TlsArgs {
    /// Merges these flags, the flags before the subcommand, and the environment, in that order of
    /// precedence.
    pub(crate) fn or(self, before: Self) -> Encryption {
        let has_flag = self != Self::default() || before != Self::default();
        let path =
            |given: Option<PathBuf>, name| given.or_else(|| variable(name).map(PathBuf::from));
        let ca = path(self.ca.or(before.ca), CA_ENV);
        let cert = path(self.cert.or(before.cert), CERT_ENV);
        let key = path(self.key.or(before.key), KEY_ENV);
        let name = self.server_name.or(before.server_name);
        let server_name = name.or_else(|| variable(NAME_ENV));
        let is_set =
            variable(TLS_ENV).is_some_and(|text| tanda_text::parse_bool(&text) != Some(false));
        let is_enabled = self.tls
            || before.tls
            || is_set
            || ca.is_some()
            || cert.is_some()
            || key.is_some()
            || server_name.is_some();
        Encryption {
            is_enabled,
            is_required: has_flag || is_set,
            ca,
            cert,
            key,
            server_name,
        }
    }
}

impl Encryption {
    /// Whether any flag or variable enables TLS.
    pub(crate) const fn is_enabled(&self) -> bool {
        self.is_enabled
    }

    /// Whether a flag or `TANDA_TLS` enables TLS. The other variables may be for another broker.
    pub(crate) const fn is_required(&self) -> bool {
        self.is_required
    }

    /// Reads the certificate and key files.
    pub(crate) fn load(&self) -> Result<Tls, Failure> {
        let mut builder = Tls::builder();
        if let Some(ca) = &self.ca {
            builder = builder.ca_pem(read(ca, "certificate authority")?);
        }
        match (&self.cert, &self.key) {
            (Some(cert), Some(key)) => {
                let cert = read(cert, "certificate")?;
                builder = builder.identity_pem(cert, read(key, "private key")?);
            }
            (None, None) => {}
            (Some(_), None) | (None, Some(_)) => {
                let text = "--cert and --key go together: pass both the client certificate and \
                     its private key";
                return Err(Failure::Usage(text.to_owned()));
            }
        }
        if let Some(name) = &self.server_name {
            builder = builder.server_name(name);
        }
        builder.build().map_err(|error| {
            let files = [
                ("--ca", &self.ca),
                ("--cert", &self.cert),
                ("--key", &self.key),
            ];
            let given = |(flag, path): &(&str, &Option<PathBuf>)| {
                Some(format!("{flag} {}", path.as_ref()?.display()))
            };
            let given: Vec<String> = files.iter().filter_map(given).collect();
            let given = if given.is_empty() {
                "--tls without --ca".to_owned()
            } else {
                given.join(" ")
            };
            Failure::Usage(format!("{error} ({given})"))
        })
    }
}

pub(crate) fn read(path: &Path, what: &str) -> Result<Vec<u8>, Failure> {
    fs::read(path)
        .and_then(|bytes| tanda_text::normalize_pem(&bytes))
        .map_err(|error| Failure::io(format!("read the {what} in {}", path.display()), error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_tls_flag_enables_tls() {
        assert!(!TlsArgs::default().or(TlsArgs::default()).is_enabled());
        let tls = TlsArgs {
            tls: true,
            ..TlsArgs::default()
        };
        let ca = TlsArgs {
            ca: Some("x".into()),
            ..TlsArgs::default()
        };
        for args in [tls, ca] {
            assert!(args.clone().or(TlsArgs::default()).is_enabled());
            assert!(TlsArgs::default().or(args).is_enabled());
        }
    }

    #[test]
    fn a_certificate_needs_its_key() {
        let args = TlsArgs {
            cert: Some("x".into()),
            ..TlsArgs::default()
        };
        let error = args.or(TlsArgs::default()).load().unwrap_err();
        // The check for both flags comes before any file is read.
        assert!(error.to_string().contains("go together"), "{error}");
    }
}
