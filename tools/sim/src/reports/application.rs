//! The client of the report test. It takes one action at a time, and checks all reports after each.

use tanda_model::manage::browse::{Filter, MessageState, OpenRedrive, Peeked, RedriveStep};
use tanda_model::manage::messages::{Action, ForgetTenant, OnMessage, Selector};
use tanda_model::manage::reports::{ReleaseLink, ShowReports};
use tanda_model::report::{NAME_HEADER, ON_DEAD_LETTER_HEADER, ReportKey, TRACK_HEADER};
use tanda_model::settings::{Changes, Setting, SettingValue};
use tanda_model::{PublishItem, Reclassify, VhostId};

use super::model::{Job, Model, State};
use super::worker::{Worker, queue_name};
use super::{NOTICE, QUEUES, TENANTS, storage};
use crate::failure::{Check, Violation};
use crate::faultless::Client;
use crate::history::settings::tag_of;
use crate::invariants::recovers::stuck;
use crate::job_batches::disruption::Disruption;
use crate::job_batches::requests::Jobs;
use crate::job_batches::{SOURCE, TARGET};
use crate::random::Random;
use crate::settings::{Listing, Operation};

const VHOST: VhostId = VhostId::DEFAULT;
/// Longer than a run.
const HOUR_MS: u64 = 3_600_000;
/// Longer than the TTLs.
const REST_MS: u64 = 200;
/// A dead letter or a notice arrives within this time.
const TRANSIT_MS_MAX: u64 = 20_000;

pub(super) struct Application<'a> {
    client: Client<'a>,
    random: Random,
    model: Model,
    worker: Worker,
    /// What follows a queue's name in that of its dead-letter queue, if it has one.
    dead_letter_suffix: Option<&'static str>,
}

impl<'a> Application<'a> {
    pub(super) fn create(mut client: Client<'a>, mut random: Random) -> Result<Self, Violation> {
        client.broker.latency.link_ms = random.below(3);
        client.broker.latency.sync_ms = random.between(1, 5);
        client.broker.latency.read_ms = random.below(2);
        let dead_letter_suffix = random.one_of(&[Some(".dlq"), Some(".dlq"), Some(".dead"), None]);
        let model = Model {
            retention_ms: random.one_of(&[5_000, 20_000, HOUR_MS, HOUR_MS]),
            results_max: random.one_of(&[12, 1_000]),
            result_bytes_max: random.one_of(&[4_096, 1 << 30]),
            holds_dead_letters: dead_letter_suffix == Some(".dlq"),
            checked_at: client.broker.now,
            ..Model::default()
        };
        let mut it = Self {
            client,
            random,
            model,
            worker: Worker::default(),
            dead_letter_suffix,
        };
        it.define(SOURCE, HOUR_MS)?;
        // Only their reports make repeated parts duplicates.
        it.define(TARGET, 1)?;
        Ok(it)
    }

    fn define(&mut self, queue: &str, dedup_window_ms: u64) -> Check {
        let target = match self.dead_letter_queue(queue) {
            Some(_) if self.model.holds_dead_letters => SettingValue::Flag(true),
            Some(name) => {
                self.client.apply(&name, &Operation::Create)?;
                name.as_str().into()
            }
            None => SettingValue::Flag(false),
        };
        let settings = [
            (Setting::QueueType, "fila".into()),
            (Setting::DeadLetterQueue, target),
            (Setting::DeadLetterOn, "all".into()),
            (Setting::DedupWindow, dedup_window_ms.into()),
            // No lease ends by itself, so each settlement has its effect.
            (Setting::VisibilityTimeout, HOUR_MS.into()),
            (Setting::ReclaimGrace, HOUR_MS.into()),
            (Setting::MaxAttempts, SettingValue::Integer(-1)),
            (Setting::ResultRetention, self.model.retention_ms.into()),
            (Setting::MaxResults, self.model.results_max.into()),
            (Setting::MaxResultsBytes, self.model.result_bytes_max.into()),
        ];
        let settings = Changes(settings.map(|it| (it.0, Some(it.1))).into());
        (self.client).apply(queue, &Operation::Define(settings.values()))
    }

    pub(super) fn act(&mut self) -> Check {
        let queue = self.random.one_of(&[SOURCE, SOURCE, TARGET]);
        let link = self.random.pick(&self.model.links()).cloned();
        let mut broker = Disruption {
            client: &mut self.client,
            random: &mut self.random,
        };
        match (broker.random.below(20), link) {
            (..8, _) => self.worker.work(&mut broker, &mut self.model, queue),
            (8..10, _) => self.cancel(queue),
            (10..13, _) => self.redrive(queue),
            (13, Some(link)) => Worker::send_parts(&mut broker, &self.model, &link, true),
            (14, Some(link)) => {
                self.model.on_released(&link);
                let keys = [link.parent_key, ReportKey::of_batch(link.parent)];
                QUEUES.into_iter().zip(keys).try_for_each(|(queue, key)| {
                    let release = ReleaseLink {
                        queue: queue_name(queue),
                        key,
                        parent: link.parent,
                        from: 0,
                    };
                    broker.call(release).map(drop)
                })
            }
            _ => self.publish(),
        }
    }

    pub(super) fn erase_tenant(&mut self) -> Check {
        let tenant = self.random.one_of(&TENANTS);
        for queue in QUEUES {
            self.disruption().call(ForgetTenant {
                vhost: VHOST,
                name: queue.to_owned(),
                fairness_key: tenant.to_owned(),
                dry_run: false,
            })?;
        }
        let tags = self.model.on_tenant_forgotten(tenant);
        storage::compact(&mut self.client)?;
        storage::check_erased(&self.client.broker, &self.model, &tags)
    }

    pub(super) fn restore(&mut self) -> Check {
        storage::restore_backup(&mut self.client)
    }

    pub(super) fn check(&mut self) -> Check {
        self.await_jobs()?;
        for queue in QUEUES {
            let jobs = self.model.jobs.values().filter(|it| it.queue == queue);
            let mut keys = Vec::from_iter(jobs.filter_map(|it| it.key));
            let mut reports = Vec::new();
            while !keys.is_empty() {
                let request = ShowReports {
                    queue: queue_name(queue),
                    keys: keys.clone(),
                };
                let found = self.client.call(request)?.ok().filter(|it| !it.is_empty());
                let found = found.ok_or_else(|| stuck("the reports cannot be read"))?;
                keys.drain(..found.len());
                reports.extend(found.into_iter().flatten());
            }
            (self.model).check_reports(queue, &reports, self.client.broker.now)?;
        }
        self.model.checked_at = self.client.broker.now;
        self.client.broker.assert_invariants();
        Ok(())
    }

    /// Waits until the dead letters, the redriven jobs and the notices have arrived.
    fn await_jobs(&mut self) -> Check {
        let deadline = self.client.broker.now.after_ms(TRANSIT_MS_MAX);
        loop {
            self.client.pass(REST_MS)?;
            let queued = [self.peek(SOURCE)?, self.peek(TARGET)?].concat();
            let checked = self.model.check_queued(&queued);
            if checked.is_ok() || self.client.broker.now >= deadline {
                return checked;
            }
        }
    }

    fn publish(&mut self) -> Check {
        let mut jobs = Jobs::default();
        for _ in 0..self.random.between(1, 16) {
            let text = self.model.jobs.len().to_string();
            let mut job = Job {
                queue: SOURCE,
                tenant: self.random.one_of(&TENANTS),
                key: (!self.random.one_in(6)).then(|| ReportKey::of(text.as_bytes())),
                notifies: self.random.one_in(2),
                ..Job::default()
            };
            let mut headers = vec![(NAME_HEADER, "job".to_owned())];
            headers.extend(job.key.map(|_| (TRACK_HEADER, text.clone())));
            headers.extend((job.notifies).then(|| (ON_DEAD_LETTER_HEADER, NOTICE.to_owned())));
            let ttl_ms = self.random.one_in(10).then(|| self.random.between(1, 50));
            if ttl_ms.is_some() {
                job.state = State::Failed;
                job.deaths.push("expired".to_owned());
            }
            let template = PublishItem {
                ttl_ms,
                ..PublishItem::default()
            };
            let tenant = job.tenant;
            let tag = self.model.add(job);
            jobs.push([SOURCE, tenant, &text], tag, headers, template);
        }
        self.disruption().publish(jobs).map(drop)
    }

    fn cancel(&mut self, queue: &str) -> Check {
        let queued = self.peek(queue)?;
        let Some((job, tag)) = self.pick(&queued, State::Waiting) else {
            return self.publish();
        };
        self.model.job(tag).set(State::Cancelled, None);
        let request = OnMessage {
            vhost: VHOST,
            name: queue.to_owned(),
            selector: Selector::Id(job.id),
            action: Action::Cancel { force: false },
        };
        self.disruption().ask(request).map(drop)
    }

    fn redrive(&mut self, queue: &str) -> Check {
        let name = self.dead_letter_queue(queue);
        let dead = name.as_ref().map(|it| self.peek(it)).transpose()?;
        let dead = dead.unwrap_or_default();
        let Some((name, (job, tag))) = name.zip(self.pick(&dead, State::Failed)) else {
            return self.publish();
        };
        let from = self.disruption().call(OpenRedrive { vhost: VHOST, name })?;
        self.model.job(tag).set(State::Waiting, None);
        let step = RedriveStep {
            queue: from.queue,
            positions: job.position..job.position + 1,
            filter: Filter::default(),
            to: None,
            count: 1,
            permitted: [(queue.to_owned(), true)].into(),
            reclassify: Reclassify::All,
            dry_run: None,
        };
        self.disruption().ask(step).map(drop)
    }

    /// A job in this state that is no notice, with its tag.
    fn pick<'p>(&mut self, all: &'p [Peeked], state: State) -> Option<(&'p Peeked, u64)> {
        let job = self.random.pick(all)?;
        let tag = tag_of(job).filter(|it| self.model.job(*it).state == state)?;
        let is_free =
            job.state != MessageState::Redriving && !self.model.notices.contains_key(&job.id);
        is_free.then_some((job, tag))
    }

    fn dead_letter_queue(&self, queue: &str) -> Option<String> {
        Some(format!("{queue}{}", self.dead_letter_suffix?))
    }

    fn peek(&mut self, queue: &str) -> Result<Vec<Peeked>, Violation> {
        Listing::peek(queue, &mut |it| self.client.ask(it))
    }

    const fn disruption(&mut self) -> Disruption<'_, 'a> {
        Disruption {
            client: &mut self.client,
            random: &mut self.random,
        }
    }
}
