//! The kernel's statistics of a TCP connection.

use std::os::fd::{AsFd, BorrowedFd};

/// A part of Linux's `struct tcp_info`. Counters wrap, and are zero if the kernel lacks them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TcpInfo {
    /// The consecutive retransmission timeouts of the oldest unacknowledged segment.
    pub retransmits: u8,
    /// The consecutive keepalive or zero-window probes that the peer has not answered.
    pub probes: u8,
    /// The segments that are sent and not acknowledged.
    pub unacked: u32,
    /// The bytes that are written and not sent.
    pub notsent_bytes: u32,
    /// The time since the peer's last data or acknowledgement.
    pub silence_ms: u32,
    /// All sent segments with data, including retransmissions.
    pub data_segs_out: u32,
    /// All retransmitted segments.
    pub total_retrans: u32,
    /// All segments that the peer has reported as duplicates.
    pub dsack_dups: u32,
}

/// Reads `TCP_INFO`; `None` for another kind of socket, or on a system other than Linux.
pub fn tcp_info(socket: impl AsFd) -> Option<TcpInfo> {
    // The offsets are those of `linux/tcp.h`, which only appends fields. The structs of glibc and
    // musl end at different fields.
    let bytes = read(socket.as_fd())?;
    let word = |offset: usize| Some(u32::from_ne_bytes(*bytes.get(offset..)?.first_chunk()?));
    Some(TcpInfo {
        retransmits: bytes[2],
        probes: bytes[3],
        unacked: word(24)?,
        notsent_bytes: word(144)?,
        silence_ms: word(52)?.min(word(56)?),
        data_segs_out: word(156)?,
        total_retrans: word(100)?,
        dsack_dups: word(216)?,
    })
}

#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "TCP_INFO has no safe wrapper")]
fn read(socket: BorrowedFd<'_>) -> Option<[u8; INFO_BYTES]> {
    use std::os::fd::AsRawFd;

    let mut bytes = [0_u8; INFO_BYTES];
    let mut len = libc::socklen_t::try_from(bytes.len()).ok()?;
    // SAFETY: The descriptor is open, and the kernel writes at most `len` bytes to the buffer.
    let result = unsafe {
        libc::getsockopt(
            socket.as_raw_fd(),
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            bytes.as_mut_ptr().cast(),
            &raw mut len,
        )
    };
    (result == 0).then_some(bytes)
}

#[cfg(not(target_os = "linux"))]
const fn read(_socket: BorrowedFd<'_>) -> Option<[u8; INFO_BYTES]> {
    None
}

const INFO_BYTES: usize = 220;

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::{
        io::{Read, Write},
        net::{TcpListener, TcpStream},
        os::unix::net::UnixStream,
    };

    use super::*;

    #[test]
    fn tcp_info_counts_sent_segments_and_unsent_bytes() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut sender = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (mut receiver, _) = listener.accept().unwrap();
        for _ in 0..3 {
            sender.write_all(b"x").unwrap();
            receiver.read_exact(&mut [0]).unwrap();
        }
        let info = tcp_info(&sender).unwrap();
        assert_eq!(info.data_segs_out - info.total_retrans, 3);
        assert_eq!(info.notsent_bytes, 0);

        sender.set_nonblocking(true).unwrap();
        while sender.write(&[0; 16_384]).is_ok() {}
        assert!(tcp_info(&sender).unwrap().notsent_bytes > 0);
        assert_eq!(tcp_info(UnixStream::pair().unwrap().0), None);
    }
}
