//! Runs the phases, and passes each delivery to the meters of its buckets.

use std::collections::BTreeMap;

use tanda_model::manage::browse::MessageState;
use tanda_model::settings::{Changes, Setting};
use tanda_model::{Content, Millis, ThrottleLimit};

use super::buckets::Buckets;
use super::credit::Credit;
use super::operator::{Hold, Operator};
use super::phase::Phase;
use super::scenario::{Fairness, Scenario};
use super::stream::{Stream, StreamSpec};
use super::view::View;
use super::workers::{Arrival, Workers};
use crate::Canary;
use crate::failure::{Check, Violation};
use crate::faultless::Client;
use crate::history::settings::{tag_in, tag_of};
use crate::invariants::recovers::stuck;
use crate::random::Random;
use crate::settings::{Listing, Operation};

/// A delivery that was charged under a queue's old declaration arrives within this time.
const REDECLARATION_MS: u64 = 300;

pub(super) struct Workload<'a> {
    scenario: &'a Scenario,
    client: Client<'a>,
    workers: Workers,
    streams: Vec<Stream>,
    buckets: Buckets,
    /// The queue whose deliveries may follow its old or its new declarations.
    changing: Option<&'static str>,
    random: Random,
    canary: Canary,
}

impl<'a> Workload<'a> {
    pub(super) fn create(
        scenario: &'a Scenario,
        mut client: Client<'a>,
        random: Random,
        canary: Canary,
    ) -> Result<Self, Violation> {
        client.arrivals = Some(Vec::new());
        client.broker.latency.sync_ms = scenario.sync_ms;
        // Without a throttle that counts cost, a tenant pays for a huge job for more than a phase.
        let is_capped = scenario.fairness == Fairness::Cost
            && (!scenario.variants.is_empty() || scenario.has_subsets());
        let specs = (0..).zip(&scenario.streams);
        let mut it = Self {
            scenario,
            client,
            workers: Workers::new(Credit::new(scenario.fairness)),
            streams: specs
                .map(|(number, it)| Stream::new(number, *it, is_capped))
                .collect(),
            buckets: Buckets::new(scenario),
            changing: None,
            random,
            canary,
        };
        for queue in &scenario.queues {
            let settings = scenario.settings(&queue.throttles, canary);
            it.client.apply(queue.name, &Operation::Define(settings))?;
            it.operator().serve(queue.name)?;
            it.workers.take_dead_letters(&mut it.client, queue.name)?;
        }
        it.note_limits();
        it.step(&|_| true)?;
        Ok(it)
    }

    pub(super) fn run_phase(&mut self) -> Check {
        let scenario = self.scenario;
        let target = self.random.pick(&scenario.streams);
        let target = target.ok_or_else(|| stuck("the scenario has no stream"))?;
        if !scenario.variants.is_empty() && self.random.one_in(2) {
            self.redeclare(target.queue)?;
        }
        match self.random.below(6) {
            0 | 1 => self.set_limit(target)?,
            2 => {
                self.operator().restart_node()?;
                self.list_jobs()?;
            }
            3 => self.operator().move_queue(target.queue)?,
            _ => {}
        }
        let hold = self.random.pick(&Hold::ALL);
        let Some(&hold) = hold.filter(|_| self.random.one_in(2)) else {
            return self.run_undisturbed_phase();
        };
        self.operator().hold(hold, target)?;
        self.finish_phase(
            &|it| !hold.affects(target, it),
            hold.reserves().then_some(target.queue),
        )?;
        self.operator().release(hold, target)?;
        if hold == Hold::Purge {
            self.list_jobs()?;
        }
        self.step(&|_| true)
    }

    pub(super) fn run_undisturbed_phase(&mut self) -> Check {
        self.finish_phase(&|_| true, None)
    }

    /// When all groups follow a limit that has just changed.
    fn settled_at(&self) -> Millis {
        let now = self.client.broker.now;
        now.after_ms(self.scenario.limit_delay_ms())
    }

    fn finish_phase(
        &mut self,
        is_active: &dyn Fn(&StreamSpec) -> bool,
        hung_queue: Option<&'static str>,
    ) -> Check {
        if self.streams.iter().any(|it| !it.leased.is_empty()) {
            self.list_jobs()?;
        }
        self.step(is_active)?;
        let active = self.streams.iter().filter(|it| is_active(&it.spec));
        let mut phase = Phase::new(self.view(), &Vec::from_iter(active), hung_queue);
        self.client.note(|| "a phase begins".to_owned());
        loop {
            self.step(is_active)?;
            if phase.has_passed(self.view())? {
                self.client.broker.assert_invariants();
                return Ok(());
            }
        }
    }

    fn view(&self) -> View<'_> {
        View {
            now: self.client.broker.now,
            scenario: self.scenario,
            streams: &self.streams,
            buckets: &self.buckets,
            credit: &self.workers.credit,
        }
    }

    fn step(&mut self, is_active: &dyn Fn(&StreamSpec) -> bool) -> Check {
        let scale = self.scenario.scale;
        let step_ms = self.random.between(1, scale.window_ms / 2);
        let job_ms = self
            .workers
            .next_end()
            .map(|it| self.client.broker.now.until(it));
        self.client.pass(step_ms.min(job_ms.unwrap_or(step_ms)))?;
        self.receive()?;
        self.workers.settle(&mut self.client)?;
        let mut active = self.streams.iter_mut().filter(|it| is_active(&it.spec));
        active
            .try_for_each(|it| it.refill(&mut self.client, &mut self.random, scale.max_deliveries))
    }

    fn receive(&mut self) -> Check {
        let times = self.client.arrivals.replace(Vec::new()).unwrap_or_default();
        let batches = core::mem::take(&mut self.client.deliveries);
        for (at, (token, batch)) in times.into_iter().zip(batches) {
            self.client
                .note(|| format!("  leased at {}", batch.leased_at.0));
            for item in &batch.items {
                let tag = tag_in(Content::new(item.form, batch.content(item)));
                if self.workers.dead_letter_tokens.contains(&token) {
                    self.on_dead_letter(tag.unwrap_or(0))?;
                    continue;
                }
                let stream = self.on_delivery(at, tag.unwrap_or(0))?;
                if self.client.auto_acks.contains(&token) {
                    self.workers.credit.on_unmeasured(&stream);
                } else {
                    let arrival = Arrival { at, token, stream };
                    self.workers
                        .on_delivery(arrival, &batch, item, &mut self.random);
                }
            }
        }
        Ok(())
    }

    /// Returns the job's cost and its stream.
    fn take_job(&mut self, tag: u64) -> Result<(u64, &Stream), Violation> {
        let mut streams = self.streams.iter_mut();
        let found = streams.find_map(|it| Some((*it.costs.get(&tag)?, it)));
        let (cost, stream) = found.ok_or_else(|| stuck(&format!("job {tag} is unknown")))?;
        stream.waiting.remove(&tag);
        stream.leased.remove(&tag);
        Ok((cost, stream))
    }

    fn on_dead_letter(&mut self, tag: u64) -> Check {
        self.client.note(|| format!("  job {tag} is dead-lettered"));
        let (_, stream) = self.take_job(tag)?;
        stream.check_dead_letter(tag)
    }

    fn note_limits(&mut self) {
        for it in &mut self.streams {
            it.note_limits(&self.buckets);
        }
    }

    fn on_delivery(&mut self, at: Millis, tag: u64) -> Result<StreamSpec, Violation> {
        let (cost, &Stream { spec, .. }) = self.take_job(tag)?;
        let StreamSpec {
            queue,
            tenant,
            account,
            ..
        } = spec;
        self.client.note(|| {
            format!(
                "  {}: job {tag} of {queue} {tenant} {account} costs {cost}",
                at.0
            )
        });
        let charge = self.buckets.fairness_cost(spec, cost);
        self.workers.credit.on_delivery(&spec, charge);
        if self.changing != Some(queue) {
            self.buckets.on_delivery(at, spec, cost)?;
        }
        Ok(spec)
    }

    /// Gives one queue, or all in turn, another declaration of a throttle.
    fn redeclare(&mut self, target: &'static str) -> Check {
        let variant = self.random.pick(&self.scenario.variants);
        let variant = *variant.ok_or_else(|| stuck("the scenario has no variant"))?;
        let is_for_all = self.random.one_in(3);
        let queues = self.scenario.queue_names();
        for queue in queues.filter(|it| is_for_all || *it == target) {
            self.receive()?;
            self.client.note(|| format!("{queue} declares {variant:?}"));
            let throttles = self.buckets.declared.entry(queue).or_default();
            for it in throttles.iter_mut().filter(|it| it.name == variant.name) {
                *it = variant;
            }
            let settings = self.scenario.settings(throttles, self.canary);
            let changes = vec![(
                Setting::Throttles,
                settings.get(Setting::Throttles).cloned(),
            )];
            self.note_limits();
            self.changing = Some(queue);
            self.client
                .apply(queue, &Operation::Update(Changes(changes)))?;
            self.client.pass(REDECLARATION_MS)?;
            self.receive()?;
            self.changing = None;
        }
        Ok(())
    }

    fn set_limit(&mut self, target: &StreamSpec) -> Check {
        let throttle = self.random.pick(self.buckets.throttles(target.queue));
        let throttle = *throttle.ok_or_else(|| stuck("the scenario has no throttle"))?;
        let declared = throttle.limit;
        let own = self.random.percent(80).then(|| ThrottleLimit {
            max_deliveries: declared.max_deliveries * self.random.one_of(&[1, 4]) / 2,
            window_ms: declared.window_ms * self.random.one_of(&[1, 2, 2, 2, 3]) / 2,
        });
        let bucket = target.bucket(&throttle);
        self.receive()?;
        if self.canary != Canary::ForgottenBucketLimits {
            throttle.set_limit(&mut self.client, bucket.value, own)?;
        }
        self.buckets.set_limit(bucket, own, self.settled_at());
        self.note_limits();
        Ok(())
    }

    /// Forgets the purged jobs, and those that a crash has kept from an auto-ack consumer. A job
    /// that went to a consumer on a crashed node rejoins the backlog when its lease has ended.
    pub(super) fn list_jobs(&mut self) -> Check {
        let mut states = BTreeMap::new();
        for queue in self.scenario.queue_names() {
            let listed = Listing::peek(queue, &mut |it| self.client.ask(it))?;
            states.extend(listed.iter().filter_map(|it| Some((tag_of(it)?, it.state))));
        }
        for stream in &mut self.streams {
            stream.waiting.retain(|it| states.contains_key(it));
            let is_leased = |it: &u64| states.get(it) == Some(&MessageState::Leased);
            stream.leased = stream.waiting.iter().copied().filter(is_leased).collect();
        }
        Ok(())
    }

    pub(super) const fn operator(&mut self) -> Operator<'_, 'a> {
        Operator {
            scenario: self.scenario,
            client: &mut self.client,
            workers: &mut self.workers,
            random: &mut self.random,
            canary: self.canary,
        }
    }
}
