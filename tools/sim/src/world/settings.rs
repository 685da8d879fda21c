//! Runs the settings workload, and checks its queues on the broker and on copies of its data.

use tanda_model::settings::Setting;
use tanda_model::{AdminReply, AdminRequest, Millis, VhostId};
use tanda_wal::mem_disk::MemDisk;

use super::World;
use super::examine::{answers, copy_of};
use super::topology::ask;
use crate::Options;
use crate::clients::{Cx, SettingsClient};
use crate::failure::{Check, Violation, ensure};
use crate::history::History;
use crate::history::settings::{FamilyHistory, tag_of};
use crate::history::workers;
use crate::host::canary::forget_outcome;
use crate::invariants::jobs::{self, free_slots, lookups, outcomes, removals};
use crate::invariants::{demand, discards, protocol, recovers, settings_last};
use crate::random::Random;
use crate::settings::{Ask, Listing, Operation, provision};

/// Simulated time limit for the drain: several times the longest default lease and backoff.
const DRAIN_MS_MAX: u64 = 300_000;
/// Limit on a client's requests between two waits.
const ROUNDS_MAX: usize = 1_000;
/// The actions of each client on the healed broker, each of which is followed by a check.
const STEPWISE_ACTIONS: usize = 24;

/// The part of a run that draws queue settings.
#[derive(Default)]
pub(super) struct SettingsWorkload {
    pub(super) clients: Vec<SettingsClient>,
    /// Draws the creators of the other workloads' queues, until those are created.
    creators: Option<Random>,
    /// The queues of the other workloads that have a policy.
    policies: Vec<String>,
}

impl SettingsWorkload {
    pub(super) fn draw(seed: u64, options: &Options, is_small: bool) -> Self {
        if !options.draws_settings || !options.canary.draws_settings() {
            return Self::default();
        }
        let mut random = Random::stream(seed, "queue settings");
        // Further queues would exceed the memory limit of a small broker.
        let count = if random.one_in(2) && !is_small {
            random.between(1, 2)
        } else {
            0
        };
        Self {
            clients: (0..count)
                .map(|it| SettingsClient::new(seed, &format!("family-{it}")))
                .collect(),
            creators: random.one_in(2).then_some(random),
            policies: Vec::new(),
        }
    }

    pub(super) fn queues(&self) -> impl Iterator<Item = &String> {
        self.clients
            .iter()
            .flat_map(|it| it.history.family.queues())
    }

    /// Whether a queue may ever have had `reject-publish-dlx`.
    pub(super) fn dead_letters_refusals(&self, queue: &str) -> bool {
        self.clients
            .iter()
            .flat_map(|it| it.history.given(queue, Setting::Overflow, 0))
            .any(|it| it.as_text() == Some("reject-publish-dlx"))
    }
}

impl World {
    /// Starts the broker and creates the queues before the first fault, in the runs that draw their
    /// creators. No client may see a queue between its creation and its update.
    pub(super) fn provision(&mut self) -> Check {
        let creators = self.settings.creators.take();
        let of_workers = self.workers.as_mut().and_then(|it| it.creation.take());
        if creators.is_none() && of_workers.is_none() && self.history.liveness_queues.is_empty() {
            return Ok(());
        }
        let clients = core::mem::take(&mut self.clients);
        // As after the faults, scripts finish by themselves and memory is not squeezed.
        self.is_healed = true;
        self.hosts.iter_mut().for_each(|it| it.passes = None);
        (0..self.host_count()).try_for_each(|it| self.start(it, true))?;
        if self.history.leaders.exist {
            self.converge()?;
        }
        self.create_liveness_queues()?;
        of_workers.map_or(Ok(()), |it| self.apply(workers::QUEUE, &it))?;
        let operations = creators.map(|mut it| provision(&mut it, &mut self.history));
        for (name, operation) in operations.into_iter().flatten() {
            self.apply(&name, &operation)?;
            self.settings
                .policies
                .extend(matches!(operation, Operation::Policy(..)).then_some(name));
        }
        self.is_healed = false;
        self.hosts.iter_mut().for_each(|it| it.passes = Some(0));
        self.clients = clients;
        Ok(())
    }

    /// Clears the policies of [`Self::provision`], so that the log can shrink completely.
    pub(super) fn clear_policies(&mut self) -> Check {
        let names = core::mem::take(&mut self.settings.policies);
        names
            .iter()
            .try_for_each(|it| self.apply(it, &Operation::clear_policy()))
    }

    fn apply(&mut self, name: &str, operation: &Operation) -> Check {
        self.trace
            .note(self.now, || format!("  {name}: {operation:?}"));
        let reply = self.slow_admin_request(operation.request(name))?;
        ensure(Operation::is_confirmed_by(&reply), protocol::NAME, || {
            format!("{operation:?} of {name:?} was answered with {reply:?}")
        })
    }

    /// Returns `true` on progress.
    pub(super) fn step_settings(&mut self) -> Result<bool, Violation> {
        let (host_count, mut has_moved) = (self.host_count(), false);
        let cx = &mut Cx {
            now: self.now,
            history: &mut self.history,
            trace: &mut self.trace,
        };
        for client in &mut self.settings.clients {
            has_moved |= client.step(&mut self.hosts, host_count, cx)?;
        }
        Ok(has_moved)
    }

    pub(super) fn disconnect_settings(&mut self) {
        let cx = Cx {
            now: self.now,
            history: &mut self.history,
            trace: &mut self.trace,
        };
        for client in &mut self.settings.clients {
            client.disconnect(&mut self.hosts, &cx);
        }
    }

    /// Checks a crashed or restored disk, which must have what was confirmed by the tick `since`.
    pub(super) fn inspect_settings_on(&self, disk: &MemDisk, since: u64) -> Check {
        if self.settings.clients.is_empty() && self.timing.is_none() {
            return Ok(());
        }
        let mut node = self.opened(&copy_of(disk))?;
        let now = node.clock_floor().max(self.now).after_ms(1);
        answers(&mut node, now, 0)?;
        for client in &self.settings.clients {
            let listings = list(&client.history, since, &mut |it| ask(&mut node, now, it))?;
            check(&self.history, &client.history, since, now, &listings)?;
            listings
                .iter()
                .try_for_each(|it| demand::when_listed(&self.history.checks, it))?;
            outcomes::when_recovered(&client.history, &self.history.checks, since, &mut |it| {
                Ok(forget_outcome(self.canary, ask(&mut node, now, it)?))
            })?;
        }
        if let Some(timing) = &self.timing {
            timing.inspect(&self.history, since, &mut |it| ask(&mut node, now, it))?;
        }
        node.assert_invariants();
        Ok(())
    }

    /// Checks, drains and deletes the queues.
    pub(super) fn drain_settings(&mut self) -> Check {
        if self.settings.clients.is_empty() {
            return Ok(());
        }
        self.inspect_settings()?;
        self.run_stepwise()?;
        self.settings
            .clients
            .iter_mut()
            .for_each(SettingsClient::begin_drain);
        let began = self.now;
        loop {
            let mut left = None;
            for _ in 0..ROUNDS_MAX {
                if !self.complete_settings_requests()? {
                    break;
                }
                let all = self.inspect_settings()?;
                left = Some(
                    all.iter()
                        .flatten()
                        .map(|it| it.messages.len())
                        .sum::<usize>(),
                );
                if !self.unblock(&all) {
                    break;
                }
            }
            if left == Some(0) {
                break;
            }
            let waited_ms = began.until(self.now);
            ensure(waited_ms < DRAIN_MS_MAX, recovers::NAME, || {
                format!("the settings workload does not drain: {left:?} messages remain")
            })?;
            let until = self.now.after_ms(500 + waited_ms / 2);
            while self.now < until {
                self.wait()?;
                self.run_until_idle()?;
                self.step_settings()?;
                self.run_until_idle()?;
            }
        }
        self.disconnect_settings();
        for client in core::mem::take(&mut self.settings.clients) {
            let checks = self.history.checks.clone();
            outcomes::sample(&client.history, &checks, self.history.ticks, &mut |it| {
                Ok(forget_outcome(self.canary, self.slow_admin_request(it)?))
            })?;
            let family = client.history.family;
            for name in family
                .queues()
                .filter(|it| family.paired.as_ref() != Some(it))
                .cloned()
            {
                let vhost = VhostId::DEFAULT;
                let reply = self.slow_admin_request(AdminRequest::DeleteQueue { vhost, name })?;
                ensure(
                    matches!(reply, AdminReply::Deleted(Ok(()))),
                    protocol::NAME,
                    || format!("a deletion in {family:?} was answered with {reply:?}"),
                )?;
            }
        }
        Ok(())
    }

    /// Checks the source queues after each action, because a later one could hide a missed wakeup.
    fn run_stepwise(&mut self) -> Check {
        self.settings
            .clients
            .iter_mut()
            .for_each(SettingsClient::begin_stepwise);
        for action in 1..=STEPWISE_ACTIONS {
            if action.is_multiple_of(6) {
                self.complete_settings_requests()?;
                self.wait()?;
            }
            if !self.complete_settings_requests()? {
                self.wait()?;
                continue;
            }
            let sources = self
                .settings
                .clients
                .iter()
                .map(|it| it.history.family.source.clone());
            let listings = Vec::from_iter(sources)
                .into_iter()
                .map(|it| Listing::read(&it, &mut |it| self.slow_admin_request(it)));
            let listings: Vec<_> = listings.collect::<Result<_, _>>()?;
            let cx = &mut Cx {
                now: self.now,
                history: &mut self.history,
                trace: &mut self.trace,
            };
            for (client, listing) in self.settings.clients.iter_mut().zip(&listings) {
                check_queue(
                    cx.history,
                    &client.history,
                    cx.history.ticks,
                    cx.now,
                    listing,
                )?;
                free_slots::when_idle(&cx.history.checks, listing)?;
                removals::when_idle(&client.history, cx.now, listing)?;
                client.act_once(cx);
            }
        }
        self.complete_settings_requests().map(drop)
    }

    /// Does not advance time. Returns whether all requests have replies.
    fn complete_settings_requests(&mut self) -> Result<bool, Violation> {
        for _ in 0..ROUNDS_MAX {
            self.run_until_idle()?;
            if !self.step_settings()? {
                break;
            }
        }
        Ok(self.settings.clients.iter().all(SettingsClient::is_idle))
    }

    /// Returns `true` if a client has a pause or a delay to end.
    fn unblock(&mut self, all: &[Vec<Listing>]) -> bool {
        let cx = &mut Cx {
            now: self.now,
            history: &mut self.history,
            trace: &mut self.trace,
        };
        let mut is_blocked = false;
        for (client, listings) in self.settings.clients.iter_mut().zip(all) {
            for listing in listings {
                is_blocked |= client.unblock(listing, cx);
            }
        }
        is_blocked
    }

    /// Checks the idle broker, and returns the queues of each client.
    fn inspect_settings(&mut self) -> Result<Vec<Vec<Listing>>, Violation> {
        let all: Vec<_> = self
            .settings
            .clients
            .iter()
            .map(|it| it.history.clone())
            .collect();
        let since = self.history.ticks;
        let inspect = |history| {
            let began = self.now;
            let listings = list(history, since, &mut |it| self.slow_admin_request(it))?;
            for it in listings.iter().filter(|_| self.now == began) {
                demand::when_listed(&self.history.checks, it)?;
            }
            check(&self.history, history, since, self.now, &listings).map(|()| listings)
        };
        all.iter().map(inspect).collect()
    }
}

/// Reads the queues of a family, if they were created by `since`.
fn list(history: &FamilyHistory, since: u64, ask: Ask<'_>) -> Result<Vec<Listing>, Violation> {
    let is_created = history.created_at.is_some_and(|at| at <= since);
    let read = |queue: &String| {
        let listing = Listing::read(queue, ask)?;
        lookups::when_listed(history, &listing, since, ask).map(|()| listing)
    };
    history
        .family
        .queues()
        .filter(|_| is_created)
        .map(read)
        .collect()
}

fn check(
    run: &History,
    history: &FamilyHistory,
    since: u64,
    now: Millis,
    listings: &[Listing],
) -> Check {
    listings
        .iter()
        .try_for_each(|it| check_queue(run, history, since, now, it))?;
    let found = listings
        .iter()
        .flat_map(|it| &it.messages)
        .filter_map(tag_of);
    discards::when_listed(history, &run.checks, since, &found.collect())
}

fn check_queue(
    run: &History,
    history: &FamilyHistory,
    since: u64,
    now: Millis,
    listing: &Listing,
) -> Check {
    settings_last::on_report(
        history,
        &run.checks,
        &listing.queue,
        since,
        &listing.settings,
    )?;
    settings_last::of_policy(history, &listing.queue, since, &listing.settings)?;
    settings_last::of_controls(&history.jobs, since, now, listing)?;
    jobs::when_listed(run, &history.jobs, since, listing)
}
