//! The sending end of a link: dials, authenticates, and writes one queue's packets.

use std::{
    io,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use bytes::Bytes;
use tanda_cluster::TrafficClass;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufWriter},
    net::{TcpStream, lookup_host},
    sync::Notify,
    time::{sleep, timeout, timeout_at},
};
use tokio_rustls::{TlsConnector, client::TlsStream};

use super::{
    LinkSettings,
    codec::{self, KEEPALIVE, Refusal},
    failure::{Failure, FailureLog, within},
    outbox::{Destination, Outbox},
    tls,
};
use crate::config::ConfiguredSecret;

/// The pause before a redial doubles up to the maximum, which is small beside an election timeout.
const BACKOFF_MIN: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_millis(250);
/// Small packets are written together, and large ones in pieces, of this size.
const WRITE_BYTES: usize = 256 << 10;

/// Redials after a peer has closed its control link. Each refusal is reported, because a packet
/// that the peer sent before its end can outdate the first report.
const PROBES: u32 = 3;

type OnClosed = Box<dyn Fn(&str) + Send + Sync>;

/// What the outgoing links share.
pub(super) struct Dialer {
    pub(super) outbox: Outbox,
    /// Signals that a link has ended.
    pub(super) ended: Notify,
    pub(super) on_closed: OnceLock<OnClosed>,
    settings: LinkSettings,
    tls: TlsConnector,
    log: FailureLog,
}

/// The task of one outgoing link.
pub(super) struct OutgoingLink {
    pub(super) dialer: Arc<Dialer>,
    pub(super) destination: Destination,
    pub(super) filled: Arc<Notify>,
}

impl Dialer {
    pub(super) fn new(settings: LinkSettings) -> io::Result<Self> {
        Ok(Self {
            outbox: Outbox::default(),
            ended: Notify::new(),
            on_closed: OnceLock::new(),
            settings,
            tls: tls::connector()?,
            log: FailureLog::default(),
        })
    }

    /// Connects, and authenticates both ends. A greeting has room for one proof, so each secret
    /// needs its own connection.
    pub(super) async fn dial(&self, to: &Destination) -> Result<TlsStream<TcpStream>, Failure> {
        for secret in &self.settings.secrets {
            let dialed = self.dial_with(secret, to).await;
            if !matches!(dialed, Err(Failure::Refused(Refusal::Secret))) {
                return dialed;
            }
        }
        Err(Refusal::Secret.into())
    }

    async fn dial_with(
        &self,
        secret: &ConfiguredSecret,
        to: &Destination,
    ) -> Result<TlsStream<TcpStream>, Failure> {
        let socket = self.connect(&to.address).await.map_err(Failure::Connect)?;
        let greet = async {
            let name = socket.peer_addr()?.ip().into();
            let mut stream = self.tls.connect(name, socket).await?;
            let handshake = self.settings.handshake(secret, stream.get_ref().1)?;
            stream.write_all(&handshake.hello(to.class)).await?;
            stream.flush().await?;
            let mut reply: codec::Greeting = [0; _];
            stream.read_exact(&mut reply).await?;
            Ok((stream, handshake.on_reply(&reply)))
        };
        let greeted = within(self.settings.handshake_timeout, greet).await;
        let (mut stream, checked) = greeted.map_err(Failure::in_handshake)?;
        checked?;
        stream.get_mut().1.set_buffer_limit(Some(2 * WRITE_BYTES));
        Ok(stream)
    }

    /// Resolves the name anew each time, because a restarted node may have another IP address.
    async fn connect(&self, address: &str) -> io::Result<TcpStream> {
        let mut outcome = Err(io::ErrorKind::AddrNotAvailable.into());
        for addr in lookup_host(address).await? {
            outcome = within(self.settings.handshake_timeout, TcpStream::connect(addr)).await;
            if outcome.is_ok() {
                break;
            }
        }
        let socket = outcome?;
        socket.set_nodelay(true)?;
        Ok(socket)
    }

    fn report(&self, peer: &str, failure: &Failure) {
        if matches!(failure, Failure::Lost(_)) {
            crate::log!(debug, peer, "a link to a node ended: {failure}");
        } else if self.log.is_due(peer, failure, Instant::now()) {
            crate::log!(warn, "cannot connect to the node at {peer}: {failure}");
        }
    }
}

impl OutgoingLink {
    /// Runs until the link has had no packets for a while.
    pub(super) async fn run(self) {
        let (dialer, to) = (&*self.dialer, &self.destination);
        let (mut backoff, mut probes) = (BACKOFF_MIN, 0_u32);
        loop {
            let outcome = match Box::pin(dialer.dial(to)).await {
                Ok(stream) => {
                    backoff = BACKOFF_MIN;
                    self.serve(stream).await.map_err(Failure::Lost)
                }
                Err(failure) => {
                    drop(dialer.outbox.take(to));
                    Err(failure)
                }
            };
            probes = match &outcome {
                Err(it) if to.class != TrafficClass::Control || !it.is_closure() => 0,
                Err(Failure::Lost(_)) => PROBES,
                Err(_) if probes > 0 => {
                    dialer.on_closed.get().inspect(|it| it(&to.address));
                    probes - 1
                }
                Ok(()) | Err(_) => 0,
            };
            if let Err(failure) = outcome {
                dialer.report(&to.address, &failure);
                sleep(backoff).await;
                backoff = (backoff * 2).min(BACKOFF_MAX);
            }
            if probes == 0 && dialer.outbox.remove_if_empty(to) {
                return dialer.ended.notify_one();
            }
        }
    }

    async fn serve(&self, stream: TlsStream<TcpStream>) -> io::Result<()> {
        let (reader, writer) = tokio::io::split(stream);
        let mut watching = std::pin::pin!(self.watch_peer(reader));
        tokio::select! {
            error = &mut watching => return Err(error),
            written = self.write(BufWriter::with_capacity(WRITE_BYTES, writer)) => written?,
        }
        // Closing with unread keepalives would reset the connection and lose the last packets.
        drop(timeout(self.dialer.settings.stall_timeout, watching).await);
        Ok(())
    }

    /// Reads the listener's keepalives until they stop.
    async fn watch_peer(&self, mut reader: impl AsyncRead + Unpin) -> io::Error {
        loop {
            if let Err(error) = within(self.dialer.settings.silence_timeout, reader.read_u8()).await
            {
                return error;
            }
        }
    }

    async fn write(&self, mut writer: impl AsyncWrite + Unpin) -> io::Result<()> {
        let settings = &self.dialer.settings;
        let mut used_at = Instant::now();
        while let Some(packets) = self.dialer.outbox.take(&self.destination) {
            if !packets.is_empty() {
                self.write_packets(&mut writer, packets).await?;
                used_at = Instant::now();
            } else if used_at.elapsed() >= settings.idle_timeout {
                break;
            } else if timeout_at(settings.next_keepalive(), self.filled.notified())
                .await
                .is_ok()
            {
                continue;
            } else {
                writer.write_all(&KEEPALIVE).await?;
            }
            within(settings.stall_timeout, writer.flush()).await?;
        }
        within(settings.stall_timeout, writer.shutdown()).await
    }

    async fn write_packets(
        &self,
        writer: &mut (impl AsyncWrite + Unpin),
        packets: Vec<Bytes>,
    ) -> io::Result<()> {
        for packet in packets {
            let header = codec::header(&packet);
            for piece in [&header[..]].into_iter().chain(packet.chunks(WRITE_BYTES)) {
                within(self.dialer.settings.stall_timeout, writer.write_all(piece)).await?;
            }
        }
        Ok(())
    }
}
