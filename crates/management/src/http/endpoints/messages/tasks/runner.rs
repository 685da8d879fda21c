//! Runs one task as a sequence of engine steps. A step's reply waits until its changes are durable,
//! so the task reports only those.

mod outcome;

use std::{ops::Range, sync::Arc, time::Duration};

use tanda_api::event::Event;
use tanda_api::redrive::{Job as Task, State};
use tanda_model::{AdminCall, Permission, QueueId, manage::browse::BrowseError};
use tanda_runtime::client::ClientError;
use tokio::time::{Instant, sleep_until};

use crate::http::endpoints::messages::ReadableQueue;
use crate::http::principal::Principal;
use crate::http::protocol::Problem;
use crate::http::state::{ApiState, task_kind::TaskKind, tasks::TaskEntry};

/// A task with a rate spreads each second's messages over this many steps.
const STEPS_PER_SECOND: u32 = 10;
/// Keeps a step well within the reply timeout on a slow machine, and a cancel prompt.
const STEP_MESSAGES_MAX: u64 = 2048;
const BUSY_PAUSE: Duration = Duration::from_millis(100);

/// The steps of one kind of task.
pub(crate) trait Steps: Send + 'static {
    const KIND: TaskKind;
    /// The task in a response.
    type Response: From<Task>;
    type Request: AdminCall<Reply = Result<Self::Progress, BrowseError>> + Send;
    type Progress: Send;

    fn request(&self, window: Window, principal: &Principal) -> Self::Request;

    /// Adds a step to `task`, whose `moved` counts the messages that left the queue. Returns the
    /// position to continue at.
    fn add(
        &mut self,
        step: Self::Progress,
        principal: &Principal,
        task: &mut Task,
    ) -> Result<u64, BrowseError>;
}

/// The part of a queue that a task or a step may change.
#[derive(Clone)]
pub(crate) struct Window {
    pub(crate) queue: QueueId,
    pub(crate) positions: Range<u64>,
    /// The most messages that may leave.
    pub(crate) count: u64,
}

pub(super) struct Runner<S> {
    pub(super) state: Arc<ApiState>,
    pub(super) principal: Principal,
    pub(super) queue: ReadableQueue,
    pub(super) entry: Arc<TaskEntry>,
    pub(super) steps: S,
    pub(super) remaining: Window,
    /// Messages per second.
    pub(super) rate: Option<u32>,
}

impl<S: Steps> Runner<S> {
    pub(super) async fn run(mut self) {
        let end = self.run_steps().await;
        let mut task = self.entry.task();
        task.ended_at_ms = Some(self.state.clock.wall_now().0);
        (task.state, task.error) = match end {
            Ok(state) => (state, None),
            Err(error) => (State::Failed, Some(error)),
        };
        if !task.dry_run {
            for event in outcome::events(S::KIND, &task, &self.queue.vhost_name) {
                let actor = self.principal.actor();
                self.state.audit.record(Event { actor, ..event });
            }
        }
        self.entry.status.send_replace(task);
    }

    async fn run_steps(&mut self) -> Result<State, String> {
        let mut next_at = Instant::now();
        while !self.remaining.positions.is_empty() && self.remaining.count > 0 {
            let turn = async {
                sleep_until(next_at).await;
                S::KIND.wait_for_turn(&self.state, &self.entry.tenant).await
            };
            let _turn = tokio::select! {
                biased;
                () = self.entry.cancelled.notified() => return Ok(State::Cancelled),
                turn = turn => turn,
            };
            self.renew_permissions()?;
            next_at = Instant::now();
            next_at += self.run_step().await?;
        }
        Ok(State::Done)
    }

    /// A task may outlast the permissions that it started with.
    fn renew_permissions(&mut self) -> Result<(), String> {
        let ReadableQueue {
            vhost_name, name, ..
        } = &self.queue;
        let renewed = self.principal.renew(&self.state);
        let renewed = renewed.filter(|it| it.has_permission(Permission::Consume, vhost_name, name));
        self.principal = renewed.ok_or_else(|| {
            format!(
                "the account that started the {} may no longer consume from {name:?}; start it \
                 again with other credentials",
                S::KIND
            )
        })?;
        Ok(())
    }

    /// Returns the time from the start of this step to that of the next.
    async fn run_step(&mut self) -> Result<Duration, String> {
        let mut window = self.remaining.clone();
        window.count = window.count.min(STEP_MESSAGES_MAX);
        if let Some(rate) = self.rate {
            window.count = window.count.min(rate.div_ceil(STEPS_PER_SECOND).into());
        }
        let request = self.steps.request(window, &self.principal);
        let reply = match self.state.client.ask(request).await {
            Ok(reply) => reply,
            Err(ClientError::Busy) => return Ok(BUSY_PAUSE),
            Err(error) => {
                return Err(format!(
                    "{}; more jobs may have left the queue than the task reports",
                    Problem::from(error)
                ));
            }
        };
        let moved = reply.and_then(|it| self.apply(it));
        let moved = moved.map_err(|it| self.queue.problem(it).to_string())?;
        let pause_us = self.rate.map(|rate| moved * 1_000_000 / u64::from(rate));
        Ok(Duration::from_micros(pause_us.unwrap_or(0)))
    }

    /// Publishes a step's progress, and returns the number of messages that left.
    fn apply(&mut self, step: S::Progress) -> Result<u64, BrowseError> {
        let mut task = self.entry.task();
        let before = task.moved;
        let next = self.steps.add(step, &self.principal, &mut task);
        let moved = task.moved - before;
        self.entry.status.send_replace(task);
        self.remaining.positions.start = next?;
        self.remaining.count = self.remaining.count.saturating_sub(moved);
        Ok(moved)
    }
}
