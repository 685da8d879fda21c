//! The time at which each queue or report needs one kind of work.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::Millis;

/// An entry may be early, or outlive what it is for.
#[derive(Debug, Default)]
pub(crate) struct Timers<K> {
    by_time: BTreeSet<(Millis, K)>,
    by_key: BTreeMap<K, Millis>,
}

impl<K: Copy + Ord> Timers<K> {
    /// A time that has always passed.
    const NOW: Millis = Millis(0);

    pub(crate) fn next_time(&self) -> Option<Millis> {
        self.by_time.first().map(|(at, _)| *at)
    }

    pub(crate) fn set(&mut self, key: K, at: Millis) {
        self.remove(key);
        self.by_key.insert(key, at);
        self.by_time.insert((at, key));
    }

    /// Like [`Self::set`], but keeps an earlier time.
    pub(crate) fn advance(&mut self, key: K, at: Millis) {
        if self.by_key.get(&key).is_none_or(|it| at < *it) {
            self.set(key, at);
        }
    }

    pub(crate) fn remove(&mut self, key: K) {
        if let Some(at) = self.by_key.remove(&key) {
            self.by_time.remove(&(at, key));
        }
    }

    pub(crate) fn wake(&mut self, key: K) {
        self.set(key, Self::NOW);
    }

    /// Call when the clock has been set, because schedules may need a reset.
    pub(crate) fn wake_all(&mut self) {
        self.by_key.values_mut().for_each(|at| *at = Self::NOW);
        self.by_time = self.by_key.keys().map(|it| (Self::NOW, *it)).collect();
    }

    pub(crate) fn pop_due(&mut self, now: Millis) -> Option<K> {
        let (_, key) = *self.by_time.first().filter(|(at, _)| *at <= now)?;
        self.remove(key);
        Some(key)
    }
}
