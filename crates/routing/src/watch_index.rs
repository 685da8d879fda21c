//! The routing index of a topic exchange's watches.

use std::collections::{BTreeMap, BTreeSet};

use ahash::RandomState;

use crate::budget::{Budget, Exhausted};
use crate::topic::{TopicScratch, TopicTree};

/// The watches of one exchange.
#[derive(Debug)]
pub struct WatchIndex {
    tree: TopicTree<WatchId>,
    /// The number of watches per pattern.
    patterns: BTreeMap<Box<str>, u32>,
    /// The watches in the index.
    pub ids: BTreeSet<WatchId>,
}

impl WatchIndex {
    /// Creates an empty index.
    pub fn new(hasher: &RandomState) -> Self {
        Self {
            tree: TopicTree::new(hasher),
            patterns: BTreeMap::new(),
            ids: BTreeSet::new(),
        }
    }

    /// Adds a watch, unless the index has it.
    pub fn add(&mut self, pattern: &str, id: WatchId) {
        if self.ids.insert(id) {
            self.tree.insert(pattern.as_bytes(), id);
            *self.patterns.entry(pattern.into()).or_default() += 1;
        }
    }

    /// Removes a watch that was added with `pattern`.
    pub fn remove(&mut self, pattern: &str, id: WatchId) {
        if !self.ids.remove(&id) {
            return;
        }
        self.tree.remove(pattern.as_bytes(), id);
        if let Some(count) = self.patterns.get_mut(pattern) {
            *count -= 1;
            if *count == 0 {
                self.patterns.remove(pattern);
            }
        }
    }

    /// Appends each matching watch once, with the first key that matches.
    pub(crate) fn find(
        &self,
        keys: &[&str],
        topic: &mut TopicScratch,
        found: &mut Vec<WatchId>,
        budget: &mut Budget,
        out: &mut Vec<WatchMatch>,
    ) -> Result<(), Exhausted> {
        let start = out.len();
        for (key, text) in (0..).zip(keys) {
            found.clear();
            self.tree.matches(text.as_bytes(), topic, budget, found)?;
            budget.spend(found.len())?;
            out.extend(found.iter().map(|watch| WatchMatch { watch: *watch, key }));
        }
        if keys.len() > 1
            && let Some(matches) = out.get_mut(start..)
        {
            matches.sort_unstable();
            let mut matches = out.split_off(start);
            matches.dedup_by_key(|seen| seen.watch);
            out.append(&mut matches);
        }
        Ok(())
    }

    /// The watched patterns, sorted.
    pub fn patterns(&self) -> impl Iterator<Item = &str> {
        self.patterns.keys().map(|pattern| &**pattern)
    }

    /// The number of watches.
    #[expect(clippy::len_without_is_empty, reason = "no caller needs it")]
    pub fn len(&self) -> usize {
        self.ids.len()
    }

    /// Whether the index has both the pattern and the watch.
    pub fn contains(&self, pattern: &str, id: WatchId) -> bool {
        self.ids.contains(&id) && self.patterns.contains_key(pattern)
    }

    /// # Panics
    /// If the index is inconsistent or empty.
    pub fn assert_invariants(&self) {
        let counted = self.patterns.values().map(|count| *count as usize);
        assert_eq!(counted.sum::<usize>(), self.ids.len(), "watched patterns");
        assert_eq!(self.tree.len(), self.ids.len(), "tree of watches");
        assert!(!self.ids.is_empty(), "an empty watch index was kept");
    }
}

/// Identifies a watch; the owner of the watches assigns it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WatchId(pub u32);

/// A watch that a message matched.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WatchMatch {
    /// The watch.
    pub watch: WatchId,
    /// The index of the first routing key that matched.
    pub key: u32,
}
