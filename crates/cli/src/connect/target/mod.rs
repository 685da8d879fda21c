//! Which broker a command uses, how it logs in, and the output format.
//!
//! Every connection passes a [`Guard`] first.

mod addresses;
mod args;
mod guard;
mod listener;

use std::{
    env, fmt,
    sync::{Arc, OnceLock},
};

use tanda_api::{session::Session, upgrade};
use tanda_client::{Client, ConnectError, ReconnectPolicy, Tls, admin::Admin};
use tanda_text::{Endpoint, redact_url};

use crate::{
    connect::{
        HttpAddress, HttpClient, UpgradeDial,
        credentials::KeyArgs,
        decode,
        encryption::Encryption,
        login::{Credentials, FireLogin, LoginArgs},
    },
    failure::{Failure, HOW_TO_GIVE},
    text::note,
};
pub(crate) use addresses::Protocol;
use addresses::{Address, Addresses, Source};
pub(crate) use args::TargetArgs;
pub(crate) use guard::Guard;

/// Resolved connection settings.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    addresses: Arc<Addresses>,
    vhost: Option<String>,
    /// Whether the command puts the virtual host into its HTTP requests.
    is_vhost_taken: bool,
    /// The logins at the URL and at the HTTP address. Each is read once, because it may come from a
    /// prompt or a pipe.
    logins: Arc<[OnceLock<Option<Credentials>>; 2]>,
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

/// Reads a non-empty environment variable, trimming the CR that a CRLF environment file leaves.
pub(crate) fn variable(name: &str) -> Option<String> {
    let text = env::var(name).ok()?;
    let text = text.trim_end_matches(['\r', '\n']);
    (!text.is_empty()).then(|| text.to_owned())
}

/// Only the Dockerfile sets this variable.
pub(crate) fn is_in_image() -> bool {
    variable("TANDA_IMAGE").is_some_and(|it| tanda_text::parse_bool(&it) == Some(true))
}

/// All variables of the process. Skips those whose name is not UTF-8; Tanda's names always are.
pub(crate) fn variables() -> Vec<(String, String)> {
    let all = env::vars_os().filter_map(|(name, value)| {
        Some((
            name.into_string().ok()?,
            value.to_string_lossy().into_owned(),
        ))
    });
    all.collect()
}

impl Target {
    /// Whether a flag or a variable has an address.
    pub(crate) fn names_broker(&self) -> bool {
        let is_given = |it| self.addresses.of(it).source != Source::Default;
        is_given(Protocol::Http) || is_given(Protocol::Fila)
    }

    /// Adds the value of a command's own address flag.
    pub(crate) fn with_address(mut self, protocol: Protocol, flag: Option<String>) -> Self {
        Arc::make_mut(&mut self.addresses).apply_flag(protocol, Source::FlagAfter, flag);
        self
    }

    /// Whether a flag gives a URL, a login or a virtual host.
    pub(crate) fn has_login_or_vhost(&self) -> bool {
        let http = self.addresses.of(Protocol::Http);
        let has_url = http.is_url() && http.source > Source::Variable;
        has_url || self.login.is_given() || self.vhost.is_some()
    }

    /// The value of `--vhost`. [`Self::http`] rejects the flag unless the command has called this.
    pub(crate) fn take_vhost(&mut self) -> Option<String> {
        self.is_vhost_taken = true;
        self.vhost.clone()
    }

    /// Like [`Self::take_vhost`]. The default is `/`, or with a URL that of the login.
    pub(crate) async fn take_vhost_or_default(&mut self) -> Result<String, Failure> {
        if let Some(vhost) = self.take_vhost() {
            return Ok(vhost);
        }
        let mut account = None;
        if self.addresses.of(Protocol::Http).is_url() {
            account = decode::<Session>(&self.http()?.read("/api/tanda/session").await?)?.account;
        }
        let vhost = account.map_or_else(|| "/".to_owned(), |it| it.grants_vhost);
        Ok(self.vhost.insert(vhost).clone())
    }

    /// Validates the address of a Fila or Amaquet listener, which takes no user or virtual host.
    pub(crate) fn address_for(&self, protocol: &str, text: &str) -> Result<String, Failure> {
        let name = protocol.to_ascii_lowercase();
        if self.vhost.is_some() {
            return Err(Failure::Usage(format!(
                "--vhost cannot be used: the {protocol} listener serves only the API key's virtual \
                 host, or that of the broker's option {name}.vhost; connect with --url instead"
            )));
        }
        if self.login.is_given() {
            return Err(Failure::Usage(format!(
                "a user and password cannot be used: the {protocol} listener accepts only API \
                 keys; connect with --url instead, or pass a key with {HOW_TO_GIVE}"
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

    pub(crate) async fn admin(&self) -> Result<Admin, Failure> {
        Ok(self.connect().await?.admin())
    }

    /// Connects over Fila. The initial connection is not retried.
    pub(crate) async fn connect_for(&self, when_lost: WhenLost) -> Result<Client, Failure> {
        let policy = match when_lost {
            WhenLost::Fail => ReconnectPolicy::never(),
            WhenLost::Reconnect => ReconnectPolicy::default(),
        };
        if self.upgrades(Protocol::Fila) {
            let dial = self.upgrade(upgrade::Protocol::Fila).await?;
            let mut builder = Client::builder().reconnect(policy);
            if let Some(file) = dial.token_file() {
                builder = builder.token(file.callback());
            }
            let connected = builder.connect_through(dial).await;
            return connected.map_err(|error| self.handshake_failure(Protocol::Fila, error));
        }
        let nodes = self.address(Protocol::Fila);
        let nodes = nodes
            .split(',')
            .map(|it| self.address_for("Fila", it.trim()));
        let addr = nodes.collect::<Result<Vec<_>, _>>()?.join(",");
        let mut builder = Client::builder().address(&addr).reconnect(policy);
        let key = self.key.load()?;
        let has_key = key.is_some();
        builder = match key {
            Some(Credentials::Key(key)) => builder.api_key(key.reveal()),
            Some(Credentials::Token(file)) => builder.token(file.callback()),
            Some(Credentials::User { .. }) | None => builder,
        };
        if self.encryption.is_enabled() {
            builder = builder.tls(self.encryption.load()?);
        }
        Guard::new(self, Protocol::Fila).check().await?;
        builder.connect().await.map_err(|source| {
            let is_login = matches!(source, ConnectError::Token(_) | ConnectError::Rejected(_));
            if is_login && self.key.has_token() {
                return self.handshake_failure(Protocol::Fila, source);
            }
            Failure::Connect {
                addr,
                has_key,
                source,
            }
        })
    }

    /// Whether `protocol` runs over an upgraded HTTP connection.
    pub(crate) fn upgrades(&self, protocol: Protocol) -> bool {
        self.address_of(protocol).protocol != protocol
    }

    /// Opens the transport of a protocol that [`Self::upgrades`].
    pub(crate) async fn upgrade(&self, to: upgrade::Protocol) -> Result<UpgradeDial, Failure> {
        let api = self.logged_in(match to {
            upgrade::Protocol::Fila => Protocol::Fila,
            upgrade::Protocol::FireMq => Protocol::FireMq,
            upgrade::Protocol::Amaquet => Protocol::Amaquet,
        })?;
        UpgradeDial::open(api, to, self.vhost.as_deref()).await
    }

    /// A protocol's own handshake failed, after an upgrade or with a token.
    pub(crate) fn handshake_failure(
        &self,
        protocol: Protocol,
        error: impl fmt::Display,
    ) -> Failure {
        let address = self.shown_address(protocol);
        Failure::Refused(format!("cannot connect to {address}: {error}"))
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        self.encryption.is_enabled()
    }

    pub(crate) fn key_or_token(&self) -> Result<Option<Credentials>, Failure> {
        self.key.load()
    }

    pub(crate) fn tls(&self) -> Result<Tls, Failure> {
        self.encryption.load()
    }

    /// Chooses the FireMQ credentials, given the URL's `user:password`. May prompt for a password.
    pub(crate) fn firemq_login(&self, userinfo: Option<&str>) -> Result<FireLogin, Failure> {
        let (key, login) = (&self.key, &self.login);
        if userinfo.is_some() && key.is_given() && !login.is_given() {
            let what = if key.has_token() { "token" } else { "API key" };
            note(format_args!(
                "warning: the {what} is not used, because the FireMQ URL has a login"
            ));
            let credentials = login.credentials(&KeyArgs::default(), userinfo);
            return credentials.map(FireLogin::Given);
        }
        if userinfo.is_some()
            || key.is_given()
            || login.is_given()
            || key.has_token()
            || login.has_user()
        {
            return login.credentials(key, userinfo).map(FireLogin::Given);
        }
        Ok(FireLogin::GuestThenKey)
    }

    /// Builds an HTTP API client. May prompt for a password.
    pub(crate) fn http(&self) -> Result<HttpClient, Failure> {
        self.check_vhost_is_taken()?;
        self.logged_in(Protocol::Http)
    }

    /// Builds an HTTP API client that leaves the credentials of the environment unused.
    pub(crate) fn http_without_credentials(&self) -> Result<HttpClient, Failure> {
        if self.key.is_given() || self.login.is_given() {
            let text = "this request takes no credentials; remove the login or the API key";
            return Err(Failure::Usage(text.to_owned()));
        }
        self.check_vhost_is_taken()?;
        self.http_with(Protocol::Http, |_userinfo| Ok(None))
    }

    fn check_vhost_is_taken(&self) -> Result<(), Failure> {
        if self.vhost.is_some() && !self.is_vhost_taken {
            let text = "--vhost cannot be used: this command applies to the whole broker";
            return Err(Failure::Usage(text.to_owned()));
        }
        Ok(())
    }

    /// A client for the HTTP address that serves `protocol`.
    fn logged_in(&self, protocol: Protocol) -> Result<HttpClient, Failure> {
        let ([at_url, at_http], is_url) = (&*self.logins, self.address_of(protocol).is_url());
        let known = if is_url { at_url } else { at_http };
        self.http_with(protocol, |userinfo| {
            if let Some(credentials) = known.get() {
                return Ok(credentials.clone());
            }
            let credentials = match is_url {
                true => self.login.url_credentials(&self.key, userinfo)?,
                false => self.login.credentials(&self.key, userinfo)?,
            };
            Ok(known.get_or_init(|| credentials).clone())
        })
    }

    fn http_with(
        &self,
        protocol: Protocol,
        credentials: impl FnOnce(Option<&str>) -> Result<Option<Credentials>, Failure>,
    ) -> Result<HttpClient, Failure> {
        let given = self.address_of(protocol);
        if let Some(fila) = self.addresses.only_fila(&given, is_in_image()) {
            return Err(Failure::Usage(format!(
                "this command needs the HTTP API, but only {fila} is given; set TANDA_URL or --url \
                 to that broker's HTTP address, like http://HOST:15672"
            )));
        }
        let (address, userinfo) = HttpAddress::parse(&given.text).map_err(Failure::Usage)?;
        let tls = match address.is_encrypted {
            true => Some(self.encryption.load()?),
            false if given.is_url() && self.encryption.is_required() => {
                return Err(Failure::Usage(format!(
                    "a flag or TANDA_TLS asks for TLS, but {given} is not encrypted; use https:// \
                     and the broker's HTTPS port"
                )));
            }
            false => None,
        };
        let (credentials, guard) = (credentials(userinfo)?, Guard::new(self, protocol));
        Ok(HttpClient::new(address, credentials, tls, Some(guard)))
    }

    /// The address without its login.
    pub(crate) fn shown_address(&self, protocol: Protocol) -> String {
        redact_url(&self.address(protocol)).into_owned()
    }

    /// The address as given. Connect to it only after a [`Guard`] has checked it.
    pub(crate) fn address(&self, protocol: Protocol) -> String {
        self.address_of(protocol).text
    }

    fn address_of(&self, protocol: Protocol) -> Address {
        let own = self.addresses.of(protocol);
        // These listeners would refuse the flags, and the user has named no listener.
        let needs_http = matches!(protocol, Protocol::Fila | Protocol::Amaquet)
            && (self.vhost.is_some() || self.login.is_given())
            && own.source == Source::Default
            && self.addresses.above(&own).is_empty()
            && !self.is_encrypted();
        if needs_http {
            self.addresses.of(Protocol::Http)
        } else {
            own
        }
    }
}
