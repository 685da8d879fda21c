//! The flags that name the source, and its logins.

use std::{
    io::{self, IsTerminal},
    path::PathBuf,
};

use clap::Args;
use serde_json::Value;
use tanda_client::Tls;
use tanda_text::{Endpoint, redact_url};

use crate::{
    commands::migrate::api::{list, text},
    connect::{
        HttpAddress, HttpClient,
        credentials::Secret,
        encryption,
        login::{Credentials, decode},
        variable,
    },
    failure::Failure,
    input::password,
};

const PASSWORD_ENV: &str = "TANDA_FROM_PASSWORD";

#[derive(Args, Debug)]
pub(in crate::commands::migrate) struct SourceArgs {
    /// The source's management API and an administrator, as `http://USER@HOST:15672`. Without a
    /// user, the command logs in as guest
    #[arg(long, value_name = "URL")]
    from: Secret,
    /// The source's AMQP listener, as `amqp://HOST:5672` or `amqps://` [default: the host and login
    /// of --from, and the port that the source reports]
    #[arg(long, value_name = "URL")]
    from_amqp: Option<Secret>,
    /// File whose first line is the password at the source; without a password here, in the URL or
    /// in TANDA_FROM_PASSWORD, the command prompts for it
    #[arg(long, value_name = "FILE")]
    from_password_file: Option<PathBuf>,
    /// Trust only the CA certificates in this PEM file for the source
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    from_ca: Option<PathBuf>,
    /// Client certificate for the source, as a PEM file
    #[arg(
        long,
        value_name = "FILE",
        requires = "from_key",
        hide_short_help = true
    )]
    from_cert: Option<PathBuf>,
    /// Private key for --from-cert, as a PEM file
    #[arg(
        long,
        value_name = "FILE",
        requires = "from_cert",
        hide_short_help = true
    )]
    from_key: Option<PathBuf>,
}

pub(in crate::commands::migrate) struct SourceAddress {
    pub(super) http: Listener,
    pub(super) prefix: String,
    amqp: Option<Listener>,
}

#[derive(Clone)]
pub(super) struct Listener {
    pub(super) host: String,
    port: u16,
    pub(super) tls: Option<Tls>,
    pub(super) user: String,
    pub(super) password: Secret,
}

/// A URL flag, with its plaintext scheme and the default ports without and with TLS.
struct UrlFlag(&'static str, &'static str, [u16; 2]);

impl SourceArgs {
    /// May prompt for a password.
    pub(in crate::commands::migrate) fn resolve(&self) -> Result<SourceAddress, Failure> {
        let flag = UrlFlag("--from", "http", [80, 443]);
        let (http, path) = self.listener(&flag, &self.from, None)?;
        // A URL from the browser has a fragment.
        let prefix = path.split(['#', '?']).next().unwrap_or_default();
        let prefix = prefix
            .trim_end_matches('/')
            .trim_end_matches("/api")
            .to_owned();
        let mut amqp = None;
        if let Some(url) = &self.from_amqp {
            let flag = UrlFlag("--from-amqp", "amqp", [5672, 5671]);
            let (listener, path) = self.listener(&flag, url, Some(&http))?;
            if !path.is_empty() {
                let text = "--from-amqp takes no path; select one virtual host with --vhost";
                return Err(Failure::Usage(text.to_owned()));
            }
            amqp = Some(listener);
        }
        let is_plain = amqp.iter().chain([&http]).all(|it| it.tls.is_none());
        if is_plain && (self.from_ca.is_some() || self.from_cert.is_some()) {
            let text = "--from-ca and --from-cert need TLS; use https:// or amqps://";
            return Err(Failure::Usage(text.to_owned()));
        }
        Ok(SourceAddress { http, prefix, amqp })
    }

    /// Also returns the URL's path.
    fn listener<'a>(
        &self,
        UrlFlag(flag, scheme, [plain_port, tls_port]): &UrlFlag,
        url: &'a Secret,
        default_login: Option<&Listener>,
    ) -> Result<(Listener, &'a str), Failure> {
        let wrong = |problem: &str| {
            Failure::Usage(format!(
                "cannot use {flag} {:?}: {problem}; expected {scheme}://USER@HOST:PORT or \
                 {scheme}s://, with special characters of the login percent-encoded",
                redact_url(url.reveal())
            ))
        };
        let url = Endpoint::parse(url.reveal()).map_err(|error| wrong(&error.to_string()))?;
        let is_tls = match url.scheme.as_deref().map(|it| it.strip_prefix(scheme)) {
            _ if url.path.contains('@') => return Err(wrong("its login has a / or a ?")),
            None | Some(Some("")) => false,
            Some(Some("s")) => true,
            Some(_) => return Err(wrong("it has another scheme")),
        };
        let (user, password) = match (url.userinfo, default_login) {
            (None, Some(it)) => (it.user.clone(), it.password.clone()),
            (userinfo, _) => self.login(userinfo)?,
        };
        let listener = Listener {
            host: url.host.to_owned(),
            port: url
                .port
                .unwrap_or(*if is_tls { tls_port } else { plain_port }),
            tls: is_tls.then(|| self.tls()).transpose()?,
            user,
            password,
        };
        Ok((listener, url.path))
    }

    fn login(&self, userinfo: Option<&str>) -> Result<(String, Secret), Failure> {
        if let Some((user, password)) = userinfo.and_then(|it| it.split_once(':')) {
            return Ok((decode(user)?, decode(password)?.into()));
        }
        let password = match (&self.from_password_file, variable(PASSWORD_ENV)) {
            (Some(path), _) => password::from_file(path)?,
            (None, Some(password)) => password,
            _ if userinfo.is_none() => "guest".to_owned(),
            _ if io::stdin().is_terminal() => password::prompt("Password at the source")?,
            _ => {
                return Err(Failure::Usage(format!(
                    "the source's login has no password; pass --from-password-file FILE, or set \
                     {PASSWORD_ENV}"
                )));
            }
        };
        Ok((decode(userinfo.unwrap_or("guest"))?, password.into()))
    }

    fn tls(&self) -> Result<Tls, Failure> {
        let mut builder = Tls::builder();
        if let Some(ca) = &self.from_ca {
            builder = builder.ca_pem(encryption::read(ca, "certificate authority")?);
        }
        if let (Some(cert), Some(key)) = (&self.from_cert, &self.from_key) {
            let cert = encryption::read(cert, "certificate")?;
            builder = builder.identity_pem(cert, encryption::read(key, "private key")?);
        }
        builder.build().map_err(|error| {
            Failure::Usage(format!(
                "{error}; check --from-ca, --from-cert and --from-key"
            ))
        })
    }
}

impl SourceAddress {
    pub(super) fn http_client(&self) -> HttpClient {
        let Listener {
            tls,
            user: name,
            password,
            ..
        } = self.http.clone();
        let address = HttpAddress {
            is_encrypted: tls.is_some(),
            authority: self.http.authority(),
        };
        HttpClient::new(
            address,
            Some(Credentials::User { name, password }),
            tls,
            None,
        )
    }

    /// The default never sends in plaintext a password that `--from` encrypts.
    pub(super) fn into_amqp(self, overview: &Value) -> Result<Listener, Failure> {
        let protocol = self.http.tls.as_ref().map_or("amqp", |_| "amqp/ssl");
        let listeners = list(overview, "listeners").iter();
        let port = listeners
            .filter(|it| text(it, "protocol") == protocol)
            .min_by_key(|it| text(it, "node") != text(overview, "node"))
            .and_then(|it| u16::try_from(it.get("port")?.as_u64()?).ok());
        let reported = port.map(|port| Listener { port, ..self.http });
        self.amqp.or(reported).ok_or_else(|| {
            Failure::Usage(format!(
                "the source reports no {protocol} listener; log in as an administrator, or pass \
                 --from-amqp URL"
            ))
        })
    }
}

impl Listener {
    pub(super) fn authority(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }
}
