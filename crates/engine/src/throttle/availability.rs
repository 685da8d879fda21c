//! The part of a bucket's capacity that the queues of this group may use.

use tanda_model::cluster::throttle::NextJob;
use tanda_model::ids::QueueIndex;
use tanda_model::{GroupId, MessageId, Millis};

use super::capacity::Capacity;
use super::entry::Throttle;
use super::groups::lead::LeadCapacity;
use super::groups::tokens::{Need, Tokens};
use super::history::NextAvailable;
use super::registry::Throttles;
use super::tickets::{State, Ticket, Tickets};

/// A ticket that fits reserves its amount for this many windows, and this much longer for reads,
/// commits and calls.
const RESERVED_WINDOWS: u64 = 2;
const RESERVED_MARGIN_MS: u64 = 1_000;

#[derive(Clone, Copy, derive_more::Constructor)]
pub(crate) struct Availability<'a> {
    throttles: &'a Throttles,
    bucket: u32,
    now: Millis,
}

impl<'a> Availability<'a> {
    /// How many messages the bucket wakes at once. A cost is known only at the message's turn, and
    /// a ticket secures only one message against other queues.
    pub(crate) fn room(self) -> u64 {
        let now = self.now;
        let room = match (
            self.lead_capacity(),
            self.single_use_tokens(),
            self.capacity(),
        ) {
            _ if self.wakes_singly() => 1,
            (Some(lead), ..) => lead.available(),
            (_, Some(tokens), Some(it)) => {
                tokens.available(self.bucket, now).min(it.available(now))
            }
            (.., capacity) => capacity.map_or(u64::MAX, |it| it.available(now)),
        };
        room.max(1)
    }

    /// Whether a job fits beside the tickets that precede it.
    pub(crate) fn admits(self, queue: QueueIndex, id: Option<MessageId>, amount: u32) -> bool {
        let before = self.line().map_or(&[][..], |it| it.before(queue, id));
        let reserving = before.iter().filter(|it| it.reserves());
        let reserved = reserving.map(|it| u64::from(self.amount_of(it))).sum();
        self.beside(reserved, amount)
            .is_some_and(|it| self.fits(it))
    }

    /// Whether the limits and the tokens allow this amount now.
    pub(crate) fn fits(self, amount: u32) -> bool {
        let is_covered = |it: &Tokens| it.covers(self.bucket, self.now, amount);
        amount == 0
            || self.next_time(amount.into()) == NextAvailable::Now
                && self.single_use_tokens().is_none_or(is_covered)
    }

    /// The first ticket that waits and fits.
    pub(crate) fn next_ticket(self) -> Option<usize> {
        self.waiting().find(|it| self.fits(it.1)).map(|it| it.0)
    }

    /// A queue's ticket, if it fits.
    pub(crate) fn next_of_queue(self, queue: QueueIndex) -> Option<usize> {
        let at = self.line()?.find(queue, None)?;
        self.has_room_for(queue).then_some(at)
    }

    /// Whether the job that the bucket has last refused to a queue would pass now.
    pub(crate) fn has_room_for(self, queue: QueueIndex) -> bool {
        let own = self.tickets().iter().filter(|it| it.job.queue == queue);
        let waiting = own.filter(|it| it.state == State::Waiting);
        let amount = waiting.map(|it| self.amount_of(it)).max();
        self.admits(queue, None, amount.unwrap_or(1))
    }

    /// When the bucket must wake a ticket. An answer with tokens follows the bucket again.
    pub(super) fn next_wake(self) -> NextAvailable {
        let times = self
            .waiting()
            .map(|(_, needed)| match self.next_time(needed.into()) {
                _ if self.fits(needed) => NextAvailable::Now,
                NextAvailable::Now => NextAvailable::OnRelease,
                later @ (NextAvailable::At(_) | NextAvailable::OnRelease) => later,
            });
        times.min().unwrap_or(NextAvailable::OnRelease)
    }

    /// The earliest time for a job of this amount, which does not precede the first ticket.
    pub(crate) fn next_turn(self, amount: u32) -> NextAvailable {
        match self.first().map_or(amount, |it| it.1.max(amount)) {
            0 => NextAvailable::Now,
            amount => self.next_time(amount.into()),
        }
    }

    /// When the reservation ends of a ticket that fits now. Of several limits, the length of its
    /// wait shows which has held it back.
    pub(crate) fn reserved_until(self, since: Millis) -> Millis {
        let limits = self.capacity().map(Capacity::limits).unwrap_or_default();
        let shortest_ms = limits.iter().map(|it| it.window_ms).min().unwrap_or(0);
        let window_ms = since
            .until(self.now)
            .clamp(shortest_ms, limits.longest_ms());
        (self.now.after_ms(RESERVED_MARGIN_MS)).after_ms(window_ms.saturating_mul(RESERVED_WINDOWS))
    }

    /// The ticket that the bucket serves next, and its amount.
    pub(crate) fn first(self) -> Option<(&'a Ticket, u32)> {
        let all = self.tickets().iter().filter(|it| it.state != State::Idle);
        let mut known = all.map(|it| (it, self.amount_of(it))).filter(|it| it.1 > 0);
        known
            .clone()
            .find(|it| !it.0.is_stalled)
            .or_else(|| known.next())
    }

    /// What the tickets that fit keep from other groups.
    pub(crate) fn reserved(self) -> u32 {
        let woken = self
            .tickets()
            .iter()
            .filter(|it| it.reserves() && it.state != State::Waiting);
        woken
            .map(|it| self.amount_of(it))
            .fold(0, u32::saturating_add)
    }

    /// `None` if any token serves the next job.
    pub(crate) fn next_job(self) -> Option<NextJob> {
        let (ticket, amount) = self.first().filter(|(it, _)| {
            self.counts_cost() || it.job.holder.is_some() || it.state != State::Waiting
        })?;
        Some(NextJob {
            cost: amount,
            keeps_turn: !ticket.is_stalled,
        })
    }

    /// Whether a job keeps its turn at this bucket while it waits for another.
    pub(crate) fn precedes(self, awaited: u32) -> bool {
        let other = Capacity::of_bucket(self.throttles, awaited);
        self.capacity().map(Capacity::order) <= other.map(Capacity::order)
    }

    /// What the bucket needs of its tokens.
    pub(super) fn need(self) -> Option<Need> {
        let tokens = self.throttles.tokens.as_ref()?;
        let throttle = self.throttles.of_bucket(self.bucket)?;
        let own = self.throttles.buckets.at(self.bucket);
        let needs_tokens = throttle.owned_since().is_none();
        let amount = self.first().map_or(1, |it| it.1);
        let is_wanted = self.renews_tokens() || self.next_needed() > 0;
        let inherited = tokens.inherited.get(&self.bucket).copied().unwrap_or(0);
        Some(Need {
            cost: throttle.counts_cost().then_some(amount),
            has_waiters: is_wanted && throttle.subscribers > 0 && needs_tokens,
            has_capacity: is_wanted && self.next_time(amount.into()) == NextAvailable::Now,
            has_unsent: own.history.reserved() > inherited,
        })
    }

    /// What lets the next ticket fit beside those before it; 0 if none waits.
    pub(super) fn next_needed(self) -> u32 {
        self.waiting().map(|it| it.1).max().unwrap_or(0)
    }

    /// Whether the group must keep tokens for a ticket that has been woken.
    pub(super) fn renews_tokens(self) -> bool {
        let is_shared = self.line().is_some_and(|it| it.is_shared);
        self.first().is_some_and(|(it, _)| {
            it.state != State::Waiting && it.reserves() && (is_shared || it.job.holder.is_some())
        })
    }

    /// The waiting tickets that may be next, each with the amount that must fit for it.
    fn waiting(self) -> impl Iterator<Item = (usize, u32)> {
        let tickets = self.tickets().iter().enumerate();
        let needs = tickets.scan(Some(0), move |reserved, (at, it)| {
            let (before, amount) = ((*reserved)?, self.amount_of(it));
            let is_waiting = it.state == State::Waiting;
            if it.reserves() {
                *reserved = (!is_waiting).then_some(before + u64::from(amount));
            }
            Some(
                is_waiting
                    .then(|| Some((at, self.beside(before, amount)?)))
                    .flatten(),
            )
        });
        needs.flatten()
    }

    /// `None` if the two amounts never fit together.
    fn beside(self, reserved: u64, amount: u32) -> Option<u32> {
        if reserved == 0 {
            return Some(amount);
        }
        let lowest = self.capacity()?.limits().lowest();
        u32::try_from(reserved + u64::from(amount))
            .ok()
            .filter(|it| u64::from(*it) <= lowest)
    }

    fn line(self) -> Option<&'a Tickets> {
        self.throttles.buckets.at(self.bucket).tickets.as_deref()
    }

    fn tickets(self) -> &'a [Ticket] {
        self.throttles.buckets.at(self.bucket).tickets()
    }

    fn amount_of(self, ticket: &Ticket) -> u32 {
        self.capacity()
            .map_or(0, |it| it.amount_of(ticket.job.cost))
    }

    fn wakes_singly(self) -> bool {
        self.counts_cost() || self.line().is_some_and(|it| it.is_shared)
    }

    fn single_use_tokens(self) -> Option<&'a Tokens> {
        let tokens = self.throttles.tokens.as_deref()?;
        let throttle = self.throttles.of_bucket(self.bucket)?;
        let lacks_history = throttle.is_declared() && self.throttles.lacks_history(throttle);
        lacks_history.then_some(tokens)
    }

    fn capacity(self) -> Option<Capacity<'a>> {
        Capacity::of_bucket(self.throttles, self.bucket)
    }

    pub(crate) fn counts_cost(self) -> bool {
        self.throttles
            .of_bucket(self.bucket)
            .is_some_and(Throttle::counts_cost)
    }

    /// `None` unless the bucket is owned, and its throttle is declared and overlaps no other.
    pub(super) fn lead_capacity(self) -> Option<LeadCapacity<'a>> {
        let Self {
            throttles,
            bucket,
            now,
        } = self;
        let it = throttles.tokens.as_ref()?;
        let throttle = throttles.of_bucket(bucket)?;
        let is_alone = throttle.is_declared() && throttle.overlapping.is_empty();
        let since = throttle.owned_since().filter(|_| is_alone)?;
        Some(LeadCapacity {
            history: &throttles.buckets.at(bucket).history,
            limits: throttles.limits_of(throttles.buckets.at(bucket).key()),
            since,
            now,
            lead_ms: it.lead.ms(),
        })
    }

    /// When this group's queues may take an amount, if they get any tokens that they need.
    fn next_time(self, amount: u64) -> NextAvailable {
        let Self { throttles, now, .. } = self;
        if let Some(it) = self.lead_capacity() {
            return it.next_available(amount);
        }
        let Some(it) = self.capacity().filter(|it| it.throttle.is_declared()) else {
            return NextAvailable::Now;
        };
        if throttles.tokens.is_none() && throttles.lacks_history(it.throttle) {
            return NextAvailable::OnRelease;
        }
        let turn = throttles
            .lines
            .yields_until(now, self.bucket, GroupId::META);
        // A woken ticket has had its turn among the groups.
        let turn = turn.filter(|_| amount > self.reserved().into());
        it.next_available(amount, now)
            .max(turn.map_or(NextAvailable::Now, NextAvailable::At))
    }
}
