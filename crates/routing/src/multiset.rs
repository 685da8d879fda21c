//! A sorted multiset, so that bindings with the same effect are visited once.

use tanda_base::collections::ShrinkIfSparse;

/// Distinct values in order, each with the number of times it was inserted.
#[derive(Debug)]
pub(crate) struct Multiset<T>(Vec<(T, usize)>);

impl<T> Default for Multiset<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T: Ord> Multiset<T> {
    pub(crate) fn insert(&mut self, value: T) {
        match self.0.binary_search_by(|(it, _)| it.cmp(&value)) {
            Ok(at) => {
                if let Some((_, count)) = self.0.get_mut(at) {
                    *count += 1;
                }
            }
            // Most sets only ever have one value, and `insert` would allocate for four.
            Err(_) if self.0.is_empty() => self.0 = vec![(value, 1)],
            Err(at) => self.0.insert(at, (value, 1)),
        }
    }

    /// Removes one occurrence. False when there was none.
    pub(crate) fn remove(&mut self, value: &T) -> bool {
        let Ok(at) = self.0.binary_search_by(|(it, _)| it.cmp(value)) else {
            return false;
        };
        match self.0.get_mut(at) {
            Some((_, count)) if *count > 1 => *count -= 1,
            _ => drop(self.0.remove(at)),
        }
        self.0.shrink_if_sparse();
        true
    }

    /// Each distinct value once.
    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = &T> {
        self.0.iter().map(|(value, _)| value)
    }

    /// The number of distinct values.
    pub(crate) const fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The number of occurrences of all values.
    pub(crate) fn total(&self) -> usize {
        self.0.iter().map(|(_, count)| count).sum()
    }
}
