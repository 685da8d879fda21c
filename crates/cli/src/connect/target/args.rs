//! The connection flags.

use std::sync::Arc;

use clap::Args;

use super::{
    Target,
    addresses::{Addresses, Protocol, Source},
    variable,
};
use crate::connect::{credentials::KeyArgs, encryption::TlsArgs, login::LoginArgs};

/// Flags of every command that connects to a broker; they may come before or after the subcommand.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
#[command(next_help_heading = "Broker")]
pub(crate) struct TargetArgs {
    /// The broker and the login, as `http://USER:PASSWORD@HOST:15672` [env: TANDA_URL]
    #[arg(long, value_name = "URL", conflicts_with = "http")]
    url: Option<String>,
    /// Address of the broker's Fila listener, or of several nodes, separated by commas [env:
    /// TANDA_ADDR, else TANDA_FILA] [default: 127.0.0.1:5555; with TLS port 5556]
    #[arg(long, value_name = "HOST:PORT", hide_short_help = true)]
    addr: Option<String>,
    /// URL of the broker's HTTP API; use https:// for TLS [env: TANDA_HTTP] [default:
    /// http://127.0.0.1:15672]
    #[arg(long, value_name = "URL", hide_short_help = true)]
    http: Option<String>,
    /// Virtual host [default: the API key's or the broker's default; all in most lists]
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

impl TargetArgs {
    pub(crate) fn is_given(&self) -> bool {
        *self != Self::default()
    }

    pub(crate) fn without_key(self) -> Self {
        let key = KeyArgs::default();
        Self { key, ..self }
    }

    /// Merges with the flags given before the subcommand; `self` takes precedence.
    pub(crate) fn or(self, before: Self) -> Target {
        let encryption = self.tls.or(before.tls);
        let mut addresses = Addresses::from_variables(encryption.is_enabled(), variable);
        addresses.apply_url(Source::FlagBefore, before.url);
        addresses.apply_flag(Protocol::Fila, Source::FlagBefore, before.addr);
        addresses.apply_flag(Protocol::Http, Source::FlagBefore, before.http);
        addresses.apply_url(Source::FlagAfter, self.url);
        addresses.apply_flag(Protocol::Fila, Source::FlagAfter, self.addr);
        addresses.apply_flag(Protocol::Http, Source::FlagAfter, self.http);

        Target {
            addresses: Arc::new(addresses),
            vhost: self.vhost.or(before.vhost),
            is_vhost_taken: false,
            logins: Arc::default(),
            key: self.key.or(before.key),
            login: self.login.or(before.login),
            encryption,
            json: self.json || before.json,
        }
    }
}
