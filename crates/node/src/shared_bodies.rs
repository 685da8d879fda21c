//! Large contents that are being sent, so that all their deliveries use one buffer.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use tanda_engine::{DeliveryItem, Lsn};
use tanda_wal::{Disk, Log, ReadError};

use crate::delivery::LogChunk;

/// The buffers by log position. A buffer is freed when its last delivery is written.
#[derive(Default)]
pub(crate) struct SharedBodies(BTreeMap<Lsn, Weak<Bytes>>);

struct Owner(Arc<Bytes>);

impl SharedBodies {
    /// Returns a chunk that covers a content. A large content is read only if no delivery holds it.
    #[inline]
    pub(crate) fn read<D: Disk>(
        &mut self,
        log: &mut Log<D>,
        at: Lsn,
        len: u32,
    ) -> Result<LogChunk, ReadError> {
        if len < DeliveryItem::SHARED_BYTES_MIN {
            let (base, bytes) = log.read_chunk(at, len)?;
            return Ok(LogChunk { base, bytes });
        }
        match self.0.get(&at).and_then(Weak::upgrade) {
            Some(content) => Ok(chunk(at, content)),
            None => Ok(self.insert(at, log.read_owned(at, len)?)),
        }
    }

    fn insert(&mut self, at: Lsn, content: Bytes) -> LogChunk {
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
