//! Carries Fila, FireMQ or Amaquet over a connection to the HTTP API.

use std::io;

use bytes::Bytes;
use hyper::{Request, StatusCode};
use serde_json::Value;
use tanda_api::upgrade::{PATH, Protocol};
use tanda_client::Dial;
use tanda_http::{Connection, Upgraded};

use super::{HttpClient, missing_route, refusal, segment};
use crate::{
    connect::{login::Credentials, token_file::TokenFile},
    failure::Failure,
};

/// The transport of a messaging client. The HTTP request carries the login and the virtual host.
pub(crate) struct UpgradeDial {
    api: HttpClient,
    protocol: Protocol,
    path: String,
    /// Opened in advance, so that a refusal keeps its message and exit code.
    first: Option<Upgraded>,
}

struct UpgradeError {
    /// `None` if no response arrived.
    status: Option<StatusCode>,
    failure: Failure,
}

impl UpgradeDial {
    pub(crate) async fn open(
        api: HttpClient,
        protocol: Protocol,
        vhost: Option<&str>,
    ) -> Result<Self, Failure> {
        api.check_broker().await?;
        let query = vhost.map(|it| format!("?vhost={}", segment(it)));
        let path = format!("{PATH}{}", query.unwrap_or_default());
        let first = upgrade(&api, protocol, &path).await;
        Ok(Self {
            api,
            protocol,
            path,
            first: Some(first.map_err(|error| error.failure)?),
        })
    }

    /// The file from which the messaging client must renew the login, if that is a token.
    pub(crate) const fn token_file(&self) -> Option<&TokenFile> {
        match &self.api.credentials {
            Some(Credentials::Token(file)) => Some(file),
            Some(_) | None => None,
        }
    }
}

impl Dial for UpgradeDial {
    type Stream = Upgraded;

    async fn dial(&mut self) -> io::Result<Upgraded> {
        if let Some(stream) = self.first.take() {
            return Ok(stream);
        }
        let upgraded = upgrade(&self.api, self.protocol, &self.path).await;
        upgraded.map_err(|UpgradeError { status, failure }| {
            let kind = match status {
                // The client stops reconnecting, unless it can get another token.
                Some(StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::NOT_FOUND) => {
                    io::ErrorKind::PermissionDenied
                }
                Some(_) | None => io::ErrorKind::Other,
            };
            io::Error::new(kind, failure.to_string())
        })
    }
}

async fn upgrade(
    api: &HttpClient,
    protocol: Protocol,
    path: &str,
) -> Result<Upgraded, UpgradeError> {
    let attempt = async {
        let request = api.with_headers(Request::get(path))?.body(Bytes::new())?;
        let connection = Connection::open(api.dial().await?).await?;
        connection.upgrade(request, protocol.token()).await
    };
    let answer = api.in_time(attempt).await.map_err(|cause| UpgradeError {
        status: None,
        failure: api.unreachable(cause),
    })?;
    answer.map_err(|(status, body)| {
        let body = serde_json::from_slice(&body).unwrap_or_default();
        let failure = explain(api, protocol, status, &body);
        let status = Some(status);
        UpgradeError { status, failure }
    })
}

fn explain(api: &HttpClient, protocol: Protocol, status: StatusCode, body: &Value) -> Failure {
    let (address, token) = (&api.address.authority, protocol.token());
    let flag = match protocol {
        Protocol::Fila => "addr",
        Protocol::FireMq | Protocol::Amaquet => token,
    };
    let advice = match body.pointer("/error/code").and_then(Value::as_str) {
        Some("not_found") => return missing_route(),
        Some("upgrades_disabled") => {
            "the broker's option no_http_upgrades forbids that, so unset it"
        }
        Some("upgrade_required") | None => {
            "let the proxy there pass the Upgrade and Connection headers, use a TCP tunnel"
        }
        Some(_) => return refusal(status, body),
    };
    Failure::Refused(format!(
        "this command switches its HTTP connection to {token}, but {address} returned {status}; \
         {advice} or pass the {token} listener's address with --{flag}"
    ))
}
