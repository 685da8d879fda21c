//! Runs the timing workload, sets the wall clocks that the engines read, and checks the workload's
//! queue on the broker and on copies of its data.

use tanda_model::manage::browse::Peeked;
use tanda_model::manage::schedules::{ListSchedules, ScheduleReport};
use tanda_model::{AdminCall, AdminReply, AdminRequest, VhostId};

use super::World;
use crate::clients::Cx;
use crate::clients::timing::{Phase, TimingClient};
use crate::failure::{Check, Violation, ensure};
use crate::history::History;
use crate::history::timing::QUEUE;
use crate::invariants::jobs::free_slots;
use crate::invariants::timing::{self, schedules};
use crate::invariants::{demand, protocol, recovers};
use crate::random::Random;
use crate::settings::{Ask, Listing};
use crate::{Canary, Options};

/// No clock is behind, because the checks of `x-death` compare its times with the run's.
const WALL_ERRORS_MS: [u64; 5] = [0, 0, 5_000, LAST_WALL_ERROR_MS, 366 * 86_400_000];
/// With this error, no schedule's cursor is ahead of the clock unless it needs a reset.
const LAST_WALL_ERROR_MS: u64 = 20_000;
const DEAD_LETTERS: &str = "timed.dlq";
const SKEW_MS: u64 = 3_000;
/// The rounds of actions on the healed broker, each of which is followed by the checks.
const ROUNDS: usize = 5;
/// Simulated time limit for the replies to the client's requests, and for the drain.
const WAIT_MS_MAX: u64 = 300_000;

pub(super) struct TimingWorkload {
    client: TimingClient,
    random: Random,
    /// The wall clocks jump in this run.
    has_jumps: bool,
}

impl TimingWorkload {
    pub(super) fn draw(seed: u64, options: &Options, history: &History) -> Option<Self> {
        let mut random = Random::stream(seed, "timing");
        let is_drawn =
            random.percent(40) && options.canary == Canary::None || options.canary.is_of_timing();
        // The checks of API keys compare their expiry with the run's time.
        let has_expiry = history.keys.are_required && history.keys.may_expire;
        (is_drawn && options.draws_settings && !history.is_small).then(|| Self {
            client: TimingClient::new(seed),
            has_jumps: random.one_in(2) && !has_expiry,
            random,
        })
    }

    /// Checks a crashed or restored disk, which must have what was confirmed by the tick `since`.
    pub(super) fn inspect(&self, run: &History, since: u64, ask: Ask<'_>) -> Check {
        let history = &self.client.history;
        if history.created_at.is_none_or(|at| at > since) {
            return Ok(());
        }
        let listing = Listing::read(QUEUE, ask)?;
        timing::when_listed(
            run,
            history,
            since,
            &listing,
            &Listing::peek(DEAD_LETTERS, ask)?,
        )?;
        demand::when_listed(&run.checks, &listing)?;
        schedules::when_listed(history, since, &list_schedules(ask)?)
    }
}

impl World {
    /// Runs one step of the faults.
    pub(super) fn step_timing(&mut self) -> Check {
        let Some(mut it) = self.timing.take() else {
            return Ok(());
        };
        if it.has_jumps && !self.is_healed && it.random.one_in(1_000) {
            let errors = &mut self.history.wall_errors;
            errors.skew_ms = if self.hosts.len() > 1 { SKEW_MS } else { 0 };
            self.set_wall_clocks(it.random.pick(&WALL_ERRORS_MS).copied().unwrap_or(0));
        }
        let result = self.step_timing_client(&mut it.client);
        self.timing = Some(it);
        result.map(drop)
    }

    /// Checks, drains and deletes the queue. The other drains would wait for its schedules.
    pub(super) fn finish_timing(&mut self) -> Check {
        let Some(TimingWorkload {
            mut client,
            mut random,
            ..
        }) = self.timing.take()
        else {
            return Ok(());
        };
        let (client, has_jumped) = (&mut client, !self.history.wall_errors.changes.is_empty());
        if has_jumped {
            self.set_wall_clocks(LAST_WALL_ERROR_MS);
        }
        client.disconnect(
            &mut self.hosts,
            &mut Cx {
                now: self.now,
                history: &mut self.history,
                trace: &mut self.trace,
            },
        );
        client.phase = Phase::Stepwise;
        self.complete_timing(client)?;
        let healed = self.now;
        for _ in 0..ROUNDS {
            self.run_timing_round(client, &mut random)?;
        }
        client.phase = Phase::Drain;
        let all = loop {
            client.consume(None);
            let listing = self.list_timing(client)?;
            let listed_at = self.now;
            if listing.messages.is_empty() {
                let all = list_schedules(&mut |it| self.slow_admin_request(it))?;
                if self.now == listed_at && all.iter().all(|it| it.refusal.is_none()) {
                    break all;
                }
            }
            ensure(healed.until(self.now) < WAIT_MS_MAX, recovers::NAME, || {
                format!(
                    "{QUEUE:?} does not drain: {:?} under {:?}",
                    listing.messages, listing.work
                )
            })?;
            self.pass(1_000)?;
        };
        schedules::when_listed(&client.history, u64::MAX, &all)?;
        let times = [healed, self.now];
        let is_complete = self.corrupt_messages()?.is_empty();
        for report in all.iter().filter(|_| is_complete) {
            schedules::when_drained(&self.history, &client.history, times, report)?;
        }
        client.disconnect(
            &mut self.hosts,
            &mut Cx {
                now: self.now,
                history: &mut self.history,
                trace: &mut self.trace,
            },
        );
        let (vhost, name) = (VhostId::DEFAULT, QUEUE.to_owned());
        let reply = self.slow_admin_request(AdminRequest::DeleteQueue { vhost, name })?;
        ensure(
            matches!(reply, AdminReply::Deleted(Ok(()))),
            protocol::NAME,
            || format!("the deletion of {QUEUE:?} was answered with {reply:?}"),
        )
    }

    /// Publishes and settles without a consumer, and then subscribes while the clock stands still.
    fn run_timing_round(&mut self, client: &mut TimingClient, random: &mut Random) -> Check {
        for _ in 0..3 {
            self.pass(random.below(400))?;
            let cx = &mut Cx {
                now: self.now,
                history: &mut self.history,
                trace: &mut self.trace,
            };
            client.settle(random.index(12), cx);
            client.publish(cx);
            self.complete_timing(client)?;
        }
        let began = self.now;
        let before = self.list_timing(client)?;
        client.consume(None);
        let after = self.list_timing(client)?;
        client.unsubscribe();
        if self.now == began {
            demand::when_served(&self.history.checks, &before, &after)?;
            free_slots::when_idle(&self.history.checks, &after)?;
        }
        Ok(())
    }

    /// Completes the client's requests, and reads and checks the queue.
    fn list_timing(&mut self, client: &mut TimingClient) -> Result<Listing, Violation> {
        self.complete_timing(client)?;
        let (began, since) = (self.now, self.history.ticks);
        let listing = Listing::read(QUEUE, &mut |it| self.slow_admin_request(it))?;
        let dead_letters = self.corrupt_messages()?;
        timing::when_listed(
            &self.history,
            &client.history,
            since,
            &listing,
            &dead_letters,
        )?;
        if self.now == began {
            demand::when_listed(&self.history.checks, &listing)?;
        }
        Ok(listing)
    }

    /// Only flipped bits can cause dead letters, so other runs must account for every message.
    fn corrupt_messages(&mut self) -> Result<Vec<Peeked>, Violation> {
        match self.plan.has_rot() {
            true => Listing::peek(DEAD_LETTERS, &mut |it| self.slow_admin_request(it)),
            false => Ok(Vec::new()),
        }
    }

    /// Advances time only if a reply needs that.
    fn complete_timing(&mut self, client: &mut TimingClient) -> Check {
        let began = self.now;
        loop {
            self.run_until_idle()?;
            if self.step_timing_client(client)? {
                continue;
            }
            if client.is_idle() {
                return Ok(());
            }
            ensure(began.until(self.now) < WAIT_MS_MAX, protocol::NAME, || {
                format!("a request about {QUEUE:?} gets no response")
            })?;
            self.pass(200)?;
        }
    }

    fn step_timing_client(&mut self, client: &mut TimingClient) -> Result<bool, Violation> {
        let host_count = self.host_count();
        let cx = &mut Cx {
            now: self.now,
            history: &mut self.history,
            trace: &mut self.trace,
        };
        client.step(&mut self.hosts, host_count, cx)
    }

    /// Every second host gets the skew too.
    fn set_wall_clocks(&mut self, error_ms: u64) {
        self.trace.event(self.now, "wall clocks", error_ms, &[]);
        let errors = &mut self.history.wall_errors;
        errors.changes.push((self.now, error_ms));
        for (host, skew_ms) in self
            .hosts
            .iter_mut()
            .zip([0, errors.skew_ms].into_iter().cycle())
        {
            host.set_wall_error(error_ms + skew_ms);
        }
    }
}

fn list_schedules(ask: Ask<'_>) -> Result<Vec<ScheduleReport>, Violation> {
    let request = ListSchedules {
        vhost: VhostId::DEFAULT,
        queue: QUEUE.to_owned(),
        after: None,
        fairness_key: None,
        only_missed: false,
        limit: 10,
    };
    let page = ListSchedules::from_reply(ask(request.into_request())?).and_then(Result::ok);
    Ok(page
        .ok_or_else(|| recovers::stuck("the schedules cannot be read"))?
        .schedules)
}
