//! Updates the tickets of a job that must wait for one of its buckets.

use tanda_model::Millis;

use super::wanted::{Scratch, Wanted};
use crate::leader::queue::Queue;
use crate::leader::queue::throttled::offers::AwaitedJob;
use crate::throttle::availability::Availability;
use crate::throttle::entry::Scope;
use crate::throttle::registry::Throttles;
use crate::throttle::tickets::{Job, State, Ticket};

/// Why a job must wait for a bucket.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Refusal {
    /// Messages in the bucket's wait lists go first.
    OutOfTurn,
    Full,
}

pub(super) struct JobTickets<'a> {
    pub(super) throttles: &'a mut Throttles,
    pub(super) queue: &'a mut Queue,
    pub(super) job: &'a Job,
    /// The bucket whose wait list has given the job its turn.
    pub(super) woken_by: Option<u32>,
    pub(super) now: Millis,
}

impl JobTickets<'_> {
    /// Whether the job has had a turn at one of its buckets, and so collects the others.
    pub(super) fn has_any_turn(&self, scratch: &Scratch) -> bool {
        scratch.wanted.iter().any(|it| self.has_turn(it))
    }

    /// Call before the job waits for `awaited`. It keeps its turns at the earlier buckets, and only
    /// its places at the later ones, so that no two jobs wait for each other.
    pub(super) fn on_refused(&mut self, awaited: &Wanted, refusal: Refusal, scratch: &Scratch) {
        let Some(bucket) = awaited.bucket else { return };
        let (job, now) = (self.job, self.now);
        let others = (scratch.wanted.iter()).filter(|it| it.bucket != awaited.bucket);
        let is_earlier = |it| Availability::new(self.throttles, it, now).precedes(bucket);
        let is_reserved =
            |it| self.holds(it) && self.usable(it).and_then(Ticket::lapses_at).is_some();
        // A reservation lacks only its tokens while the group renews them, or once it has lapsed.
        let had_turn = |it: &Ticket| it.job.holder.is_some() && it.state != State::Waiting;
        let is_renewing = self.usable(awaited).is_some_and(had_turn);
        let is_kept = |it| match Wanted::hold(it).is_some_and(|it| is_earlier(it.bucket)) {
            true => self.has_turn(it),
            false => is_renewing && is_reserved(it),
        };
        let (kept, later): (Vec<_>, Vec<_>) = others.partition(|it| it.amount > 0 && is_kept(it));
        let is_full = refusal == Refusal::Full;
        let usable = self.usable(awaited).filter(|_| is_full);
        let lapsed = usable.and_then(|it| it.busy.filter(|_| it.state == State::Idle));
        let is_active = |it: &Ticket| it.job.holder.is_some() && it.state != State::Idle;
        let is_costly = awaited.counts_cost && !self.of_queue(awaited).any(is_active);
        let collects = scratch.wanted.len() > 1 && self.has_any_turn(scratch);
        let needs_own =
            collects || self.holds(awaited) || is_full && (lapsed.is_some() || is_costly);
        let has_turn = self.has_queue_turn(awaited) || kept.is_empty() && !self.holds(awaited);
        let has_own = needs_own
            && self.is_first(awaited)
            && self.give(awaited, has_turn, !kept.is_empty(), State::Waiting);
        if !has_own {
            self.wait_with_queue(bucket, is_full);
        } else if let Some((holder, busy)) = job.holder.as_ref().zip(lapsed) {
            // The bucket is full whenever a worker is free, so that worker now waits for the job.
            let (job, until) = (holder.key(), self.reserved_until(awaited));
            self.queue.throttled.offers.awaited = Some(Box::new(AwaitedJob { job, busy, until }));
        } else if awaited.scope == Scope::Queue && kept.is_empty() {
            self.allow_yield(bucket);
        }
        let kept = kept.into_iter().map(|it| (it, has_own));
        for (wanted, is_kept) in kept.chain(later.into_iter().map(|it| (it, false))) {
            if is_kept {
                let until = self.reserved_until(wanted);
                self.give(
                    wanted,
                    self.has_queue_turn(wanted),
                    true,
                    State::Woken { until },
                );
            } else if self.holds(wanted) {
                self.give(wanted, false, true, State::Idle);
            }
        }
    }

    /// Whether the job has reached the front of what its queue has waiting for a bucket.
    fn has_turn(&self, wanted: &Wanted) -> bool {
        self.has_queue_turn(wanted) || self.holds(wanted)
    }

    fn has_queue_turn(&self, wanted: &Wanted) -> bool {
        let is_woken = |it: &Ticket| it.job.holder.is_none() && it.state != State::Waiting;
        match wanted.scope {
            Scope::Message => wanted.bucket.is_some() && wanted.bucket == self.woken_by,
            Scope::Queue | Scope::Lane => self.of_queue(wanted).any(is_woken),
        }
    }

    /// A ticket must not let the job overtake an older one in the same wait list.
    fn is_first(&self, wanted: &Wanted) -> bool {
        let (job, throttled) = (self.job, &self.queue.throttled);
        (wanted.hold().zip(job.holder.as_ref()))
            .is_some_and(|(hold, it)| !throttled.has_earlier(hold, job.lane, it.position))
    }

    fn of_queue(&self, wanted: &Wanted) -> impl Iterator<Item = &Ticket> {
        let tickets =
            (wanted.bucket.into_iter()).flat_map(|it| self.throttles.buckets.at(it).tickets());
        tickets.filter(|it| it.job.queue == self.job.queue)
    }

    fn usable(&self, wanted: &Wanted) -> Option<&Ticket> {
        let tickets = self.throttles.buckets.at(wanted.bucket?).tickets.as_ref()?;
        (tickets.all()).get(tickets.usable(self.job.queue, self.job.id())?)
    }

    fn holds(&self, wanted: &Wanted) -> bool {
        (self.usable(wanted)).is_some_and(|it| it.job.holder.is_some())
    }

    fn give(&mut self, wanted: &Wanted, has_turn: bool, may_displace: bool, state: State) -> bool {
        let Some(hold) = wanted.hold() else {
            return false;
        };
        let (job, now, buckets) = (self.job, self.now, &mut self.throttles.buckets);
        let has_own = buckets.change_tickets(hold.bucket, |tickets| {
            let ticket = tickets.give(now, job, has_turn, may_displace);
            let has_own = ticket.map(|it| it.state = state).is_some();
            if self.queue.throttled.waits_for(hold) {
                tickets.enqueue(now, job.queue);
            }
            has_own
        });
        self.throttles.follow(hold.bucket, now);
        has_own
    }

    fn wait_with_queue(&mut self, bucket: u32, is_full: bool) {
        let (job, now) = (self.job, self.now);
        self.throttles.buckets.change_tickets(bucket, |tickets| {
            if let Some(own) = job.id().and_then(|_| tickets.find(job.queue, job.id())) {
                tickets.release(own);
            }
            match is_full {
                true => tickets.wait(now, job),
                false => _ = tickets.enqueue(now, job.queue),
            }
        });
    }

    /// A job that was chosen although a tenant is owed the turn would only be chosen again.
    fn allow_yield(&mut self, bucket: u32) {
        let (job, tenants) = (self.job, self.queue.tenants.as_ref());
        if tenants.is_some_and(|it| !it.owes_turn_before(job.lane)) && job.holder.is_some() {
            self.throttles.buckets.change_tickets(bucket, |tickets| {
                if let Some(at) = tickets.find(job.queue, job.id()) {
                    tickets.update(at, |it| it.may_yield = true);
                }
            });
        }
    }

    /// A reservation that has begun keeps its end.
    fn reserved_until(&self, wanted: &Wanted) -> Millis {
        let ticket = self.usable(wanted);
        let since = ticket.map_or(self.now, |it| it.since);
        let end = |it| Availability::new(self.throttles, it, self.now).reserved_until(since);
        let begun = ticket
            .filter(|it| it.job.holder.is_some())
            .and_then(Ticket::lapses_at);
        begun.or_else(|| wanted.bucket.map(end)).unwrap_or(self.now)
    }
}
