//! Asks one listener which broker it belongs to, without credentials.

use std::{io, time::Duration};

use hyper::Method;
use tanda_api::identity::{self, Identity};
use tanda_client::Tls;
use tanda_http::Stream;
use tanda_text::Endpoint;
use tanda_wire::firemq::Scheme;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    time::timeout,
};

use super::addresses::{Address, Protocol};
use crate::{
    connect::{HttpAddress, HttpClient, encryption::Encryption},
    failure::{Failure, IS_IT_RUNNING},
};

const TIMEOUT: Duration = Duration::from_secs(10);
const IDENTITY_BYTES_MAX: u64 = 64 << 10;

#[derive(Clone, Debug)]
pub(super) struct Listener {
    /// HTTP for FireMQ over WebSocket.
    pub(super) protocol: Protocol,
    /// `host:port`.
    pub(super) authority: String,
    pub(super) tls: Option<Tls>,
}

impl Listener {
    /// One listener, or one for each node of a Fila address.
    pub(super) fn all_of(address: &Address, encryption: &Encryption) -> Result<Vec<Self>, Failure> {
        let nodes = address
            .text
            .split(|it| it == ',' && address.protocol == Protocol::Fila);
        nodes
            .map(|it| Self::parse(address, it, encryption))
            .collect()
    }

    fn parse(address: &Address, node: &str, encryption: &Encryption) -> Result<Self, Failure> {
        let invalid = |problem: &str| Failure::Usage(format!("cannot use {address}: {problem}"));
        let mut endpoint = Endpoint::parse(node).map_err(|it| invalid(&it.to_string()))?;
        let (mut protocol, scheme) = (address.protocol, endpoint.scheme.as_deref());
        let is_tls = match protocol {
            Protocol::Fila | Protocol::Amaquet => encryption.is_enabled(),
            Protocol::Http => {
                HttpAddress::parse(node)
                    .map_err(Failure::Usage)?
                    .0
                    .is_encrypted
            }
            Protocol::FireMq => {
                let scheme = match Scheme::ALL.iter().find(|it| Some(it.name()) == scheme) {
                    Some(scheme) => *scheme,
                    None if encryption.is_enabled() => Scheme::Fires,
                    None => Scheme::Fire,
                };
                endpoint.port.get_or_insert_with(|| scheme.default_port());
                if scheme.is_websocket() {
                    protocol = Protocol::Http;
                }
                scheme.is_tls()
            }
        };
        endpoint
            .port
            .ok_or_else(|| invalid("the port is missing"))?;
        Ok(Self {
            protocol,
            authority: endpoint.connect_address(),
            tls: is_tls.then(|| encryption.load()).transpose()?,
        })
    }

    /// `None` if the listener belongs to another program.
    pub(super) async fn identity(&self) -> Result<Option<Identity>, Failure> {
        if self.protocol == Protocol::Http {
            let address = HttpAddress {
                is_encrypted: self.tls.is_some(),
                authority: self.authority.clone(),
            };
            let unguarded = HttpClient::new(address, None, self.tls.clone(), None);
            let (_, body) = unguarded.fetch(Method::GET, identity::PATH, None).await?;
            return Ok(serde_json::from_slice(&body).ok());
        }
        let asked = self.with_timeout(self.ask_identity()).await;
        if asked.is_err() && self.tls.is_some() {
            // The TLS flags may be meant only for the command's own protocol.
            let plain = Self {
                tls: None,
                ..self.clone()
            };
            if let Ok(Some(identity)) = self.with_timeout(plain.ask_identity()).await {
                return Ok(Some(identity));
            }
        }
        asked
    }

    async fn ask_identity(&self) -> io::Result<Option<Identity>> {
        let socket = tanda_http::tcp::connect(&self.authority).await?;
        let (host, _) = self.authority.rsplit_once(':').unwrap_or_default();
        let mut stream: Box<dyn Stream> = match &self.tls {
            Some(tls) => Box::new(tls.encrypt(host, socket).await?),
            None => Box::new(socket),
        };
        stream.write_all(identity::REQUEST).await?;
        stream.flush().await?;
        let mut line = Vec::new();
        let mut reader = BufReader::new(stream.take(IDENTITY_BYTES_MAX));
        match reader.read_until(b'\n', &mut line).await {
            // A TLS alert, such as for a missing client certificate.
            Err(error) if error.kind() == io::ErrorKind::InvalidData => Err(error),
            Ok(_) | Err(_) => Ok(serde_json::from_slice(&line).ok()),
        }
    }

    async fn with_timeout<T>(
        &self,
        work: impl Future<Output = io::Result<T>>,
    ) -> Result<T, Failure> {
        let done = timeout(TIMEOUT, work).await;
        done.unwrap_or_else(|it| Err(it.into())).map_err(|error| {
            let (protocol, authority) = (self.protocol.name(), &self.authority);
            Failure::Refused(format!(
                "cannot reach the {protocol} listener at {authority}: {error}; {IS_IT_RUNNING}"
            ))
        })
    }
}
