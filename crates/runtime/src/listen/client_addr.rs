//! Where a client connects from.

use std::net::SocketAddr;

/// The address of a client, and of the proxy that reported it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientAddr {
    /// The client's own address, or the proxy's if its header names no client.
    pub addr: SocketAddr,
    /// The peer that sent a PROXY header.
    pub proxy: Option<SocketAddr>,
}

impl ClientAddr {
    /// A client that is the socket's peer.
    pub const fn direct(addr: SocketAddr) -> Self {
        Self { addr, proxy: None }
    }

    /// Whether the client is on this machine. A loopback address in a PROXY header does not count,
    /// because it is local to the proxy at best.
    pub const fn is_loopback(self) -> bool {
        self.proxy.is_none() && self.addr.ip().to_canonical().is_loopback()
    }
}
