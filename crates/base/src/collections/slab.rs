//! A collection that assigns an index to each element.

use core::cmp::Reverse;
use core::ops::Deref;
use std::collections::BinaryHeap;

use super::chunk::{CHUNK, Chunk};
use super::sparse_vec::locate;
use super::{SMALL_RESERVE, ShrinkIfSparse, SparseVec};

/// A [`SparseVec`] that gives each new element the lowest free index, so that the high chunks of a
/// past burst become empty.
#[derive(Debug)]
pub struct Slab<T, const RESERVE: usize = SMALL_RESERVE> {
    values: SparseVec<T, RESERVE>,
    /// The chunks that are not full, up to the first that never was. `None` stands for chunk 0.
    #[expect(clippy::box_collection, reason = "an empty queue must be small")]
    open: Option<Box<BinaryHeap<Reverse<usize>>>>,
}

impl<T, const RESERVE: usize> Slab<T, RESERVE> {
    /// Creates an empty container without allocating.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            values: SparseVec::new(),
            open: None,
        }
    }

    /// Adds an element, and returns its index.
    ///
    /// # Panics
    /// If the slab has 2^32 - 2 elements.
    #[inline]
    pub fn insert(&mut self, value: T) -> u32 {
        let lowest = self.open.as_ref().and_then(|it| it.peek());
        let number = lowest.map_or(0, |it| it.0);
        let chunk = self.values.chunk(number);
        let offset = chunk.map_or(0, Chunk::first_vacant);
        if chunk.is_some_and(|it| it.len() == CHUNK - 1) {
            self.close_lowest(number);
        }
        let index = u32::try_from(number * CHUNK + offset).unwrap_or(u32::MAX);
        assert!(
            index < u32::MAX - 1,
            "a slab holds at most 2^32 - 2 elements"
        );
        self.values.insert(index, value);
        index
    }

    #[cold]
    fn close_lowest(&mut self, number: usize) {
        let open = self.open.get_or_insert_default();
        open.pop();
        if open.is_empty() {
            open.push(Reverse(number + 1));
        }
    }

    /// Removes the element at `index`.
    #[inline]
    pub fn remove(&mut self, index: u32) -> Option<T> {
        let (number, _) = locate(index);
        let chunk_len = self.values.chunk(number)?.len();
        let value = self.values.remove(index)?;
        if chunk_len == CHUNK {
            self.open.get_or_insert_default().push(Reverse(number));
        } else if chunk_len == 1 {
            self.values.lower_end();
            self.open.take_if(|_| self.values.is_empty());
        }
        Some(value)
    }

    /// See [`SparseVec::get_mut`].
    #[inline]
    pub fn get_mut(&mut self, index: u32) -> Option<&mut T> {
        self.values.get_mut(index)
    }

    /// See [`SparseVec::at_mut`].
    #[inline]
    #[track_caller]
    pub fn at_mut(&mut self, index: u32) -> &mut T {
        self.values.at_mut(index)
    }
}

impl<T, const RESERVE: usize> Deref for Slab<T, RESERVE> {
    type Target = SparseVec<T, RESERVE>;

    #[inline]
    fn deref(&self) -> &Self::Target {
        &self.values
    }
}

impl<T, const RESERVE: usize> ShrinkIfSparse for Slab<T, RESERVE> {
    fn shrink_if_sparse(&mut self) {
        self.values.shrink_if_sparse();
    }
}

impl<T, const RESERVE: usize> Default for Slab<T, RESERVE> {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn a_new_element_gets_the_lowest_free_index(
            ops in prop::collection::vec((0..2_500_u32, 0..2_000_u32, 2..3_000_u32), 1..8),
        ) {
            let (mut slab, mut free, mut end) = (Slab::<u32>::new(), BTreeSet::new(), 0);
            for (added, from, step) in ops {
                for _ in 0..added {
                    let lowest = free.pop_first().unwrap_or(end);
                    end = end.max(lowest + 1);
                    prop_assert_eq!(slab.insert(lowest), lowest);
                }
                for index in (from.saturating_sub(700)..end).filter(|it| (it + 1) % step != 0) {
                    prop_assert_eq!(slab.remove(index), free.insert(index).then_some(index));
                }
                prop_assert!(slab.values().copied().eq((0..end).filter(|it| !free.contains(it))));
            }
        }
    }

    #[test]
    fn the_capacity_follows_the_survivors_of_a_burst() {
        let patterns: [fn(&u32) -> bool; 4] = [
            |it| *it < 9,
            |it| *it > 19_990,
            |it| it % 3 == 0,
            |it| it % 1_000 == 0,
        ];
        for survives in patterns {
            let mut slab = Slab::<u32>::new();
            (0..20_000).for_each(|it| _ = slab.insert(it));
            let (survivors, others): (Vec<_>, Vec<_>) = (0..20_000).partition(survives);
            for index in others.into_iter().chain(survivors) {
                assert_eq!(slab.remove(index), Some(index));
                assert!(slab.capacity() <= 2 * slab.len() + SMALL_RESERVE);
            }
            assert_eq!(slab.end(), 0);
        }
    }
}
