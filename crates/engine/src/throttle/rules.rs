//! A throttle's limits: the declared ones, and withdrawn ones whose windows are still open.

use tanda_model::{Millis, MissingThrottleKey, ThrottleLimit, ThrottleSpec};

use super::history::EXACT_MAX;

/// Maximum withdrawn limits whose history is kept; each adds cost to every bucket.
const WITHDRAWN_MAX: usize = 64;

/// The source of a declaration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Declarer {
    Consumer,
    /// A queue's own settings, or its policy.
    Queue,
}

impl Declarer {
    /// The limits of a declaration that an override replaces.
    pub(super) fn replaceable(self, spec: &ThrottleSpec) -> &[ThrottleLimit] {
        match self {
            Self::Consumer => &[],
            Self::Queue => &spec.limits,
        }
    }
}

/// The combined limits of a throttle's declarations.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rules {
    declared: Vec<Declared>,
    /// The active limits, sorted.
    limits: Vec<ThrottleLimit>,
    /// Those that a consumer declares, which also apply to a bucket with an override.
    of_consumers: Vec<ThrottleLimit>,
    /// The limits whose history the overrides need.
    of_overrides: Vec<ThrottleLimit>,
    /// Windows that are counted in slots.
    coarse: Vec<u64>,
    /// Maximum timestamps kept per history.
    instants_max: usize,
    longest_ms: u64,
    /// Incremented on every change.
    version: u64,
    /// Declarations that want a shared bucket for messages without the key.
    shared: u32,
}

/// A limit and its declaration count.
#[derive(Clone, Copy, Debug)]
struct Declared {
    limit: ThrottleLimit,
    declarations: u32,
    /// The declarations by consumers.
    consumers: u32,
    /// Once withdrawn, the limit's history is kept until this time.
    until: Millis,
}

impl Rules {
    /// The distinct active limits, by window.
    pub(crate) fn limits(&self) -> &[ThrottleLimit] {
        &self.limits
    }

    pub(super) fn of_consumers(&self) -> &[ThrottleLimit] {
        &self.of_consumers
    }

    /// The active limits that an override replaces.
    pub(super) fn replaceable(&self) -> Vec<ThrottleLimit> {
        let limits = self.limits.iter().copied();
        limits
            .filter(|it| !self.of_consumers.contains(it))
            .collect()
    }

    pub(super) const fn has_overrides(&self) -> bool {
        !self.of_overrides.is_empty()
    }

    /// Keeps the history of these limits, and that of the previous ones for one more window.
    pub(super) fn keep_for_overrides(&mut self, limits: Vec<ThrottleLimit>, now: Millis) {
        // The previous limits come first, because adding a limit drops the expired ones.
        let old = core::mem::replace(&mut self.of_overrides, limits.clone());
        for limit in old.into_iter().chain(limits) {
            self.keep(limit, now);
        }
    }

    pub(crate) fn coarse(&self) -> &[u64] {
        &self.coarse
    }

    pub(crate) const fn instants_max(&self) -> usize {
        self.instants_max
    }

    pub(crate) const fn longest_ms(&self) -> u64 {
        self.longest_ms
    }

    pub(crate) const fn version(&self) -> u64 {
        self.version
    }

    /// A shared bucket takes precedence over declarations that leave such messages unthrottled.
    pub(crate) const fn missing(&self) -> MissingThrottleKey {
        if self.shared > 0 {
            MissingThrottleKey::SharedBucket
        } else {
            MissingThrottleKey::Unthrottled
        }
    }

    /// All limits whose history is kept.
    pub(crate) fn kept(&self) -> impl ExactSizeIterator<Item = ThrottleLimit> {
        self.declared.iter().map(|it| it.limit)
    }

    /// How many limits would be active with `spec` added.
    pub(crate) fn with(&self, spec: &ThrottleSpec) -> usize {
        let fresh = |it: &&ThrottleLimit| !self.limits.contains(it);
        let mut fresh: Vec<_> = spec.limits.iter().filter(fresh).collect();
        fresh.sort_unstable();
        fresh.dedup();
        self.limits.len() + fresh.len()
    }

    pub(crate) fn declare(
        &mut self,
        spec: &ThrottleSpec,
        replaceable: &[ThrottleLimit],
        now: Millis,
    ) {
        self.shared += u32::from(spec.missing == MissingThrottleKey::SharedBucket);
        for limit in distinct(&spec.limits) {
            let consumers = u32::from(!replaceable.contains(&limit));
            match self.declared.binary_search_by_key(&limit, |it| it.limit) {
                Ok(at) => {
                    if let Some(it) = self.declared.get_mut(at) {
                        it.declarations += 1;
                        it.consumers += consumers;
                    }
                }
                Err(at) => self.declared.insert(
                    at,
                    Declared {
                        limit,
                        declarations: 1,
                        consumers,
                        until: Millis(0),
                    },
                ),
            }
        }
        self.recompute(now);
    }

    pub(crate) fn withdraw(
        &mut self,
        spec: &ThrottleSpec,
        replaceable: &[ThrottleLimit],
        now: Millis,
    ) {
        self.shared -= u32::from(spec.missing == MissingThrottleKey::SharedBucket);
        for limit in distinct(&spec.limits) {
            let found = self.declared.iter_mut().find(|it| it.limit == limit);
            if let Some(it) = found {
                it.declarations -= 1;
                it.consumers -= u32::from(!replaceable.contains(&limit));
                it.until = now.after_ms(limit.window_ms);
            }
        }
        self.recompute(now);
    }

    /// Retains the history of a limit for one window, without enforcing the limit.
    pub(crate) fn keep(&mut self, limit: ThrottleLimit, now: Millis) {
        let until = now.after_ms(limit.window_ms);
        match self.declared.binary_search_by_key(&limit, |it| it.limit) {
            Ok(at) => {
                if let Some(it) = self.declared.get_mut(at) {
                    it.until = it.until.max(until);
                }
                return;
            }
            Err(at) => self.declared.insert(
                at,
                Declared {
                    limit,
                    declarations: 0,
                    consumers: 0,
                    until,
                },
            ),
        }
        self.recompute(now);
    }

    /// Drops excess withdrawn limits, earliest expiry first.
    fn forget_withdrawn(&mut self) {
        let is_needed =
            |it: &Declared| it.declarations > 0 || self.of_overrides.contains(&it.limit);
        let withdrawn = self.declared.iter().filter(|it| !is_needed(it));
        let mut ends: Vec<_> = withdrawn.map(|it| (it.until, it.limit)).collect();
        ends.sort_unstable();
        if let Some(last_gone) = ends.into_iter().nth_back(WITHDRAWN_MAX) {
            let stays = |it: &Declared| is_needed(it) || (it.until, it.limit) > last_gone;
            self.declared.retain(stays);
        }
    }

    fn recompute(&mut self, now: Millis) {
        self.declared.retain(|it| {
            it.declarations > 0 || it.until > now || self.of_overrides.contains(&it.limit)
        });
        self.forget_withdrawn();
        let apply = self.declared.iter().filter(|it| it.declarations > 0);
        self.limits = apply.map(|it| it.limit).collect();
        let of_consumers = self.declared.iter().filter(|it| it.consumers > 0);
        self.of_consumers = of_consumers.map(|it| it.limit).collect();
        let kept = self.declared.iter().map(|it| it.limit);
        let is_exact = |it: &ThrottleLimit| it.max_deliveries <= EXACT_MAX;
        self.coarse = kept
            .clone()
            .filter(|it| !is_exact(it))
            .map(|it| it.window_ms)
            .collect();
        self.coarse.dedup();
        let exact = kept.clone().filter(is_exact).map(|it| it.max_deliveries);
        self.instants_max = usize::try_from(exact.max().unwrap_or(0)).unwrap_or(0);
        self.longest_ms = kept.map(|it| it.window_ms).max().unwrap_or(0);
        self.version += 1;
    }
}

fn distinct(limits: &[ThrottleLimit]) -> Vec<ThrottleLimit> {
    let mut limits = limits.to_vec();
    limits.sort_unstable();
    limits.dedup();
    limits
}
