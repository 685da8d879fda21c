//! The cooldowns of a queue's fairness keys
//! ([ADR 34](../../../../../../docs/development/adr/0034-cooldowns.md)).
//!
//! ```text
//! counting ─ cooldown-after failures ─► cooling ─ time ─► trial ─ ack ─► counting
//!                                          ▲                │
//!                                          └─── failure ────┘
//! ```
//!
//! A consumer can also ask for a cooldown, which needs no trial.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tanda_model::manage::controls::{CONTROLLED_KEY_BYTES_MAX, CONTROLLED_KEYS_MAX};
use tanda_model::manage::work::Cooldown;
use tanda_model::settings::CooldownRule;
use tanda_model::{Millis, Settlement};

use super::trial::TrialSearch;
use crate::leader::queue::leases::{Lease, error_text};
use crate::state::queue::entries::{Entry, Location, Slot};

const REQUESTED_MS_MAX: u64 = 24 * 3_600_000;
/// Approximate memory of a key, with its name, error and search.
const KEY_BYTES: usize = 768;

/// How a lease has ended.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Outcome<'a> {
    Acked,
    Failed { error: &'a [u8] },
    CoolDown { error: &'a [u8], ms: u64 },
}

impl<'a> Outcome<'a> {
    /// `None` if the settlement says nothing about the key.
    pub(crate) fn of(settlement: Settlement, data: &'a [u8]) -> Option<Self> {
        let error = settlement.error(data);
        match settlement {
            Settlement::Ack | Settlement::Complete { .. } => Some(Self::Acked),
            Settlement::Fail { .. } | Settlement::Nack { .. } | Settlement::RejectAndRequeue => {
                Some(Self::Failed { error })
            }
            Settlement::Postpone {
                delay_ms: ms,
                cools_key,
                ..
            } => cools_key.then_some(Self::CoolDown { error, ms }),
            Settlement::Requeue
            | Settlement::Release
            | Settlement::Unsent { .. }
            | Settlement::Oversized { .. }
            | Settlement::Reject
            | Settlement::Abandon { .. }
            | Settlement::Extend { .. }
            | Settlement::Progress { .. }
            | Settlement::Refused(_) => None,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Cooldowns {
    keys: BTreeMap<Arc<str>, KeyState>,
    /// The keys that are cooling down, by their ends.
    ends: BTreeSet<(Millis, Arc<str>)>,
    /// The keys that may deliver, by their last failures. The first makes room for a new key.
    deliverable: BTreeSet<(Millis, Arc<str>)>,
}

#[derive(Debug, Default)]
struct KeyState {
    failures: u32,
    failed_at: Millis,
    error: Box<str>,
    /// The key starts no delivery before this time, which is the later of both kinds of cooldown.
    until: Option<Millis>,
    requested_until: Option<Millis>,
    /// The length of the last cooldown by failures; `None` once a trial has succeeded.
    backoff_ms: Option<u64>,
    trial: Option<Slot>,
    search: Option<Box<TrialSearch>>,
    /// The position of the last trial's message, and how often in a row it was the trial.
    repeated: (u64, u32),
    /// The start of that cooldown. The results of earlier leases are ignored.
    began_at: Option<Millis>,
}

impl KeyState {
    const fn may_deliver(&self) -> bool {
        self.until.is_none() && self.trial.is_none()
    }

    fn counts(&self, lease: Lease) -> bool {
        match self.backoff_ms {
            Some(_) => self.trial == Some(lease.slot),
            None => self.began_at < Some(lease.since),
        }
    }

    fn on_failure(&mut self, now: Millis, rule: CooldownRule, error: &[u8]) {
        (self.failures, self.failed_at) = (self.failures.saturating_add(1), now);
        self.error = error_text(error).into();
        if self.backoff_ms.is_some() || self.failures >= rule.failures {
            let doubled_ms = self.backoff_ms.map_or(0, |it| it.saturating_mul(2));
            let ms = doubled_ms.max(rule.initial_ms).min(rule.max_ms);
            (self.backoff_ms, self.began_at) = (Some(ms), Some(now));
            self.until = self.until.max(Some(now.after_ms(ms)));
        }
    }

    /// Keeps only a cooldown that a consumer has asked for.
    fn forget_failures(&mut self) {
        (self.failures, self.backoff_ms, self.trial) = (0, None, None);
        self.repeated = (0, 0);
        self.search = None;
        self.until = self.until.and(self.requested_until);
    }
}

impl Cooldowns {
    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    pub(super) fn may_deliver(&self, key: &str) -> bool {
        self.keys.get(key).is_none_or(KeyState::may_deliver)
    }

    pub(crate) fn needs_trial(&self, key: &str) -> bool {
        self.keys.get(key).is_some_and(|it| it.backoff_ms.is_some())
    }

    pub(crate) fn restricts(&self, key: &str) -> bool {
        !self.may_deliver(key) || self.needs_trial(key)
    }

    /// A trial that has reached no consumer has not tried its message. Call before its lease ends.
    pub(crate) fn on_unsent(&mut self, key: &str, slot: Slot) {
        if let Some(it) = self.keys.get_mut(key).filter(|it| it.trial == Some(slot)) {
            it.repeated.1 = it.repeated.1.saturating_sub(1);
            if let Some(search) = &mut it.search {
                search.forget_last_trial();
            }
        }
    }

    /// `None` if the key needs no trial.
    pub(super) fn search_of(&mut self, key: &str) -> Option<&mut TrialSearch> {
        let it = self
            .keys
            .get_mut(key)
            .filter(|it| it.backoff_ms.is_some())?;
        Some(it.search.get_or_insert_default())
    }

    pub(super) fn extend(&mut self, key: &str, until: Millis) {
        self.change(key, |it| it.until = it.until.max(Some(until)));
    }

    pub(crate) fn next_end(&self) -> Option<Millis> {
        self.ends.first().map(|(at, _)| *at)
    }

    /// Ends the next cooldown that is over, and returns its key.
    pub(super) fn pop_ended(&mut self, now: Millis) -> Option<Arc<str>> {
        let (_, key) = self.ends.first().filter(|(at, _)| *at <= now)?.clone();
        self.change(&key, |it| (it.until, it.requested_until) = (None, None));
        Some(key)
    }

    /// Call before the lease ends. `has_other_leases` is about its key.
    pub(super) fn on_outcome(
        &mut self,
        now: Millis,
        (key, lease): (&str, Lease),
        outcome: Outcome<'_>,
        rule: Option<CooldownRule>,
        has_other_leases: impl FnOnce() -> bool,
    ) {
        let counts = self.keys.get(key).is_none_or(|it| it.counts(lease));
        match (outcome, rule.filter(|_| counts)) {
            (Outcome::Acked, Some(_)) => self.change(key, |it| {
                it.forget_failures();
                it.began_at.take_if(|_| !has_other_leases());
            }),
            (Outcome::Failed { error }, Some(rule)) => {
                self.add(key);
                self.change(key, |it| it.on_failure(now, rule, error));
            }
            (Outcome::CoolDown { error, ms }, _) => {
                self.add(key);
                self.change(key, |it| {
                    let until = Some(now.after_ms(ms.min(REQUESTED_MS_MAX)));
                    it.requested_until = it.requested_until.max(until);
                    (it.until, it.error) = (it.until.max(until), error_text(error).into());
                });
            }
            (Outcome::Acked | Outcome::Failed { .. }, None) => {}
        }
    }

    /// A delivery without a lease counts as a successful trial. So does one of a message whose
    /// failures evidently use no attempt, if the key offers no other, as behind a busy throttle.
    pub(super) fn on_delivery(&mut self, key: &str, (slot, entry): (Slot, &Entry), most: u32) {
        if !self.needs_trial(key) {
            return;
        }
        self.change(key, |it| {
            let earlier = u32::from(it.repeated.0 == entry.position) * it.repeated.1;
            if entry.location == Location::Leased && earlier < most {
                (it.trial, it.repeated) = (Some(slot), (entry.position, earlier + 1));
                it.search
                    .get_or_insert_default()
                    .on_delivery(entry.position);
            } else {
                it.forget_failures();
            }
        });
    }

    pub(super) fn on_lease_end(&mut self, key: &str, slot: Slot) {
        if self.keys.get(key).is_some_and(|it| it.trial == Some(slot)) {
            self.change(key, |it| it.trial = None);
        }
    }

    pub(super) fn remove(&mut self, key: &str) {
        self.change(key, |it| *it = KeyState::default());
    }

    /// Call when the queue no longer has a [`CooldownRule`].
    pub(super) fn forget_failures(&mut self) {
        for key in self.keys.keys().cloned().collect::<Vec<_>>() {
            self.change(&key, |it| {
                it.forget_failures();
                it.began_at = None;
            });
        }
    }

    /// The keys that are cooling down (`true`) or only need a trial, by name.
    pub(crate) fn cooling_keys(&self) -> impl Iterator<Item = (&str, bool)> {
        let all = self.keys.iter();
        let cooling = all.filter(|(_, it)| it.until.is_some() || it.backoff_ms.is_some());
        cooling.map(|(key, it)| (&**key, it.until.is_some()))
    }

    pub(crate) fn report(&self, now: Millis, key: &str, messages: u64) -> Option<Cooldown> {
        let it = self.keys.get(key)?;
        Some(Cooldown {
            key: key.to_owned(),
            remaining_ms: it.until.map_or(0, |at| now.until(at)),
            needs_trial: it.backoff_ms.is_some(),
            failures: it.failures,
            error: it.error.to_string(),
            messages,
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.keys.len()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.keys.len() * KEY_BYTES
    }

    /// Begins to track a key if there is room. A change must follow.
    fn add(&mut self, key: &str) {
        if self.keys.contains_key(key) || key.len() > CONTROLLED_KEY_BYTES_MAX {
            return;
        }
        if self.keys.len() >= CONTROLLED_KEYS_MAX {
            let Some((_, oldest)) = self.deliverable.pop_first() else {
                return;
            };
            self.keys.remove(&oldest);
        }
        self.keys.insert(key.into(), KeyState::default());
    }

    /// Changes a tracked key, and drops it if nothing is left to remember.
    fn change(&mut self, key: &str, change: impl FnOnce(&mut KeyState)) {
        let Some((key, mut it)) = self.keys.remove_entry(key) else {
            return;
        };
        match it.until {
            Some(at) => self.ends.remove(&(at, Arc::clone(&key))),
            None => self.deliverable.remove(&(it.failed_at, Arc::clone(&key))),
        };
        change(&mut it);
        if it.until.is_none() && it.failures == 0 && it.began_at.is_none() {
            return;
        }
        self.ends.extend(it.until.map(|at| (at, Arc::clone(&key))));
        if it.may_deliver() {
            self.deliverable.insert((it.failed_at, Arc::clone(&key)));
        }
        self.keys.insert(key, it);
    }

    pub(super) fn assert_invariants(&self, is_leased: impl Fn(&str, Slot) -> bool) {
        let (mut ends, mut deliverable) = (BTreeSet::new(), BTreeSet::new());
        for (key, it) in &self.keys {
            ends.extend(it.until.map(|at| (at, Arc::clone(key))));
            deliverable.extend(it.may_deliver().then(|| (it.failed_at, Arc::clone(key))));
            let has_lease = it.trial.is_none_or(|slot| is_leased(key, slot));
            assert!(has_lease, "the trial of {key:?} has ended");
        }
        assert_eq!(self.ends, ends, "ends of cooldowns");
        assert_eq!(self.deliverable, deliverable, "keys that may deliver");
    }
}
