//! The counters of one queue.

use ahash::RandomState;

use super::served_keys::ServedKeys;
use super::trend::{Level, Trend};
use crate::leader::queue::Queue;
use crate::manage::monitor::{Counter, Readings, Served};
use crate::{DeadLetterReason, DeliveryBatch, Meter, Millis};

/// A meter for every [`Counter`].
#[derive(Debug, Default)]
pub(super) struct Meters {
    counters: [Meter; Counter::COUNT],
    by_reason: [u64; DeadLetterReason::ALL.len()],
}

impl Meters {
    #[inline]
    pub(super) fn add(&mut self, now: Millis, counter: Counter, count: usize) {
        if let Some(meter) = self.counters.get_mut(counter as usize) {
            meter.add(now, count as u64);
        }
    }

    pub(super) fn add_dead_letters(&mut self, now: Millis, why: DeadLetterReason, count: usize) {
        self.add(now, Counter::DeadLetter, count);
        let mut totals = DeadLetterReason::ALL.iter().zip(&mut self.by_reason);
        if let Some((_, total)) = totals.find(|(reason, _)| **reason == why) {
            *total += count as u64;
        }
    }

    pub(super) fn read(&self, now: Millis) -> Readings {
        Readings {
            counters: self.counters.each_ref().map(|it| it.read(now)),
            by_reason: self.by_reason,
        }
    }
}

/// Allocated at a queue's first event, so that an unused queue pays only for the pointer.
#[derive(Debug)]
pub(crate) struct Activity {
    pub(super) meters: Meters,
    pub(super) trend: Trend,
    keys: Option<Box<ServedKeys>>,
}

impl Activity {
    /// The counters of a queue in which something happens at `now`.
    #[inline]
    pub(super) fn of(queue: &mut Queue, now: Millis) -> &mut Self {
        queue.active_at = now;
        let activity = queue.activity.take();
        let activity = activity.unwrap_or_else(|| Self::new(queue, now));
        queue.activity.insert(activity)
    }

    #[cold]
    fn new(queue: &Queue, now: Millis) -> Box<Self> {
        Box::new(Self {
            meters: Meters::default(),
            trend: Trend::new(now, Level::of(queue)),
            keys: None,
        })
    }

    /// Call after changing a queue.
    #[inline]
    pub(crate) fn on_change(queue: &mut Queue, now: Millis) {
        let level = Level::of(queue);
        if let Some(activity) = &mut queue.activity {
            activity.trend.set(now, level);
        }
    }

    pub(super) fn add_keys(&mut self, now: Millis, batch: &DeliveryBatch, hasher: &RandomState) {
        let new = || Box::new(ServedKeys::new(hasher.clone()));
        let keys = self.keys.get_or_insert_with(new);
        for item in &batch.items {
            keys.add(now, item.fairness_key.of(&batch.keys));
        }
    }

    pub(super) const fn has_served_keys(&self) -> bool {
        self.keys.is_some()
    }

    /// The `top` keys by recent deliveries.
    pub(crate) fn served(&self, now: Millis, top: usize) -> Served {
        let all = self.meters.read(now).deliver_get();
        let mut keys = match &self.keys {
            Some(keys) => keys.read(now, all),
            None => vec![(&[][..], all)],
        };
        keys.retain(|(_, it)| it.total > 0);
        keys.sort_unstable_by_key(|(key, it)| {
            (core::cmp::Reverse((it.rate_milli, it.total)), *key)
        });
        let text = |key| String::from_utf8_lossy(key).into_owned();
        Served {
            keys: keys.iter().take(top).map(|it| (text(it.0), it.1)).collect(),
            omitted: keys.len().saturating_sub(top),
            all,
        }
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.keys.as_ref().map_or(0, |it| it.memory_bytes())
    }
}
