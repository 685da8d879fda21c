//! The routing index of a topic exchange's watches.

use std::collections::{BTreeMap, BTreeSet};

use ahash::RandomState;

use crate::state::topology::budget::{Budget, Exhausted};
use crate::state::topology::topic::{TopicScratch, TopicTree};

/// The watches of one exchange.
#[derive(Debug)]
pub(crate) struct WatchIndex {
    tree: TopicTree<WatchId>,
    /// The number of watches per pattern.
    patterns: BTreeMap<Box<str>, u32>,
    pub(super) ids: BTreeSet<WatchId>,
}

impl WatchIndex {
    pub(super) fn new(hasher: &RandomState) -> Self {
        Self {
            tree: TopicTree::new(hasher),
            patterns: BTreeMap::new(),
            ids: BTreeSet::new(),
        }
    }

    pub(super) fn add(&mut self, pattern: &str, id: WatchId) {
        if self.ids.insert(id) {
            self.tree.insert(pattern.as_bytes(), id);
            *self.patterns.entry(pattern.into()).or_default() += 1;
        }
    }

    pub(super) fn remove(&mut self, pattern: &str, id: WatchId) {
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
    pub(crate) fn patterns(&self) -> impl Iterator<Item = &str> {
        self.patterns.keys().map(|pattern| &**pattern)
    }

    pub(crate) fn len(&self) -> usize {
        self.ids.len()
    }

    pub(super) fn contains(&self, pattern: &str, id: WatchId) -> bool {
        self.ids.contains(&id) && self.patterns.contains_key(pattern)
    }

    pub(crate) fn assert_invariants(&self) {
        let counted = self.patterns.values().map(|count| *count as usize);
        assert_eq!(counted.sum::<usize>(), self.ids.len(), "watched patterns");
        assert_eq!(self.tree.len(), self.ids.len(), "tree of watches");
        assert!(!self.ids.is_empty(), "an empty watch index was kept");
    }
}

/// An index into [`super::Watches`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct WatchId(pub(crate) u32);

/// A matching watch, with the index of the routing key that matched.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct WatchMatch {
    pub(crate) watch: WatchId,
    pub(crate) key: u32,
}
