//! Output that is not one contiguous buffer: encoded bytes with large bodies between them.

use std::collections::VecDeque;

use bytes::{Buf, Bytes};

use super::Body;

/// The bodies that an encoder has left out of its buffer, each with its offset there.
#[derive(Debug, Default)]
pub(crate) struct Bodies(Vec<(usize, Body)>);

/// Consecutive chunks of the stream.
#[derive(Debug, Default)]
pub(super) struct Chunks {
    chunks: VecDeque<Chunk>,
    /// The size of the encoded chunks, which only this connection holds.
    own_bytes: usize,
}

#[derive(Debug)]
enum Chunk {
    Encoded(Bytes),
    Body(Box<Body>),
}

impl Bodies {
    /// Places a body before the byte at offset `at`. Offsets must not decrease.
    pub(crate) fn insert(&mut self, at: usize, body: Body) {
        self.0.push((at, body));
    }

    /// The encoded size of the bodies after offset `at`.
    pub(crate) fn wire_bytes_after(&self, at: usize) -> usize {
        let after = self.0.iter().filter(|it| it.0 > at);
        after.map(|it| it.1.wire_bytes()).sum()
    }

    /// Removes the bodies after offset `at`.
    pub(crate) fn truncate(&mut self, at: usize) {
        self.0.retain(|it| it.0 <= at);
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Chunks {
    pub(super) fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    pub(super) const fn own_bytes(&self) -> usize {
        self.own_bytes
    }

    pub(super) fn wire_bytes(&self) -> usize {
        self.chunks.iter().map(Chunk::wire_bytes).sum()
    }

    /// Appends an encoder's buffer with its bodies, and returns the encoded size of the bodies.
    pub(super) fn push_with(&mut self, mut encoded: Bytes, bodies: Bodies) -> usize {
        let (mut cut, mut wire_bytes) = (0, 0);
        for (at, body) in bodies.0 {
            self.push_encoded(encoded.split_to(at - cut));
            (cut, wire_bytes) = (at, wire_bytes + body.wire_bytes());
            self.push(Chunk::Body(Box::new(body)));
        }
        self.push_encoded(encoded);
        wire_bytes
    }

    pub(super) fn push_encoded(&mut self, encoded: Bytes) {
        self.push(Chunk::Encoded(encoded));
    }

    fn push(&mut self, chunk: Chunk) {
        if let Chunk::Encoded(bytes) = &chunk {
            self.own_bytes += bytes.len();
        }
        if chunk.wire_bytes() > 0 {
            self.chunks.push_back(chunk);
        }
    }

    /// Moves bytes from the front to `out`, until it holds about `bytes_max`.
    pub(super) fn write_to(&mut self, out: &mut Vec<u8>, bytes_max: usize) {
        while out.len() < bytes_max
            && let Some(chunk) = self.chunks.front_mut()
        {
            let room = bytes_max - out.len();
            match chunk {
                Chunk::Encoded(bytes) => {
                    let count = room.min(bytes.len());
                    out.extend_from_slice(bytes.get(..count).unwrap_or_default());
                    bytes.advance(count);
                    self.own_bytes -= count;
                }
                Chunk::Body(body) => body.write_piece(out, room),
            }
            if chunk.wire_bytes() == 0 {
                self.chunks.pop_front();
            }
        }
    }

    /// Moves the first `count` bytes to the end of `to`. They must not end within a body.
    pub(super) fn move_to(&mut self, to: &mut Self, mut count: usize) {
        while count > 0
            && let Some(mut chunk) = self.chunks.pop_front()
        {
            if let Chunk::Encoded(bytes) = &mut chunk {
                if count < bytes.len() {
                    self.chunks
                        .push_front(Chunk::Encoded(bytes.split_off(count)));
                }
                self.own_bytes -= bytes.len();
            }
            count = count.saturating_sub(chunk.wire_bytes());
            to.push(chunk);
        }
    }
}

impl Chunk {
    fn wire_bytes(&self) -> usize {
        match self {
            Self::Encoded(bytes) => bytes.len(),
            Self::Body(body) => body.wire_bytes(),
        }
    }
}
