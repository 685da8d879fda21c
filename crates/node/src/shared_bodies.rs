//! Large contents that are being sent, so that all their deliveries use one buffer.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use tanda_model::{DeliveryItem, Lsn};

use crate::delivery::LogChunk;

/// The buffers by log position. A buffer is freed when its last delivery is written.
#[derive(Default)]
pub(crate) struct SharedBodies(BTreeMap<Lsn, Weak<Bytes>>);

struct Owner(Arc<Bytes>);

impl SharedBodies {
    /// The buffer of a large content that a delivery holds.
    #[inline]
    pub(crate) fn find(&self, at: Lsn, len: u32) -> Option<LogChunk> {
        if len < DeliveryItem::SHARED_BYTES_MIN {
            return None;
        }
        let content = self.0.get(&at)?.upgrade()?;
        (content.len() >= len as usize).then(|| chunk(at, content))
    }

    /// Registers a large content. The result holds little more than the content's own bytes.
    pub(crate) fn share(&mut self, read: LogChunk, at: Lsn, len: u32) -> LogChunk {
        if let Some(shared) = self.find(at, len) {
            return shared;
        }
        let content = match read.content(at, len) {
            Some(content) if content.len() > read.bytes.len() / 2 => read.bytes.slice_ref(content),
            Some(content) => Bytes::copy_from_slice(content),
            None => return read,
        };
        // The outbound budget keeps this to a few hundred entries per GiB of the memory limit.
        self.0.retain(|_, it| it.strong_count() > 0);
        let content = Arc::new(content);
        self.0.insert(at, Arc::downgrade(&content));
        chunk(at, content)
    }
}

fn chunk(base: Lsn, content: Arc<Bytes>) -> LogChunk {
    let bytes = Bytes::from_owner(Owner(content));
    LogChunk { base, bytes }
}

impl AsRef<[u8]> for Owner {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}
