//! TCP connections with keepalive, for the broker and its tools.

use std::{io, time::Duration};

use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpStream, ToSocketAddrs};

/// Connects with keepalive and without Nagle's algorithm.
///
/// # Errors
/// If no address accepts the connection.
pub async fn connect(address: impl ToSocketAddrs) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    set_keepalive(&stream, Duration::from_secs(30))?;
    Ok(stream)
}

/// Whether the peer accepted a connection and then closed it, as during a TLS handshake.
pub fn is_closed_by_peer(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof)
}

/// Probes the peer after `idle`, and fails the connection after about twice that time.
///
/// # Errors
/// If the system refuses the time.
pub fn set_keepalive(stream: &TcpStream, idle: Duration) -> io::Result<()> {
    const PROBES: u32 = 3;
    let rounded_up = |time: Duration| Duration::from_secs_f64(time.as_secs_f64().ceil());
    let keepalive = TcpKeepalive::new()
        .with_time(rounded_up(idle))
        .with_interval(rounded_up(idle / PROBES))
        .with_retries(PROBES);
    SockRef::from(stream).set_tcp_keepalive(&keepalive)
}
