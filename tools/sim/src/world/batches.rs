//! Runs the batch workload, and checks its queues on the healed broker.

use tanda_model::manage::browse::{MessageState, Peeked};
use tanda_model::{AdminReply, AdminRequest, VhostId};

use super::World;
use crate::clients::Cx;
use crate::clients::batches::{BatchClient, Phase};
use crate::failure::{Check, Violation, ensure};
use crate::history::History;
use crate::history::batches::QUEUES;
use crate::invariants::{batches, costs, protocol, recovers};
use crate::job_batches::{Observation, SOURCE, TARGET};
use crate::random::Random;
use crate::settings::Listing;
use crate::{Canary, Options};

/// Simulated time limit for the replies to the client's requests, and for the drain.
const WAIT_MS_MAX: u64 = 300_000;
/// A dead letter or a final job arrives within this time.
const TRANSIT_MS_MAX: u64 = 20_000;

pub(super) fn draw(seed: u64, options: &Options, history: &History) -> Option<BatchClient> {
    let is_drawn = Random::stream(seed, "batch workload").percent(40)
        && options.canary == Canary::None
        || options.canary.is_of_batches();
    (is_drawn && options.draws_settings && !history.is_small)
        .then(|| BatchClient::new(seed, options.canary))
}

impl World {
    /// Runs one step of the faults.
    pub(super) fn step_batches(&mut self) -> Check {
        let Some(mut client) = self.batches.take() else {
            return Ok(());
        };
        let result = self.step_batch_client(&mut client);
        self.batches = Some(client);
        result.map(drop)
    }

    /// Checks the batches as the faults have left them, and again after the drain.
    pub(super) fn finish_batches(&mut self) -> Check {
        let Some(client) = &mut self.batches.take() else {
            return Ok(());
        };
        client.phase = Phase::Rest;
        self.disconnect_batch_client(client);
        self.complete_batch_requests(client)?;
        self.check_batches(client)?;
        client.phase = Phase::Drain;
        let began = self.now;
        for queue in QUEUES {
            self.complete_batch_requests(client)?;
            while let left @ [_, ..] = &*self.peek(queue)? {
                ensure(began.until(self.now) < WAIT_MS_MAX, recovers::NAME, || {
                    format!("{queue:?} does not drain: {left:?}")
                })?;
                self.pass(1_000)?;
                self.complete_batch_requests(client)?;
            }
        }
        let seen = self.check_batches(client)?;
        batches::count_interruptions(&self.history, &client.history, &seen);
        costs::when_drained(&self.history, &client.history)?;
        self.disconnect_batch_client(client);
        for queue in QUEUES.into_iter().chain([TARGET]) {
            let (vhost, name) = (VhostId::DEFAULT, queue.to_owned());
            let reply = self.slow_admin_request(AdminRequest::DeleteQueue { vhost, name })?;
            ensure(reply == AdminReply::Deleted(Ok(())), protocol::NAME, || {
                format!("the deletion of {queue:?} was answered with {reply:?}")
            })?;
        }
        Ok(())
    }

    /// Repeats the check while a dead letter or a final job may be on its way.
    fn check_batches(&mut self, client: &BatchClient) -> Result<Observation, Violation> {
        let deadline = self.now.after_ms(TRANSIT_MS_MAX);
        loop {
            let queued = self.peek(SOURCE)?;
            let dead = self.peek(&format!("{SOURCE}.dlq"))?;
            let seen = Observation::read(&mut |it| self.slow_admin_request(it), &queued, &dead)?;
            let checked = batches::when_listed(&client.history, &seen);
            let is_moving = queued
                .iter()
                .any(|it| it.state == MessageState::DeadLettering);
            if checked.is_ok() && !is_moving || self.now >= deadline {
                return checked.map(|()| seen);
            }
            self.pass(1_000)?;
        }
    }

    fn peek(&mut self, queue: &str) -> Result<Vec<Peeked>, Violation> {
        Listing::peek(queue, &mut |it| self.slow_admin_request(it))
    }

    /// Advances time only if a reply needs that.
    fn complete_batch_requests(&mut self, client: &mut BatchClient) -> Check {
        let began = self.now;
        loop {
            self.run_until_idle()?;
            if self.step_batch_client(client)? {
                continue;
            }
            if client.is_idle() {
                return Ok(());
            }
            ensure(began.until(self.now) < WAIT_MS_MAX, protocol::NAME, || {
                "a request of the batch workload does not succeed".to_owned()
            })?;
            self.pass(200)?;
        }
    }

    fn step_batch_client(&mut self, client: &mut BatchClient) -> Result<bool, Violation> {
        let host_count = self.host_count();
        let cx = &mut Cx {
            now: self.now,
            history: &mut self.history,
            trace: &mut self.trace,
        };
        client.step(&mut self.hosts, host_count, cx)
    }

    fn disconnect_batch_client(&mut self, client: &mut BatchClient) {
        let cx = &Cx {
            now: self.now,
            history: &mut self.history,
            trace: &mut self.trace,
        };
        client.disconnect(&mut self.hosts, cx);
    }
}
