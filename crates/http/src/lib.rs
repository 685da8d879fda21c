//! An HTTP/1.1 client that follows no redirects. The caller opens the streams.

mod pool;
pub mod tcp;

use std::pin::Pin;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::{
    Request, Response, StatusCode,
    body::Incoming,
    client::conn::http1,
    header::{CONNECTION, HeaderValue, UPGRADE},
};
use hyper_util::rt::TokioIo;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    task::JoinSet,
};

pub use pool::{FetchError, Pool};

/// Why no complete response arrived.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

/// A connection that has switched to another protocol.
pub type Upgraded = TokioIo<hyper::upgrade::Upgraded>;

const REFUSAL_BYTES_MAX: usize = 64 << 10;

/// One type for TCP and TLS.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// A connection to a server. Dropping it closes the stream, unless that was upgraded.
#[derive(Debug)]
pub struct Connection {
    sender: http1::SendRequest<Full<Bytes>>,
    _task: JoinSet<hyper::Result<()>>,
}

impl Connection {
    /// Starts HTTP on a stream. The future is boxed, so that hyper's client is compiled once.
    pub fn open(
        stream: Box<dyn Stream>,
    ) -> Pin<Box<dyn Future<Output = Result<Self, Error>> + Send>> {
        Box::pin(async {
            let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
            let _task = JoinSet::from_iter([connection.with_upgrades()]);
            Ok(Self { sender, _task })
        })
    }

    /// Sends a request. Keep the connection until the body is read.
    ///
    /// # Errors
    /// If no valid response head arrives.
    pub async fn send(&mut self, request: Request<Bytes>) -> Result<Response<Incoming>, Error> {
        Ok(self.sender.send_request(request.map(Full::new)).await?)
    }

    /// Sends a request and reads the whole response, whatever its status.
    ///
    /// # Errors
    /// As [`Self::send`] and [`read_body`].
    pub async fn fetch(
        &mut self,
        request: Request<Bytes>,
        body_bytes_max: usize,
    ) -> Result<Response<Bytes>, Error> {
        let (head, body) = self.send(request).await?.into_parts();
        let body = read_body(body, body_bytes_max).await?;
        Ok(Response::from_parts(head, body))
    }

    /// Switches to `protocol`. The inner error is the status and body of a refusal.
    ///
    /// # Errors
    /// As [`Self::send`].
    pub async fn upgrade(
        mut self,
        mut request: Request<Bytes>,
        protocol: &'static str,
    ) -> Result<Result<Upgraded, (StatusCode, Bytes)>, Error> {
        let headers = request.headers_mut();
        headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
        headers.insert(UPGRADE, HeaderValue::from_static(protocol));
        let response = self.send(request).await?;
        let status = response.status();
        if status != StatusCode::SWITCHING_PROTOCOLS {
            let body = read_body(response.into_body(), REFUSAL_BYTES_MAX).await;
            return Ok(Err((status, body.unwrap_or_default())));
        }
        Ok(Ok(TokioIo::new(hyper::upgrade::on(response).await?)))
    }
}

/// Reads a response's body.
///
/// # Errors
/// If the body is incomplete or too long.
pub async fn read_body(body: Incoming, bytes_max: usize) -> Result<Bytes, Error> {
    Ok(Limited::new(body, bytes_max).collect().await?.to_bytes())
}

/// Percent-encodes a path segment or a query value (RFC 3986, section 2).
pub fn percent_encode(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'_')
        .remove(b'.')
        .remove(b'~');
    utf8_percent_encode(text, RESERVED).to_string()
}
