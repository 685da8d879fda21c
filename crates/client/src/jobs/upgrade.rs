//! Carries Fila over a connection to the HTTP API.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use hyper::{Method, StatusCode};
use tanda_http::{Connection, Upgraded, tcp::is_closed_by_peer};
use tokio::time::timeout;

use super::hosts::Hosts;
use crate::management::{Management, ManagementError};
use crate::{Client, ClientBuilder, ConnectError, Dial, shared_error};

/// The time that each host has for its upgrade.
pub(super) const TIMEOUT: Duration = Duration::from_secs(5);
const UNAVAILABLE: io::ErrorKind = io::ErrorKind::ResourceBusy;

/// The HTTP request carries the login and the virtual host.
#[derive(Clone)]
pub(super) struct UpgradeDial(pub(super) Hosts);

impl UpgradeDial {
    /// Connects to any host, and later to a queue's leader if that is another of them.
    pub(super) async fn connect(self, builder: ClientBuilder) -> Result<Client, ConnectError> {
        let hosts = self.0.all();
        if hosts.len() == 1 {
            return Box::pin(builder.connect_through(self)).await;
        }
        let only = |it: Management| (it.http.address.clone(), Self(Hosts::new(vec![it])));
        Box::pin(builder.connect_to_hosts(self, hosts.into_iter().map(only).collect())).await
    }
}

impl Dial for UpgradeDial {
    type Stream = Upgraded;

    async fn dial(&mut self) -> io::Result<Upgraded> {
        let attempt = |host: Management| async move {
            let address = &host.http.address;
            match timeout(TIMEOUT, upgrade(&host)).await {
                Ok(Err(error)) if shared_error::is_retryable(&error) => {
                    let kind = if is_unavailable(&error) || is_closed_by_peer(&error) {
                        UNAVAILABLE
                    } else {
                        io::ErrorKind::Other
                    };
                    Err(io::Error::new(kind, format!("{address}: {error}")))
                }
                Ok(result) => result,
                Err(_elapsed) => Err(io::Error::new(
                    UNAVAILABLE,
                    format!("{address}: no response within {TIMEOUT:?}"),
                )),
            }
        };
        self.0.overlap(shared_error::is_retryable, attempt).await
    }
}

/// Whether a host cannot serve now, as a full listener or a proxy during a restart.
pub(super) fn is_unavailable(error: &io::Error) -> bool {
    error.kind() == UNAVAILABLE
}

async fn upgrade(host: &Management) -> io::Result<Upgraded> {
    let query = host.vhost.as_ref().map(|it| format!("?vhost={it}"));
    let path = format!("/api/tanda/upgrade{}", query.unwrap_or_default());
    let answer = switch(host, &path, "fila").await?;
    answer.map_err(|(status, body)| refusal(status, &body))
}

/// Switches a new connection to `protocol`. The inner error is the status and body of a refusal.
pub(super) async fn switch(
    host: &Management,
    path: &str,
    protocol: &'static str,
) -> io::Result<Result<Upgraded, (StatusCode, Bytes)>> {
    let request = host.http.request(Method::GET, path).await;
    let (request, token) = request.map_err(io::Error::other)?;
    let request = request.body(Bytes::new()).map_err(io::Error::other)?;
    let connection = Connection::open(host.http.dial().await?).await;
    let connection = connection.map_err(io::Error::other)?;
    let answer = connection.upgrade(request, protocol).await;
    let answer = answer.map_err(|error| io::Error::new(UNAVAILABLE, error))?;
    Ok(answer.inspect_err(|(status, _)| host.http.on_refusal(*status, token.as_ref())))
}

fn refusal(status: StatusCode, body: &[u8]) -> io::Error {
    let error = ManagementError::of_response(&Method::GET, status, body);
    if error.retryable() {
        return io::Error::new(UNAVAILABLE, error);
    }
    if status.is_server_error() {
        return io::Error::other(error);
    }
    let code = error.code().unwrap_or_default();
    let text = match (status.as_u16(), code) {
        (_, "upgrades_disabled" | "protocol_disabled" | "tls_required" | "not_found") => {
            format!("the HTTP port does not serve Fila: {error}; {REMEDY}")
        }
        (426, _) | (400 | 403, "") => format!(
            "the upgrade to Fila was refused with HTTP {status}, perhaps by a proxy that passes \
             only WebSocket; {REMEDY}"
        ),
        _ => error.to_string(),
    };
    // A proxy can answer with any status while the broker restarts.
    if code.is_empty() && !matches!(status.as_u16(), 401 | 403 | 426) {
        return io::Error::other(text);
    }
    // This kind stops the reconnects.
    io::Error::new(io::ErrorKind::PermissionDenied, text)
}

const REMEDY: &str = "pass the addresses of the Fila listeners to JobsBuilder::fila_address";
