//! FireMQ over WebSocket, at `/fire`.
//!
//! This module performs the handshake and decides whether the originating page is trusted. The
//! socket then becomes an ordinary FireMQ connection and counts towards the connection limit.
//!
//! Any web page can make a browser open a WebSocket to this machine. That is harmless because it
//! must still log in, except as `guest`, whose password is public and whose only protection is the
//! loopback address that such a browser also has. Pages with a foreign `Origin` therefore cannot
//! log in as guest.

use std::{net::IpAddr, sync::Arc};

use axum::http::{HeaderMap, HeaderValue, Request, Response, StatusCode, header};
use hyper::body::Incoming;
use tanda_management::http::{
    Problem, UpgradeEndpoint, UpgradedConnection, check_host, without_port,
};
use tanda_runtime::listen::{ConnectionSlot, connection_limit::ConnectionLimit};
use tanda_session::firemq::FireConfig;
use tanda_wire::firemq::url::websocket_vhost;
use tokio::sync::watch;
use tungstenite::handshake::server::create_response_with_body;

use super::{
    MessageLimits, SharedContext, fire::FireOverWeb, stream::Stream, upgrade::reclaim,
    web_socket::WebSocket,
};

/// The WebSocket subprotocol of FireMQ. A browser that offers it fails unless it is selected.
const SUBPROTOCOL: &str = "firemq.v1";

/// Settings for WebSocket connections.
pub(crate) struct FireEndpoint {
    pub(crate) context: SharedContext,
    pub(crate) config: Arc<FireConfig>,
    pub(crate) limits: MessageLimits,
    /// The connection limit shared with the other messaging listeners.
    pub(crate) connection_limit: Arc<ConnectionLimit>,
    /// Allowed host names, in addition to IP addresses.
    pub(crate) hosts: Vec<String>,
    /// Origins trusted like those of this machine.
    pub(crate) origins: Vec<String>,
}

impl UpgradeEndpoint for FireEndpoint {
    fn path(&self) -> &str {
        "/fire"
    }

    fn handshake(
        &self,
        request: &mut Request<Incoming>,
        slot: Arc<ConnectionSlot>,
        stop: watch::Receiver<bool>,
    ) -> Result<(Response<()>, UpgradedConnection), Problem> {
        check_host(request.headers(), &self.hosts).map_or(Ok(()), Err)?;
        let mut response = create_response_with_body(request, || ()).map_err(|error| {
            Problem::new(
                StatusCode::UPGRADE_REQUIRED,
                "websocket_only",
                format!("invalid WebSocket handshake: {error}"),
                "connect with a FireMQ client to ws:// or wss:// and this path",
            )
        })?;
        if offers_subprotocol(request.headers()) {
            let selected = HeaderValue::from_static(SUBPROTOCOL);
            let headers = response.headers_mut();
            headers.insert(header::SEC_WEBSOCKET_PROTOCOL, selected);
        }
        let vhost = websocket_vhost(request.uri().query()).map_err(|error| {
            let message = format!("cannot read the query: {error}");
            let hint = "the virtual host is given as ?vhost=NAME, percent-encoded";
            Problem::new(StatusCode::BAD_REQUEST, "bad_query", message, hint)
        })?;
        let permit = tanda_management::http::transfer(&slot, &self.connection_limit)?;
        let trusted = is_trusted(request.headers(), &self.origins);
        let (config, limits) = (Arc::clone(&self.config), self.limits);
        let service = Arc::new(self.context.service(FireOverWeb { config, vhost }));
        let upgrade = hyper::upgrade::on(request);
        let connection = async move {
            if let Some((socket, read)) = reclaim(upgrade).await {
                let web = Box::new(WebSocket::new(socket, &read, limits, trusted));
                service.serve_stream(Stream::Web(web), slot, stop).await;
            }
            drop(permit);
        };
        Ok((response, Box::pin(connection)))
    }
}

/// The offer is a list, which may span several header lines (RFC 6455, section 11.3.4).
fn offers_subprotocol(headers: &HeaderMap) -> bool {
    let lines = headers.get_all(header::SEC_WEBSOCKET_PROTOCOL).iter();
    let mut offered = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b','));
    offered.any(|name| name.trim_ascii() == SUBPROTOCOL.as_bytes())
}

/// Whether the request has no `Origin`, or one that is trusted like a local program.
fn is_trusted(headers: &HeaderMap, origins: &[String]) -> bool {
    let Some(origin) = headers.get(header::ORIGIN) else {
        return true;
    };
    let Ok(origin) = origin.to_str() else {
        return false;
    };
    if origins.iter().any(|ours| ours.eq_ignore_ascii_case(origin)) {
        return true;
    }
    let Some((_scheme, authority)) = origin.split_once("://") else {
        // `null`: a local file or any sandboxed page.
        return false;
    };
    let host = headers.get(header::HOST);
    host.is_some_and(|host| authority.as_bytes().eq_ignore_ascii_case(host.as_bytes()))
        || is_this_machine(authority)
}

fn is_this_machine(authority: &str) -> bool {
    let name = without_port(authority);
    let bare = name.trim_start_matches('[').trim_end_matches(']');
    let loopback = |address: IpAddr| address.to_canonical().is_loopback();
    name.eq_ignore_ascii_case("localhost") || bare.parse().is_ok_and(loopback)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_origins_are_not_trusted() {
        let trusted = |origin: &'static str| {
            let mut headers = HeaderMap::new();
            headers.insert(header::HOST, HeaderValue::from_static("10.0.0.7:15672"));
            headers.insert(header::ORIGIN, HeaderValue::from_static(origin));
            is_trusted(&headers, &["https://shop.example".to_owned()])
        };
        for good in [
            "http://10.0.0.7:15672",
            "http://localhost:3000",
            "http://127.0.0.1:8080",
            "https://[::1]:8443",
            "https://shop.example",
            "HTTPS://Shop.Example",
        ] {
            assert!(trusted(good), "{good}");
        }
        for bad in [
            "null",
            "",
            "http://10.0.0.7",
            "http://10.0.0.7:15671",
            "http://evil.example",
            "http://localhost.evil.example",
            "http://127.0.0.1.evil.example",
            "https://shop.example.evil.example",
            "http://shop.example",
            "file://",
        ] {
            assert!(!trusted(bad), "{bad}");
        }
        assert!(is_trusted(&HeaderMap::new(), &[]));
    }
}
