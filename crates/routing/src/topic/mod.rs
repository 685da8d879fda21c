//! An index of topic patterns.
//!
//! Words are separated by dots; an empty key has none. In a pattern `*` matches one word and `#`
//! zero or more (AMQP 0-9-1, 3.1.3.3, as RabbitMQ interprets it).
//!
//! The patterns form a trie of words. A search visits each node at most once, however many `#` lead
//! to it (`search.rs`).

pub(crate) mod positions;
pub(crate) mod search;

use core::ops::Range;

use ahash::RandomState;
use search::Search;
use tanda_base::collections::{IncrementalTable, ShrinkIfSparse, Slab};
use tanda_model::{TopologyCode, TopologyError};

use crate::budget::{Budget, Exhausted};
use crate::exchange::NAME_BYTES_MAX;
use crate::multiset::Multiset;

/// Maximum `#` wildcards in a new pattern.
const HASHES_MAX: usize = 8;

/// Maximum words in a matched key. A routing key has at most 256; a `CC` key can have more.
pub const WORDS_MAX: usize = 5 * 64 - 1;

type NodeId = u32;

const ROOT: NodeId = 0;
/// No node.
const NIL: NodeId = u32::MAX;

/// A trie of patterns, each with the values that a match yields.
#[derive(Debug)]
pub struct TopicTree<T> {
    nodes: Slab<Node<T>>,
    /// The nodes of literal words, by their parent and word.
    edges: IncrementalTable<NodeId>,
    hasher: RandomState,
}

#[derive(Debug)]
struct Node<T> {
    parent: NodeId,
    /// The word that leads here from the parent.
    word: Box<[u8]>,
    /// The child for `*`.
    star: NodeId,
    /// The child for `#`.
    hash: NodeId,
    /// The children for literal words.
    literals: Vec<NodeId>,
    /// This node's index in its parent's `literals`.
    literal_index: usize,
    values: Multiset<T>,
}

/// Buffers that searches reuse.
#[derive(Debug, Default)]
pub struct TopicScratch {
    words: Vec<Range<usize>>,
}

/// Rejects a new pattern with too many `#` wildcards.
///
/// # Errors
/// `PreconditionFailed`, with the limit.
pub fn check_pattern(pattern: &str) -> Result<(), TopologyError> {
    let hashes = pattern.split('.').filter(|word| *word == "#").count();
    if hashes <= HASHES_MAX {
        return Ok(());
    }
    let text =
        format!("a topic pattern has at most {HASHES_MAX} '#' wildcards, not {hashes}: use fewer");
    Err(TopologyError::new(TopologyCode::PreconditionFailed, text))
}

impl<T: Copy + Ord> TopicTree<T> {
    /// Creates a tree without patterns.
    pub fn new(hasher: &RandomState) -> Self {
        let mut nodes = Slab::new();
        nodes.insert(Node::new(NIL, b""));
        Self {
            nodes,
            edges: IncrementalTable::new(),
            hasher: hasher.clone(),
        }
    }

    /// Adds a pattern that yields `value`.
    pub fn insert(&mut self, pattern: &[u8], value: T) {
        let mut at = ROOT;
        for word in normal_words(pattern) {
            at = match self.child(at, word) {
                NIL => self.add(at, word),
                child => child,
            };
        }
        if let Some(node) = self.nodes.get_mut(at) {
            node.values.insert(value);
        }
    }

    /// Removes what [`Self::insert`] added.
    pub fn remove(&mut self, pattern: &[u8], value: T) {
        let words = normal_words(pattern).into_iter();
        let mut at = words.fold(ROOT, |at, word| self.child(at, word));
        if let Some(node) = self.nodes.get_mut(at) {
            node.values.remove(&value);
        }
        while at != ROOT
            && let Some(node) = self.nodes.get(at)
            && node.is_unused()
        {
            let parent = node.parent;
            self.unlink(at);
            at = parent;
        }
    }

    /// Appends the values of the patterns that match `key`. A value comes more than once when
    /// several of its patterns match.
    ///
    /// # Errors
    /// The budget is used up, or the key has more than [`WORDS_MAX`] words.
    pub fn matches(
        &self,
        key: &[u8],
        scratch: &mut TopicScratch,
        budget: &mut Budget,
        out: &mut Vec<T>,
    ) -> Result<(), Exhausted> {
        budget.spend_on(key)?;
        let ranges = &mut scratch.words;
        ranges.clear();
        let mut start = 0;
        for word in words(key).take(WORDS_MAX + 1) {
            ranges.push(start..start + word.len());
            start += word.len() + 1;
        }
        budget.spend(ranges.len() / 4)?;
        match ranges.len() {
            0..64 => Search::<T, 1>::new(self, key, ranges, budget, out).run(),
            64..=WORDS_MAX => Search::<T, 5>::new(self, key, ranges, budget, out).run(),
            _ => Err(Exhausted),
        }
    }

    /// The number of insertions that were not removed.
    pub(crate) fn len(&self) -> usize {
        self.nodes.values().map(|node| node.values.total()).sum()
    }

    /// The number of nodes, including the root.
    pub fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// Checks that there is one edge for each literal word.
    ///
    /// # Panics
    /// If an invariant is violated.
    pub fn assert_invariants(&self) {
        let is_literal = |it: &&Node<T>| it.parent != NIL && !matches!(&*it.word, b"*" | b"#");
        let literals = self.nodes.values().filter(is_literal).count();
        assert_eq!(self.edges.len(), literals, "edges of literal words");
    }

    fn child(&self, at: NodeId, word: &[u8]) -> NodeId {
        match (word, self.nodes.get(at)) {
            (_, None) => NIL,
            (b"*", Some(node)) => node.star,
            (b"#", Some(node)) => node.hash,
            (word, Some(_)) => self.literal(at, word),
        }
    }

    #[inline]
    fn literal(&self, parent: NodeId, word: &[u8]) -> NodeId {
        // No pattern has such a word, and hashing it would take more than one step.
        if word.len() > NAME_BYTES_MAX {
            return NIL;
        }
        let is_it = |id: &NodeId| {
            let node = self.nodes.get(*id);
            node.is_some_and(|node| node.edge() == (parent, word))
        };
        let hash = self.hasher.hash_one((parent, word));
        self.edges.find(hash, is_it).copied().unwrap_or(NIL)
    }

    fn add(&mut self, parent: NodeId, word: &[u8]) -> NodeId {
        let id = self.nodes.insert(Node::new(parent, word));
        let above = self.nodes.at_mut(parent);
        match word {
            b"*" => above.star = id,
            b"#" => above.hash = id,
            _ => {
                let index = above.literals.len();
                above.literals.push(id);
                self.nodes.at_mut(id).literal_index = index;
                let hash_of = |id: &NodeId| self.hasher.hash_one(self.nodes.at(*id).edge());
                self.edges.insert_unique(hash_of(&id), id, hash_of);
            }
        }
        id
    }

    /// Frees a node that has no values and no children.
    fn unlink(&mut self, id: NodeId) {
        let Some(node) = self.nodes.remove(id) else {
            return;
        };
        match (&*node.word, self.nodes.get_mut(node.parent)) {
            (_, None) => {}
            (b"*", Some(parent)) => parent.star = NIL,
            (b"#", Some(parent)) => parent.hash = NIL,
            (_, Some(parent)) => {
                parent.literals.swap_remove(node.literal_index);
                parent.literals.shrink_if_sparse();
                let moved = parent.literals.get(node.literal_index).copied();
                if let Some(moved) = moved.and_then(|it| self.nodes.get_mut(it)) {
                    moved.literal_index = node.literal_index;
                }
                let hash = self.hasher.hash_one(node.edge());
                let hash_of = |id: &NodeId| self.hasher.hash_one(self.nodes.at(*id).edge());
                self.edges.remove(hash, |it| *it == id, hash_of);
            }
        }
    }
}

impl<T: Ord> Node<T> {
    fn new(parent: NodeId, word: &[u8]) -> Self {
        Self {
            parent,
            word: word.into(),
            star: NIL,
            hash: NIL,
            literals: Vec::new(),
            literal_index: 0,
            values: Multiset::default(),
        }
    }

    fn edge(&self) -> (NodeId, &[u8]) {
        (self.parent, &self.word)
    }

    fn is_unused(&self) -> bool {
        self.values.is_empty() && self.literals.is_empty() && self.star == NIL && self.hash == NIL
    }
}

/// The words of a key or pattern.
fn words(key: &[u8]) -> impl Iterator<Item = &[u8]> {
    let words = (!key.is_empty()).then(|| key.split(|byte| *byte == b'.'));
    words.into_iter().flatten()
}

/// The words of a pattern, with each run of wildcards reduced to its `*` followed by at most one
/// `#`, which matches the same keys.
fn normal_words(pattern: &[u8]) -> Vec<&[u8]> {
    let mut normal: Vec<&[u8]> = Vec::new();
    for word in words(pattern) {
        match (normal.last().copied(), word) {
            (Some(b"#"), b"#") => {}
            (Some(b"#"), b"*") => normal.insert(normal.len() - 1, word),
            _ => normal.push(word),
        }
    }
    normal
}
