//! Writes a session's output to its socket.

use std::io;

use bytes::Buf;
use tanda_session::{Session, Work};
use tokio::time::Instant;

use super::{blocking, stream::Stream};

#[derive(Debug, Default)]
pub(super) struct Output {
    /// Since when the socket has accepted none of the pending output.
    pub(super) blocked_at: Option<Instant>,
}

impl Output {
    /// Writes until done or the socket would block, and adds the count to `sent_bytes`. Returns
    /// whether anything was written.
    pub(super) fn write(
        &mut self,
        session: &mut impl Session,
        stream: &mut Stream,
        sent_bytes: &mut u64,
    ) -> io::Result<bool> {
        let mut wrote = false;
        loop {
            let output = session.output();
            let outcome = if output.is_empty() {
                stream.try_flush().map(|()| None)
            } else {
                stream.try_write(output).map(Some)
            };
            match outcome {
                Ok(None) => {
                    self.blocked_at = None;
                    return Ok(wrote);
                }
                Ok(Some(0)) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(Some(count)) => {
                    session.output().advance(count);
                    let is_long = session.is_long(Work::Written(count));
                    blocking::run(is_long, || session.on_written(count));
                    *sent_bytes += count as u64;
                    wrote = true;
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    if wrote || self.blocked_at.is_none() {
                        self.blocked_at = Some(Instant::now());
                    }
                    return Ok(wrote);
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }
}
