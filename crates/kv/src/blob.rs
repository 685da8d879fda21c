//! Values that stay in the chunks of their upload, so that a commit neither copies nor logs them
//! again, and a snapshot takes them a few at a time.
//!
//! The chunks keep their own hidden key. A change that moved them to the value's key could not be
//! replayed onto a snapshot that has the value from before it and the upload from after it.

use core::cell::OnceCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use crate::body::{Body, Key};
use crate::datum::{Datum, DatumForm};
use crate::id_map::IdMap;
use crate::shared_bytes::SharedBytes;

#[derive(Debug)]
pub(crate) struct Blob {
    /// The id of the hidden map that has the chunks.
    pub(crate) chunks_id: u64,
    pub(crate) size: u64,
    /// The first read lists the chunks for all later ones.
    chunks: OnceCell<Arc<[SharedBytes]>>,
}

impl Blob {
    pub(crate) const fn new(chunks_id: u64, size: u64) -> Self {
        let chunks = OnceCell::new();
        Self {
            chunks_id,
            size,
            chunks,
        }
    }

    pub(crate) fn datum(&self, keys: &IdMap<Key>) -> Option<Datum> {
        let stored = self.stored_chunks(keys)?;
        let chunks = self.chunks.get_or_init(|| stored.cloned().collect());
        Some(Datum {
            form: DatumForm::Bytes,
            tag: None,
            bytes: SharedBytes::chunked(Arc::clone(chunks), self.size.try_into().ok()?),
        })
    }

    fn is_complete(&self, keys: &IdMap<Key>) -> bool {
        let chunks = self.stored_chunks(keys);
        chunks.is_some_and(|it| it.map(|it| it.len() as u64).sum::<u64>() == self.size)
    }

    fn stored_chunks<'a>(
        &self,
        keys: &'a IdMap<Key>,
    ) -> Option<impl Iterator<Item = &'a SharedBytes>> {
        let Body::Map(map) = &keys.get(self.chunks_id)?.body else {
            return None;
        };
        Some(map.fields().values().map(|it| &it.bytes))
    }
}

/// The ids of the blobs that lack a chunk, and of the `chunk_maps` that no complete blob uses.
pub(crate) fn damaged(keys: &IdMap<Key>, mut chunk_maps: BTreeSet<u64>) -> Vec<u64> {
    let mut ids = Vec::new();
    for (id, key) in keys.iter() {
        if let Body::Blob(blob) = &key.body
            && !(blob.is_complete(keys) && chunk_maps.remove(&blob.chunks_id))
        {
            ids.push(id);
        }
    }
    ids.extend(chunk_maps);
    ids
}
