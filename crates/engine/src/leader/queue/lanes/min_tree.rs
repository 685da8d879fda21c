//! An array of numbers that knows its minimum.

use tanda_base::collections::SparseVec;

/// A node of `u64` has the size of a cache line.
const FANOUT: usize = 8;

type Node<T> = [T; FANOUT];

pub(super) trait Element: Copy + Ord {
    const ABSENT: Self;
}

impl Element for u64 {
    const ABSENT: Self = Self::MAX;
}

impl Element for (u64, u64) {
    const ABSENT: Self = (u64::MAX, u64::MAX);
}

/// A tournament tree: each node holds the minima of its children. Unlike a heap, it changes any
/// element in place, so it has no outdated entries and is never rebuilt.
#[derive(Debug)]
pub(super) struct MinTree<T = u64> {
    root: Node<T>,
    /// The levels below the root, beginning with the elements. They have no empty nodes.
    levels: Vec<SparseVec<Node<T>>>,
}

impl<T: Element> Default for MinTree<T> {
    fn default() -> Self {
        Self {
            root: [T::ABSENT; FANOUT],
            levels: Vec::new(),
        }
    }
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::indexing_slicing,
    reason = "indexes are u32, and `set` adds levels until the root covers them"
)]
impl<T: Element> MinTree<T> {
    pub(super) fn set(&mut self, index: u32, value: Option<T>) {
        let (mut index, mut value) = (index as usize, value.unwrap_or(T::ABSENT));
        while self.levels.iter().fold(index, |it, _| it / FANOUT) >= FANOUT {
            let old_root = core::mem::replace(&mut self.root, [T::ABSENT; FANOUT]);
            self.root[0] = least(&old_root);
            let mut level = SparseVec::new();
            level.set(0, (self.root[0] != T::ABSENT).then_some(old_root));
            self.levels.push(level);
        }
        for level in &mut self.levels {
            let number = (index / FANOUT) as u32;
            if value == T::ABSENT && level.get(number).is_none() {
                return;
            }
            let node = level.get_or_insert_with(number, || [T::ABSENT; FANOUT]);
            if core::mem::replace(&mut node[index % FANOUT], value) == value {
                return;
            }
            (index, value) = (index / FANOUT, least(node));
            if value == T::ABSENT {
                level.remove(number);
            }
        }
        self.root[index] = value;
    }

    pub(super) fn get(&self, index: u32) -> Option<T> {
        let index = index as usize;
        let value = match self.levels.first() {
            Some(level) => level.get((index / FANOUT) as u32)?[index % FANOUT],
            None => *self.root.get(index)?,
        };
        (value != T::ABSENT).then_some(value)
    }

    /// The lowest value and its index.
    pub(super) fn min(&self) -> Option<(T, u32)> {
        let value = Some(least(&self.root)).filter(|it| *it != T::ABSENT)?;
        let find = |node: &Node<T>| node.iter().position(|it| *it == value);
        let mut index = find(&self.root)?;
        for level in self.levels.iter().rev() {
            index = index * FANOUT + find(level.get(index as u32)?)?;
        }
        Some((value, u32::try_from(index).ok()?))
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.levels.iter().map(SparseVec::len).sum::<usize>() * size_of::<Node<T>>()
    }
}

fn least<T: Element>(node: &Node<T>) -> T {
    node.iter().copied().fold(T::ABSENT, T::min)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn the_minimum_follows_every_change_while_the_tree_grows() {
        let (mut tree, mut model) = (MinTree::default(), BTreeMap::new());
        for step in 1..3_000_u32 {
            let draw = step.wrapping_mul(0x9e37_79b9) >> 8;
            let (index, value) = match tree.min() {
                Some((_, index)) if draw % 3 == 0 => (index, None),
                _ => (draw % (2 * step), Some(u64::from(draw % 1_000))),
            };
            tree.set(index, value);
            model.insert(index, value);
            let present = model
                .iter()
                .filter_map(|(index, it)| Some(((*it)?, *index)));
            assert_eq!((tree.min(), tree.get(index)), (present.min(), value));
        }
    }
}
