//! An AMQP channel after its setup: non-blocking, so that a stalled broker cannot hang the caller.

use std::io::{ErrorKind, Read, Write};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tanda_amqp_client::FRAME_MAX;
use tanda_wire::amqp::{Frame, Split, split_frame};

use crate::error::BenchError;
use crate::flood::Dialect;
use crate::flood::amqp::Amqp;

/// The longest wait of one call to [`Channel::exchange`].
const WAIT: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(super) struct Channel {
    amqp: Amqp,
    /// Frames to send.
    pub(super) output: Vec<u8>,
    written: usize,
    input: Vec<u8>,
    filled: usize,
}

impl Channel {
    pub(super) fn new(mut amqp: Amqp) -> Result<Self, BenchError> {
        let set = amqp.stream().set_nonblocking(true);
        set.map_err(BenchError::io("configuring a socket"))?;
        let mut input = amqp.take_rest();
        let filled = input.len();
        input.resize(filled + 2 * FRAME_MAX as usize, 0);
        Ok(Self {
            amqp,
            output: Vec::new(),
            written: 0,
            input,
            filled,
        })
    }

    /// Writes and reads once, and passes on the complete frames. Returns whether bytes moved.
    pub(super) fn exchange(
        &mut self,
        mut on_frame: impl FnMut(Frame<'_>) -> Result<(), BenchError>,
    ) -> Result<bool, BenchError> {
        let moved = self.write()? + self.read()?;
        let mut rest = self.input.get(..self.filled).unwrap_or_default();
        let invalid = |error| BenchError::Protocol(format!("the server sent a bad frame: {error}"));
        while let Split::Frame(frame) = split_frame(rest, FRAME_MAX).map_err(invalid)? {
            rest = rest.get(frame.consumed()..).unwrap_or_default();
            on_frame(frame)?;
        }
        let taken = self.filled - rest.len();
        self.input.copy_within(taken..self.filled, 0);
        self.filled -= taken;
        if moved + taken == 0 {
            self.wait()?;
        }
        Ok(moved + taken > 0)
    }

    fn write(&mut self) -> Result<usize, BenchError> {
        let Some(unsent @ [_, ..]) = self.output.get(self.written..) else {
            return Ok(0);
        };
        let count = match self.amqp.stream().write(unsent) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => 0,
            other => other.map_err(BenchError::io("sending"))?,
        };
        self.written += count;
        if self.written == self.output.len() {
            self.output.clear();
            self.written = 0;
        }
        Ok(count)
    }

    fn read(&mut self) -> Result<usize, BenchError> {
        let room = self.input.get_mut(self.filled..).unwrap_or_default();
        let count = match self.amqp.stream().read(room) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(0),
            other => other.map_err(BenchError::io("receiving"))?,
        };
        if count == 0 {
            let text = "the server closed the connection".to_owned();
            return Err(BenchError::Protocol(text));
        }
        self.filled += count;
        Ok(count)
    }

    fn wait(&self) -> Result<(), BenchError> {
        let mut flags = PollFlags::IN;
        flags.set(PollFlags::OUT, !self.output.is_empty());
        let timeout = Timespec::try_from(WAIT).ok();
        let mut socket = [PollFd::new(self.amqp.stream(), flags)];
        let polled = rustix::io::retry_on_intr(|| poll(&mut socket, timeout.as_ref()));
        polled.map(drop).map_err(BenchError::os("polling a socket"))
    }
}
