//! The order in which a bucket serves the queues and jobs that it has refused
//! (`docs/development/internals/throttles.md#tickets`).
//!
//! A job passes a bucket only if it fits beside the tickets that precede it. A ticket's tag never
//! changes, and each delivery raises the level at which its queue's next ticket starts, so only
//! finitely many deliveries precede a ticket.

use std::sync::Arc;

use tanda_model::ids::{NIL, QueueIndex};
use tanda_model::{MessageId, Millis};

/// A job that a bucket has refused.
#[derive(Clone, Debug)]
pub(crate) struct Job {
    pub(crate) queue: QueueIndex,
    pub(crate) lane: u32,
    /// 0 until the queue's next job is known.
    pub(crate) cost: u32,
    /// `None` in a *queue ticket*, which any job of the queue may use.
    pub(crate) holder: Option<Holder>,
}

/// The only message that may use a *job ticket*. The ID shows whether its slot has been reused.
#[derive(Clone, Debug)]
pub(crate) struct Holder {
    pub(crate) slot: u32,
    pub(crate) id: MessageId,
    pub(crate) position: u64,
    /// The header that the cost was read from.
    pub(crate) header: Option<Arc<str>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// The bucket wakes the ticket once it fits.
    Waiting,
    /// The ticket fits, and reserves its amount for a job that waits for something else.
    Woken { until: Millis },
    /// The ticket keeps only its place.
    Idle,
}

/// The leases and consumers of a queue while it had no free worker.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Busy {
    pub(crate) leases: usize,
    pub(crate) consumers: usize,
}

#[derive(Debug)]
pub(crate) struct Ticket {
    pub(crate) job: Job,
    tag: u128,
    pub(crate) since: Millis,
    pub(crate) state: State,
    /// A free worker could not take the job, so the ticket reserves nothing.
    pub(crate) is_stalled: bool,
    /// The job blocks its whole queue, and so gives way to a tenant that is owed the turn.
    pub(crate) may_yield: bool,
    /// Set once a reservation has ended for lack of a free worker.
    pub(crate) busy: Option<Busy>,
}

/// The tickets of one bucket: at most one for each queue, and one for a job of each lane.
#[derive(Debug, Default)]
pub(crate) struct Tickets {
    /// By tag, and then by arrival.
    all: Vec<Ticket>,
    /// The level at which a queue starts that has received nothing, so that it saves no credit.
    level: u128,
    /// The queues with a higher level.
    levels: Vec<(QueueIndex, u128)>,
    /// Another queue or group competes for the bucket.
    pub(crate) is_shared: bool,
    /// The last time at which the bucket has served anyone.
    pub(crate) used_at: Millis,
}

impl Job {
    /// Whichever job the queue delivers next.
    pub(crate) const fn next_of(queue: QueueIndex) -> Self {
        Self {
            queue,
            lane: NIL,
            cost: 0,
            holder: None,
        }
    }

    pub(crate) fn id(&self) -> Option<MessageId> {
        self.holder.as_ref().map(|it| it.id)
    }
}

impl Holder {
    pub(crate) const fn key(&self) -> (u32, MessageId) {
        (self.slot, self.id)
    }
}

impl Ticket {
    const fn new(since: Millis, tag: u128, job: Job) -> Self {
        Self {
            job,
            tag,
            since,
            state: State::Waiting,
            is_stalled: false,
            may_yield: false,
            busy: None,
        }
    }

    pub(crate) fn reserves(&self) -> bool {
        self.state != State::Idle && !self.is_stalled
    }

    pub(crate) const fn lapses_at(&self) -> Option<Millis> {
        match self.state {
            State::Woken { until } => Some(until),
            State::Waiting | State::Idle => None,
        }
    }
}

impl Tickets {
    pub(crate) fn all(&self) -> &[Ticket] {
        &self.all
    }

    pub(crate) fn update(&mut self, at: usize, change: impl FnOnce(&mut Ticket)) {
        if let Some(ticket) = self.all.get_mut(at) {
            change(ticket);
        }
    }

    /// The ticket of a job, or with `None` that of its queue.
    pub(crate) fn find(&self, queue: QueueIndex, id: Option<MessageId>) -> Option<usize> {
        (self.all.iter()).position(|it| it.job.queue == queue && it.job.id() == id)
    }

    /// The ticket that a job would use.
    pub(crate) fn usable(&self, queue: QueueIndex, id: Option<MessageId>) -> Option<usize> {
        id.and_then(|_| self.find(queue, id))
            .or_else(|| self.find(queue, None))
    }

    pub(super) fn before(&self, queue: QueueIndex, id: Option<MessageId>) -> &[Ticket] {
        let place = self
            .usable(queue, id)
            .unwrap_or_else(|| self.end_for(queue));
        self.all.get(..place).unwrap_or_default()
    }

    /// Finds or adds a queue ticket, and lets it wait.
    pub(crate) fn enqueue(&mut self, now: Millis, queue: QueueIndex) -> Option<&mut Ticket> {
        let at = (self.find(queue, None)).unwrap_or_else(|| self.add(now, Job::next_of(queue)));
        let ticket = self.all.get_mut(at)?;
        ticket.state = State::Waiting;
        Some(ticket)
    }

    /// Lets a job that has found the bucket full wait with its queue's ticket.
    pub(crate) fn wait(&mut self, now: Millis, job: &Job) {
        let old = self.find(job.queue, None).and_then(|at| self.all.get(at));
        // The capacity for which the bucket woke the queue has gone elsewhere.
        self.is_shared |= old.is_some_and(|it| it.state != State::Waiting);
        if let Some(ticket) = self.enqueue(now, job.queue) {
            let holder = None;
            (ticket.job, ticket.is_stalled) = (Job { holder, ..*job }, false);
        }
    }

    /// Finds or adds a job ticket. A job that `has_turn` takes the place of its queue's ticket.
    /// `None` if another job of the lane keeps its ticket; an older job takes it only if it
    /// `may_displace` that.
    pub(crate) fn give(
        &mut self,
        now: Millis,
        job: &Job,
        has_turn: bool,
        may_displace: bool,
    ) -> Option<&mut Ticket> {
        let own = job.holder.as_ref()?;
        let of_lane = self.all.iter().enumerate().find_map(|(at, it)| {
            let other = it.job.holder.as_ref()?;
            let yields = other.id == own.id
                || it.state == State::Idle
                || may_displace && own.position < other.position;
            ((it.job.queue, it.job.lane) == (job.queue, job.lane)).then_some(yields.then_some(at))
        });
        let turn = self.find(job.queue, None).filter(|_| has_turn);
        let at = match (of_lane, turn) {
            (Some(None), _) => return None,
            (Some(Some(at)), Some(turn)) if turn < at => {
                self.all.remove(at);
                turn
            }
            (Some(Some(at)), _) | (None, Some(at)) => at,
            (None, None) => self.add(now, job.clone()),
        };
        let ticket = self.all.get_mut(at)?;
        ticket.job = job.clone();
        ticket.is_stalled = false;
        ticket.may_yield = false;
        Some(ticket)
    }

    /// Passes a ticket to its queue's next job, so that the bucket wakes what has waited behind it.
    pub(crate) fn release(&mut self, at: usize) {
        let old = self.all.remove(at);
        let queue = old.job.queue;
        match self.find(queue, None) {
            Some(other) if other < at => return self.update(other, |it| it.state = State::Waiting),
            Some(other) => self.remove(other),
            None => {}
        }
        (self.all).insert(at, Ticket::new(old.since, old.tag, Job::next_of(queue)));
    }

    pub(crate) fn remove(&mut self, at: usize) {
        self.all.remove(at);
    }

    pub(super) fn on_charged(&mut self, now: Millis, queue: QueueIndex, amount: u32) {
        self.used_at = now;
        self.is_shared |= self.all.iter().any(|it| it.job.queue != queue);
        let start = self.start(queue);
        // A queue without a free worker must not save credit.
        let waits = |it: &&Ticket| it.state == State::Waiting && !it.is_stalled;
        let first = self.all.iter().find(waits).map_or(start, |it| it.tag);
        let level = self.level.max(start.min(first));
        self.level = level;
        self.levels.retain(|it| it.0 != queue && it.1 > level);
        self.levels.push((queue, start + u128::from(amount)));
    }

    /// Whether a ticket that its job cannot use could hold others back, or stay for ever.
    pub(super) fn needs_reviews(&self) -> bool {
        let is_plain = |it: &Ticket| it.job.holder.is_none() && it.job.cost <= 1 && it.reserves();
        self.is_shared || !self.all.iter().all(is_plain)
    }

    pub(crate) fn waiting_queues(&self) -> u32 {
        let waiting = self.all.iter().filter(|it| it.state != State::Idle);
        let mut queues = Vec::from_iter(waiting.map(|it| it.job.queue));
        queues.sort_unstable();
        queues.dedup();
        u32::try_from(queues.len()).unwrap_or(u32::MAX)
    }

    pub(super) const fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.all.len() * (size_of::<Ticket>() + size_of::<(u32, u128)>())
    }

    fn start(&self, queue: QueueIndex) -> u128 {
        let own = self.levels.iter().find(|it| it.0 == queue);
        own.map_or(self.level, |it| it.1.max(self.level))
    }

    fn end_for(&self, queue: QueueIndex) -> usize {
        let start = self.start(queue);
        self.all.partition_point(|it| it.tag <= start)
    }

    fn add(&mut self, now: Millis, job: Job) -> usize {
        self.is_shared |= self.all.first().is_some_and(|it| it.job.queue != job.queue);
        let at = self.end_for(job.queue);
        let ticket = Ticket::new(now, self.start(job.queue), job);
        if self.all.is_empty() {
            self.all.reserve_exact(1);
        }
        self.all.insert(at, ticket);
        at
    }
}
