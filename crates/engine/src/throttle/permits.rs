//! Permits for throttled deliveries that are granted but not yet sent.
//!
//! A permit lists the buckets charged for a delivery. The windows count the time it is sent; an
//! unsent delivery is refunded. Charges are logged when granted, and a later record states up to
//! which position all were sent.

use std::collections::VecDeque;

use tanda_base::collections::{BATCH_RESERVE, ShrinkIfSparse, Slab};
use tanda_model::ids::NIL;
use tanda_model::{Lsn, Millis};

use super::registry::Throttles;

/// Maximum delay before a release is logged.
const LOG_DELAY_MS: u64 = 100;

/// A bucket, and an amount of it.
pub(crate) type BucketAmount = (u32, u32);

/// All outstanding permits.
#[derive(Debug, Default)]
pub(crate) struct Permits {
    charges: Slab<Charge, BATCH_RESERVE>,
    /// Turns with outstanding permits, oldest first.
    turns: VecDeque<Turn>,
    /// The number of the first of `turns`.
    first_turn: u64,
    /// The end of the newest charge record.
    end: Lsn,
    /// The log records all charges before this position as sent.
    logged: Lsn,
    newest_release: Millis,
    /// Outstanding permits.
    out: u64,
}

/// One bucket of a permit.
#[derive(Clone, Copy, Debug)]
struct Charge {
    bucket: u32,
    amount: u32,
    /// The permit's next charge; `NIL` = none.
    next: u32,
    turn: u64,
}

/// Charges that were logged together.
#[derive(Clone, Copy, Debug)]
struct Turn {
    at: Lsn,
    out: u32,
}

/// States that all charges logged before `before` were sent no later than `by`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Released {
    pub(crate) before: Lsn,
    pub(crate) by: Millis,
}

impl Permits {
    /// Creates a permit for an amount of each bucket in the current turn; 0 if there are none.
    pub(crate) fn grant(&mut self, amounts: &[BucketAmount]) -> u32 {
        let turn = self.first_turn + self.turns.len() as u64;
        let mut head = NIL;
        for &(bucket, amount) in amounts {
            let charge = Charge {
                bucket,
                amount,
                next: head,
                turn,
            };
            head = self.charges.insert(charge);
        }
        self.out += u64::from(head != NIL);
        head.wrapping_add(1)
    }

    /// Ends the turn, whose charges were logged from `at` to `end`.
    pub(crate) fn end_turn(&mut self, at: Lsn, end: Lsn, permits: u32) {
        self.turns.push_back(Turn { at, out: permits });
        self.end = end;
    }

    pub(super) fn charges_of(&self, permit: u32) -> impl Iterator<Item = BucketAmount> {
        let first = self.charges.get(permit.wrapping_sub(1));
        core::iter::successors(first, |it| self.charges.get(it.next))
            .map(|it| (it.bucket, it.amount))
    }

    /// Ends a sent or refunded permit, appending its charges to `out`.
    pub(crate) fn finish(&mut self, permit: u32, out: &mut Vec<BucketAmount>) {
        let mut walk = permit.wrapping_sub(1);
        let mut turn = None;
        while let Some(charge) = self.charges.remove(walk) {
            out.push((charge.bucket, charge.amount));
            turn = Some(charge.turn);
            walk = charge.next;
        }
        let Some(turn) = turn else { return };
        self.out -= 1;
        let at = turn.checked_sub(self.first_turn);
        let at = at.and_then(|at| usize::try_from(at).ok());
        if let Some(turn) = at.and_then(|at| self.turns.get_mut(at)) {
            turn.out -= 1;
        }
        while self.turns.pop_front_if(|turn| turn.out == 0).is_some() {
            self.first_turn += 1;
        }
        self.turns.shrink_if_sparse();
    }

    pub(crate) const fn on_release(&mut self, now: Millis) {
        self.newest_release = now;
    }

    /// After recovery, treats all earlier charges as sent by `now`. `logged` is true if the log
    /// already says so.
    pub(crate) const fn start(&mut self, now: Millis, end: Lsn, logged: bool) {
        self.newest_release = now;
        self.end = end;
        if logged {
            self.logged = end;
        }
    }

    /// Advances the end of the charge records.
    pub(crate) const fn on_written(&mut self, end: Lsn) {
        self.end = end;
    }

    pub(crate) const fn end(&self) -> Lsn {
        self.end
    }

    /// The release bound to include in the next record.
    pub(crate) fn released(&self) -> Released {
        Released {
            before: self.turns.front().map_or(self.end, |turn| turn.at),
            by: self.newest_release,
        }
    }

    /// Marks a release bound as logged.
    pub(crate) const fn on_logged(&mut self, released: Released) {
        self.logged = released.before;
    }

    /// When a release must be logged, unless a charge record does so first.
    pub(crate) fn log_due_at(&self) -> Option<Millis> {
        let is_new = self.released().before > self.logged;
        is_new.then(|| self.newest_release.after_ms(LOG_DELAY_MS))
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.charges.memory_bytes() + self.turns.capacity() * size_of::<Turn>()
    }

    /// The buckets and amounts of all outstanding permits, with repeats.
    pub(crate) fn charged(&self) -> Vec<BucketAmount> {
        self.charges
            .values()
            .map(|it| (it.bucket, it.amount))
            .collect()
    }
}

/// The outcome of a granted delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// Sent to the consumer.
    Sent,
    /// Never sent.
    Refunded,
}

impl Throttles {
    /// Ends the permits of deliveries and returns their charges. The buckets exist
    /// until passed to [`Self::follow_buckets`].
    pub(crate) fn end_permits(
        &mut self,
        now: Millis,
        permits: impl Iterator<Item = u32>,
        outcome: Outcome,
    ) -> Vec<BucketAmount> {
        let mut buckets = Vec::new();
        for permit in permits {
            self.permits.finish(permit, &mut buckets);
        }
        if outcome == Outcome::Sent {
            self.permits.on_release(now);
        }
        for &(bucket, amount) in &buckets {
            match outcome {
                Outcome::Sent => {
                    self.change_history(bucket, |it, rules| it.release(rules, now, amount.into()))
                }
                Outcome::Refunded => self.buckets.change(bucket, |it| it.refund(amount.into())),
            }
        }
        buckets
    }

    /// Updates buckets after their permits ended, removing idle ones.
    pub(crate) fn follow_buckets(&mut self, now: Millis, buckets: impl IntoIterator<Item = u32>) {
        let mut buckets = Vec::from_iter(buckets);
        buckets.sort_unstable();
        buckets.dedup();
        for bucket in buckets {
            self.follow(bucket, now);
        }
    }
}
