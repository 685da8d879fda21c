//! The FireMQ connection of the `exchange` commands.

use clap::Args;
use tanda_api::upgrade;
use tanda_client::{
    ReconnectPolicy,
    fire::{ConnectError, FireClient, FireClientBuilder},
};
use tanda_text::{Endpoint, redact_url};

use crate::{
    connect::{
        Guard, Protocol, Target,
        login::{Credentials, FireLogin},
        segment,
    },
    failure::{Failure, IS_IT_RUNNING},
};

#[derive(Args, Clone, Debug)]
pub(crate) struct ConnectionArgs {
    /// FireMQ listener of the broker: HOST:PORT, or a fire://, fires://, ws:// or wss:// URL, which
    /// may hold user, password and virtual host
    /// [env: TANDA_FIREMQ] [default: fire://127.0.0.1:5673]
    #[arg(long, value_name = "URL", hide_short_help = true)]
    firemq: Option<String>,
}

/// A FireMQ connection and the output format.
pub(super) struct Connection {
    pub(super) fire: FireClient,
    pub(super) json: bool,
}

pub(super) enum Connector {
    Upgrade(Box<Target>),
    Listener(Box<ListenerConnector>),
}

pub(super) struct ListenerConnector {
    guard: Guard,
    builder: FireClientBuilder,
    /// Tried when the broker refuses `builder`. An unreadable key is an error only then.
    fallback: Option<Result<FireClientBuilder, Failure>>,
    /// The address without user and password, for errors.
    address: String,
    json: bool,
}

impl ConnectionArgs {
    pub(super) async fn open(self, target: Target) -> Result<Connection, Failure> {
        self.connector(target)?.connect().await
    }

    /// Reads the credentials, which may prompt for a password.
    pub(super) fn connector(self, target: Target) -> Result<Connector, Failure> {
        let mut target = target.with_address(Protocol::FireMq, self.firemq);
        let vhost = target.take_vhost();
        if target.upgrades(Protocol::FireMq) {
            // Any prompt comes before the command listens for signals.
            target.http()?;
            return Ok(Connector::Upgrade(Box::new(target)));
        }
        let given = target.address(Protocol::FireMq);
        let shown = redact_url(&given);
        let endpoint = Endpoint::parse(&given)
            .map_err(|error| Failure::Usage(format!("cannot use {shown}: {error}")))?;
        let scheme = match endpoint.scheme.as_deref() {
            None | Some("tcp") if target.is_encrypted() => "fires",
            None | Some("tcp") => "fire",
            Some(scheme) => scheme,
        };
        let builder = |credentials: Option<Credentials>| {
            let url = url(scheme, &endpoint, credentials.clone(), vhost.clone());
            let mut builder = FireClient::builder(&url).reconnect(ReconnectPolicy::never());
            if let Some(Credentials::Token(file)) = credentials {
                builder = builder.token(file.callback());
            }
            if matches!(scheme, "fires" | "wss") {
                return Ok(builder.tls(target.tls()?));
            }
            Ok(builder)
        };
        let (credentials, key) = match target.firemq_login(endpoint.userinfo)? {
            FireLogin::Given(credentials) => (credentials, None),
            FireLogin::GuestThenKey => (None, target.key_or_token().transpose()),
        };
        Ok(Connector::Listener(Box::new(ListenerConnector {
            guard: Guard::new(&target, Protocol::FireMq),
            builder: builder(credentials)?,
            fallback: key.map(|key| builder(Some(key?))),
            address: shown.into_owned(),
            json: target.json,
        })))
    }
}

impl Connector {
    pub(super) async fn connect(self) -> Result<Connection, Failure> {
        let mut target = match self {
            Self::Upgrade(target) => target,
            Self::Listener(listener) => return listener.connect().await,
        };
        // Of this URL, only the virtual host counts.
        let url = format!(
            "fire://unused/{}",
            segment(&target.take_vhost_or_default().await?)
        );
        let mut builder = FireClient::builder(&url).reconnect(ReconnectPolicy::never());
        let dial = target.upgrade(upgrade::Protocol::FireMq).await?;
        if let Some(file) = dial.token_file() {
            builder = builder.token(file.callback());
        }
        let connected = builder.connect_through(dial).await;
        Ok(Connection {
            fire: connected.map_err(|error| target.handshake_failure(Protocol::FireMq, error))?,
            json: target.json,
        })
    }
}

impl ListenerConnector {
    async fn connect(self) -> Result<Connection, Failure> {
        let Self {
            guard,
            builder,
            fallback,
            address,
            json,
        } = self;
        guard.check().await?;
        let connected = match (builder.connect().await, fallback) {
            (Err(ConnectError::Refused(_)), Some(fallback)) => fallback?.connect().await,
            (connected, _) => connected,
        };
        let fire = connected.map_err(|error| failure(&address, &error))?;
        Ok(Connection { fire, json })
    }
}

/// The URL for the client: `endpoint` with these credentials and, if given, this virtual host.
fn url(
    scheme: &str,
    endpoint: &Endpoint<'_>,
    credentials: Option<Credentials>,
    vhost: Option<String>,
) -> String {
    let userinfo = match credentials {
        None | Some(Credentials::Token(_)) => String::new(),
        // The broker accepts an API key as the password of any user.
        Some(Credentials::Key(key)) => format!("api-key:{}@", segment(key.reveal())),
        Some(Credentials::User { name, password }) => {
            format!("{}:{}@", segment(&name), segment(password.reveal()))
        }
    };
    let path = match vhost.as_deref().map(segment) {
        None => endpoint.path.to_owned(),
        Some(vhost) if matches!(scheme, "ws" | "wss") => {
            let (path, query) = endpoint.path.split_once('?').unwrap_or((endpoint.path, ""));
            let is_kept = |it: &&str| !it.is_empty() && !it.starts_with("vhost=");
            let kept: String = query
                .split('&')
                .filter(is_kept)
                .flat_map(|it| [it, "&"])
                .collect();
            format!("{path}?{kept}vhost={vhost}")
        }
        Some(vhost) => format!("/{vhost}"),
    };
    format!("{scheme}://{userinfo}{}{path}", endpoint.connect_address())
}

fn failure(address: &str, error: &ConnectError) -> Failure {
    if let ConnectError::Io(error) = error {
        let text = format!("cannot reach the FireMQ listener at {address}: {error}");
        return Failure::Refused(format!("{text}; {IS_IT_RUNNING}"));
    }
    if matches!(error, ConnectError::Url(_)) {
        return Failure::Usage(format!("cannot use {address}: {error}"));
    }
    Failure::Refused(format!("cannot connect to {address}: {error}"))
}

#[cfg(test)]
mod tests {
    use tanda_wire::firemq::Url;

    use super::*;

    #[test]
    fn the_login_and_virtual_host_replace_those_of_the_url() {
        for (scheme, given, target) in [
            ("fire", "0.0.0.0:1", ""),
            ("fire", "fire://old:old@127.0.0.1:1/old", ""),
            ("ws", "ws://127.0.0.1:1", "/fire?vhost=a%2Fb"),
            (
                "ws",
                "ws://127.0.0.1:1/x?vhost=old&k=v",
                "/x?k=v&vhost=a%2Fb",
            ),
        ] {
            let (name, password) = ("an:na".to_owned(), "p@/ ü%".to_owned().into());
            let login = Some(Credentials::User { name, password });
            let endpoint = Endpoint::parse(given).unwrap();
            let url: Url = url(scheme, &endpoint, login, Some("a/b".to_owned()))
                .parse()
                .unwrap();
            assert_eq!((&*url.user, &*url.password), ("an:na", "p@/ ü%"));
            assert_eq!((&*url.host, url.port), ("127.0.0.1", 1));
            assert_eq!((&*url.vhost, &*url.target), ("a/b", target));
        }
    }
}
