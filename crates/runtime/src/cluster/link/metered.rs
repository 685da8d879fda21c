//! Counts the TCP segments that an outgoing connection sends and loses.

use std::{
    io::{self, IoSlice},
    mem,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};

use super::endpoint::{Endpoint, Segments};
use crate::host::platform::{TcpInfo, tcp_info};

/// Samples the kernel's counters whenever a keepalive arrives. That needs no timer, and the
/// retransmissions to a dead peer do not count as loss.
#[derive(Debug)]
pub(super) struct MeteredSocket {
    socket: TcpStream,
    meter: Meter,
    endpoint: Arc<Endpoint>,
}

#[derive(Debug, Default)]
struct Meter {
    last: TcpInfo,
    /// The last interval's counts. The peer may still report its retransmissions as duplicates.
    pending: Segments,
}

impl MeteredSocket {
    pub(super) fn new(socket: TcpStream, endpoint: Arc<Endpoint>) -> Self {
        Self {
            meter: Meter {
                // Repeated SYNs carry no data.
                last: tcp_info(&socket).unwrap_or_default(),
                ..Meter::default()
            },
            socket,
            endpoint,
        }
    }
}

impl Meter {
    /// Returns the counts of the interval before the one that `info` ends.
    fn on_sample(&mut self, info: TcpInfo) -> Segments {
        let last = mem::replace(&mut self.last, info);
        let repeated = info.total_retrans.wrapping_sub(last.total_retrans);
        let spurious = info.dsack_dups.wrapping_sub(last.dsack_dups);
        let earlier = spurious.min(self.pending.lost);
        self.pending.lost -= earlier;
        let newest = Segments {
            sent: info.data_segs_out.wrapping_sub(last.data_segs_out),
            lost: repeated.saturating_sub(spurious - earlier),
        };
        mem::replace(&mut self.pending, newest)
    }
}

impl AsyncRead for MeteredSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.socket).poll_read(cx, buf))?;
        if let Some(info) = tcp_info(&self.socket) {
            let segments = self.meter.on_sample(info);
            self.endpoint.state.lock().on_segments(segments);
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for MeteredSocket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spurious_retransmissions_are_no_loss_even_if_the_peer_reports_them_late() {
        for start in [0, u32::MAX - 1] {
            let info = |[sent, repeated, spurious]: [u32; 3]| TcpInfo {
                data_segs_out: start.wrapping_add(sent),
                total_retrans: start.wrapping_add(repeated),
                dsack_dups: start.wrapping_add(spurious),
                ..TcpInfo::default()
            };
            let mut meter = Meter {
                last: info([0; 3]),
                ..Meter::default()
            };
            let samples = [[10, 2, 2], [30, 5, 2], [60, 9, 5], [60, 9, 5], [60, 9, 8]];
            let counts = samples.map(|it| meter.on_sample(info(it)));
            let expected = [(0, 0), (10, 0), (20, 0), (30, 4), (0, 0)];
            assert_eq!(counts.map(|it| (it.sent, it.lost)), expected);
        }
    }
}
