//! A connection's read buffer.

use bytes::BytesMut;
use tanda_session::Buffers;
use tokio::io::AsyncReadExt;

use super::stream::Stream;

/// Buffer size for the first read after an idle period.
const READ_BYTES_MIN: usize = 4 << 10;
/// Maximum buffer size for a read, unless a large frame has been announced.
const READ_BYTES_MAX: usize = 128 << 10;

/// Space reserved for a large frame, as a multiple of the bytes received so far. Untouched space
/// costs no memory, while each growth step copies the buffer: with doubling, a 1 MiB frame was
/// copied once in full.
const GROWTH_FACTOR: usize = 16;
/// Above this size, the buffer only doubles.
const GROWTH_BYTES_MAX: usize = 1 << 20;

/// Bytes read but not yet decoded. Holds no memory while empty.
#[derive(Debug)]
pub(super) struct Input {
    bytes: BytesMut,
    /// Size of the next read: doubles when a read fills it, and halves when a read uses less than a
    /// quarter.
    read_bytes: usize,
}

impl Default for Input {
    fn default() -> Self {
        Self {
            bytes: BytesMut::new(),
            read_bytes: READ_BYTES_MIN,
        }
    }
}

impl Input {
    pub(super) const fn bytes(&mut self) -> &mut BytesMut {
        &mut self.bytes
    }

    pub(super) fn len(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Adds the first frame, whose length is `announced`, to the incomplete requests of a session.
    pub(super) fn count_frame(&self, announced: Option<usize>, buffers: &mut Buffers) {
        let frame = announced.unwrap_or_default();
        let received = frame.min(self.len());
        buffers.partial_bytes += received;
        // The frame may be a part of a message whose size is announced too.
        buffers.missing_bytes = buffers.missing_bytes.max(frame) - received;
    }

    pub(super) fn release_if_empty(&mut self) {
        if self.bytes.is_empty() {
            self.bytes = BytesMut::new();
        }
    }

    /// Reads once from a socket that was reported readable. Returns `Ok(None)` if it was not, and
    /// `Ok(Some(0))` at EOF. `announced` is the length of the partially received frame, or `None`
    /// if it is unknown or invalid (the session reports that).
    ///
    /// # Errors
    /// Any I/O error.
    pub(super) async fn read(
        &mut self,
        stream: &mut Stream,
        announced: Option<usize>,
    ) -> std::io::Result<Option<usize>> {
        let read_size = self.read_size(announced);
        self.bytes.reserve(read_size);
        let offered = self.bytes.capacity() - self.bytes.len();
        let outcome = {
            // Poll once. Unlike `try_read`, this tells the runtime about a short read, which saves
            // a further read that would find nothing.
            let mut read = std::pin::pin!(stream.read_buf(&mut self.bytes));
            std::future::poll_fn(|context| std::task::Poll::Ready(read.as_mut().poll(context)))
                .await
        };
        match outcome {
            std::task::Poll::Pending => Ok(None),
            std::task::Poll::Ready(Err(error)) => Err(error),
            std::task::Poll::Ready(Ok(count)) => {
                self.adapt(count, offered);
                Ok(Some(count))
            }
        }
    }

    fn adapt(&mut self, count: usize, offered: usize) {
        if count >= offered {
            self.read_bytes = (self.read_bytes * 2).min(READ_BYTES_MAX);
        } else if count < self.read_bytes / 4 {
            self.read_bytes = (self.read_bytes / 2).max(READ_BYTES_MIN);
        }
    }

    /// Space for the next read. A large frame gets a multiple of the bytes received so far, so that
    /// memory use follows the bytes sent, not the bytes announced.
    fn read_size(&self, announced: Option<usize>) -> usize {
        let Some(announced) = announced else {
            return self.read_bytes;
        };
        let missing = announced.saturating_sub(self.bytes.len());
        let received = self.bytes.len();
        let ahead = received.saturating_mul(GROWTH_FACTOR).min(GROWTH_BYTES_MAX);
        missing.min(received.max(ahead)).max(self.read_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_size(received: usize, announced: usize) -> usize {
        let mut input = Input::default();
        input.bytes.resize(received, 0);
        input.read_size(Some(announced))
    }

    #[test]
    fn the_buffer_for_a_large_frame_grows_with_the_bytes_received() {
        let announced = (16 << 20) + 4;
        assert_eq!(read_size(4, announced), READ_BYTES_MIN);
        assert_eq!(read_size(32 << 10, announced), 512 << 10);
        assert_eq!(read_size(2 << 20, announced), 2 << 20);
        assert_eq!(read_size(15 << 20, announced), (1 << 20) + 4);
    }

    #[test]
    fn an_unannounced_frame_gets_no_extra_space() {
        let mut input = Input::default();
        input.bytes.resize(4, 0xff);
        assert_eq!(input.read_size(None), READ_BYTES_MIN);
    }

    #[test]
    fn an_empty_buffer_is_released() {
        let mut input = Input::default();
        input.bytes.resize(1000, 0);
        input.bytes.clear();
        input.release_if_empty();
        assert_eq!(input.bytes.capacity(), 0);
    }
}
