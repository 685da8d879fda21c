//! A buffered connection, with or without TLS.

use std::fmt;
use std::io::Write;
use std::net::SocketAddr;

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::compare::broker::Broker;
use crate::error::BenchError;

const READ_BYTES: usize = 64 << 10;

/// The listener of one node.
#[derive(Clone)]
pub(crate) struct Endpoint {
    pub(in crate::compare) broker: Broker,
    pub(crate) addr: SocketAddr,
    pub(crate) tls: Option<TlsConnector>,
}

trait Stream: AsyncRead + AsyncWrite + Unpin {}
impl<T: AsyncRead + AsyncWrite + Unpin> Stream for T {}

pub(crate) struct Socket {
    stream: Box<dyn Stream>,
    pub(super) input: BytesMut,
    pub(super) output: Vec<u8>,
}

impl Socket {
    pub(super) async fn connect(endpoint: &Endpoint) -> Result<Self, BenchError> {
        let tcp = TcpStream::connect(endpoint.addr).await;
        let tcp = tcp.and_then(|it| it.set_nodelay(true).map(|()| it));
        let tcp = tcp.map_err(BenchError::io("connecting"))?;
        let stream: Box<dyn Stream> = match &endpoint.tls {
            None => Box::new(tcp),
            Some(tls) => {
                let stream = tls.connect(endpoint.addr.ip().into(), tcp).await;
                Box::new(stream.map_err(BenchError::io("starting TLS"))?)
            }
        };
        Ok(Self {
            stream,
            input: BytesMut::new(),
            output: Vec::new(),
        })
    }

    pub(crate) async fn flush(&mut self) -> Result<(), BenchError> {
        let written = self.stream.write_all(&self.output).await;
        self.output.clear();
        let flushed = written.and(self.stream.flush().await);
        flushed.map_err(BenchError::io("sending"))
    }

    /// Waits for more input. Cancelling it loses nothing.
    pub(crate) async fn read(&mut self) -> Result<(), BenchError> {
        self.input.reserve(READ_BYTES);
        let count = self.stream.read_buf(&mut self.input).await;
        if count.map_err(BenchError::io("receiving"))? == 0 {
            return Err(BenchError::Protocol(
                "the broker closed the connection".to_owned(),
            ));
        }
        Ok(())
    }

    /// Sends the output, then waits for more input.
    pub(crate) async fn exchange(&mut self) -> Result<(), BenchError> {
        self.flush().await?;
        self.read().await
    }
}

/// Appends text, which cannot fail.
pub(super) fn append(out: &mut Vec<u8>, text: fmt::Arguments<'_>) {
    drop(out.write_fmt(text));
}
