//! Compares listeners of Tanda 0.1.1, which report no identity.
//!
//! The check connects with a handshake of a random length, and looks in the HTTP API for a new
//! connection that has sent that many bytes. Port forwarding changes addresses, but not lengths. A
//! listener gets credentials only after it has refused the check without them.

use std::hash::{BuildHasher, RandomState};

use hyper::Method;
use serde_json::json;
use tanda_api::{cluster::Cluster, connection::Connection, health::Health};
use tanda_text::Endpoint;
use tanda_wire::{amaquet, fila, firemq};
use tokio::io::AsyncReadExt;

use super::{
    Target,
    addresses::Protocol,
    listener::{Listener, Stream},
};
use crate::{
    connect::{HttpClient, decode, login::Credentials},
    failure::Failure,
};

const CONNECTIONS: &str = "/api/connections?columns=name,protocol,recv_oct";
const CLUSTER: &str = "/api/tanda/cluster";
/// Longer than other clients' handshakes, and within the limit of every protocol.
const PADDING_BYTES: std::ops::Range<u16> = 2_000..60_000;

pub(super) struct LegacyCheck<'a> {
    pub(super) target: &'a Target,
    pub(super) credentials: Option<&'a Credentials>,
}

impl LegacyCheck<'_> {
    pub(super) async fn is_same_broker(
        &self,
        named: &Listener,
        needed: &Listener,
    ) -> Result<bool, Failure> {
        let (http, others) = match [named, needed].map(|it| it.protocol == Protocol::Http) {
            [true, true] if named.authority == needed.authority => return Ok(true),
            [true, _] => (named.clone(), vec![needed]),
            [false, true] => (needed.clone(), vec![named]),
            [false, false] => {
                let address = self.target.addresses.of(Protocol::Http);
                let http = Listener::parse(&address, &address.text, &self.target.encryption)?;
                (http, vec![named, needed])
            }
        };
        let api = self.open_api(&http).await?;
        for listener in others {
            if !self.is_on_node(&api, listener).await?
                && !self.is_on_peer(&api, &http, listener).await?
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn open_api(&self, http: &Listener) -> Result<HttpClient, Failure> {
        let anonymous = http.http(None);
        let (_, body) = anonymous
            .fetch(Method::GET, "/api/tanda/health", None)
            .await?;
        let health: Health = serde_json::from_slice(&body).unwrap_or_default();
        if health.version.is_empty() {
            let text = format!("{} is not the HTTP API of a Tanda broker", http.authority);
            return Err(Failure::Refused(text));
        }
        if anonymous.status(CONNECTIONS).await?.is_success() {
            return Ok(anonymous);
        }
        Ok(http.http(self.credentials_for(Protocol::Http)?))
    }

    /// A node lists only its own connections, so this asks the other nodes of its cluster.
    async fn is_on_peer(
        &self,
        api: &HttpClient,
        http: &Listener,
        listener: &Listener,
    ) -> Result<bool, Failure> {
        let cluster: Cluster = decode(&api.read(CLUSTER).await?)?;
        let name = if http.tls.is_some() {
            "http tls"
        } else {
            "http"
        };
        for node in &cluster.nodes {
            let is_peer = node.reachable && Some(node.id) != cluster.node_id;
            let Some(authority) = node.listeners.get(name).filter(|_| is_peer).cloned() else {
                continue;
            };
            let peer = self
                .open_api(&Listener {
                    authority,
                    ..http.clone()
                })
                .await?;
            // From this machine, an advertised address may lead to another broker.
            let view: Cluster = decode(&peer.read(CLUSTER).await?)?;
            if view.cluster_id == cluster.cluster_id && self.is_on_node(&peer, listener).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn is_on_node(&self, api: &HttpClient, listener: &Listener) -> Result<bool, Failure> {
        let before: Vec<Connection> = decode(&api.read(CONNECTIONS).await?)?;
        let mut opened = self.open(listener, None).await?;
        if opened.is_none()
            && let Some(credentials) = self.credentials_for(listener.protocol)?
        {
            opened = self.open(listener, Some(&credentials)).await?;
        }
        let (_stream, sent_bytes) = opened.ok_or_else(|| {
            let authority = &listener.authority;
            Failure::Refused(format!(
                "{authority} reports no identity, and refused the login"
            ))
        })?;
        let after: Vec<Connection> = decode(&api.read(CONNECTIONS).await?)?;
        Ok(after.iter().any(|it| {
            it.recv_oct == sent_bytes
                && it.protocol == listener.protocol.name()
                && before.iter().all(|earlier| earlier.name != it.name)
        }))
    }

    /// The connection and the length of its handshake; `None` if the listener refuses it.
    async fn open(
        &self,
        listener: &Listener,
        credentials: Option<&Credentials>,
    ) -> Result<Option<(Box<dyn Stream>, u64)>, Failure> {
        let Some(handshake) = self.handshake(listener.protocol, credentials) else {
            return Ok(None);
        };
        let mut stream = listener.with_timeout(listener.send(&handshake)).await?;
        let mut reply = Vec::with_capacity(4096);
        listener.with_timeout(stream.read_buf(&mut reply)).await?;
        let is_accepted = match listener.protocol {
            Protocol::Fila => reply.get(4) == Some(&fila::Opcode::HandshakeOk.to_wire()),
            Protocol::FireMq => reply.get(4) == Some(&firemq::Op::Welcome.to_wire()),
            Protocol::Amaquet => {
                !String::from_utf8_lossy(&reply).contains(r#""auth_required":true"#)
            }
            Protocol::Http => false,
        };
        Ok(is_accepted.then_some((stream, handshake.len() as u64)))
    }

    fn handshake(&self, protocol: Protocol, credentials: Option<&Credentials>) -> Option<Vec<u8>> {
        let random = RandomState::new().hash_one(()) % PADDING_BYTES.len() as u64;
        let padding = " ".repeat(usize::from(PADDING_BYTES.start) + usize::try_from(random).ok()?);
        let (user, secret) = match credentials {
            Some(Credentials::User { name, password }) => (&**name, Some(password.reveal())),
            Some(Credentials::Key(key)) => ("api-key", Some(key.reveal())),
            Some(Credentials::Token(file)) => {
                return self.handshake(protocol, Some(&Credentials::Key(file.current())));
            }
            None => ("guest", None),
        };
        match protocol {
            Protocol::Fila => fila_handshake(secret, &padding),
            Protocol::Amaquet => amaquet_handshake(secret, &padding),
            Protocol::FireMq => {
                let url = self
                    .target
                    .addresses
                    .of(protocol)
                    .text
                    .parse::<firemq::Url>();
                let vhost = self.target.vhost.clone().or_else(|| Some(url.ok()?.vhost));
                let (mech, pass) = (firemq::session::MECHANISM_PLAIN, secret.unwrap_or("guest"));
                let auth = firemq::session::Auth { mech, user, pass };
                firemq_handshake(auth, &vhost.unwrap_or_default(), &padding)
            }
            Protocol::Http => None,
        }
    }

    fn credentials_for(&self, protocol: Protocol) -> Result<Option<Credentials>, Failure> {
        let target = self.target;
        if matches!(protocol, Protocol::Fila | Protocol::Amaquet) {
            return target.key_or_token();
        }
        let address = target.addresses.of(protocol);
        let userinfo = Endpoint::parse(&address.text)
            .ok()
            .and_then(|it| it.userinfo);
        match self.credentials {
            Some(credentials) if userinfo.is_none() => Ok(Some(credentials.clone())),
            Some(_) | None => target.login.credentials(&target.key, userinfo),
        }
    }
}

/// The broker ignores bytes after the last field.
fn fila_handshake(api_key: Option<&str>, padding: &str) -> Option<Vec<u8>> {
    let handshake = fila::control::Handshake {
        protocol_version: fila::PROTOCOL_VERSION,
        api_key,
        client_capabilities: fila::Capabilities::default(),
    };
    let mut out = Vec::new();
    let start = fila::frame::begin_frame(&mut out, fila::Opcode::Handshake, 0);
    fila::field::Field::write(&handshake, &mut out).ok()?;
    out.extend(padding.bytes());
    fila::frame::end_frame(&mut out, start).ok().map(|()| out)
}

/// The broker ignores unknown capabilities.
fn firemq_handshake(
    auth: firemq::session::Auth<'_>,
    vhost: &str,
    padding: &str,
) -> Option<Vec<u8>> {
    let hello = firemq::session::Hello {
        ver: firemq::PROTOCOL_VERSION,
        vhost,
        auth,
        caps: vec![padding],
        ..Default::default()
    };
    let mut out = firemq::frame::PREAMBLE.to_vec();
    firemq::frame::write_frame(&mut out, firemq::frame::Framing::Stream, &hello, u32::MAX).ok()?;
    Some(out)
}

/// JSON may end with whitespace.
fn amaquet_handshake(api_key: Option<&str>, padding: &str) -> Option<Vec<u8>> {
    let (opcode, payload) = match api_key {
        Some(key) => (amaquet::Opcode::Auth, json!({"api_key": key})),
        None => (amaquet::Opcode::Hello, json!({})),
    };
    let (mut out, header) = (Vec::new(), amaquet::Header::request(opcode, 1));
    let write = |out: &mut Vec<u8>| out.extend(format!("{payload}{padding}").bytes());
    amaquet::frame::write_frame(&mut out, header, u32::MAX, write).ok()?;
    Some(out)
}
