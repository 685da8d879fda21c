//! Finds the keys of a queue for which no message has a value.

use tanda_model::manage::outcomes::{KeyUse, UnmatchedKey};
use tanda_model::schedule::{NAME_HEADER, TIME_HEADER};
use tanda_model::settings::QueueSettings;
use tanda_model::{KeyPart, Ordering};

use crate::leader::queue::Queue;
use crate::leader::queue::incoming::{Incoming, MessageKeys};

/// A key may be optional, so a few messages without it prove nothing.
const MESSAGES_MIN: u64 = 10;
/// A throttle whose messages all share one bucket delivers few of them.
const DELIVERIES_MIN: u64 = 3;

/// Allocated only for a queue that has a key.
#[derive(Debug, Default)]
pub(crate) struct KeyMatches {
    /// In the order of [`Self::settings_of`].
    settings: [Misses; 3],
    /// With each throttle's number and name. Another throttle may reuse the number.
    throttles: Vec<(u32, Box<str>, Misses)>,
}

/// The messages that have lacked a key; `None` once a message has had it.
#[derive(Clone, Copy, Debug)]
struct Misses(Option<u64>);

impl Default for Misses {
    fn default() -> Self {
        Self(Some(0))
    }
}

impl Misses {
    fn add(&mut self, has_key: bool) {
        self.0 = self.0.filter(|_| !has_key).map(|it| it + 1);
    }
}

impl KeyMatches {
    /// Whether a queue has a fairness key, an ordering key and a deduplication key.
    #[inline]
    const fn settings_of(it: &QueueSettings) -> [bool; 3] {
        [
            it.fairness_key.is_some(),
            matches!(it.ordering, Ordering::Key { .. }),
            it.dedup_key.is_some(),
        ]
    }

    /// Counts a new message. `key` is its fairness key in this queue.
    #[inline]
    pub(crate) fn on_stored(queue: &mut Queue, new: &Incoming<'_>, key: &str, keys: &MessageKeys) {
        let is_set = Self::settings_of(queue.settings());
        if is_set == [false; 3] || !new.origin.is_new() || new.parked.is_some() {
            return;
        }
        let has_keys = [!key.is_empty(), keys.group.is_some(), keys.dedup.is_some()];
        let all = Self::of(queue).into_iter().flat_map(|it| &mut it.settings);
        for ((misses, has_key), _) in all.zip(has_keys).zip(is_set).filter(|it| it.1) {
            misses.add(has_key);
        }
    }

    /// Counts a delivery under a throttle that has a key.
    pub(crate) fn on_throttled(queue: &mut Queue, number: u32, name: &str, has_key: bool) {
        let Some(activity) = &mut queue.activity else {
            return;
        };
        let all = &mut activity.key_matches.get_or_insert_default().throttles;
        if !all.iter().any(|it| it.0 == number && *it.1 == *name) {
            all.retain(|it| it.0 != number && queue.throttled.applying().any(|own| own.0 == it.0));
            all.push((number, name.into(), Misses::default()));
        }
        for (.., misses) in all.iter_mut().filter(|it| it.0 == number) {
            misses.add(has_key);
        }
    }

    /// Starts again if a key has changed.
    pub(crate) fn follow_settings(queue: &mut Queue, before: &QueueSettings) {
        let now = queue.settings();
        let has_changed = (&now.fairness_key, &now.ordering, &now.dedup_key)
            != (&before.fairness_key, &before.ordering, &before.dedup_key)
            || now.throttles != before.throttles;
        if has_changed && let Some(it) = &mut queue.activity {
            it.key_matches = None;
        }
    }

    pub(crate) fn first_unmatched(queue: &Queue) -> Option<UnmatchedKey> {
        let this = queue.activity.as_ref()?.key_matches.as_ref()?;
        let unmatched = |key, misses: Misses, min| {
            let messages = misses.0.filter(|it| *it >= min)?;
            Some(UnmatchedKey { key, messages })
        };
        let keys = [KeyUse::Fairness, KeyUse::Ordering, KeyUse::Dedup].into_iter();
        let keys = keys
            .zip(this.settings)
            .zip(Self::settings_of(queue.settings()));
        let applies = |number| queue.throttled.applying().any(|it| it.0 == number);
        let mut throttles = this.throttles.iter().filter(|it| applies(it.0));
        keys.filter(|((key, _), is_set)| *is_set && !is_for_schedules(queue.settings(), key))
            .find_map(|((key, misses), _)| unmatched(key, misses, MESSAGES_MIN))
            .or_else(|| {
                throttles.find_map(|(_, name, misses)| {
                    unmatched(KeyUse::Throttle(name.to_string()), *misses, DELIVERIES_MIN)
                })
            })
    }

    pub(super) const fn memory_bytes(&self) -> usize {
        const THROTTLE_BYTES: usize = 64;
        size_of::<Self>() + self.throttles.len() * THROTTLE_BYTES
    }

    fn of(queue: &mut Queue) -> Option<&mut Self> {
        Some(queue.activity.as_mut()?.key_matches.get_or_insert_default())
    }
}

/// Only scheduled messages have such a key, and the first may be months away.
fn is_for_schedules(settings: &QueueSettings, key: &KeyUse) -> bool {
    let is_scheduled = |name: &str| [NAME_HEADER, TIME_HEADER].contains(&name);
    let has_part = |parts: &[KeyPart]| parts.iter().any(|it| is_scheduled(&it.name));
    match key {
        KeyUse::Fairness => settings.fairness_key.as_deref().is_some_and(is_scheduled),
        KeyUse::Ordering => {
            matches!(&settings.ordering, Ordering::Key { key, .. } if has_part(key))
        }
        KeyUse::Dedup => settings.dedup_key.as_deref().is_some_and(has_part),
        KeyUse::Throttle(_) => false,
    }
}
