//! An optional value per message, for properties that do not fit into its entry.

use super::entries::Slot;

/// Small, because deliveries from many lanes each touch a different chunk.
const CHUNK: usize = 32;

/// Values by slot. Only chunks of slots that have a value take memory.
#[derive(Debug)]
pub(super) struct Column<T> {
    chunks: Vec<Option<Box<Chunk<T>>>>,
    /// The last chunk that became empty. Leases fill and empty the same chunk again and again.
    spare: Option<Box<Chunk<T>>>,
    /// The chunks that have values.
    allocated: usize,
}

#[derive(Debug)]
struct Chunk<T> {
    values: [Option<T>; CHUNK],
    len: usize,
}

impl<T: Copy> Column<T> {
    pub(super) const fn new() -> Self {
        Self {
            chunks: Vec::new(),
            spare: None,
            allocated: 0,
        }
    }

    pub(super) fn get(&self, slot: Slot) -> Option<T> {
        let chunk = self.chunks.get(slot as usize / CHUNK)?.as_ref()?;
        *chunk.values.get(slot as usize % CHUNK)?
    }

    #[inline]
    pub(super) fn set(&mut self, slot: Slot, value: Option<T>) {
        match value {
            Some(value) => self.insert(slot, value),
            None => self.remove(slot),
        }
    }

    #[inline]
    pub(super) fn remove(&mut self, slot: Slot) {
        let Some(entry) = self.chunks.get_mut(slot as usize / CHUNK) else {
            return;
        };
        let Some(chunk) = entry else { return };
        let value = chunk.values.get_mut(slot as usize % CHUNK);
        chunk.len -= usize::from(value.and_then(Option::take).is_some());
        if chunk.len == 0 {
            self.spare = entry.take();
            self.allocated -= 1;
        }
    }

    /// Frees the index of a large column that has no values left.
    pub(super) fn shrink(&mut self) {
        if self.chunks.len() > CHUNK {
            self.chunks = Vec::new();
        }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.allocated == 0
    }

    pub(super) const fn memory_bytes(&self) -> usize {
        self.allocated * size_of::<Chunk<T>>() + self.chunks.len() * size_of::<usize>()
    }

    /// The number of values. Not constant time.
    pub(super) fn count(&self) -> usize {
        self.chunks.iter().flatten().map(|chunk| chunk.len).sum()
    }

    #[expect(
        clippy::indexing_slicing,
        reason = "the index has just been grown to fit"
    )]
    fn insert(&mut self, slot: Slot, value: T) {
        let (number, offset) = (slot as usize / CHUNK, slot as usize % CHUNK);
        if number >= self.chunks.len() {
            self.chunks.resize_with(number + 1, || None);
        }
        let chunk = self.chunks[number].get_or_insert_with(|| {
            self.allocated += 1;
            self.spare.take().unwrap_or_else(|| {
                Box::new(Chunk {
                    values: [None; CHUNK],
                    len: 0,
                })
            })
        });
        chunk.len += usize::from(chunk.values[offset].replace(value).is_none());
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_column_behaves_like_a_map_and_counts_its_memory(
            steps in prop::collection::vec((0..4_u32, 0..1024_u32, any::<Option<u8>>()), 0..200),
        ) {
            let (mut column, mut map) = (Column::new(), BTreeMap::new());
            for (chunk, offset, value) in steps {
                let slot = chunk * 1024 + offset % 3 * 20;
                column.set(slot, value);
                map.insert(slot, value);
                prop_assert!(map.iter().all(|(slot, value)| column.get(*slot) == *value));
                prop_assert_eq!(column.count(), map.values().flatten().count());
                prop_assert_eq!(column.allocated, column.chunks.iter().flatten().count());
            }
        }
    }
}
