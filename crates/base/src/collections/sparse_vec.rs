//! A vector with gaps.

use super::chunk::{CHUNK, Chunk};
use super::{SMALL_RESERVE, ShrinkIfSparse};

/// A map from small integers, such as the indexes of a [`Slab`](super::Slab), to elements.
///
/// It is an array while it is well filled. When more than half of its capacity is unused, a removal
/// compacts one chunk. That changes no index, so references and cursors stay valid.
#[derive(Debug)]
pub struct SparseVec<T, const RESERVE: usize = SMALL_RESERVE> {
    chunks: Vec<Chunk<T>>,
    len: u32,
    capacity: u32,
    end: u32,
    /// Chunks are compacted in turn, so that a busy one is not compacted again and again.
    compacted: u32,
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::indexing_slicing,
    reason = "indexes are u32, and a chunk is added or found before its use"
)]
impl<T, const RESERVE: usize> SparseVec<T, RESERVE> {
    /// Creates an empty container without allocating.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            chunks: Vec::new(),
            len: 0,
            capacity: 0,
            end: 0,
            compacted: 0,
        }
    }

    /// Number of elements.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len as usize
    }

    /// Whether there are no elements.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// All indexes in use are below this bound. A removal may lower it.
    #[must_use]
    pub const fn end(&self) -> u32 {
        self.end
    }

    /// Number of elements for which memory is allocated.
    #[must_use]
    pub const fn capacity(&self) -> usize {
        self.capacity as usize
    }

    /// Approximate memory usage.
    #[must_use]
    pub const fn memory_bytes(&self) -> usize {
        self.capacity() * size_of::<Option<T>>() + self.chunks.len() * size_of::<Chunk<T>>()
    }

    /// Whether [`ShrinkIfSparse`] would free elements.
    #[must_use]
    pub const fn is_sparse(&self) -> bool {
        self.exceeds(SMALL_RESERVE)
    }

    /// The element at `index`.
    #[must_use]
    #[inline]
    pub fn get(&self, index: u32) -> Option<&T> {
        let (number, offset) = locate(index);
        self.chunks.get(number)?.get(offset)
    }

    /// The element at `index`, mutably.
    #[inline]
    pub fn get_mut(&mut self, index: u32) -> Option<&mut T> {
        let (number, offset) = locate(index);
        self.chunks.get_mut(number)?.get_mut(offset)
    }

    /// The element at `index`, which `create` supplies if there is none.
    #[inline]
    pub fn get_or_insert_with(&mut self, index: u32, create: impl FnOnce() -> T) -> &mut T {
        if self.get(index).is_none() {
            self.insert(index, create());
        }
        self.at_mut(index)
    }

    /// The element at `index`, which must exist.
    #[must_use]
    #[inline]
    #[track_caller]
    pub fn at(&self, index: u32) -> &T {
        let Some(value) = self.get(index) else {
            missing(index)
        };
        value
    }

    /// Like [`Self::at`], mutably.
    #[inline]
    #[track_caller]
    pub fn at_mut(&mut self, index: u32) -> &mut T {
        let Some(value) = self.get_mut(index) else {
            missing(index)
        };
        value
    }

    /// Sets the element at `index`, and returns the previous one.
    #[inline]
    pub fn insert(&mut self, index: u32, value: T) -> Option<T> {
        let (number, offset) = locate(index);
        if self.chunk(number).is_none_or(|it| offset >= it.dense_len()) {
            self.allocate(number, offset);
        }
        let old = self.chunks[number].insert(offset, value);
        self.len += u32::from(old.is_none());
        self.end = self.end.max(index + 1);
        old
    }

    /// Inserts or removes an element.
    #[inline]
    pub fn set(&mut self, index: u32, value: Option<T>) {
        match value {
            Some(value) => self.insert(index, value),
            None => self.remove(index),
        };
    }

    /// Removes the element at `index`.
    #[inline]
    pub fn remove(&mut self, index: u32) -> Option<T> {
        let (number, offset) = locate(index);
        let chunk = self.chunks.get_mut(number)?;
        let value = chunk.remove(offset)?;
        self.len -= 1;
        if chunk.len() == 0 && number > 0 {
            self.change(number, |it| *it = Chunk::default());
        }
        if self.exceeds(RESERVE) {
            self.compact_next();
        }
        // Only one, or adding and removing a high index would visit all chunks each time.
        self.pop_empty_chunk();
        Some(value)
    }

    /// Iterates in the order of the indexes.
    pub fn iter(&self) -> impl Iterator<Item = (u32, &T)> + Clone {
        (0..self.end).filter_map(|index| Some((index, self.get(index)?)))
    }

    /// Like [`Self::iter`], without the indexes.
    pub fn values(&self) -> impl Iterator<Item = &T> + Clone {
        self.iter().map(|(_, value)| value)
    }

    pub(super) fn chunk(&self, number: usize) -> Option<&Chunk<T>> {
        self.chunks.get(number)
    }

    /// Drops the empty chunks at the end.
    pub(super) fn lower_end(&mut self) {
        while self.pop_empty_chunk() {}
        if self.is_empty() {
            self.end = 0;
        }
    }

    #[inline]
    fn pop_empty_chunk(&mut self) -> bool {
        let is_empty = matches!(self.chunks.as_slice(), [_, .., last] if last.len() == 0);
        if is_empty {
            self.pop_chunk();
        }
        is_empty
    }

    #[cold]
    fn pop_chunk(&mut self) {
        self.chunks.pop();
        self.chunks.shrink_if_sparse();
        self.end = self.end.min((self.chunks.len() * CHUNK) as u32);
    }

    const fn exceeds(&self, reserve: usize) -> bool {
        self.capacity() > 2 * self.len() + reserve
    }

    /// Extends a chunk's array to `offset` if that leaves it well filled, or adds a packed cell.
    #[cold]
    fn allocate(&mut self, number: usize, offset: usize) {
        if number >= self.chunks.len() {
            // Most vectors never have a second chunk.
            self.chunks.reserve_exact(usize::from(number == 0));
            self.chunks.resize_with(number + 1, Chunk::default);
        }
        // Growth stays well below the threshold of compaction, so that the two do not alternate.
        let room = (self.len() * 3 / 2 + RESERVE).saturating_sub(self.capacity());
        let factor = if number == 0 { 1 } else { 4 };
        let generous = (factor * (offset + 1).next_power_of_two()).min(CHUNK);
        self.change(number, |it| {
            if offset <= 4 * it.len() && generous <= it.dense_len() + room {
                it.resize(generous);
            } else if offset <= it.len() * 9 / 8 {
                it.resize(((offset + 1) * 3 / 2).min(CHUNK));
            } else {
                it.packed_cell(offset);
            }
        });
    }

    #[cold]
    fn compact_next(&mut self) {
        let count = self.chunks.len();
        let next = count.min(self.compacted as usize + 1);
        let is_sparse = |it: &usize| self.chunks[*it].capacity() > 2 * self.chunks[*it].len();
        if let Some(number) = (next..count).chain(0..next).find(is_sparse) {
            self.change(number, Chunk::compact);
            self.compacted = number as u32;
        }
    }

    #[inline(never)]
    fn change(&mut self, number: usize, change: impl FnOnce(&mut Chunk<T>)) {
        let chunk = &mut self.chunks[number];
        self.capacity -= chunk.capacity() as u32;
        change(chunk);
        self.capacity += chunk.capacity() as u32;
    }
}

impl<T, const RESERVE: usize> ShrinkIfSparse for SparseVec<T, RESERVE> {
    fn shrink_if_sparse(&mut self) {
        while self.is_sparse() {
            self.compact_next();
        }
        self.lower_end();
    }
}

impl<T, const RESERVE: usize> Default for SparseVec<T, RESERVE> {
    fn default() -> Self {
        Self::new()
    }
}

/// The number of an index's chunk, and its offset there.
#[inline]
pub(super) const fn locate(index: u32) -> (usize, usize) {
    (index as usize / CHUNK, index as usize % CHUNK)
}

#[cold]
#[track_caller]
fn missing(index: u32) -> ! {
    unreachable!("no element has the index {index}")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        #[test]
        fn it_is_a_map_whose_capacity_follows_its_length(
            ops in prop::collection::vec(
                (any::<[bool; 2]>(), 0..3_000_u32, 1..2_000_u32, 1..40_u32), 1..20),
        ) {
            let (mut vec, mut model) = (SparseVec::<u32>::new(), BTreeMap::new());
            for ([inserts, is_dense], from, count, step) in ops {
                let from = from.saturating_sub(500);
                for index in (from..from + count).filter(|it| (it % step != 0) == is_dense) {
                    let before = vec.capacity();
                    match inserts {
                        true => assert_eq!(vec.insert(index, from), model.insert(index, from)),
                        false => assert_eq!(vec.remove(index), model.remove(&index)),
                    }
                    prop_assert!(vec.capacity().abs_diff(before) <= 3 * CHUNK);
                    prop_assert!(!vec.exceeds(2 * CHUNK));
                }
                prop_assert_eq!(vec.len(), model.len());
                prop_assert_eq!(vec.capacity(), vec.chunks.iter().map(Chunk::capacity).sum());
                prop_assert!(vec.iter().eq(model.iter().map(|(index, it)| (*index, it))));
            }
        }
    }

    #[test]
    fn a_reserve_stays_until_its_owner_releases_it() {
        let mut vec = SparseVec::<u32, 1024>::new();
        (0..1_000).for_each(|it| _ = vec.insert(it, it));
        (0..999).for_each(|it| _ = vec.remove(it));
        assert_eq!(vec.capacity(), 1024);
        vec.shrink_if_sparse();
        assert_eq!((vec.capacity(), vec.get(999)), (1, Some(&999)));
    }
}
