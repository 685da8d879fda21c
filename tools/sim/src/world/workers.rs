//! Runs the workers that resume their subscriptions, and checks their queue on the healed broker.

use core::ops::Range;

use tanda_model::manage::browse::Peeked;
use tanda_model::settings::{Changes, Setting, SettingValue};
use tanda_model::{AdminReply, AdminRequest, VhostId};

use super::{EPOCH, World};
use crate::clients::worker::{Phase, Worker};
use crate::clients::{Client, Cx, Role};
use crate::failure::{Check, Violation, ensure};
use crate::history::History;
use crate::history::workers::QUEUE;
use crate::invariants::workers::{sends, unreceived};
use crate::invariants::{protocol, recovers};
use crate::random::Random;
use crate::settings::{Listing, Operation};
use crate::{Canary, Options};

/// Leases expire in some runs. In the others, only a new subscription returns a lost delivery.
const LEASES_MS: [u64; 4] = [3_000, 20_000, 120_000, 120_000];
/// Simulated time limit for the replies to the workers' requests, and for the drain.
const WAIT_MS_MAX: u64 = 300_000;

pub(super) struct Workers {
    /// Their indexes in the world's clients, of which they are the last.
    indexes: Range<usize>,
    /// Creates the queue, until it exists.
    pub(super) creation: Option<Operation>,
    random: Random,
}

impl Workers {
    /// Appends the workers to `clients`, in the runs that have them.
    pub(super) fn draw(
        seed: u64,
        options: &Options,
        history: &mut History,
        clients: &mut Vec<Client>,
    ) -> Option<Self> {
        let mut random = Random::stream(seed, "workers");
        let is_drawn =
            random.percent(40) && options.canary == Canary::None || options.canary.is_of_workers();
        if !is_drawn || !options.draws_settings || history.is_small {
            return None;
        }
        let first = clients.len();
        for number in 0..random.between(2, 3) {
            let mut own = Random::stream(seed, &format!("worker {number}"));
            let worker = Worker::new(&mut own, EPOCH);
            clients.push(Client::new(Role::Worker(worker), own));
        }
        let lease_ms = random.one_of(&LEASES_MS);
        history.workers.lease_ms = lease_ms;
        let changes = Changes(vec![
            (Setting::QueueType, Some("fila".into())),
            (Setting::VisibilityTimeout, Some(lease_ms.into())),
            (Setting::RetryBackoff, Some("none".into())),
            (Setting::MaxAttempts, Some(SettingValue::Integer(-1))),
        ]);
        Some(Self {
            indexes: first..clients.len(),
            creation: Some(Operation::Define(changes.values())),
            random,
        })
    }
}

impl World {
    /// Gives a worker and its connection a further step, so that the other clients keep theirs.
    pub(super) fn step_workers(&mut self) -> Check {
        let Some(Workers {
            indexes, random, ..
        }) = &mut self.workers
        else {
            return Ok(());
        };
        let index = indexes.start + random.index(indexes.len());
        let draw = random.below(12);
        // The session stops as in a graceful stop of its process.
        let stops = random.one_in(100) && !self.is_healed;
        let now = self.now;
        let Some(number) = self.conn_of(index).filter(|_| draw > 0) else {
            return self.act_as(index).map(drop);
        };
        let is_moving = (self.hosts.conn(number))
            .is_some_and(|it| it.to_broker_from.max(it.to_client_from) <= now);
        if draw > 2 || !is_moving {
            return Ok(());
        }
        let host = self.hosts.of_conn(number);
        if let Some(conn) = host.conns.get_mut(&number)
            && stops
            && host.paused_until.is_none()
        {
            conn.session.begin_shutdown(host.clock.local(now));
        }
        host.receive(number, usize::MAX, now);
        self.serve(number).map(drop)
    }

    /// Checks the queue as the faults have left it, after each worker has lost a further delivery,
    /// and after the drain. Removes the workers and their queue.
    pub(super) fn finish_workers(&mut self) -> Check {
        let Some(Workers { indexes, .. }) = self.workers.take() else {
            return Ok(());
        };
        self.check_jobs(&indexes, Phase::Hold)?;
        for index in indexes.clone() {
            self.lose_delivery(index);
            self.check_jobs(&indexes, Phase::Hold)?;
        }
        let began = self.now;
        while let left @ [_, ..] = &*self.check_jobs(&indexes, Phase::Drain)? {
            ensure(began.until(self.now) < WAIT_MS_MAX, recovers::NAME, || {
                format!("{QUEUE:?} does not drain: {left:?}")
            })?;
            self.pass(200)?;
        }
        self.remove_workers(indexes)?;
        unreceived::count_checks(&self.history);
        let corrupt = match self.plan.has_rot() {
            true => Listing::peek(&format!("{QUEUE}.dlq"), &mut |it| {
                self.slow_admin_request(it)
            })?,
            false => Vec::new(),
        };
        sends::when_drained(&self.history.workers, &corrupt)?;
        let (vhost, name) = (VhostId::DEFAULT, QUEUE.to_owned());
        let reply = self.slow_admin_request(AdminRequest::DeleteQueue { vhost, name })?;
        ensure(reply == AdminReply::Deleted(Ok(())), protocol::NAME, || {
            format!("the deletion of {QUEUE:?} was answered with {reply:?}")
        })
    }

    /// Checks the attempts and the leases, and returns the queue's jobs.
    fn check_jobs(
        &mut self,
        indexes: &Range<usize>,
        phase: Phase,
    ) -> Result<Vec<Peeked>, Violation> {
        let listed = self.list_jobs(indexes, phase)?;
        for since in Vec::from_iter(self.workers_at(indexes).map(Worker::informed_until)) {
            self.history.workers.note_gap(since, self.now);
        }
        unreceived::when_idle(&self.history.workers)?;
        let held = Vec::from_iter(self.workers_at(indexes).flat_map(Worker::held));
        unreceived::when_subscribed(&listed, &held).map(|()| listed)
    }

    /// Sends a job, and lets the worker drop its next delivery.
    fn lose_delivery(&mut self, index: usize) {
        if let Some(Client {
            role: Role::Worker(worker),
            peer: Some(peer),
            ..
        }) = self.clients.get_mut(index)
        {
            worker.drops_delivery = true;
            let cx = &mut Cx {
                now: self.now,
                history: &mut self.history,
                trace: &mut self.trace,
            };
            worker.enqueue(peer, cx);
        }
        self.collect(index);
    }

    /// Lists the queue at a moment when every worker is subscribed and has nothing more to send.
    fn list_jobs(
        &mut self,
        indexes: &Range<usize>,
        phase: Phase,
    ) -> Result<Vec<Peeked>, Violation> {
        let began = self.now;
        loop {
            let mut sent_bytes = 0;
            for index in indexes.clone() {
                sent_bytes += self.act_in(index, phase)?;
            }
            self.run_until_idle()?;
            if sent_bytes == 0 && self.workers_at(indexes).all(Worker::is_idle) {
                let listed_at = self.now;
                let listed = Listing::peek(QUEUE, &mut |it| self.slow_admin_request(it))?;
                if self.now == listed_at && self.workers_at(indexes).all(Worker::is_idle) {
                    return Ok(listed);
                }
            }
            ensure(began.until(self.now) < WAIT_MS_MAX, protocol::NAME, || {
                format!("a request of a worker of {QUEUE:?} does not succeed")
            })?;
            self.pass(20)?;
        }
    }

    /// Lets a resting worker act once.
    fn act_in(&mut self, index: usize, phase: Phase) -> Result<usize, Violation> {
        if let Some(client) = self.clients.get_mut(index)
            && let Role::Worker(worker) = &mut client.role
        {
            worker.phase = phase;
            client.is_resting = false;
        }
        let sent_bytes = self.act_as(index);
        if let Some(client) = self.clients.get_mut(index) {
            client.is_resting = true;
        }
        sent_bytes
    }

    fn remove_workers(&mut self, indexes: Range<usize>) -> Check {
        for number in Vec::from_iter(indexes.clone().filter_map(|it| self.conn_of(it))) {
            self.cut(number)?;
        }
        self.clients.truncate(indexes.start);
        Ok(())
    }

    fn workers_at(&self, indexes: &Range<usize>) -> impl Iterator<Item = &Worker> {
        let clients = self.clients.get(indexes.clone()).into_iter().flatten();
        clients.filter_map(|it| it.role.worker())
    }

    fn conn_of(&self, index: usize) -> Option<u64> {
        Some(self.clients.get(index)?.peer.as_ref()?.conn)
    }
}
