//! The bytes of a payload, which replies share with the store.

use core::ops::{Deref, Range};
use std::sync::{Arc, OnceLock};

/// Immutable bytes that are cheap to clone. Those of a blob are in chunks until they are first
/// dereferenced, so the thread that encodes a reply joins them, and not the engine's.
#[derive(Clone, Debug)]
pub struct SharedBytes(Layout);

#[derive(Clone, Debug)]
enum Layout {
    Contiguous(Arc<[u8]>),
    Chunked(Arc<Chunked>),
}

#[derive(Debug)]
struct Chunked {
    chunks: Arc<[SharedBytes]>,
    len: usize,
    joined: OnceLock<Vec<u8>>,
}

impl SharedBytes {
    /// `len` is the sum of the chunks' lengths.
    pub(crate) fn chunked(chunks: Arc<[Self]>, len: usize) -> Self {
        let joined = OnceLock::new();
        Self(Layout::Chunked(Arc::new(Chunked {
            chunks,
            len,
            joined,
        })))
    }

    /// The number of bytes. It joins no chunks.
    #[must_use]
    pub fn len(&self) -> usize {
        match &self.0 {
            Layout::Contiguous(bytes) => bytes.len(),
            Layout::Chunked(it) => it.len,
        }
    }

    /// Whether there are no bytes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The bytes within `range`. A part of a chunk is copied, so that the rest can be freed.
    #[must_use]
    pub fn slice(&self, range: Range<usize>) -> Self {
        let range = range.start..range.end.min(self.len());
        let chunked = match &self.0 {
            _ if range.len() == self.len() => return self.clone(),
            Layout::Contiguous(bytes) => return bytes.get(range).unwrap_or_default().into(),
            Layout::Chunked(it) => it,
        };
        let (mut parts, mut offset) = (Vec::new(), 0);
        for chunk in chunked.chunks.iter() {
            if offset < range.end && range.start < offset + chunk.len() {
                parts.push(chunk.slice(range.start.saturating_sub(offset)..range.end - offset));
            }
            offset += chunk.len();
        }
        Self::chunked(parts.into(), range.len())
    }
}

impl Deref for SharedBytes {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match &self.0 {
            Layout::Contiguous(bytes) => bytes,
            Layout::Chunked(it) => it.joined.get_or_init(|| {
                let chunks: Vec<&[u8]> = it.chunks.iter().map(Deref::deref).collect();
                chunks.concat()
            }),
        }
    }
}

impl From<&[u8]> for SharedBytes {
    fn from(bytes: &[u8]) -> Self {
        Self(Layout::Contiguous(bytes.into()))
    }
}

impl PartialEq for SharedBytes {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for SharedBytes {}

const _: () = assert!(
    size_of::<SharedBytes>() == size_of::<Arc<[u8]>>(),
    "every element has one"
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slice_joins_only_its_own_bytes() {
        let chunks = ["a", "bcd", "ef"].map(|it| it.as_bytes().into());
        let chunked = SharedBytes::chunked(chunks.into(), 6);
        for (start, end) in (1..8).flat_map(|start| (start..9).map(move |end| (start, end))) {
            let (slice, expected) = (
                chunked.slice(start..end),
                &b"abcdef"[start.min(6)..end.min(6)],
            );
            assert_eq!((slice.len(), &*slice), (expected.len(), expected));
        }
        assert!(matches!(&chunked.0, Layout::Chunked(it) if it.joined.get().is_none()));
        assert_eq!(&*chunked.slice(0..9), b"abcdef");
    }
}
