//! Runs the settings workload, and checks its queues on the broker and on copies of its data.

use std::collections::BTreeSet;

use tanda_engine::manage::browse::{Filter, Peek};
use tanda_engine::manage::settings::ShowSettings;
use tanda_engine::{AdminCall, AdminReply, AdminRequest, Content, VhostId};
use tanda_wal::mem_disk::MemDisk;

use super::World;
use super::examine::{answers, copy_of};
use super::topology::ask;
use crate::Options;
use crate::clients::{Cx, SettingsClient};
use crate::coverage::CheckCounter;
use crate::failure::{Check, Violation, ensure};
use crate::history::settings::{FamilyHistory, tag_of};
use crate::invariants::{discards, protocol, recovers, settings_last};
use crate::random::Random;
use crate::settings::{Operation, provision};

/// Simulated time limit for the drain: several times the longest default lease and backoff.
const DRAIN_MS_MAX: u64 = 300_000;
/// Limit on a client's requests between two waits.
const ROUNDS_MAX: usize = 1_000;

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
}

impl World {
    /// Starts the broker and creates the queues before the first fault, in the runs that draw their
    /// creators. No client may see a queue between its creation and its update.
    pub(super) fn provision(&mut self) -> Check {
        let Some(mut random) = self.settings.creators.take() else {
            return Ok(());
        };
        let clients = core::mem::take(&mut self.clients);
        // As after the faults, scripts finish by themselves and memory is not squeezed.
        self.is_healed = true;
        self.hosts.iter_mut().for_each(|it| it.passes = None);
        (0..self.host_count()).try_for_each(|it| self.start(it, true))?;
        if self.history.leaders.exist {
            self.converge()?;
        }
        for (name, operation) in provision(&mut random, &mut self.history) {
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
        if self.settings.clients.is_empty() {
            return Ok(());
        }
        let mut node = self.opened(&copy_of(disk))?;
        let now = node.clock_floor().max(self.now).after_ms(1);
        answers(&mut node, now, 0)?;
        for client in &self.settings.clients {
            inspect(&client.history, &self.history.checks, since, |it| {
                ask(&mut node, now, it)
            })?;
        }
        node.assert_invariants();
        Ok(())
    }

    /// Checks, drains and deletes the queues.
    pub(super) fn drain_settings(&mut self) -> Check {
        self.inspect_settings()?;
        self.settings
            .clients
            .iter_mut()
            .for_each(SettingsClient::begin_drain);
        let began = self.now;
        loop {
            for _ in 0..ROUNDS_MAX {
                if !self.step_settings()? {
                    break;
                }
                self.run_until_idle()?;
            }
            let is_idle = self.settings.clients.iter().all(SettingsClient::is_idle);
            let left = if is_idle {
                Some(self.inspect_settings()?)
            } else {
                None
            };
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

    /// Checks the idle broker, and returns the number of messages.
    fn inspect_settings(&mut self) -> Result<usize, Violation> {
        let all: Vec<_> = self
            .settings
            .clients
            .iter()
            .map(|it| it.history.clone())
            .collect();
        let (checks, since) = (self.history.checks.clone(), self.history.ticks);
        all.iter()
            .map(|it| inspect(it, &checks, since, |it| self.slow_admin_request(it)))
            .sum()
    }
}

/// Checks the settings and messages of a family, and returns the number of messages.
fn inspect(
    history: &FamilyHistory,
    checks: &CheckCounter,
    since: u64,
    mut ask: impl FnMut(AdminRequest) -> Result<AdminReply, Violation>,
) -> Result<usize, Violation> {
    if history.created_at.is_none_or(|at| at > since) {
        return Ok(0);
    }
    let (vhost, mut found) = (VhostId::DEFAULT, BTreeSet::new());
    for queue in history.family.queues() {
        let name = queue.clone();
        let report =
            settings_last::report_in(queue, ask(ShowSettings { vhost, name }.into_request())?)?;
        settings_last::on_report(history, checks, queue, since, &report)?;
        settings_last::when_idle(history, queue, since, &report)?;
        let mut next = Some(0);
        while let Some(from) = next {
            let peek = Peek {
                vhost,
                name: queue.clone(),
                from,
                limit: 1_000,
                filter: Filter::default(),
                payload_bytes_max: 8,
            };
            let page = Peek::from_reply(ask(peek.into_request())?).and_then(Result::ok);
            let page = page.ok_or_else(|| recovers::stuck("a queue cannot be read"))?;
            let tags = page.messages.iter().filter_map(|it| {
                tag_of(Content::new(it.form, it.content.as_ref()?).payload().ok()?)
            });
            found.extend(tags);
            next = page.next;
        }
    }
    discards::when_listed(history, checks, since, &found)?;
    Ok(found.len())
}
