//! Resolves the log positions of deliveries to their contents, sharing chunks between items.

use bytes::Bytes;
use tanda_model::{DeliveryBatch, DeliveryItem, Event, Lsn, QueueEvent};

/// Consecutive bytes of the log.
#[derive(Clone)]
pub(crate) struct LogChunk {
    /// The position of the first byte.
    pub(crate) base: Lsn,
    /// The bytes from `base` on.
    pub(crate) bytes: Bytes,
}

/// A chunk keeps up to 1 MiB in memory. A batch may hold one, and one more for each this many bytes
/// of its contents.
const CONTENT_BYTES_PER_CHUNK: usize = 64 << 10;

/// The messages of a delivery, or of the reply to a get.
#[inline]
pub(crate) fn batch_of(event: &Event) -> Option<&DeliveryBatch> {
    if let Event::Queue(_, QueueEvent::Delivery(batch)) = event {
        return Some(batch);
    }
    let Event::Queue(_, QueueEvent::Got(Ok(got))) = event else {
        return None;
    };
    got.batch.as_ref()
}

/// The position and length of each content that must be read from the log.
pub(crate) fn logged_contents(batch: &DeliveryBatch) -> impl Iterator<Item = (Lsn, u32)> {
    let contents = batch.items.iter().map(|item| (item.at, item.len));
    contents.filter(|(at, _)| *at != DeliveryItem::RESOLVED)
}

/// Fills [`DeliveryBatch::chunks`] and points every item into them. `read` returns a chunk that
/// covers the requested range. Neighbouring items reuse the chunk, so they cost one reference
/// count. Small contents that are scattered over many chunks are copied into one.
///
/// Unreadable and unchecked items are removed and returned as a separate batch.
pub(crate) fn resolve(
    batch: &mut DeliveryBatch,
    mut read: impl FnMut(Lsn, u32) -> Option<LogChunk>,
) -> Option<DeliveryBatch> {
    let mut lost: Vec<DeliveryItem> = Vec::new();
    let mut resolver = Resolver {
        content_bytes: batch.items.iter().map(|item| item.len as usize).sum(),
        chunks: &mut batch.chunks,
        held: None,
        copies: None,
    };
    batch.items.retain_mut(|item| {
        let is_found =
            item.at == DeliveryItem::RESOLVED || resolver.place(item, &mut read).is_some();
        let is_sent = is_found && !item.is_unchecked;
        if !is_sent {
            lost.push(*item);
        }
        is_sent
    });
    resolver.finish();
    (!lost.is_empty()).then(|| DeliveryBatch {
        consumer: batch.consumer,
        queue_id: batch.queue_id,
        queue: batch.queue.clone(),
        leased_at: batch.leased_at,
        wall_offset: batch.wall_offset,
        lease_expires_at: batch.lease_expires_at,
        throttled: batch.throttled,
        has_types: false,
        delivery_count: batch.delivery_count,
        items: lost,
        keys: batch.keys.clone(),
        chunks: Vec::new(),
    })
}

struct Resolver<'a> {
    chunks: &'a mut Vec<Bytes>,
    /// The size of the batch's contents.
    content_bytes: usize,
    /// The chunk most recently read, and its index if the batch keeps it.
    held: Option<(LogChunk, Option<u32>)>,
    /// The copied contents, and the index reserved for them.
    copies: Option<(Vec<u8>, u32)>,
}

impl Resolver<'_> {
    #[inline]
    fn place(
        &mut self,
        item: &mut DeliveryItem,
        read: &mut impl FnMut(Lsn, u32) -> Option<LogChunk>,
    ) -> Option<()> {
        let held = self.held.as_ref().filter(|_| !item.is_shared());
        let start = match held.and_then(|(chunk, _)| chunk.start_of(item)) {
            Some(start) => start,
            None => {
                let chunk = read(item.at, item.len)?;
                let start = chunk.start_of(item)?;
                let is_kept = self.chunks.len() <= self.content_bytes / CONTENT_BYTES_PER_CHUNK
                    || item.len as usize >= CONTENT_BYTES_PER_CHUNK;
                let index = is_kept.then(|| push(self.chunks, chunk.bytes.clone()));
                self.held = Some((chunk, index));
                start
            }
        };
        let (chunk, index) = self.held.as_ref()?;
        if let Some(index) = index {
            (item.chunk, item.start) = (*index, start);
            return Some(());
        }
        let capacity = self.content_bytes.min(CONTENT_BYTES_PER_CHUNK);
        let (copies, index) = self.copies.get_or_insert_with(|| {
            (
                Vec::with_capacity(capacity),
                push(self.chunks, Bytes::new()),
            )
        });
        let content = chunk
            .bytes
            .get(start as usize..)?
            .get(..item.len as usize)?;
        (item.chunk, item.start) = (*index, u32::try_from(copies.len()).ok()?);
        copies.extend_from_slice(content);
        Some(())
    }

    fn finish(self) {
        if let Some((copies, index)) = self.copies
            && let Some(chunk) = self.chunks.get_mut(index as usize)
        {
            *chunk = copies.into();
        }
    }
}

fn push(chunks: &mut Vec<Bytes>, chunk: Bytes) -> u32 {
    chunks.push(chunk);
    u32::try_from(chunks.len() - 1).unwrap_or(u32::MAX)
}

impl From<(Lsn, Bytes)> for LogChunk {
    fn from((base, bytes): (Lsn, Bytes)) -> Self {
        Self { base, bytes }
    }
}

impl LogChunk {
    /// The `len` bytes at `at`, or `None` if the chunk does not cover them.
    pub(crate) fn content(&self, at: Lsn, len: u32) -> Option<&[u8]> {
        let start = usize::try_from(at.0.checked_sub(self.base.0)?).ok()?;
        self.bytes.get(start..)?.get(..len as usize)
    }

    /// Returns the offset of the item's content, or `None` if the chunk does not cover it.
    fn start_of(&self, item: &DeliveryItem) -> Option<u32> {
        let start = u32::try_from(item.at.0.checked_sub(self.base.0)?).ok()?;
        let end = start.checked_add(item.len)?;
        (end as usize <= self.bytes.len()).then_some(start)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn item(at: u64, len: u32) -> DeliveryItem {
        DeliveryItem {
            at: Lsn(at),
            len,
            ..DeliveryItem::default()
        }
    }

    /// A log of 100-byte chunks in which the byte at position p is p mod 251.
    fn chunk_at(at: Lsn) -> LogChunk {
        let base = at.0 / 100 * 100;
        let bytes: Vec<u8> = (base..base + 100).map(|p| (p % 251) as u8).collect();
        LogChunk {
            base: Lsn(base),
            bytes: Bytes::from(bytes),
        }
    }

    fn expected(item: &DeliveryItem) -> Vec<u8> {
        (item.at.0..item.at.0 + u64::from(item.len))
            .map(|p| (p % 251) as u8)
            .collect()
    }

    #[test]
    fn neighbours_share_a_read_and_scattered_contents_share_a_copy() {
        let mut batch = DeliveryBatch {
            items: vec![item(210, 10), item(220, 80), item(305, 5), item(200, 3)],
            ..DeliveryBatch::default()
        };
        let mut reads = Vec::new();
        let lost = resolve(&mut batch, |at, len| {
            reads.push((at.0, len));
            Some(chunk_at(at))
        });
        assert!(lost.is_none());
        assert_eq!(reads, [(210, 10), (305, 5), (200, 3)]);
        let sizes: Vec<_> = batch.chunks.iter().map(Bytes::len).collect();
        assert_eq!(sizes, [100, 5 + 3]);
        for item in &batch.items {
            assert_eq!(batch.content(item), expected(item));
        }
    }

    #[test]
    fn contents_that_came_with_the_batch_stay() {
        let mut resolved = item(DeliveryItem::RESOLVED.0, 4);
        resolved.start = 1;
        let mut batch = DeliveryBatch {
            items: vec![item(10, 5), resolved, item(20, 5)],
            chunks: vec![Bytes::from_static(b"-live-")],
            ..DeliveryBatch::default()
        };
        assert!(resolve(&mut batch, |at, _| Some(chunk_at(at))).is_none());
        assert_eq!(batch.content(&batch.items[1]), b"live");
        assert_eq!(batch.content(&batch.items[2]), expected(&item(20, 5)));
        assert_eq!(batch.chunks.len(), 2);
    }

    #[test]
    fn unreadable_items_leave_the_batch() {
        let mut batch = DeliveryBatch {
            queue: "jobs".into(),
            items: vec![item(10, 5), item(110, 5), item(210, 5), item(296, 8)],
            ..DeliveryBatch::default()
        };
        let lost = resolve(&mut batch, |at, _| (at.0 != 110).then(|| chunk_at(at))).unwrap();
        // 296..304 crosses the end of the reader's chunk.
        assert_eq!(lost.items, [item(110, 5), item(296, 8)]);
        assert_eq!(&*lost.queue, "jobs");
        assert_eq!(batch.items.len(), 2);
        for item in &batch.items {
            assert_eq!(batch.content(item), expected(item));
        }
    }

    #[test]
    fn positions_at_the_end_of_the_number_space_are_errors() {
        let mut batch = DeliveryBatch {
            items: vec![item(u64::MAX - 1, u32::MAX), item(5, u32::MAX)],
            ..DeliveryBatch::default()
        };
        let lost = resolve(&mut batch, |_, _| Some(chunk_at(Lsn(0)))).unwrap();
        assert_eq!(lost.items.len(), 2);
        assert!(batch.items.is_empty());
        assert!(batch.chunks.is_empty());
    }
}
