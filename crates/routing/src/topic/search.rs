//! The search of a [`TopicTree`] for one key.
//!
//! The search is depth-first, and enters a node with the set of all positions of the key at which
//! the path to that node can end. A `#` widens the set instead of branching the search.

use core::ops::Range;

use super::positions::Positions;
use super::{Budget, Exhausted, NIL, Node, NodeId, ROOT, TopicTree};

/// A key with at most this many words is scanned for a word; a longer key gets an index.
const SCANNED_WORDS_MAX: usize = 8;

/// A search for a key of fewer than `64 * N` words.
pub(crate) struct Search<'a, T, const N: usize> {
    tree: &'a TopicTree<T>,
    key: &'a [u8],
    words: &'a [Range<usize>],
    /// The positions that a word follows.
    before_end: Positions<N>,
    /// The distinct words in order, with the positions that they follow. Built when first needed.
    index: Vec<(&'a [u8], Positions<N>)>,
    budget: &'a mut Budget,
    out: &'a mut Vec<T>,
}

impl<'a, T: Copy + Ord, const N: usize> Search<'a, T, N> {
    pub(crate) fn new(
        tree: &'a TopicTree<T>,
        key: &'a [u8],
        words: &'a [Range<usize>],
        budget: &'a mut Budget,
        out: &'a mut Vec<T>,
    ) -> Self {
        Self {
            tree,
            key,
            words,
            before_end: Positions::before(words.len()),
            index: Vec::new(),
            budget,
            out,
        }
    }

    pub(crate) fn run(&mut self) -> Result<(), Exhausted> {
        self.visit(ROOT, Positions::NONE.with(0))
    }

    /// The recursion is at most twice as deep as the key has words: no `#` follows another, and
    /// every other node takes a word.
    fn visit(&mut self, id: NodeId, at: Positions<N>) -> Result<(), Exhausted> {
        let (Some(node), Some(first)) = (self.tree.nodes.get(id), at.first()) else {
            return Ok(());
        };
        self.budget.spend(1)?;
        let end = self.words.len();
        if at.contains(end) {
            self.budget.spend(node.values.len())?;
            self.out.extend(node.values.iter());
        }
        let before_word = at.and(self.before_end);
        if node.star != NIL {
            self.visit(node.star, before_word.advanced())?;
        }
        // Iterating over the smaller side bounds the search by the size of the tree.
        if node.literals.len() < before_word.len() {
            self.visit_by_child(node, before_word)?;
        } else {
            self.visit_by_word(id, before_word)?;
        }
        if node.hash != NIL {
            let from_first = self.before_end.without(Positions::before(first));
            self.visit(node.hash, from_first.with(end))?;
        }
        Ok(())
    }

    fn visit_by_child(&mut self, node: &Node<T>, at: Positions<N>) -> Result<(), Exhausted> {
        self.budget.spend(node.literals.len())?;
        for id in &node.literals {
            if let Some(child) = self.tree.nodes.get(*id) {
                let before = self.positions_of(&child.word)?.and(at);
                self.visit(*id, before.advanced())?;
            }
        }
        Ok(())
    }

    fn visit_by_word(&mut self, id: NodeId, mut at: Positions<N>) -> Result<(), Exhausted> {
        while let Some(first) = at.first() {
            self.budget.spend(1)?;
            let word = self.word(first);
            let child = self.tree.literal(id, word);
            let mut before = Positions::NONE.with(first);
            if child != NIL {
                if at.len() > 1 {
                    before = self.positions_of(word)?.and(at);
                }
                self.visit(child, before.advanced())?;
            }
            at = at.without(before);
        }
        Ok(())
    }

    /// The word that follows a position.
    fn word(&self, position: usize) -> &'a [u8] {
        let range = self.words.get(position).cloned();
        range.and_then(|it| self.key.get(it)).unwrap_or_default()
    }

    /// The positions that `word` follows.
    fn positions_of(&mut self, word: &[u8]) -> Result<Positions<N>, Exhausted> {
        let count = self.words.len();
        if count <= SCANNED_WORDS_MAX {
            let equal = (0..count).filter(|at| self.word(*at) == word);
            return Ok(equal.fold(Positions::NONE, Positions::with));
        }
        if self.index.is_empty() {
            self.budget.spend(2 * count)?;
            let mut sorted: Vec<_> = (0..count).map(|at| (self.word(at), at)).collect();
            sorted.sort_unstable();
            for equal in sorted.chunk_by(|a, b| a.0 == b.0) {
                let positions = equal.iter().map(|(_, at)| *at);
                let positions = positions.fold(Positions::NONE, Positions::with);
                self.index.extend(equal.first().map(|it| (it.0, positions)));
            }
        }
        let found = self.index.binary_search_by_key(&word, |(word, _)| word);
        let found = found.ok().and_then(|at| self.index.get(at));
        Ok(found.map_or(Positions::NONE, |(_, positions)| *positions))
    }
}
