//! Connects over Amaquet and explains connection failures.

use std::io;

use clap::Args;
use tanda_api::upgrade;
use tanda_client::{
    ReconnectPolicy, TlsProblem,
    amaquet::{AmaquetClient, ConnectError, ErrorCode},
};

use crate::{
    connect::{Guard, Protocol, Target, login::Credentials, variable},
    failure::{Failure, HOW_TO_GIVE, IS_IT_RUNNING, tls_remedy},
};

const NODE_KEY_ENV: &str = "TANDA_AMAQUET_NODE_KEY";

#[derive(Args, Clone, Debug)]
pub(crate) struct ConnectorArgs {
    /// Address of the broker's Amaquet listener [env: TANDA_AMAQUET] [default: 127.0.0.1:7272; with
    /// TLS port 7273]
    #[arg(long, value_name = "HOST:PORT", hide_short_help = true)]
    amaquet: Option<String>,
    /// Expected public key of the broker, in base64, as shown by `status` in the shell [env:
    /// TANDA_AMAQUET_NODE_KEY]
    #[arg(long, value_name = "KEY", hide_short_help = true)]
    node_key: Option<String>,
}

pub(super) struct Connector {
    pub(super) addr: String,
    node_key: Option<String>,
    target: Target,
}

impl ConnectorArgs {
    pub(super) fn connector(self, target: Target) -> Result<Connector, Failure> {
        let target = target.with_address(Protocol::Amaquet, self.amaquet);
        Ok(Connector {
            addr: match target.upgrades(Protocol::Amaquet) {
                true => target.shown_address(Protocol::Amaquet),
                false => target.address_for("Amaquet", &target.address(Protocol::Amaquet))?,
            },
            node_key: self.node_key.or_else(|| variable(NODE_KEY_ENV)),
            target,
        })
    }
}

impl Connector {
    /// Connects, and reconnects later according to `policy`.
    pub(super) async fn connect(&self, policy: ReconnectPolicy) -> Result<AmaquetClient, Failure> {
        let mut builder = AmaquetClient::builder()
            .address(&self.addr)
            .reconnect(policy);
        if self.target.upgrades(Protocol::Amaquet) {
            if self.node_key.is_some() {
                return Err(Failure::Usage(format!(
                    "--node-key and {NODE_KEY_ENV} cannot protect a login over HTTP, which is sent \
                     first; verify the broker with https:// instead, or connect with --amaquet"
                )));
            }
            let dial = self.target.upgrade(upgrade::Protocol::Amaquet).await?;
            builder = match dial.token_file() {
                Some(file) => builder.token(file.callback()),
                // The broker answers AUTH with the HTTP login, which the shell's `status` shows.
                None => builder.api_key("unused"),
            };
            let connected = builder.connect_through(dial).await;
            return connected.map_err(|it| self.target.handshake_failure(Protocol::Amaquet, it));
        }
        let key = self.target.key_or_token()?;
        let has_key = key.is_some();
        let has_token = matches!(key, Some(Credentials::Token(_)));
        builder = match key {
            Some(Credentials::Key(key)) => builder.api_key(key.reveal()),
            Some(Credentials::Token(file)) => builder.token(file.callback()),
            Some(Credentials::User { .. }) | None => builder,
        };
        if let Some(node_key) = &self.node_key {
            builder = builder.server_key(read_key(node_key)?);
        }
        if self.target.is_encrypted() {
            builder = builder.tls(self.target.tls()?);
        }
        Guard::new(&self.target, Protocol::Amaquet).check().await?;
        let connected = builder.connect().await;
        connected.map_err(|error| {
            if has_token && matches!(error, ConnectError::Token(_) | ConnectError::Refused(_)) {
                return self.target.handshake_failure(Protocol::Amaquet, error);
            }
            Failure::Refused(self.explain(has_key, &error))
        })
    }

    fn explain(&self, has_key: bool, error: &ConnectError) -> String {
        let addr = &self.addr;
        if matches!(error, ConnectError::KeyWanted) {
            return format!(
                "the broker at {addr} requires an API key; pass one with {HOW_TO_GIVE}"
            );
        }
        if let ConnectError::Refused(refusal) = error
            && has_key
            && refusal.known_code() == Some(ErrorCode::Unauthenticated)
        {
            return format!(
                "the broker at {addr} does not know the API key, or the key has expired or was \
                 revoked ({refusal})"
            );
        }
        let what = if let ConnectError::Io(source) = error
            && error.tls_problem().is_none()
        {
            // Use the source to avoid repeating "cannot connect".
            source.to_string()
        } else {
            error.to_string()
        };
        let remedy = match self.target.is_encrypted() && is_eof(error) {
            true => tls_remedy(TlsProblem::NotTls, "--amaquet"),
            false => remedy(error),
        };
        let remedy = remedy.map(|remedy| format!("; {remedy}"));
        let remedy = remedy.unwrap_or_default();
        format!("cannot reach the Amaquet listener at {addr}: {what}{remedy}")
    }
}

/// The plaintext listener closes the connection without a reply when it gets an invalid frame.
fn is_eof(error: &ConnectError) -> bool {
    matches!(error, ConnectError::Io(source) if source.kind() == io::ErrorKind::UnexpectedEof)
}

fn remedy(error: &ConnectError) -> Option<String> {
    if let Some(problem) = error.tls_problem() {
        return tls_remedy(problem, "--amaquet");
    }
    if matches!(error, ConnectError::NotAmaquet { .. }) {
        let text =
            "another program or protocol listens there; if it is the TLS listener, pass --tls";
        return Some(text.to_owned());
    }
    if matches!(error, ConnectError::NotGenuine { .. }) {
        let text = "no API key was sent to it; if the broker was recreated, get its key from \
             `status` in a trusted shell, or omit --node-key";
        return Some(text.to_owned());
    }
    error
        .retryable()
        .then(|| format!("{IS_IT_RUNNING} --url URL or --amaquet HOST:PORT sets another address"))
}

fn read_key(text: &str) -> Result<[u8; 32], Failure> {
    let bytes = tanda_client::amaquet::parse_server_key(text);
    bytes.ok_or_else(|| {
        Failure::Usage(format!(
            "--node-key {text:?} is not a public key: expected 32 bytes in base64"
        ))
    })
}
