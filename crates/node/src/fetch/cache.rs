//! Fetched pages and contents that the engine has asked for, or has hinted at.

use std::collections::BTreeMap;

use bytes::Bytes;
use tanda_model::{DeliveryItem, Lsn, Millis};

use super::job::{Fetched, Target};

/// How long the engine has to read a result that it waits for, even in a full cache.
const RESERVED_MS: u64 = 100;
/// After this time a result is dropped, so that an idle node holds none.
const KEPT_MS: u64 = 5_000;
/// The most ranges that the engine fetches of one content: its head, all of it, and its attributes.
const RANGES_PER_CONTENT: usize = 3;

/// Evicts the oldest result first.
pub(super) struct Cache {
    entries: BTreeMap<Target, Entry>,
    by_age: BTreeMap<u64, Target>,
    inserted: u64,
    bytes: usize,
    pub(super) bytes_max: usize,
}

struct Entry {
    result: Fetched,
    number: u64,
    fetched_at: Millis,
    /// The engine waits for the result, and has not read it.
    is_reserved: bool,
}

impl Cache {
    pub(super) const fn new(bytes_max: usize) -> Self {
        Self {
            entries: BTreeMap::new(),
            by_age: BTreeMap::new(),
            inserted: 0,
            bytes: 0,
            bytes_max,
        }
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn insert(&mut self, now: Millis, target: Target, mut result: Fetched) {
        self.remove(target);
        // The chunk may be part of a far larger buffer.
        if let (Target::Content { at, len }, Ok(chunk)) = (target, &mut result)
            && len < DeliveryItem::SHARED_BYTES_MIN
            && let Some(content) = chunk.content(at, len)
        {
            *chunk = (at, Bytes::copy_from_slice(content)).into();
        }
        self.inserted += 1;
        let entry = Entry {
            result,
            number: self.inserted,
            fetched_at: now,
            is_reserved: false,
        };
        self.bytes += entry.bytes();
        self.by_age.insert(entry.number, target);
        self.entries.insert(target, entry);
    }

    pub(super) fn reserve(&mut self, target: Target) {
        if let Some(entry) = self.entries.get_mut(&target) {
            entry.is_reserved = true;
        }
    }

    /// The cached target that is, or includes, this one.
    #[inline]
    pub(super) fn find(&self, target: Target) -> Option<Target> {
        if self.entries.is_empty() {
            return None;
        }
        let Target::Content { at, len } = target else {
            return self.entries.contains_key(&target).then_some(target);
        };
        let end_of = |at: Lsn, len: u32| at.0.saturating_add(len.into());
        let end = end_of(at, len);
        let earlier = self.entries.range(..=Target::Content { at, len: u32::MAX });
        let mut nearest = earlier.rev().take(RANGES_PER_CONTENT).map(|(it, _)| *it);
        nearest.find(|it| matches!(*it, Target::Content { at, len } if end_of(at, len) >= end))
    }

    /// A failure is returned only once, so that the next fetch tries again.
    pub(super) fn read(&mut self, target: Target) -> Option<Fetched> {
        let target = self.find(target)?;
        let entry = self.entries.get_mut(&target)?;
        entry.is_reserved = false;
        if entry.result.is_ok() {
            return Some(entry.result.clone());
        }
        self.remove(target)
    }

    pub(super) fn remove(&mut self, target: Target) -> Option<Fetched> {
        let entry = self.entries.remove(&target)?;
        self.by_age.remove(&entry.number);
        self.bytes -= entry.bytes();
        Some(entry.result)
    }

    pub(super) fn evict(&mut self, now: Millis) {
        while self.next_eviction().is_some_and(|at| at <= now)
            && let Some((_, oldest)) = self.by_age.pop_first()
        {
            self.remove(oldest);
        }
        // An abandoned reservation must not keep the cache full, because that stops all reads.
        let mut next = 0;
        while self.bytes > self.bytes_max
            && let Some((&number, &target)) = self.by_age.range(next..).next()
        {
            next = number + 1;
            if self
                .entries
                .get(&target)
                .is_some_and(|entry| !entry.is_reserved)
            {
                self.remove(target);
            }
        }
    }

    pub(super) fn next_eviction(&self) -> Option<Millis> {
        let oldest = self.entries.get(self.by_age.first_key_value()?.1)?;
        let kept_ms = match (self.bytes > self.bytes_max, oldest.is_reserved) {
            (false, _) => KEPT_MS,
            (true, true) => RESERVED_MS,
            (true, false) => 0,
        };
        Some(oldest.fetched_at.after_ms(kept_ms))
    }
}

impl Entry {
    fn bytes(&self) -> usize {
        Target::OVERHEAD_BYTES + self.result.as_ref().map_or(0, |chunk| chunk.bytes.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fetch::ReadFailure;

    fn content(at: u64, len: u32) -> Target {
        Target::Content { at: Lsn(at), len }
    }

    #[test]
    fn a_reserved_result_exceeds_the_limit_until_it_is_read_or_abandoned() {
        for is_read in [true, false] {
            let (mut cache, target) = (Cache::new(100), content(10, 500));
            cache.insert(Millis(0), target, Ok((Lsn(0), vec![7; 900].into()).into()));
            cache.reserve(target);
            cache.evict(Millis(RESERVED_MS - 1));
            assert_eq!(cache.find(content(500, 10)), Some(target));
            assert_eq!(cache.find(content(500, 11)), None);
            if is_read {
                assert_eq!(cache.read(target).unwrap().unwrap().bytes.len(), 500);
            }
            cache.evict(Millis(RESERVED_MS - u64::from(is_read)));
            assert_eq!((cache.bytes(), cache.next_eviction()), (0, None));
        }
    }

    #[test]
    fn a_reserved_result_does_not_keep_newer_ones() {
        let (mut cache, targets) = (Cache::new(900), [content(0, 500), content(500, 500)]);
        for target in targets {
            cache.insert(
                Millis(0),
                target,
                Ok((Lsn(0), vec![7; 1_000].into()).into()),
            );
        }
        cache.reserve(targets[0]);
        cache.evict(Millis(1));
        assert_eq!(targets.map(|it| cache.find(it).is_some()), [true, false]);
    }

    #[test]
    fn a_failure_is_read_once() {
        let (mut cache, target) = (Cache::new(1_000), content(10, 5));
        let failure = ReadFailure {
            is_damage: false,
            message: String::new(),
        };
        cache.insert(Millis(0), target, Err(failure));
        assert!(cache.read(target).unwrap().is_err());
        assert!(cache.read(target).is_none());
    }
}
