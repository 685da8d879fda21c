//! Runs one redrive job as a sequence of engine steps. A step's reply waits until its moves are
//! durable, so the job reports only those.

use std::{sync::Arc, time::Duration};

use tanda_api::redrive::State;
use tanda_engine::{
    Permission,
    manage::browse::{RedriveProgress, RedriveStep},
};
use tanda_runtime::client::ClientError;
use tokio::time::{Instant, sleep_until};

use super::{jobs::JobEntry, tally::Tally};
use crate::http::{ApiState, messages::ReadableQueue, principal::Principal, problem::Problem};

/// A job with a rate spreads each second's messages over this many steps.
const STEPS_PER_SECOND: u32 = 10;
/// Keeps a step well within the reply timeout on a slow machine, and a cancel prompt.
const STEP_MESSAGES_MAX: u64 = 2048;
const BUSY_PAUSE: Duration = Duration::from_millis(100);
/// Publishers can name any number of destinations.
const CHECKED_DESTINATIONS_MAX: usize = 256;

pub(super) struct Runner {
    pub(super) state: Arc<ApiState>,
    pub(super) principal: Principal,
    pub(super) queue: ReadableQueue,
    pub(super) entry: Arc<JobEntry>,
    /// The work that remains.
    pub(super) step: RedriveStep,
    /// Messages per second.
    pub(super) rate: Option<u32>,
}

impl Runner {
    pub(super) async fn run(mut self) {
        let outcome = self.run_steps().await;
        self.entry.status.send_modify(|job| {
            job.ended_at_ms = Some(self.state.clock.wall_now().0);
            (job.state, job.error) = match outcome {
                Ok(state) => (state, None),
                Err(error) => (State::Failed, Some(error)),
            };
        });
    }

    async fn run_steps(&mut self) -> Result<State, String> {
        let mut tally = Tally::default();
        let mut next_at = Instant::now();
        while !self.step.positions.is_empty() && self.step.count > 0 {
            tokio::select! {
                biased;
                () = self.entry.cancelled.notified() => return Ok(State::Cancelled),
                () = sleep_until(next_at) => {}
            }
            self.renew_permissions()?;
            let began = Instant::now();
            let Some(progress) = self.run_step().await? else {
                next_at = began + BUSY_PAUSE;
                continue;
            };
            let moved = self.apply(&progress);
            tally.add(&progress, |queue| self.may_write(queue));
            self.entry.status.send_modify(|job| tally.write(job));
            if let Some(error) = progress.failure {
                return Err(self.queue.problem(error).to_string());
            }
            let pause_us = self.rate.map(|rate| moved * 1_000_000 / u64::from(rate));
            next_at = began + Duration::from_micros(pause_us.unwrap_or(0));
        }
        Ok(State::Done)
    }

    /// A job may outlast the permissions that it started with.
    fn renew_permissions(&mut self) -> Result<(), String> {
        let ReadableQueue {
            vhost_name, name, ..
        } = &self.queue;
        let renewed = self.principal.renew(&self.state);
        let renewed = renewed.filter(|it| it.has_permission(Permission::Consume, vhost_name, name));
        self.principal = renewed.ok_or_else(|| {
            format!(
                "the account that started the redrive may no longer consume from {name:?}; start \
                 it again with other credentials"
            )
        })?;
        let names = std::mem::take(&mut self.step.permitted).into_keys();
        let checked = names.map(|name| (self.may_write(&name), name));
        self.step.permitted = checked.map(|(may, name)| (name, may)).collect();
        Ok(())
    }

    fn may_write(&self, queue: &str) -> bool {
        (self.principal).has_permission(Permission::Produce, &self.queue.vhost_name, queue)
    }

    /// `None` if the broker is busy.
    async fn run_step(&self) -> Result<Option<RedriveProgress>, String> {
        let mut step = self.step.clone();
        step.count = step.count.min(STEP_MESSAGES_MAX);
        if let Some(rate) = self.rate {
            step.count = step.count.min(rate.div_ceil(STEPS_PER_SECOND).into());
        }
        match self.state.client.ask(step).await {
            Ok(progress) => progress
                .map(Some)
                .map_err(|it| self.queue.problem(it).to_string()),
            Err(ClientError::Busy) => Ok(None),
            Err(error) => Err(format!(
                "{}; more messages may have moved than the job reports",
                Problem::from(error)
            )),
        }
    }

    /// Prepares the next step. Returns the number of messages that moved.
    fn apply(&mut self, progress: &RedriveProgress) -> u64 {
        let step = &mut self.step;
        let moved = progress.moved.values().map(|it| it.messages).sum();
        step.positions.start = progress.next;
        step.count = step.count.saturating_sub(moved);
        if let Some(planned) = &mut step.dry_run {
            for (queue, load) in &progress.moved {
                planned.entry(queue.clone()).or_default().add(*load);
            }
        }
        if let Some(queue) = &progress.unchecked {
            if step.permitted.len() >= CHECKED_DESTINATIONS_MAX {
                step.permitted.clear();
            }
            // `renew_permissions` decides.
            step.permitted.insert(queue.clone(), false);
        }
        moved
    }
}
