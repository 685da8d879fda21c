//! Blocking sockets that fail a test instead of hanging it.

use std::{
    io::{self, Read},
    net::{TcpStream, ToSocketAddrs},
};

use crate::PATIENCE;

/// Connects a socket whose reads and writes time out after [`PATIENCE`].
pub fn dial(addr: impl ToSocketAddrs) -> TcpStream {
    try_dial(addr).unwrap()
}

pub(crate) fn try_dial(addr: impl ToSocketAddrs) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(addr)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.set_write_timeout(Some(PATIENCE))?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Discards the input up to and including `end`.
pub fn read_until(stream: &mut impl Read, end: &[u8]) {
    let (mut seen, mut byte) = (Vec::new(), [0]);
    while !seen.ends_with(end) {
        stream.read_exact(&mut byte).unwrap();
        seen.extend(byte);
    }
}

/// Reads a frame header; `None` if the connection has ended. A timeout does not count as an end.
pub(crate) fn read_header<const N: usize>(stream: &mut impl Read) -> Option<[u8; N]> {
    let mut header = [0; N];
    let read = stream.read_exact(&mut header).map_err(|error| error.kind());
    assert_ne!(read, Err(io::ErrorKind::WouldBlock), "the read timed out");
    read.ok().map(|()| header)
}
