//! A bucket's delivery history and remaining capacity.
//!
//! Limits of up to [`EXACT_MAX`] deliveries are exact to the millisecond, from the timestamps of
//! recent deliveries. Larger limits are counted in slots of 1/1024 of the window; a slot leaves the
//! window only with its last millisecond. A delivery that was granted but not yet sent always
//! counts as happening now. A job of cost n counts as n deliveries.

use std::collections::VecDeque;

use tanda_base::collections::ShrinkIfSparse;
use tanda_model::{Millis, ThrottleLimit};

use super::overrides::BucketLimits;
use super::rules::Rules;

/// Limits of at most this many deliveries are exact.
pub(crate) const EXACT_MAX: u64 = 1024;

/// Slots per window for a larger limit.
const SLOTS: u64 = 1024;

/// When the next delivery is allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NextAvailable {
    Now,
    /// At this time, absent other deliveries.
    At(Millis),
    /// After a granted delivery is sent or refunded.
    OnRelease,
}

/// One bucket's deliveries.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    /// Times of recent deliveries, oldest first.
    instants: VecDeque<Millis>,
    /// Granted, and not yet sent or refunded.
    reserved: u64,
    coarse: Vec<Coarse>,
    /// The rules version that `coarse` was built for.
    version: u64,
}

/// Deliveries inside one window, by slot.
#[derive(Clone, Debug)]
struct Coarse {
    window_ms: u64,
    /// Slot numbers with their deliveries, oldest first.
    slots: VecDeque<(u64, u64)>,
    inside: u64,
}

impl History {
    /// Deliveries and grants inside a limit's window.
    pub(crate) fn counted(&self, limit: ThrottleLimit, now: Millis) -> u64 {
        let coarse = self.coarse_of(limit).map(|it| it.inside_at(now));
        let inside = coarse.unwrap_or_else(|| {
            let left = |at: &Millis| at.after_ms(limit.window_ms) <= now;
            (self.instants.len() - self.instants.partition_point(left)) as u64
        });
        inside.saturating_add(self.reserved)
    }

    /// A small limit needs the slots too if timestamps are missing, as they are for an override.
    fn coarse_of(&self, limit: ThrottleLimit) -> Option<&Coarse> {
        let of = |it: &&Coarse| it.window_ms == limit.window_ms;
        let known = self.instants.len() as u64;
        let lacks_instants = |it: &Coarse| known < limit.max_deliveries.min(it.inside);
        self.coarse
            .iter()
            .find(of)
            .filter(|it| limit.max_deliveries > EXACT_MAX || lacks_instants(it))
    }

    /// When all limits allow this amount.
    pub(crate) fn next_available(
        &self,
        limits: BucketLimits<'_>,
        amount: u64,
        now: Millis,
    ) -> NextAvailable {
        let limits = limits.iter();
        let next = limits.map(|it| self.next_within(*it, amount, now));
        next.max().unwrap_or(NextAvailable::Now)
    }

    /// When `amount` fits into a limit. A greater amount needs an empty window.
    pub(super) fn next_within(
        &self,
        limit: ThrottleLimit,
        amount: u64,
        now: Millis,
    ) -> NextAvailable {
        let max = limit.max_deliveries - amount.min(limit.max_deliveries).saturating_sub(1);
        let Some(left) = max.checked_sub(self.reserved).filter(|left| *left > 0) else {
            return NextAvailable::OnRelease;
        };
        // Find the delivery whose expiry leaves `left - 1` in the window.
        let end = match self.coarse_of(limit) {
            Some(coarse) => coarse.end_of_last_but(left),
            None => {
                let before = usize::try_from(left).ok();
                let at = before.and_then(|left| self.instants.len().checked_sub(left));
                let at = at.and_then(|at| self.instants.get(at));
                at.map(|at| at.after_ms(limit.window_ms))
            }
        };
        match end.filter(|end| *end > now) {
            Some(end) => NextAvailable::At(end),
            None => NextAvailable::Now,
        }
    }

    /// Grants an amount.
    pub(crate) fn reserve(&mut self, rules: &Rules, now: Millis, amount: u64) {
        self.follow(rules, now);
        self.reserved += amount;
    }

    /// Refunds a granted amount that was never sent.
    pub(crate) fn refund(&mut self, amount: u64) {
        self.reserved = self.reserved.saturating_sub(amount);
    }

    /// Records a granted amount as sent now.
    pub(crate) fn release(&mut self, rules: &Rules, now: Millis, amount: u64) {
        self.refund(amount);
        self.add(rules, now, amount);
    }

    /// Records deliveries sent at `at`, or with the newest one if a merge has added a later one.
    pub(crate) fn add(&mut self, rules: &Rules, at: Millis, count: u64) {
        let at = self.instants.back().map_or(at, |last| at.max(*last));
        self.follow(rules, at);
        let exact = usize::try_from(count).unwrap_or(usize::MAX);
        for _ in 0..exact.min(rules.instants_max()) {
            self.instants.push_back(at);
        }
        self.trim(rules, at);
        for coarse in &mut self.coarse {
            coarse.add(at, count);
        }
    }

    /// Converts the times to another clock. `convert` must keep their order.
    pub(super) fn convert_times(&mut self, convert: impl Fn(Millis) -> Millis) {
        self.instants.iter_mut().for_each(|at| *at = convert(*at));
        for coarse in &mut self.coarse {
            let slot_ms = coarse.slot_ms();
            for (slot, _) in &mut coarse.slots {
                let last = slot.saturating_add(1).saturating_mul(slot_ms) - 1;
                *slot = convert(Millis(last)).0 / slot_ms;
            }
        }
    }

    /// Raises the number of deliveries since any time to that of `other`.
    pub(super) fn merge(&mut self, mut other: Self, rules: &Rules, now: Millis) {
        self.follow(rules, now);
        other.follow(rules, now);
        if self.instants.len() < other.instants.len() {
            core::mem::swap(&mut self.instants, &mut other.instants);
        }
        for (own, other) in self
            .instants
            .iter_mut()
            .rev()
            .zip(other.instants.iter().rev())
        {
            *own = (*own).max(*other);
        }
        for other in other.coarse {
            match self
                .coarse
                .iter_mut()
                .find(|it| it.window_ms == other.window_ms)
            {
                Some(own) => own.merge(other),
                None => self.coarse.push(other),
            }
        }
    }

    pub(crate) const fn reserved(&self) -> u64 {
        self.reserved
    }

    /// Drops timestamps that no limit needs.
    fn trim(&mut self, rules: &Rules, now: Millis) {
        let surplus = self.instants.len().saturating_sub(rules.instants_max());
        self.instants.drain(..surplus);
        let longest_ms = rules.longest_ms();
        while self
            .instants
            .pop_front_if(|at| at.after_ms(longest_ms) <= now)
            .is_some()
        {}
        self.instants.shrink_if_sparse();
    }

    /// Syncs the slot counters with the rules. A new counter is seeded from all that is known.
    pub(super) fn follow(&mut self, rules: &Rules, now: Millis) {
        if self.version == rules.version() {
            return;
        }
        self.version = rules.version();
        let asked = rules.coarse();
        for window_ms in asked {
            if self.coarse.iter().any(|it| it.window_ms == *window_ms) {
                continue;
            }
            let mut fresh = Coarse::of(*window_ms, self.instants.iter().map(|at| (*at, 1)));
            for other in &self.coarse {
                let amounts = other
                    .slots
                    .iter()
                    .map(|(slot, count)| (other.last_time(*slot).min(now), *count));
                fresh.merge(Coarse::of(*window_ms, amounts));
            }
            fresh.expire(now);
            self.coarse.push(fresh);
        }
        self.coarse.retain(|it| asked.contains(&it.window_ms));
        self.trim(rules, now);
    }

    /// When the history no longer affects any limit; `None` while a grant is outstanding.
    pub(crate) fn idle_at(&self, rules: &Rules) -> Option<Millis> {
        if self.reserved > 0 {
            return None;
        }
        let exact = self.instants.back();
        let exact = exact.map(|at| at.after_ms(rules.longest_ms()));
        let coarse = self.coarse.iter().filter_map(Coarse::idle_at).max();
        Some(exact.max(coarse).unwrap_or_default())
    }

    /// The known delivery times, oldest first.
    pub(crate) fn instants(&self) -> impl ExactSizeIterator<Item = Millis> {
        self.instants.iter().copied()
    }

    /// Windows counted in slots: each with its slots and their deliveries.
    pub(crate) fn slots(&self) -> impl ExactSizeIterator<Item = (u64, &VecDeque<(u64, u64)>)> {
        self.coarse.iter().map(|it| (it.window_ms, &it.slots))
    }

    /// Restores a timestamp from a snapshot.
    pub(crate) fn load_instant(&mut self, at: Millis) {
        let last = self.instants.back().copied().unwrap_or_default();
        self.instants.push_back(at.max(last));
    }

    /// Restores a slot from a snapshot.
    pub(crate) fn load_slot(&mut self, window_ms: u64, slot: (u64, u64)) {
        let known = self.coarse.iter_mut().find(|it| it.window_ms == window_ms);
        let coarse = match known {
            Some(coarse) => coarse,
            None => self.coarse.push_mut(Coarse {
                window_ms,
                slots: VecDeque::new(),
                inside: 0,
            }),
        };
        coarse.slots.push_back(slot);
        coarse.inside = coarse.inside.saturating_add(slot.1);
    }

    /// Heap usage.
    pub(crate) fn memory_bytes(&self) -> usize {
        let slots = self.coarse.iter().map(|it| it.slots.capacity());
        self.instants.capacity() * size_of::<Millis>()
            + self.coarse.capacity() * size_of::<Coarse>()
            + slots.sum::<usize>() * size_of::<(u64, u64)>()
    }
}

impl Coarse {
    fn of(window_ms: u64, amounts: impl Iterator<Item = (Millis, u64)>) -> Self {
        let mut it = Self {
            window_ms,
            slots: VecDeque::new(),
            inside: 0,
        };
        amounts.for_each(|(at, count)| it.add(at, count));
        it
    }

    const fn slot_ms(&self) -> u64 {
        self.window_ms.div_ceil(SLOTS)
    }

    /// When the slot's last millisecond leaves the window.
    const fn end(&self, slot: u64) -> Millis {
        self.last_time(slot).after_ms(self.window_ms)
    }

    const fn last_time(&self, slot: u64) -> Millis {
        Millis(slot.saturating_add(1).saturating_mul(self.slot_ms()) - 1)
    }

    fn add(&mut self, at: Millis, count: u64) {
        self.expire(at);
        let slot = at.0 / self.slot_ms();
        match self.slots.back_mut() {
            Some((last, deliveries)) if *last >= slot => {
                *deliveries = deliveries.saturating_add(count);
            }
            _ => self.slots.push_back((slot, count)),
        }
        self.inside = self.inside.saturating_add(count);
    }

    fn merge(&mut self, other: Self) {
        // Each side has its remaining slots, and the sum of the newer ones.
        let mut sides = [(core::mem::take(&mut self.slots), 0_u64), (other.slots, 0)];
        self.inside = 0;
        while let Some(slot) = sides.iter().filter_map(|it| Some(it.0.back()?.0)).max() {
            let before = self.inside;
            for (slots, sum) in &mut sides {
                while let Some((_, count)) = slots.pop_back_if(|it| it.0 == slot) {
                    *sum = sum.saturating_add(count);
                }
                self.inside = self.inside.max(*sum);
            }
            if self.inside > before {
                self.slots.push_front((slot, self.inside - before));
            }
        }
    }

    fn expire(&mut self, now: Millis) {
        while let Some((slot, count)) = self.slots.front().copied()
            && self.end(slot) <= now
        {
            self.slots.pop_front();
            self.inside = self.inside.saturating_sub(count);
        }
    }

    fn inside_at(&self, now: Millis) -> u64 {
        let left = self.slots.iter().take_while(|it| self.end(it.0) <= now);
        let left = left.map(|(_, count)| *count).fold(0, u64::saturating_add);
        self.inside.saturating_sub(left)
    }

    /// When fewer than `left` deliveries remain in the window; `None` if there already are fewer.
    fn end_of_last_but(&self, left: u64) -> Option<Millis> {
        let mut inside = self.inside;
        let mut end = None;
        for (slot, count) in &self.slots {
            if inside < left {
                break;
            }
            inside = inside.saturating_sub(*count);
            end = Some(self.end(*slot));
        }
        end
    }

    fn idle_at(&self) -> Option<Millis> {
        self.slots.back().map(|(slot, _)| self.end(*slot))
    }
}
