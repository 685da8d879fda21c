//! Links over real sockets.

use std::net::SocketAddr;

use bytes::Bytes;
use tanda_cluster::TrafficClass;
use tanda_model::{ClusterView, LinkReport};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::mpsc,
    time::sleep,
};

use super::{codec::Refusal, failure::Failure, outbox::Destination, *};
use crate::config::ConfiguredSecret;

const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Clone)]
struct Node {
    packets: mpsc::Sender<Bytes>,
    view: watch::Sender<Arc<ClusterView>>,
    report: watch::Sender<LinkReport>,
}

impl Receiver for Node {
    async fn on_packet(&self, packet: Bytes) {
        drop(self.packets.send(packet).await);
    }
}

impl Observer for Node {
    fn view(&self) -> Arc<ClusterView> {
        Arc::clone(&self.view.borrow())
    }

    fn on_peer_closed(&self, address: &str) {
        drop(self.packets.try_send(format!("{address} closed").into()));
    }

    fn on_reports(&self, reports: Vec<(Arc<str>, LinkReport)>) {
        for (_, report) in reports {
            self.report.send_replace(report);
        }
    }
}

/// Settings whose timeouts do not expire on a slow machine.
fn settings() -> LinkSettings {
    LinkSettings {
        handshake_timeout: PATIENCE,
        silence_timeout: PATIENCE,
        stall_timeout: PATIENCE,
        ..LinkSettings::new(vec![secret('s')])
    }
}

fn secret(letter: char) -> ConfiguredSecret {
    ConfiguredSecret::new(&letter.to_string().repeat(32)).unwrap()
}

struct Peer {
    links: Links,
    node: Node,
    addr: SocketAddr,
    packets: mpsc::Receiver<Bytes>,
}

impl Peer {
    async fn start(settings: LinkSettings) -> Self {
        Self::on(bind().await, settings)
    }

    fn on(listener: TcpListener, settings: LinkSettings) -> Self {
        let (links, addr) = (Links::start(settings), listener.local_addr().unwrap());
        let (links, (sender, packets)) = (links.unwrap(), mpsc::channel(1));
        let node = Node {
            packets: sender,
            view: watch::Sender::default(),
            report: watch::Sender::default(),
        };
        links
            .listen(listener, addr.to_string(), node.clone())
            .unwrap();
        Self {
            node,
            links,
            addr,
            packets,
        }
    }

    async fn next(&mut self) -> Bytes {
        let next = timeout(PATIENCE, self.packets.recv()).await;
        next.unwrap().unwrap()
    }

    /// Sends packets to `address` until a report meets the condition.
    async fn await_report(&self, address: &str, holds: fn(&LinkReport) -> bool) {
        let mut reports = self.node.report.subscribe();
        let sending = async {
            loop {
                let mut packet = packet(self.addr, TrafficClass::Replication, b"again");
                packet.to = address.into();
                self.links.sender()(packet);
                sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::select! {
            report = timeout(PATIENCE, reports.wait_for(holds)) => drop(report.unwrap().unwrap()),
            () = sending => {}
        }
    }

    /// Sends packets until one arrives, since links may drop them.
    async fn hear(&mut self, send: impl Fn(Packet)) {
        let addr = self.addr;
        let sending = async {
            loop {
                send(packet(addr, TrafficClass::Control, b"again"));
                sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::select! {
            packet = self.next() => assert_eq!(packet, "again"),
            () = sending => {}
        }
    }
}

async fn bind() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").await.unwrap()
}

fn packet(to: SocketAddr, class: TrafficClass, bytes: &[u8]) -> Packet {
    Packet {
        to: to.to_string().into(),
        class,
        bytes: Bytes::copy_from_slice(bytes),
    }
}

async fn dial(settings: LinkSettings, to: SocketAddr) -> Result<dialer::LinkStream, Failure> {
    let to = Destination {
        address: to.to_string().into(),
        class: TrafficClass::Control,
    };
    Ok(Dialer::new(settings).unwrap().dial(&to).await?.0)
}

/// Waits until the other end closes the connection.
async fn closed(mut stream: impl AsyncReadExt + Unpin) {
    let mut rest = Vec::new();
    drop(
        timeout(PATIENCE, stream.read_to_end(&mut rest))
            .await
            .unwrap(),
    );
}

#[tokio::test]
async fn packets_arrive_whole_and_in_order_also_at_shutdown() {
    let mut peer = Peer::start(settings()).await;
    let links = Links::start(settings()).unwrap();
    let sizes = [1, 3, 4, 65_532, 65_536, 300_000, 5 << 20, 2];
    let bodies = sizes.map(|size| (0..=250).cycle().take(size).collect::<Vec<u8>>());
    let by_name = format!("localhost:{}", peer.addr.port());
    for body in &bodies {
        let mut packet = packet(peer.addr, TrafficClass::Replication, body);
        packet.to = by_name.as_str().into();
        links.sender()(packet);
    }
    links.dialer.outbox.close();
    for body in &bodies {
        assert!(peer.next().await == body);
    }
    links.close().await;
}

#[tokio::test]
async fn another_secret_or_version_is_refused_by_name() {
    let peer = Peer::start(settings()).await;
    let (own, theirs) = (settings().version + 1, settings().version);
    let version = Refusal::Version { own, peer: theirs };
    for (settings, expected) in [
        (
            LinkSettings {
                secrets: vec![secret('t')],
                ..settings()
            },
            Refusal::Secret,
        ),
        (
            LinkSettings {
                version: own,
                ..settings()
            },
            version,
        ),
    ] {
        let failure = dial(settings, peer.addr).await.unwrap_err();
        assert!(
            matches!(failure, Failure::Refused(it) if it == expected),
            "{failure}"
        );
    }
}

#[tokio::test]
async fn nodes_connect_exactly_if_they_share_a_secret() {
    let with = |letters: &str| LinkSettings {
        secrets: letters.chars().map(secret).collect(),
        ..settings()
    };
    let files = ["a", "ab", "ba", "b", "cd"];
    for listener in files {
        let peer = Peer::start(with(listener)).await;
        for dialer in files {
            let is_shared = dialer.chars().any(|it| listener.contains(it));
            let dialed = dial(with(dialer), peer.addr).await;
            assert_eq!(dialed.is_ok(), is_shared, "{dialer} to {listener}");
        }
    }
}

#[tokio::test]
async fn a_proof_from_another_connection_admits_no_packet() {
    let mut peer = Peer::start(settings()).await;
    let connect = || async {
        let socket = TcpStream::connect(peer.addr).await.unwrap();
        let connecting = tls::connector()
            .unwrap()
            .connect(peer.addr.ip().into(), socket);
        connecting.await.unwrap()
    };
    let (first, mut second) = (connect().await, connect().await);
    let handshake = settings()
        .handshake(&secret('s'), first.get_ref().1)
        .unwrap();
    let bytes = [
        &handshake.hello(TrafficClass::Control)[..],
        &[0, 0, 0, 1, 7],
    ]
    .concat();
    second.write_all(&bytes).await.unwrap();
    let mut reply = [1; 35];
    second.read_exact(&mut reply).await.unwrap();
    assert_eq!(reply, [0; 35]);
    closed(second).await;
    assert!(peer.packets.try_recv().is_err());
}

#[tokio::test]
async fn a_listener_of_another_protocol_is_recognized() {
    let listener = bind().await;
    let dialing = dial(settings(), listener.local_addr().unwrap());
    let answering = async {
        let (mut socket, _) = listener.accept().await.unwrap();
        socket
            .write_all(b"HTTP/1.1 400 Bad Request\r\n")
            .await
            .unwrap();
        socket
    };
    let (outcome, _socket) = tokio::join!(dialing, answering);
    assert!(matches!(outcome, Err(Failure::Foreign(_))), "{outcome:?}");
}

#[tokio::test]
async fn unauthenticated_peers_neither_lock_out_nor_evict_a_node() {
    let mut peer = Peer::start(settings()).await;
    let mut early = dial(settings(), peer.addr).await.unwrap();
    early.write_all(&[0, 0, 0, 1, b'a']).await.unwrap();
    assert_eq!(peer.next().await, "a");
    let mut unauthenticated = Vec::new();
    for _ in 0..=HANDSHAKES_MAX {
        unauthenticated.push(TcpStream::connect(peer.addr).await.unwrap());
    }
    closed(unauthenticated.remove(0)).await;
    peer.hear(Links::start(settings()).as_ref().unwrap().sender())
        .await;
    early.write_all(&[0, 0, 0, 1, b'b']).await.unwrap();
    while peer.next().await != "b" {}
}

#[tokio::test]
async fn a_silent_unauthenticated_peer_is_disconnected() {
    let handshake_timeout = Duration::from_millis(10);
    let peer = Peer::start(LinkSettings {
        handshake_timeout,
        ..settings()
    })
    .await;
    closed(TcpStream::connect(peer.addr).await.unwrap()).await;
}

#[tokio::test]
async fn an_oversized_packet_or_a_stall_closes_the_link() {
    let peer = Peer::start(settings()).await;
    let mut stream = dial(settings(), peer.addr).await.unwrap();
    let size = u32::try_from(TrafficClass::Control.packet_bytes_max() + 1).unwrap();
    stream.write_all(&size.to_be_bytes()).await.unwrap();
    closed(stream).await;
    let stall_timeout = Duration::from_millis(10);
    let peer = Peer::start(LinkSettings {
        stall_timeout,
        ..settings()
    })
    .await;
    closed(dial(settings(), peer.addr).await.unwrap()).await;
}

#[tokio::test]
async fn a_link_resumes_when_its_peer_restarts() {
    let listener = bind().await.into_std().unwrap();
    let again = || TcpListener::from_std(listener.try_clone().unwrap()).unwrap();
    let links = Links::start(settings()).unwrap();
    for _ in 0..2 {
        let mut peer = Peer::on(again(), settings());
        peer.hear(links.sender()).await;
        peer.links.close().await;
    }
}

/// Accepts a link, and then neither reads nor writes.
async fn accept_silently(listener: &TcpListener) -> impl Sized + use<> {
    let (socket, _) = listener.accept().await.unwrap();
    let mut stream = tls::acceptor().unwrap().accept(socket).await.unwrap();
    let mut hello = [0; 35];
    stream.read_exact(&mut hello).await.unwrap();
    let handshake = settings()
        .handshake(&secret('s'), stream.get_ref().1)
        .unwrap();
    stream
        .write_all(&handshake.on_hello(&hello).0)
        .await
        .unwrap();
    stream
}

#[tokio::test]
async fn a_peer_that_is_silent_or_reads_nothing_is_dialed_again() {
    let short = Duration::from_millis(50);
    let silent = LinkSettings {
        silence_timeout: short,
        ..settings()
    };
    let stalled = LinkSettings {
        stall_timeout: short,
        ..settings()
    };
    for (settings, size) in [(silent, 1), (stalled, 1 << 20)] {
        let (listener, links) = (bind().await, Links::start(settings).unwrap());
        let addr = listener.local_addr().unwrap();
        let sending = async {
            for _ in 0..5000 {
                links.sender()(packet(addr, TrafficClass::Replication, &vec![0; size]));
                sleep(Duration::from_millis(5)).await;
            }
        };
        let twice = async {
            (
                accept_silently(&listener).await,
                accept_silently(&listener).await,
            )
        };
        tokio::select! {
            () = sending => panic!("the link kept its first connection"),
            _ = twice => {}
        }
    }
}

#[tokio::test]
async fn a_stalled_lane_delays_no_other() {
    let (listener, links) = (bind().await, Links::start(settings()).unwrap());
    let addr = listener.local_addr().unwrap();
    links.sender()(packet(addr, TrafficClass::Replication, &vec![0; 32 << 20]));
    let _stalled = accept_silently(&listener).await;
    Peer::on(listener, settings()).hear(links.sender()).await;
}

#[tokio::test]
async fn an_unused_link_is_closed_and_dialed_again_on_demand() {
    let mut peer = Peer::start(settings()).await;
    let idle_timeout = Duration::ZERO;
    let links = Links::start(LinkSettings {
        idle_timeout,
        ..settings()
    })
    .unwrap();
    for _ in 0..2 {
        links.sender()(packet(peer.addr, TrafficClass::Control, b"once"));
        assert_eq!(peer.next().await, "once");
        timeout(PATIENCE, links.dialer.ended.notified())
            .await
            .unwrap();
        assert!(links.dialer.outbox.is_empty());
    }
}

#[tokio::test]
async fn the_end_of_a_peer_is_reported_without_another_packet() {
    let (mut own, mut other) = (Peer::start(settings()).await, Peer::start(settings()).await);
    other.hear(own.links.sender()).await;
    let expected = format!("{} closed", other.addr);
    other.links.close().await;
    assert_eq!(own.next().await, expected);
}

/// Two nodes that check their links and report often.
async fn pair() -> (Peer, Peer) {
    let settings = LinkSettings {
        keepalive: Duration::from_millis(10),
        ..settings()
    };
    (
        Peer::start(settings.clone()).await,
        Peer::start(settings).await,
    )
}

#[tokio::test]
async fn the_wrong_node_gets_no_packet_and_is_reported() {
    let (own, mut other) = pair().await;
    let name = format!("localhost:{}", other.addr.port());
    own.node
        .view
        .send_replace(identity::tests::view(&["own", &name]).into());
    own.await_report(&name, |it| it.is_wrong_peer).await;
    assert!(other.packets.try_recv().is_err());
    own.node.view.send_replace(Arc::default());
    own.await_report(&name, |it| !it.is_wrong_peer).await;
    assert_eq!(other.next().await, "again");
    if cfg!(target_os = "linux") {
        own.await_report(&name, |it| it.segments_sent > 0).await;
    }
}

#[tokio::test]
async fn an_open_link_closes_when_its_peer_founds_another_cluster() {
    let (own, mut other) = pair().await;
    let address = other.addr.to_string();
    let mut view = identity::tests::view(&["own", &address]);
    own.node.view.send_replace(view.clone().into());
    own.links.sender()(packet(other.addr, TrafficClass::Replication, b"first"));
    assert_eq!(other.next().await, "first");
    view.cluster_id += 1;
    other.node.view.send_replace(view.into());
    own.await_report(&address, |it| it.is_wrong_peer).await;
}
