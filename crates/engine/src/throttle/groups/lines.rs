//! The order in which groups get the capacity of a bucket that they share.
//!
//! The waiting group that has received the least for each of its queues goes first, so queues take
//! turns as on one node.

use std::collections::BTreeMap;

use tanda_model::{GroupId, Millis};

/// What one token adds to the level of a group with one queue. Small numbers divide it evenly.
const LEVEL_PER_TOKEN: u128 = 720_720;
/// A group that has filled a window does not ask until that window has passed.
const RECENT_MS: u64 = 4_000;

/// By bucket. A line begins when a data group first has to wait.
#[derive(Debug, Default)]
pub(crate) struct Lines(BTreeMap<u32, Line>);

#[derive(Debug, Default)]
struct Line {
    /// The level at which the last grant began. An idle group saves no credit below it.
    level: u128,
    /// The group that was served last is at the end, and loses a tie.
    places: Vec<Place>,
}

/// One group in a line.
#[derive(Debug)]
struct Place {
    group: GroupId,
    queues: u32,
    /// The others no longer wait for the group unless it asks again before this time.
    waits_until: Millis,
    level: u128,
}

impl Lines {
    /// If another group goes before `group`, the time until which it may claim its turn.
    #[inline]
    pub(crate) fn yields_until(&self, now: Millis, bucket: u32, group: GroupId) -> Option<Millis> {
        let line = self.0.get(&bucket)?;
        let places = line.places.iter();
        let first = places
            .filter(|it| it.group == group || now < it.waits_until)
            .min_by_key(|it| it.level.max(line.level))?;
        (first.group != group).then_some(first.waits_until)
    }

    pub(crate) fn wait(&mut self, bucket: u32, group: GroupId, until: Millis) {
        let line = self.0.entry(bucket).or_default();
        line.update(group, |it| it.waits_until = until);
    }

    pub(crate) fn set_queues(&mut self, bucket: u32, group: GroupId, queues: u32) {
        if let Some(line) = self.0.get_mut(&bucket).filter(|_| queues > 0) {
            line.update(group, |it| it.queues = queues);
        }
    }

    #[inline]
    pub(crate) fn on_served(&mut self, now: Millis, bucket: u32, group: GroupId, amount: u32) {
        let Some(line) = self.0.get_mut(&bucket) else {
            return;
        };
        let mut level = line.level;
        line.update(group, |it| {
            level = level.max(it.level);
            it.level = level + (u128::from(amount) * LEVEL_PER_TOKEN).div_ceil(it.queues.into());
            it.waits_until = now;
        });
        line.level = level;
        line.places.sort_by_key(|it| it.group == group);
    }

    /// Ends the unused lines, and returns their buckets.
    pub(crate) fn expire(&mut self, now: Millis) -> Vec<u32> {
        let is_needed =
            |it: &Place| !it.group.is_meta() && now < it.waits_until.after_ms(RECENT_MS);
        let unused = self
            .0
            .extract_if(.., |_, line| !line.places.iter().any(is_needed));
        unused.map(|(bucket, _)| bucket).collect()
    }

    /// A bucket with a line must be kept, although its history may be empty between two turns.
    pub(crate) fn has(&self, bucket: u32) -> bool {
        self.0.contains_key(&bucket)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Line {
    fn update(&mut self, group: GroupId, change: impl FnOnce(&mut Place)) {
        change(match self.places.iter_mut().find(|it| it.group == group) {
            Some(place) => place,
            None => self.places.push_mut(Place {
                group,
                queues: 1,
                waits_until: Millis(0),
                level: self.level,
            }),
        });
    }
}
