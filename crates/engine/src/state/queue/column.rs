//! An optional value per message, for properties that do not fit into its entry.

use super::entries::Slot;

const CHUNK: usize = 1024;
/// An empty column keeps memory for this many values.
const KEPT: usize = 64;

/// Values by slot. Only chunks of slots that have a value take memory.
#[derive(Debug)]
pub(super) struct Column<T> {
    chunks: Vec<Chunk<T>>,
    /// The last chunk that became empty. Leases fill and empty the same chunk again and again.
    spare: Vec<Option<T>>,
    /// The number of values that there is memory for.
    capacity: usize,
}

#[derive(Debug)]
struct Chunk<T> {
    values: Vec<Option<T>>,
    len: usize,
}

impl<T: Copy> Column<T> {
    pub(super) const fn new() -> Self {
        Self {
            chunks: Vec::new(),
            spare: Vec::new(),
            capacity: 0,
        }
    }

    pub(super) fn get(&self, slot: Slot) -> Option<T> {
        let chunk = self.chunks.get(slot as usize / CHUNK)?;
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
        let Some(chunk) = self.chunks.get_mut(slot as usize / CHUNK) else {
            return;
        };
        let value = chunk.values.get_mut(slot as usize % CHUNK);
        if value.and_then(Option::take).is_none() {
            return;
        }
        chunk.len -= 1;
        if chunk.len == 0 {
            self.capacity -= self.spare.len();
            self.spare = core::mem::take(&mut chunk.values);
        }
    }

    /// Frees most of the memory of a column without values.
    pub(super) fn shrink(&mut self) {
        if self.capacity > KEPT || self.chunks.len() > 1 {
            *self = Self::new();
        }
    }

    pub(super) const fn memory_bytes(&self) -> usize {
        self.capacity * size_of::<Option<T>>() + self.chunks.len() * size_of::<Chunk<T>>()
    }

    /// The number of values. Not constant time.
    pub(super) fn count(&self) -> usize {
        self.chunks.iter().map(|chunk| chunk.len).sum()
    }

    #[expect(
        clippy::indexing_slicing,
        reason = "both vectors have just been grown to fit"
    )]
    fn insert(&mut self, slot: Slot, value: T) {
        let (number, offset) = (slot as usize / CHUNK, slot as usize % CHUNK);
        if number >= self.chunks.len() {
            self.chunks.resize_with(number + 1, || Chunk {
                values: Vec::new(),
                len: 0,
            });
        }
        let chunk = &mut self.chunks[number];
        if chunk.len == 0 {
            chunk.values = core::mem::take(&mut self.spare);
        }
        if offset >= chunk.values.len() {
            let grown = (offset + 1).next_power_of_two();
            self.capacity += grown - chunk.values.len();
            chunk.values.resize(grown, None);
        }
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
                let slot = chunk * 1024 + offset / 200 * 200;
                column.set(slot, value);
                map.insert(slot, value);
                prop_assert!(map.iter().all(|(slot, value)| column.get(*slot) == *value));
                prop_assert_eq!(column.count(), map.values().flatten().count());
                let held: usize = column.chunks.iter().map(|chunk| chunk.values.len()).sum();
                prop_assert_eq!(column.capacity, held + column.spare.len());
            }
        }
    }
}
