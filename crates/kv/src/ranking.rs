//! A sorted set: members ordered by score, then bytewise.
//!
//! A weight-balanced tree with subtree sizes gives rank queries in O(log n). A hash table maps a
//! member to its node without copying the member.

use core::cmp::Ordering;

use ahash::RandomState;
use tanda_base::collections::{IncrementalTable, Slab};

/// No node.
const NIL: u32 = u32::MAX;
/// Maximum weight ratio of siblings. For Adams' trees, (3, 2) is the only integer pair known to
/// work.
const HEAVIER: u64 = 3;
/// The weight ratio from which a double rotation is used.
const DOUBLE: u64 = 2;

#[derive(Debug)]
struct Node {
    left: u32,
    right: u32,
    size: u32,
    score: f64,
    member: Box<[u8]>,
}

/// Members with their scores.
#[derive(Debug)]
pub struct Ranking {
    nodes: Slab<Node>,
    /// The next node that the cleanup of a deleted ranking frees.
    next_freed: u32,
    root: u32,
    by_member: IncrementalTable<u32>,
    hasher: RandomState,
    text_bytes: usize,
}

fn order(left: (f64, &[u8]), right: (f64, &[u8])) -> Ordering {
    let by_score = left.0.total_cmp(&right.0);
    by_score.then_with(|| left.1.cmp(right.1))
}

impl Ranking {
    /// Creates an empty ranking.
    pub fn new(hasher: &RandomState) -> Self {
        Self {
            nodes: Slab::new(),
            next_freed: 0,
            root: NIL,
            by_member: IncrementalTable::new(),
            hasher: hasher.clone(),
            text_bytes: 0,
        }
    }

    /// The number of members.
    #[expect(clippy::len_without_is_empty, reason = "no caller needs it")]
    pub const fn len(&self) -> usize {
        self.by_member.len()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        // About nine bytes per table entry, as the table is half empty.
        self.nodes.capacity() * (size_of::<Node>() + 9) + self.text_bytes
    }

    fn at(&self, node: u32) -> &Node {
        self.nodes.at(node)
    }

    fn at_mut(&mut self, node: u32) -> &mut Node {
        self.nodes.at_mut(node)
    }

    fn size(&self, node: u32) -> u32 {
        if node == NIL { 0 } else { self.at(node).size }
    }

    fn key(&self, node: u32) -> (f64, &[u8]) {
        let node = self.at(node);
        (node.score, &node.member)
    }

    fn find(&self, member: &[u8]) -> Option<u32> {
        let hash = self.hasher.hash_one(member);
        let found = |node: &u32| &*self.at(*node).member == member;
        self.by_member.find(hash, found).copied()
    }

    /// A member's score.
    pub fn score(&self, member: &[u8]) -> Option<f64> {
        self.find(member).map(|node| self.at(node).score)
    }

    /// Adds a member or changes its score.
    pub fn set(&mut self, member: &[u8], score: f64) {
        self.remove(member);
        let node = Node {
            left: NIL,
            right: NIL,
            size: 1,
            score,
            member: member.into(),
        };
        self.text_bytes += member.len();
        let number = self.nodes.insert(node);
        self.root = self.insert(self.root, number);
        let (nodes, hasher) = (&self.nodes, &self.hasher);
        let hash_of = |node: &u32| hasher.hash_one(&*nodes.at(*node).member);
        let hash = hasher.hash_one(member);
        self.by_member.insert_unique(hash, number, hash_of);
    }

    /// Returns whether the member existed.
    pub fn remove(&mut self, member: &[u8]) -> bool {
        let hash = self.hasher.hash_one(member);
        let nodes = &self.nodes;
        let is_it = |node: &u32| &*nodes.at(*node).member == member;
        let hash_of = |node: &u32| self.hasher.hash_one(&*nodes.at(*node).member);
        let Some(number) = self.by_member.remove(hash, is_it, hash_of) else {
            return false;
        };
        self.root = self.unlink(self.root, number);
        self.text_bytes -= member.len();
        self.nodes.remove(number);
        true
    }

    /// Removes one node, for incremental cleanup. Returns false if none remains.
    pub(crate) fn shrink(&mut self) -> bool {
        self.nodes.remove(self.next_freed);
        self.next_freed += 1;
        !self.nodes.is_empty()
    }

    fn insert(&mut self, tree: u32, new: u32) -> u32 {
        if tree == NIL {
            return new;
        }
        if order(self.key(new), self.key(tree)).is_lt() {
            let left = self.insert(self.at(tree).left, new);
            self.at_mut(tree).left = left;
        } else {
            let right = self.insert(self.at(tree).right, new);
            self.at_mut(tree).right = right;
        }
        self.rebalance(tree)
    }

    /// Removes `node`, which must be in `tree`, and returns the new root.
    fn unlink(&mut self, tree: u32, node: u32) -> u32 {
        if tree == NIL {
            return NIL;
        }
        let (left, right) = (self.at(tree).left, self.at(tree).right);
        if tree == node {
            return self.join(left, right);
        }
        if order(self.key(node), self.key(tree)).is_lt() {
            let left = self.unlink(left, node);
            self.at_mut(tree).left = left;
        } else {
            let right = self.unlink(right, node);
            self.at_mut(tree).right = right;
        }
        self.rebalance(tree)
    }

    /// Joins two trees; all of `left` sorts before `right`.
    fn join(&mut self, left: u32, right: u32) -> u32 {
        if left == NIL {
            return right;
        }
        if right == NIL {
            return left;
        }
        let middle = if self.size(left) > self.size(right) {
            let last = self.edge(left, |node| node.right);
            let left = self.unlink(left, last);
            self.at_mut(last).left = left;
            self.at_mut(last).right = right;
            last
        } else {
            let first = self.edge(right, |node| node.left);
            let right = self.unlink(right, first);
            self.at_mut(first).left = left;
            self.at_mut(first).right = right;
            first
        };
        self.rebalance(middle)
    }

    fn edge(&self, tree: u32, next: impl Fn(&Node) -> u32) -> u32 {
        let mut node = tree;
        while next(self.at(node)) != NIL {
            node = next(self.at(node));
        }
        node
    }

    fn update_size(&mut self, tree: u32) {
        let (left, right) = (self.at(tree).left, self.at(tree).right);
        self.at_mut(tree).size = self.size(left) + self.size(right) + 1;
    }

    /// Rebalances a node whose subtrees are balanced and at most one node out of proportion.
    fn rebalance(&mut self, tree: u32) -> u32 {
        self.update_size(tree);
        let (left, right) = (self.at(tree).left, self.at(tree).right);
        let (l, r) = (u64::from(self.size(left)), u64::from(self.size(right)));
        if l + r <= 1 {
            return tree;
        }
        if r > HEAVIER * l {
            let (inner, outer) = (self.at(right).left, self.at(right).right);
            if u64::from(self.size(inner)) >= DOUBLE * u64::from(self.size(outer)) {
                let right = self.rotate_right(right);
                self.at_mut(tree).right = right;
            }
            return self.rotate_left(tree);
        }
        if l > HEAVIER * r {
            let (outer, inner) = (self.at(left).left, self.at(left).right);
            if u64::from(self.size(inner)) >= DOUBLE * u64::from(self.size(outer)) {
                let left = self.rotate_left(left);
                self.at_mut(tree).left = left;
            }
            return self.rotate_right(tree);
        }
        tree
    }

    fn rotate_left(&mut self, tree: u32) -> u32 {
        let top = self.at(tree).right;
        self.at_mut(tree).right = self.at(top).left;
        self.update_size(tree);
        self.at_mut(top).left = tree;
        self.update_size(top);
        top
    }

    fn rotate_right(&mut self, tree: u32) -> u32 {
        let top = self.at(tree).left;
        self.at_mut(tree).left = self.at(top).right;
        self.update_size(tree);
        self.at_mut(top).right = tree;
        self.update_size(top);
        top
    }

    /// The partition point of the monotonic predicate `is_before`.
    fn count_where(&self, is_before: impl Fn((f64, &[u8])) -> bool) -> usize {
        let (mut node, mut count) = (self.root, 0);
        while node != NIL {
            if is_before(self.key(node)) {
                count += self.size(self.at(node).left) as usize + 1;
                node = self.at(node).right;
            } else {
                node = self.at(node).left;
            }
        }
        count
    }

    /// A member's zero-based rank, lowest score first.
    pub fn rank(&self, member: &[u8]) -> Option<usize> {
        let found = self.find(member)?;
        let key = self.key(found);
        Some(self.count_where(|other| order(other, key).is_lt()))
    }

    /// The half-open rank range of scores in `min..=max`.
    pub fn rank_range(&self, min: f64, max: f64) -> (usize, usize) {
        let first = self.count_where(|(score, _)| score < min);
        let end = self.count_where(|(score, _)| score <= max);
        (first, end.max(first))
    }

    /// The member with the given rank.
    pub fn select(&self, rank: usize) -> Option<(&[u8], f64)> {
        let (mut node, mut left) = (self.root, rank);
        while node != NIL {
            let before = self.size(self.at(node).left) as usize;
            match left.cmp(&before) {
                Ordering::Less => node = self.at(node).left,
                Ordering::Equal => {
                    let (score, member) = self.key(node);
                    return Some((member, score));
                }
                Ordering::Greater => {
                    left -= before + 1;
                    node = self.at(node).right;
                }
            }
        }
        None
    }

    /// The member of node `number`: `None` past the last node, `Some(None)` for a free one. A
    /// member keeps its number until it is removed or rescored.
    pub fn node(&self, number: usize) -> Option<Option<(&[u8], f64)>> {
        let number = u32::try_from(number)
            .ok()
            .filter(|it| *it < self.nodes.end())?;
        Some(self.nodes.get(number).map(|it| (&*it.member, it.score)))
    }

    /// Checks the order, the balance and the table of members.
    ///
    /// # Panics
    /// If an invariant is violated.
    pub fn assert_invariants(&self) {
        assert_eq!(
            self.size(self.root) as usize,
            self.len(),
            "nodes in the tree"
        );
        assert_eq!(self.nodes.len(), self.len(), "nodes in use");
        let mut before: Option<(f64, &[u8])> = None;
        let (mut stack, mut node) = (Vec::new(), self.root);
        while node != NIL || !stack.is_empty() {
            while node != NIL {
                let (left, right) = (self.at(node).left, self.at(node).right);
                let (l, r) = (u64::from(self.size(left)), u64::from(self.size(right)));
                assert!(
                    l + r <= 1 || (l <= HEAVIER * r && r <= HEAVIER * l),
                    "{l} {r}"
                );
                assert_eq!(u64::from(self.size(node)), l + r + 1);
                stack.push(node);
                node = left;
            }
            let Some(next) = stack.pop() else { break };
            let key = self.key(next);
            assert!(before.is_none_or(|before| order(before, key).is_lt()));
            assert_eq!(self.find(key.1), Some(next));
            before = Some(key);
            node = self.at(next).right;
        }
    }
}
