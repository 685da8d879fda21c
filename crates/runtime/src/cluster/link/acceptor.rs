//! The receiving end of links: authenticates a dialer, and passes on its packets.

use std::{io, sync::Arc, time::Instant};

use bytes::Bytes;
use tanda_cluster::TrafficClass;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader},
    sync::watch,
    time::sleep_until,
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};

use super::{
    LinkSettings,
    codec::{Decoder, Greeting, Refusal},
    dialer::Observer,
    failure::{Failure, FailureLog, within},
    identity::Identity,
    tls,
};
use crate::listen::{
    ConnectionSlot, Service, Socket, connection_limit::ConnectionLimit, stop_requested,
};

/// Authenticated connections: four traffic classes from each of many more nodes than a cluster has.
const LINKS_MAX: usize = 256;
/// TLS reads 4 KiB at a time, which would cost a system call each.
const READ_BYTES: usize = 128 << 10;

/// Takes the packets that arrive.
pub trait Receiver: Observer {
    /// Completes once the receiver has room for more.
    fn on_packet(&self, packet: Bytes) -> impl Future<Output = ()> + Send;
}

/// The cluster listener's service.
pub(super) struct Acceptor<R> {
    receiver: Arc<R>,
    /// This node's advertised address.
    address: String,
    settings: LinkSettings,
    tls: TlsAcceptor,
    links: Arc<ConnectionLimit>,
    log: FailureLog,
}

type LinkStream = TlsStream<BufReader<Socket>>;

impl<R: Receiver> Acceptor<R> {
    pub(super) fn new(
        settings: LinkSettings,
        address: String,
        receiver: Arc<R>,
    ) -> io::Result<Self> {
        Ok(Self {
            receiver,
            address,
            settings,
            tls: tls::acceptor()?,
            links: ConnectionLimit::new(LINKS_MAX),
            log: FailureLog::default(),
        })
    }

    async fn run(&self, socket: Socket, slot: &ConnectionSlot) -> Result<(), Failure> {
        let identity = self.identity();
        let (stream, class) = Box::pin(self.authenticate(socket, &identity)).await?;
        // The connection now counts as a link, which no unauthenticated peer can evict.
        let _permit = self.links.try_acquire().ok_or_else(|| {
            Failure::Connect(io::Error::other(format!("{LINKS_MAX} links are open")))
        })?;
        drop(slot.take_permit());
        let (reader, writer) = tokio::io::split(stream);
        tokio::select! {
            read = self.read(reader, class) => read,
            () = self.keep_alive(writer, identity) => Ok(()),
        }
    }

    fn identity(&self) -> Identity {
        Identity::of(&self.receiver.view(), &self.address)
    }

    async fn authenticate(
        &self,
        socket: Socket,
        identity: &Identity,
    ) -> Result<(LinkStream, TrafficClass), Failure> {
        let greet = async {
            let socket = BufReader::with_capacity(READ_BYTES, socket);
            let mut stream = self.tls.accept(socket).await?;
            let mut hello: Greeting = [0; _];
            stream.read_exact(&mut hello).await?;
            let mut reply = Vec::new();
            let mut class = Err(Refusal::Secret);
            for secret in &self.settings.secrets {
                if class == Err(Refusal::Secret) {
                    let handshake = self.settings.handshake(secret, stream.get_ref().1)?;
                    let (greeting, checked) = handshake.on_hello(&hello);
                    class = checked;
                    reply = match checked {
                        Ok(it) => {
                            [&handshake.reply_before_identity(it)[..], &identity.encode()].concat()
                        }
                        Err(_) => greeting.to_vec(),
                    };
                }
            }
            stream.write_all(&reply).await?;
            stream.flush().await?;
            Ok((stream, class))
        };
        let greeted = within(self.settings.handshake_timeout, greet).await;
        let (stream, class) = greeted.map_err(Failure::in_handshake)?;
        Ok((stream, class?))
    }

    async fn read(
        &self,
        mut reader: impl AsyncRead + Unpin,
        class: TrafficClass,
    ) -> Result<(), Failure> {
        let mut decoder = Decoder::new(class.packet_bytes_max());
        loop {
            let reading = reader.read_buf(decoder.buffer());
            let read = within(self.settings.stall_timeout, reading).await;
            if read.map_err(Failure::Lost)? == 0 {
                return Ok(());
            }
            while let Some(packet) = decoder.next_packet()? {
                self.receiver.on_packet(packet).await;
            }
            // Reads from the buffer do not yield, and the other traffic classes share this thread.
            tokio::task::coop::consume_budget().await;
        }
    }

    /// Continues while the receiver has no room, so that the dialer can tell slow from dead.
    async fn keep_alive(&self, mut writer: impl AsyncWrite + Unpin, mut sent: Identity) {
        loop {
            sleep_until(self.settings.next_keepalive()).await;
            let identity = self.identity();
            let frame = if identity == sent {
                vec![0]
            } else {
                identity.encode()
            };
            sent = identity;
            if writer.write_all(&frame).await.is_err() || writer.flush().await.is_err() {
                return;
            }
        }
    }

    fn report(&self, peer: &str, failure: &Failure) {
        // Port probes and dialers that gave up are no mistakes.
        if matches!(failure, Failure::Unfinished(_) | Failure::Lost(_)) {
            tracing::debug!(
                peer,
                "a connection to the cluster listener ended: {failure}"
            );
        } else if self.log.is_due(peer, failure, Instant::now()) {
            tracing::warn!("the cluster listener refused a connection from {peer}: {failure}");
        }
    }
}

impl<R: Receiver> Service for Acceptor<R> {
    async fn serve(
        self: Arc<Self>,
        socket: Socket,
        slot: Arc<ConnectionSlot>,
        mut stop: watch::Receiver<bool>,
    ) {
        let peer = socket.client_addr().addr;
        tokio::select! {
            outcome = self.run(socket, &slot) => {
                if let Err(failure) = outcome {
                    self.report(&peer.ip().to_string(), &failure);
                }
            }
            () = stop_requested(&mut stop) => {}
        }
    }
}
