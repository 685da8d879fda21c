//! Connection flags: which broker a command uses, how it logs in, and the output format.

use std::env;

use clap::Args;
use tanda_client::{Client, ReconnectPolicy, Tls};
use tanda_text::{Endpoint, redact_url};

use crate::{
    credentials::{HOW_TO_GIVE, KeyArgs, Secret},
    encryption::{Encryption, TlsArgs},
    failure::Failure,
    http_client::{HttpAddress, HttpClient},
    login::{Credentials, FireLogin, LoginArgs},
    note::note,
};

const ADDR_ENV: &str = "TANDA_ADDR";
const ADDR_DEFAULT: &str = "127.0.0.1:5555";
const ADDR_DEFAULT_TLS: &str = "127.0.0.1:5556";
const HTTP_ENV: &str = "TANDA_HTTP";
const HTTP_DEFAULT: &str = "http://127.0.0.1:15672";

/// Flags of every command that connects to a broker; they may come before or after the subcommand.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
#[command(next_help_heading = "Broker")]
pub(crate) struct TargetArgs {
    /// Address of the broker's Fila listener, or of several nodes, separated by commas [env:
    /// TANDA_ADDR, else TANDA_FILA] [default: 127.0.0.1:5555; with TLS port 5556]
    #[arg(long, value_name = "HOST:PORT")]
    addr: Option<String>,
    /// URL of the broker's HTTP API; use https:// for TLS [env: TANDA_HTTP] [default:
    /// http://127.0.0.1:15672]
    #[arg(long, value_name = "URL")]
    http: Option<String>,
    /// Virtual host, for commands that use HTTP or FireMQ [default: all when listing exchanges,
    /// bindings and permissions; Fila's for queues; otherwise /]
    #[arg(long, value_name = "VHOST")]
    vhost: Option<String>,
    #[command(flatten)]
    key: KeyArgs,
    #[command(flatten)]
    login: LoginArgs,
    #[command(flatten)]
    tls: TlsArgs,
    /// Print JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// Resolved connection settings.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    addr: String,
    http: String,
    /// `addr` was chosen more explicitly than `http`, which may therefore be another broker.
    is_fila_only: bool,
    /// Set until a command takes it. Connecting fails while it is still set.
    vhost: Option<String>,
    key: KeyArgs,
    pub(crate) login: LoginArgs,
    encryption: Encryption,
    pub(crate) json: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WhenLost {
    Fail,
    Reconnect,
}

impl TargetArgs {
    pub(crate) fn is_given(&self) -> bool {
        *self != Self::default()
    }

    pub(crate) fn without_key(self) -> Self {
        let key = KeyArgs::default();
        Self { key, ..self }
    }

    pub(crate) fn has_login_or_vhost(&self) -> bool {
        self.login.is_given() || self.vhost.is_some()
    }

    /// Merges with the flags given before the subcommand; `self` takes precedence.
    pub(crate) fn or(self, before: Self) -> Target {
        let encryption = self.tls.or(before.tls);
        let (listener_env, addr_default) = if encryption.is_enabled() {
            ("TANDA_FILA_TLS", ADDR_DEFAULT_TLS)
        } else {
            ("TANDA_FILA", ADDR_DEFAULT)
        };
        let (addr, http) = (self.addr.or(before.addr), self.http.or(before.http));
        let is_fila_flag_only = addr.is_some() && http.is_none();
        let addr = addr.or_else(|| variable(ADDR_ENV));
        let addr = addr.or_else(|| variable(listener_env));
        let http = http.or_else(|| variable(HTTP_ENV));
        Target {
            is_fila_only: is_fila_flag_only || (addr.is_some() && http.is_none()),
            addr: addr.unwrap_or_else(|| addr_default.to_owned()),
            http: http.unwrap_or_else(|| HTTP_DEFAULT.to_owned()),
            vhost: self.vhost.or(before.vhost),
            key: self.key.or(before.key),
            login: self.login.or(before.login),
            encryption,
            json: self.json || before.json,
        }
    }
}

/// Reads a non-empty environment variable, trimming the CR that a CRLF environment file leaves.
pub(crate) fn variable(name: &str) -> Option<String> {
    let text = env::var(name).ok()?;
    let text = text.trim_end_matches(['\r', '\n']);
    (!text.is_empty()).then(|| text.to_owned())
}

impl Target {
    /// Takes the value of `--vhost`. Commands that support the flag call this before connecting;
    /// all others reject it.
    pub(crate) const fn take_vhost(&mut self) -> Option<String> {
        self.vhost.take()
    }

    /// Whether the command logs in as a user, which Fila does not support.
    pub(crate) fn is_user(&self) -> bool {
        let in_url = Endpoint::parse(&self.http).is_ok_and(|url| url.userinfo.is_some());
        self.login.is_given() || (!self.key.is_given() && (in_url || self.login.has_user()))
    }

    /// Validates an address for Fila or Amaquet, which support neither users nor virtual hosts.
    pub(crate) fn address_for(&self, protocol: &str, text: &str) -> Result<String, Failure> {
        let name = protocol.to_ascii_lowercase();
        if self.vhost.is_some() {
            return Err(Failure::Usage(format!(
                "--vhost cannot be used: this command uses {protocol}, which serves only the \
                 virtual host set by the broker's option {name}.vhost"
            )));
        }
        if self.login.is_given() {
            return Err(Failure::Usage(format!(
                "a user and password cannot be used: this command uses {protocol}, which \
                 accepts only API keys; pass one with {HOW_TO_GIVE} (an administrator creates \
                 one with `tanda key create NAME --user USER`)"
            )));
        }
        let invalid = |problem: &str| {
            let text = redact_url(text);
            Failure::Usage(format!(
                "cannot use the {protocol} address {text:?}: {problem}"
            ))
        };
        let endpoint = Endpoint::parse(text).map_err(|error| invalid(&error.to_string()))?;
        let scheme = endpoint.scheme.as_deref().unwrap_or("tcp");
        let is_known = scheme == "tcp" || scheme == name;
        if !is_known || endpoint.userinfo.is_some() || !endpoint.path.is_empty() {
            return Err(invalid(&format!(
                "expected HOST:PORT or {name}://HOST:PORT"
            )));
        }
        match endpoint.port {
            Some(_) => Ok(endpoint.connect_address()),
            None => Err(invalid("the port is missing")),
        }
    }

    /// Connects over Fila, without reconnecting.
    pub(crate) async fn connect(&self) -> Result<Client, Failure> {
        self.connect_for(WhenLost::Fail).await
    }

    /// Connects over Fila. The initial connection is not retried.
    pub(crate) async fn connect_for(&self, when_lost: WhenLost) -> Result<Client, Failure> {
        let policy = match when_lost {
            WhenLost::Fail => ReconnectPolicy::never(),
            WhenLost::Reconnect => ReconnectPolicy::default(),
        };
        let nodes = self
            .addr
            .split(',')
            .map(|it| self.address_for("Fila", it.trim()));
        let addr = nodes.collect::<Result<Vec<_>, _>>()?.join(",");
        let mut builder = Client::builder().address(&addr).reconnect(policy);
        let key = self.key.load()?;
        let has_key = key.is_some();
        if let Some(key) = key {
            builder = builder.api_key(key.reveal());
        }
        if self.encryption.is_enabled() {
            builder = builder.tls(self.encryption.load()?);
        }
        builder.connect().await.map_err(|source| Failure::Connect {
            addr,
            has_key,
            source,
        })
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        self.encryption.is_enabled()
    }

    pub(crate) fn api_key(&self) -> Result<Option<Secret>, Failure> {
        self.key.load()
    }

    pub(crate) fn tls(&self) -> Result<Tls, Failure> {
        self.encryption.load()
    }

    /// Chooses the FireMQ credentials, given the URL's `user:password`. May prompt for a password.
    pub(crate) fn firemq_login(&self, userinfo: Option<&str>) -> Result<FireLogin, Failure> {
        let (key, login) = (&self.key, &self.login);
        if userinfo.is_some() && key.is_given() && !login.is_given() {
            note("warning: the API key is not used, because the FireMQ URL has a login");
            let credentials = login.credentials(&KeyArgs::default(), userinfo);
            return credentials.map(FireLogin::Given);
        }
        if userinfo.is_some() || key.is_given() || login.is_given() || login.has_user() {
            return login.credentials(key, userinfo).map(FireLogin::Given);
        }
        Ok(FireLogin::GuestThenKey)
    }

    /// Builds an HTTP API client for a command that must not reach another broker than `--addr`.
    pub(crate) fn http_of_same_broker(&self) -> Result<HttpClient, Failure> {
        if self.is_fila_only {
            return Err(Failure::Usage(format!(
                "this command uses the HTTP API, but only the Fila address {} is given; pass \
                 --http URL or set {HTTP_ENV}",
                redact_url(&self.addr)
            )));
        }
        self.http()
    }

    /// Builds an HTTP API client. May prompt for a password, so call it once per command.
    pub(crate) fn http(&self) -> Result<HttpClient, Failure> {
        self.http_with(|userinfo| self.login.credentials(&self.key, userinfo))
    }

    /// The HTTP API and the value of `--vhost`, for a command that can also use Fila. `None` if it
    /// must use Fila, because only that address is known or the HTTP API does not respond.
    pub(crate) async fn http_if_available(
        &mut self,
    ) -> Result<Option<(HttpClient, Option<String>)>, Failure> {
        if self.is_fila_only {
            return Ok(None);
        }
        let vhost = self.take_vhost();
        let api = self.http()?;
        let needs_http = vhost.is_some() || self.login.is_given();
        let is_available = needs_http || api.status("/api/tanda/health").await.is_ok();
        Ok(is_available.then_some((api, vhost)))
    }

    /// Builds an HTTP API client that leaves the credentials of the environment unused.
    pub(crate) fn http_without_credentials(&self) -> Result<HttpClient, Failure> {
        if self.key.is_given() || self.login.is_given() {
            let text = "this request takes no credentials; remove the login or the API key";
            return Err(Failure::Usage(text.to_owned()));
        }
        self.http_with(|_userinfo| Ok(None))
    }

    fn http_with(
        &self,
        credentials: impl FnOnce(Option<&str>) -> Result<Option<Credentials>, Failure>,
    ) -> Result<HttpClient, Failure> {
        if self.vhost.is_some() {
            let text = "--vhost cannot be used: this command applies to the whole broker";
            return Err(Failure::Usage(text.to_owned()));
        }
        let (address, userinfo) = HttpAddress::parse(&self.http).map_err(Failure::Usage)?;
        let tls = match address.is_encrypted() {
            true => Some(self.encryption.load()?),
            false => None,
        };
        Ok(HttpClient::new(address, credentials(userinfo)?, tls))
    }

    pub(crate) fn http_url(&self) -> String {
        redact_url(&self.http).into_owned()
    }

    pub(crate) fn addr(&self) -> &str {
        &self.addr
    }
}
