//! The routing index of a topic exchange's watches.

use std::collections::{BTreeMap, BTreeSet};

use ahash::RandomState;

use super::Topology;
use super::budget::{Budget, Exhausted};
use super::topic::{TopicScratch, TopicTree};
use crate::api::ids::ExchangeId;

/// Watches have their own tree, so that they do not affect binding lookups.
#[derive(Debug)]
pub(crate) struct Watched {
    tree: TopicTree<WatchId>,
    /// The number of watches per pattern.
    patterns: BTreeMap<Box<str>, u32>,
    ids: BTreeSet<WatchId>,
}

impl Watched {
    fn new(hasher: &RandomState) -> Self {
        Self {
            tree: TopicTree::new(hasher),
            patterns: BTreeMap::new(),
            ids: BTreeSet::new(),
        }
    }

    fn add(&mut self, pattern: &str, id: WatchId) {
        if self.ids.insert(id) {
            self.tree.insert(pattern.as_bytes(), id);
            *self.patterns.entry(pattern.into()).or_default() += 1;
        }
    }

    fn remove(&mut self, pattern: &str, id: WatchId) {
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
        (topic, found): (&mut TopicScratch, &mut Vec<WatchId>),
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
            && let Some(mine) = out.get_mut(start..)
        {
            mine.sort_unstable();
            let mut mine = out.split_off(start);
            mine.dedup_by_key(|seen| seen.watch);
            out.append(&mut mine);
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

    fn knows(&self, pattern: &str, id: WatchId) -> bool {
        self.ids.contains(&id) && self.patterns.contains_key(pattern)
    }

    pub(crate) fn assert_invariants(&self) {
        let counted = self.patterns.values().map(|count| *count as usize);
        assert_eq!(counted.sum::<usize>(), self.ids.len(), "watched patterns");
        assert_eq!(self.tree.len(), self.ids.len(), "tree of watches");
        assert!(!self.ids.is_empty(), "an empty watch index was kept");
    }
}

impl Topology {
    pub(crate) fn add_watch(&mut self, exchange: ExchangeId, pattern: &str, id: WatchId) {
        let hasher = &self.hasher;
        if let Some(exchange) = self.exchanges.get_mut(&exchange) {
            let watched = &mut exchange.watched;
            let watched = watched.get_or_insert_with(|| Box::new(Watched::new(hasher)));
            watched.add(pattern, id);
        }
    }

    pub(crate) fn remove_watch(&mut self, exchange: ExchangeId, pattern: &str, id: WatchId) {
        let Some(exchange) = self.exchanges.get_mut(&exchange) else {
            return;
        };
        if let Some(watched) = &mut exchange.watched {
            watched.remove(pattern, id);
            if watched.ids.is_empty() {
                exchange.watched = None;
            }
        }
    }

    /// Queues a deleted exchange's watches for notification.
    pub(crate) fn note_unwatched(&mut self, gone: Option<Box<Watched>>) {
        self.unwatched
            .extend(gone.into_iter().flat_map(|it| it.ids));
    }

    pub(crate) const fn bindings_len(&self) -> usize {
        self.bindings
    }

    /// Counts the watches of all exchanges.
    pub(crate) fn watches_len(&self) -> usize {
        let all = self.ids.iter().filter_map(|id| self.at(*id));
        all.map(|it| it.watched.as_ref().map_or(0, |it| it.len()))
            .sum()
    }

    pub(crate) fn knows_watch(&self, exchange: ExchangeId, pattern: &str, id: WatchId) -> bool {
        let watched = self.at(exchange).and_then(|it| it.watched.as_ref());
        watched.is_some_and(|it| it.knows(pattern, id))
    }
}

/// An index into [`Watches`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct WatchId(pub(crate) u32);

/// A matching watch, with the index of the routing key that matched.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct WatchMatch {
    pub(crate) watch: WatchId,
    pub(crate) key: u32,
}
