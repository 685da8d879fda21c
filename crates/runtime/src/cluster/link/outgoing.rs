//! The sending end of a link: writes one queue's packets, and redials.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use tanda_cluster::TrafficClass;
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt, BufWriter},
    sync::Notify,
    time::{Instant, sleep, timeout, timeout_at},
};

use super::{
    codec::{self, KEEPALIVE},
    dialer::{Dialer, LinkStream, Peer},
    failure::{Failure, within},
    identity::Identity,
    outbox::Destination,
};

/// The pause before a redial doubles up to the maximum, which is small beside an election timeout.
const BACKOFF_MIN: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_millis(250);
/// Small packets are written together, and large ones in pieces, of this size.
const WRITE_BYTES: usize = 256 << 10;

/// Redials after a peer has closed its control link. Each refusal is reported, because a packet
/// that the peer sent before its end can outdate the first report.
const PROBES: u32 = 3;

/// The task of one outgoing link.
pub(super) struct OutgoingLink {
    pub(super) dialer: Arc<Dialer>,
    pub(super) destination: Destination,
    pub(super) filled: Arc<Notify>,
}

impl OutgoingLink {
    /// Runs until the link has had no packets for a while.
    pub(super) async fn run(self) {
        let (dialer, to) = (&*self.dialer, &self.destination);
        let (mut backoff, mut probes) = (BACKOFF_MIN, 0_u32);
        loop {
            let outcome = match Box::pin(dialer.dial(to)).await {
                Ok((stream, peer)) => {
                    backoff = BACKOFF_MIN;
                    self.serve(stream, peer).await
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
                    dialer
                        .observer()
                        .inspect(|it| it.on_peer_closed(&to.address));
                    probes - 1
                }
                Ok(()) | Err(_) => 0,
            };
            if let Err(failure) = outcome {
                dialer.log_failure(&to.address, &failure);
                sleep(backoff).await;
                backoff = (backoff * 2).min(BACKOFF_MAX);
            }
            if probes == 0 && dialer.outbox.remove_if_empty(to) {
                return dialer.ended.notify_one();
            }
        }
    }

    async fn serve(&self, mut stream: LinkStream, peer: Peer) -> Result<(), Failure> {
        stream.get_mut().1.set_buffer_limit(Some(2 * WRITE_BYTES));
        let (reader, writer) = tokio::io::split(stream);
        let writer = BufWriter::with_capacity(WRITE_BYTES, writer);
        let is_outdated = AtomicBool::new(false);
        let mut watching = std::pin::pin!(self.watch_peer(reader, peer, &is_outdated));
        tokio::select! {
            failure = &mut watching => return Err(failure),
            written = self.write(writer, &is_outdated) => written.map_err(Failure::Lost)?,
        }
        // Closing with unread keepalives would reset the connection and lose the last packets.
        drop(timeout(self.dialer.settings.stall_timeout, watching).await);
        Ok(())
    }

    /// Reads the listener's keepalives until they stop. It checks the peer at each, because the
    /// members, the peer's cluster and the name's IP addresses can all change.
    async fn watch_peer(
        &self,
        mut reader: impl AsyncRead + Unpin,
        mut peer: Peer,
        is_outdated: &AtomicBool,
    ) -> Failure {
        let opened_at = Instant::now();
        loop {
            match within(
                self.dialer.settings.silence_timeout,
                Identity::read(&mut reader),
            )
            .await
            {
                Ok(None) => {}
                Ok(identity) => peer.identity = identity,
                Err(error) => return Failure::Lost(error),
            }
            let matched = match self.dialer.check(&self.destination, &peer) {
                Ok(matched) => matched,
                Err(wrong) => return Failure::WrongPeer(peer.addr, wrong),
            };
            let mut state = peer.endpoint.state.lock();
            state.used_at = Instant::now();
            if state
                .resolution
                .is_outdated(peer.addr, matched, opened_at.elapsed())
            {
                is_outdated.store(true, Ordering::Relaxed);
            }
        }
    }

    async fn write(
        &self,
        mut writer: impl AsyncWrite + Unpin,
        is_outdated: &AtomicBool,
    ) -> io::Result<()> {
        let settings = &self.dialer.settings;
        let mut used_at = Instant::now();
        while !is_outdated.load(Ordering::Relaxed)
            && let Some(packets) = self.dialer.outbox.take(&self.destination)
        {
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
