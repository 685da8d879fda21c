//! The work that is waiting for the engine's next pass.

mod emptied;

use std::collections::{BTreeSet, VecDeque};

use tanda_base::collections::ChunkedDeque;
use tanda_model::ids::QueueIndex;
use tanda_model::policy::delayed_retry::RequeueCause;

use self::emptied::Emptied;
use crate::leader::jobs::Job;
use crate::leader::paging::agenda::PagingAgenda;
use crate::leader::queue::Queue;
use crate::state::queue::entries::Slot;
use crate::{EngineConfig, Millis, QueueId};

/// The work that [`Engine::run`](crate::Engine::run) has to do.
#[derive(Debug, Default)]
pub(crate) struct Agenda {
    pub(super) timers: BTreeSet<(Millis, QueueIndex)>,
    /// Consumers with an acknowledgement timeout or a limited wait.
    pub(super) ack_timers: BTreeSet<(Millis, u32)>,
    /// Queues with a ready message and a consumer that can take it, in the order of their turns.
    pub(super) runnable: VecDeque<QueueIndex>,
    /// Queues with messages that expire unless they are delivered in this step, and the time
    /// until which other messages expire before them.
    pub(super) instant: Vec<(QueueIndex, Millis)>,
    pub(super) paging: PagingAgenda,
    pub(super) jobs: VecDeque<Job>,
    pub(super) returns: VecDeque<Return>,
    pub(super) emptied: Emptied,
}

impl Agenda {
    pub(super) fn new(config: &EngineConfig) -> Self {
        Self {
            paging: PagingAgenda::new(config),
            ..Self::default()
        }
    }

    /// Schedules a queue that can deliver, and arms its timer.
    #[inline]
    pub(super) fn schedule(&mut self, index: QueueIndex, queue: &mut Queue) {
        if queue.can_deliver() && !queue.runnable {
            queue.runnable = true;
            self.runnable.push_back(index);
        }
        let Some(next) = queue.next_deadline() else {
            return;
        };
        if queue.armed.is_some_and(|armed| armed <= next) {
            return;
        }
        if let Some(armed) = queue.armed.replace(next) {
            self.timers.remove(&(armed, index));
        }
        self.timers.insert((next, index));
    }

    pub(super) fn next_timer(&self) -> Option<Millis> {
        let queue = self.timers.first().map(|(at, _)| *at);
        let ack_timer = self.ack_timers.first().map(|(at, _)| *at);
        [queue, ack_timer, self.emptied.next_time()]
            .into_iter()
            .flatten()
            .min()
    }

    pub(super) fn has_work(&self, now: Millis) -> bool {
        self.next_timer().is_some_and(|at| at <= now)
            || !self.runnable.is_empty()
            || !self.instant.is_empty()
            || self.paging.has_work()
            || !self.jobs.is_empty()
            || !self.returns.is_empty()
    }
}

/// A requeue in progress.
#[derive(Debug)]
pub(crate) struct Return {
    pub(crate) queue: QueueId,
    /// The ended consumer's number.
    pub(crate) consumer: u64,
    /// The consumer's held messages, including stale entries.
    pub(crate) held: ChunkedDeque<(Millis, Slot)>,
    pub(crate) cause: RequeueCause,
}
