//! Sorts and collects with little generic code. The standard library compiles another copy of its
//! sort for each closure, and for each iterator that is collected into a B-tree.

use std::cmp::Ordering;

pub(crate) trait CollectTree: Iterator + Sized {
    /// Collects a B-tree by inserting each item.
    fn collect_tree<C: Default + Extend<Self::Item>>(self) -> C {
        let mut tree = C::default();
        tree.extend(self);
        tree
    }
}

impl<I: Iterator> CollectTree for I {}

/// A stable sort, for lists that are short or rarely sorted.
pub(crate) fn sort_by<T>(items: &mut Vec<T>, order: impl Fn(&T, &T) -> Ordering) {
    let indexes = sorted_indexes(items.len(), &|a, b| {
        let pair = items.get(a).zip(items.get(b));
        pair.map_or(Ordering::Equal, |(a, b)| order(a, b))
    });
    let mut unsorted: Vec<_> = items.drain(..).map(Some).collect();
    for index in indexes {
        items.extend(unsorted.get_mut(index).and_then(Option::take));
    }
}

/// See [`sort_by`].
pub(crate) fn sort_by_key<T, K: Ord>(items: &mut Vec<T>, key: impl Fn(&T) -> K) {
    sort_by(items, |a, b| key(a).cmp(&key(b)));
}

fn sorted_indexes(len: usize, order: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut indexes: Vec<_> = (0..len).collect();
    indexes.sort_by(|a, b| order(*a, *b));
    indexes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_equals_that_of_the_standard_stable_sort() {
        for len in 0..50_u32 {
            let mut items: Vec<_> = (0..len).rev().collect();
            let mut expected = items.clone();
            expected.sort_by_key(|it| it * 5 % 7);
            sort_by_key(&mut items, |it| it * 5 % 7);
            assert_eq!(items, expected);
        }
    }
}
