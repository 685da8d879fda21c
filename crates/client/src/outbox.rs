//! The output buffer of a connection.

/// The capacity kept when the buffer is empty, and the sent prefix size that allows compaction.
const KEEP_BYTES: usize = 2 * 1024 * 1024;

/// Output that is appended at the back and sent from the front.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    bytes: Vec<u8>,
    /// `0 <= sent <= bytes.len()`.
    sent: usize,
}

impl Outbox {
    pub(crate) fn unsent(&self) -> &[u8] {
        self.bytes.get(self.sent..).unwrap_or_default()
    }

    /// The buffer to append to.
    pub(crate) const fn buffer(&mut self) -> &mut Vec<u8> {
        &mut self.bytes
    }

    /// Consumes `bytes` bytes of [`unsent`](Self::unsent).
    pub(crate) fn on_sent(&mut self, bytes: usize) {
        self.sent += bytes;
        debug_assert!(
            self.sent <= self.bytes.len(),
            "more bytes sent than buffered"
        );
        if self.sent >= self.bytes.len() {
            self.bytes.clear();
            self.bytes.shrink_to(KEEP_BYTES);
            self.sent = 0;
        } else if self.sent >= KEEP_BYTES && self.sent >= self.bytes.len() / 2 {
            self.bytes.drain(..self.sent);
            self.sent = 0;
        }
    }
}
