//! Opens outgoing connections: resolves an address, authenticates, and checks which node answered.

use std::{
    io,
    net::SocketAddr,
    sync::{Arc, OnceLock, Weak},
};

use tanda_cluster::TrafficClass;
use tanda_model::{ClusterView, LinkReport};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpSocket, TcpStream},
    sync::Notify,
    time::{Instant, sleep_until},
};
use tokio_rustls::{TlsConnector, client::TlsStream};

use super::{
    LinkSettings,
    codec::{self, Refusal},
    endpoint::{Endpoint, Endpoints},
    failure::{Failure, FailureLog, within},
    identity::{Identity, Match, WrongPeer},
    metered::MeteredSocket,
    outbox::{Destination, Outbox},
    tls,
};
use crate::config::ConfiguredSecret;

/// TCP joins small packets into full segments. On a path that loses those, the Control connection
/// would stall too, and the peer would seem to be down. This size fits IPv6's minimum MTU.
const CONTROL_SEGMENT_BYTES: u32 = 1024;

/// Tells the links who the members are, and takes their observations.
pub trait Observer: Send + Sync + 'static {
    /// This node's newest view of its cluster.
    fn view(&self) -> Arc<ClusterView>;

    /// The node at `address` has closed its link and refuses a new one.
    fn on_peer_closed(&self, address: &str);

    /// Takes a report on each dialed address, about once a second.
    fn on_reports(&self, reports: Vec<(Arc<str>, LinkReport)>);
}

pub(super) type LinkStream = TlsStream<MeteredSocket>;

/// What the outgoing links share.
pub(super) struct Dialer {
    pub(super) outbox: Outbox,
    /// Signals that a link has ended.
    pub(super) ended: Notify,
    /// The observer holds the dialer through its sender, so a strong reference would be a cycle.
    pub(super) observer: OnceLock<Weak<dyn Observer>>,
    pub(super) settings: LinkSettings,
    endpoints: Endpoints,
    tls: TlsConnector,
    log: FailureLog,
}

/// The other end of a connection.
#[derive(Debug)]
pub(super) struct Peer {
    pub(super) endpoint: Arc<Endpoint>,
    pub(super) addr: SocketAddr,
    pub(super) identity: Option<Identity>,
    pub(super) raises_version: bool,
}

type Dialed = Result<(LinkStream, Peer), Failure>;

impl Dialer {
    pub(super) fn new(settings: LinkSettings) -> io::Result<Self> {
        Ok(Self {
            outbox: Outbox::default(),
            ended: Notify::new(),
            observer: OnceLock::new(),
            settings,
            endpoints: Endpoints::default(),
            tls: tls::connector()?,
            log: FailureLog::default(),
        })
    }

    pub(super) fn observer(&self) -> Option<Arc<dyn Observer>> {
        self.observer.get()?.upgrade()
    }

    /// Reports to the observer at every second keepalive, when the links' threads wake anyway.
    pub(super) async fn send_reports(self: Arc<Self>) {
        loop {
            sleep_until(self.settings.next_keepalive() + self.settings.keepalive).await;
            let Some(observer) = self.observer() else {
                return;
            };
            let now = Instant::now();
            self.endpoints.refresh(now);
            let reports = self.endpoints.take_reports(now);
            let kind = Failure::Unresolved(String::new());
            for (peer, report) in &reports {
                if report.is_name_unresolved && self.log.is_due(peer, &kind, now.into_std()) {
                    tracing::warn!("the name in {peer} does not resolve; check the DNS server");
                }
            }
            observer.on_reports(reports);
        }
    }

    /// Connects to the first IP address at which the right node answers.
    pub(super) async fn dial(&self, to: &Destination) -> Dialed {
        let endpoint = self.endpoints.of(&to.address);
        let mut failure = Failure::Connect(io::ErrorKind::AddrNotAvailable.into());
        for addr in endpoint.resolve().await? {
            let dialed = self.authenticate(to, addr).await;
            match dialed.and_then(|(stream, peer)| self.admit(to, stream, peer)) {
                Ok(admitted) => return Ok(admitted),
                // A node's answer says more than an IP address without a listener.
                Err(newer) if matches!(failure, Failure::Connect(_)) => failure = newer,
                Err(_) => {}
            }
        }
        let is_wrong = matches!(failure, Failure::WrongPeer(..));
        endpoint.state.lock().wrong_peer_at = is_wrong.then(Instant::now);
        Err(failure)
    }

    /// A greeting has room for one proof, so each secret needs its own connection.
    async fn authenticate(&self, to: &Destination, addr: SocketAddr) -> Dialed {
        for secret in &self.settings.secrets {
            let dialed = self.connect(secret, to, addr).await;
            if !matches!(dialed, Err(Failure::Refused(Refusal::Secret))) {
                return dialed;
            }
        }
        Err(Refusal::Secret.into())
    }

    async fn connect(
        &self,
        secret: &ConfiguredSecret,
        to: &Destination,
        addr: SocketAddr,
    ) -> Dialed {
        let socket = within(self.settings.handshake_timeout, open(addr, to.class)).await;
        let socket = socket.map_err(Failure::Connect)?;
        let mut peer = Peer {
            endpoint: self.endpoints.of(&to.address),
            addr,
            identity: None,
            raises_version: false,
        };
        let socket = MeteredSocket::new(socket, Arc::clone(&peer.endpoint));
        let greet = async {
            let mut stream = self.tls.connect(addr.ip().into(), socket).await?;
            let handshake = self.settings.handshake(secret, stream.get_ref().1)?;
            stream.write_all(&handshake.hello(to.class)).await?;
            stream.flush().await?;
            let mut reply: codec::Greeting = [0; _];
            stream.read_exact(&mut reply).await?;
            let checked = handshake.on_reply(&reply);
            peer.raises_version = codec::raises_version(&reply);
            if checked.is_ok() && codec::announces_identity(&reply) {
                peer.identity = Identity::read(&mut stream).await?;
            }
            Ok((stream, checked))
        };
        let greeted = within(self.settings.handshake_timeout, greet).await;
        let (stream, checked) = greeted.map_err(Failure::in_handshake)?;
        checked?;
        Ok((stream, peer))
    }

    fn admit(&self, to: &Destination, stream: LinkStream, peer: Peer) -> Dialed {
        let checked = self.check(to, &peer);
        let has_address = (peer.identity.as_ref()).is_some_and(|it| *it.address == *to.address);
        let mut state = peer.endpoint.state.lock();
        match checked {
            Ok(matched) => {
                state.wrong_peer_at = None;
                state.resolution.on_connected(peer.addr, matched);
            }
            // A former member that has founded a second cluster learns of that mistake from this
            // node's packets, so its link stays open until the first keepalive.
            Err(WrongPeer::OtherCluster { .. })
                if has_address && to.class == TrafficClass::Control =>
            {
                state.wrong_peer_at = Some(Instant::now());
            }
            Err(wrong) => return Err(Failure::WrongPeer(peer.addr, wrong)),
        }
        drop(state);
        Ok((stream, peer))
    }

    pub(super) fn check(&self, to: &Destination, peer: &Peer) -> Result<Match, WrongPeer> {
        let view = self.observer().map(|it| it.view()).unwrap_or_default();
        (peer.identity.as_ref()).map_or(Ok(Match::Unidentified), |it| it.check(&to.address, &view))
    }

    pub(super) fn log_failure(&self, peer: &str, failure: &Failure) {
        if matches!(failure, Failure::Lost(_)) {
            tracing::debug!(peer, "a link to a node ended: {failure}");
        } else if self.log.is_due(peer, failure, Instant::now().into_std()) {
            tracing::warn!("cannot connect to the node at {peer}: {failure}");
        }
    }
}

async fn open(addr: SocketAddr, class: TrafficClass) -> io::Result<TcpStream> {
    let socket = match addr {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    socket.set_nodelay(true)?;
    if class == TrafficClass::Control {
        // Some systems refuse the option, and the link works without it.
        drop(socket2::SockRef::from(&socket).set_tcp_mss(CONTROL_SEGMENT_BYTES));
    }
    socket.connect(addr).await
}
