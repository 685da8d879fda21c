//! Asks a queue's leader for what samples lack: the responsible tenant, consumer or message.

use std::sync::Arc;

use tanda_api::attention::AttentionSubject;
use tanda_model::{
    Content, HeldGroup, MessageId, MessageStatus, Millis, QueueExplanation, QueueId, VhostId,
    admin::admin_call,
    content::due_time::DueTime,
    manage::{
        consumers::ConsumerStatus,
        controls::{ControlReport, KeyReport, PauseReport},
        messages::{Action, OnMessage, Selector},
        monitor::ServedKeys,
        outcomes::JobReport,
        work::Cooldown,
    },
};

use super::{
    condition::{Cause, Condition, Subject},
    job_findings::JobFindings,
    job_trend::{Delays, JobTrend},
    purpose::{Purpose, PurposeGuess},
    trend::Trend,
};
use crate::explain::rules::{Paused, QueueState};
use crate::http::deps::ApiDeps;
use crate::http::monitor::{Monitor, QueueKey};
use crate::http::queries::{controls, work};

/// A tenant whose jobs take less than this fraction of the threshold is not slow.
const SLOW_JOB_DIVISOR: u64 = 60;

/// The conditions need not have lasted for the threshold yet.
#[derive(Debug, Default)]
pub(super) struct Inspection {
    pub(super) at: Millis,
    /// A pause without an end.
    pub(super) pause: Option<Condition>,
    /// The messages that timed pauses hold back; the maximum if the whole queue has one.
    pub(super) paused_for_a_time: u64,
    pub(super) failing: Option<Condition>,
    pub(super) starved: Option<Condition>,
    /// Only for a queue with a `max-wait`, like `held_group`.
    pub(super) longest_wait: Option<Condition>,
    /// An ordering group whose head has not changed.
    pub(super) held_group: Option<Condition>,
    /// The time that the earlier jobs of its fairness key allow the oldest job.
    pub(super) tolerated_job_ms: u64,
    pub(super) poison: Option<Condition>,
    pub(super) slow_tenant: Option<Condition>,
    /// The totals when `slow_tenant` began.
    deliveries: Option<Deliveries>,
    /// This inspection found no slow tenant, so `slow_tenant` is that of the previous one.
    has_missed_tenant: bool,
    /// A delivery that blocks its consumer, ordering group or key, even if others are completed.
    pub(super) overdue: Option<Condition>,
    /// The consumer with the oldest delivery.
    pub(super) holder: Option<Arc<Subject>>,
    /// That delivery has a future or recent `eta`, until which a Celery worker holds it on purpose.
    pub(super) holds_scheduled_task: bool,
    pub(super) has_unsent_dead_letters: bool,
    pub(super) throttle: Option<String>,
    /// Only for a queue without consumers.
    pub(super) purpose: Option<Purpose>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Deliveries {
    of_tenant: u64,
    of_queue: u64,
}

impl Inspection {
    /// `None` if the queue is gone or does not answer.
    pub(super) async fn run(
        monitor: &Monitor,
        QueueKey(vhost, id): QueueKey,
        trend: &Trend,
    ) -> Option<Self> {
        let request = admin_call::Explain {
            vhost,
            name: trend.name.to_string(),
            message: None,
        };
        let work = work::report(&monitor.deps, vhost, &trend.name, None).await;
        let work = work.ok()?;
        let jobs = work::jobs(&monitor.deps, vhost, &trend.name).await;
        let inspector = Inspector {
            jobs: jobs.ok()?,
            queue: monitor.deps.client.ask(request).await.ok()?.ok()?,
            controls: controls::report(&monitor.deps, vhost, &trend.name)
                .await
                .ok()?,
            cooldowns: work.cooldowns,
            has_demand: work.stats.demand.is_none_or(|it| it.demand > 0),
            previous: trend.inspection.clone().unwrap_or_default(),
            deps: &monitor.deps,
            threshold_ms: monitor.attention.threshold_ms,
            vhost,
            id,
            trend,
        };
        let (counts, details) = (&inspector.queue.counts, &inspector.queue.details);
        let (slow_tenant, deliveries) = inspector.slow_tenant().await.unzip();
        let eta = inspector.oldest_eta().await.unwrap_or_default();
        let now = monitor.deps.clock.wall_now();
        let long_ms = inspector.job_ms_max(Delays::Consumer);
        let eta = DueTime::parse(&eta);
        let holds_scheduled_task = matches!(eta, DueTime::At(at) if at.until(now) < long_ms);
        let has_future_eta = matches!(eta, DueTime::At(at) if at > now);
        let oldest = details.oldest_lease.as_ref();
        let (deps, queue) = (inspector.deps, &inspector.queue);
        let guess = PurposeGuess { deps, vhost, queue };
        Some(Self {
            pause: inspector.pause(),
            paused_for_a_time: inspector.paused_for_a_time(),
            poison: inspector.poison().filter(|_| !trend.jobs.only_defers()),
            held_group: inspector.held_group(),
            has_missed_tenant: slow_tenant.is_none(),
            slow_tenant: slow_tenant.or_else(|| inspector.listed_slow_tenant()),
            deliveries: deliveries.or(inspector.previous.deliveries),
            overdue: (inspector.blocking(has_future_eta))
                .filter(|_| has_future_eta || !holds_scheduled_task)
                .or_else(|| inspector.overdue().filter(|_| !holds_scheduled_task)),
            holder: oldest.map(|it| {
                Arc::new(Subject {
                    has_future_eta,
                    ..inspector.holder(it.id, &it.status)
                })
            }),
            holds_scheduled_task,
            has_unsent_dead_letters: counts.dead_letters_waiting > 0,
            throttle: details.buckets.first().map(|(name, _)| name.clone()),
            purpose: match trend.is_unattended() {
                true => Some(guess.run(trend.was_consumed).await?),
                false => None,
            },
            ..Self::of_jobs(
                &inspector.findings(),
                &inspector.previous,
                &inspector.controls,
            )
        })
    }

    /// The part that follows from the report of the queue's jobs.
    pub(super) fn of_jobs(
        jobs: &JobFindings<'_>,
        previous: &Self,
        controls: &ControlReport,
    ) -> Self {
        let is_paused = |it: &Condition| {
            let key = it.names().and_then(|it| it.fairness_key.as_ref());
            (controls.keys.iter()).any(|it| it.pause.is_some() && Some(&it.key) == key)
        };
        let oldest = jobs.report.oldest_job.as_ref();
        let usual_ms = oldest.and_then(|it| jobs.report.key(&it.key)?.jobs.usual_ms);
        Self {
            at: jobs.now,
            failing: jobs.failing(),
            starved: (jobs.starved(previous.starved.as_ref())).filter(|it| !is_paused(it)),
            longest_wait: jobs.longest_wait(),
            tolerated_job_ms: JobTrend::tolerated_ms(usual_ms.unwrap_or(0)),
            ..Self::default()
        }
    }

    /// Whether it has a condition that only another inspection can confirm or end.
    pub(super) fn has_condition(&self) -> bool {
        let all = [&self.pause, &self.poison, &self.slow_tenant, &self.overdue];
        let mut all = all.into_iter().chain([&self.failing, &self.starved]);
        all.any(Option::is_some) || self.paused_for_a_time > 0
    }
}

struct Inspector<'a> {
    deps: &'a ApiDeps,
    threshold_ms: u64,
    vhost: VhostId,
    id: QueueId,
    trend: &'a Trend,
    previous: Arc<Inspection>,
    queue: QueueExplanation,
    controls: ControlReport,
    jobs: Box<JobReport>,
    cooldowns: Vec<Cooldown>,
    /// A job runs, or one may be able to start.
    has_demand: bool,
}

impl Inspector<'_> {
    /// Of the pauses without an end, that of the queue, or else the longest of a key with messages.
    fn pause(&self) -> Option<Condition> {
        let state = self.state();
        let keys = state.stopped_keys().filter(|it| it.waiting > 0);
        let of_keys = keys.filter_map(|it| state.paused(Some(it)));
        let has_no_end = |it: &Paused<'_>| it.pause.remaining_ms.is_none();
        let longest = of_keys
            .filter(has_no_end)
            .max_by_key(|it| it.pause.elapsed_ms);
        let found = state.paused(None).filter(has_no_end).or(longest)?;
        let names = AttentionSubject {
            fairness_key: found.key.map(str::to_owned),
            pause: Some(controls::describe_pause(found.pause, state.now)),
            ..AttentionSubject::default()
        };
        let since = self.ago(found.pause.elapsed_ms);
        Some(Cause::Paused.since(since).about(names, found.waiting))
    }

    fn paused_for_a_time(&self) -> u64 {
        let is_timed = |it: Option<PauseReport>| it.is_some_and(|it| it.remaining_ms.is_some());
        let keys = self.controls.keys.iter().filter(|it| is_timed(it.pause));
        let waiting: u64 = keys.map(|it| it.waiting).sum();
        match is_timed(self.controls.pause) {
            true => u64::MAX,
            // A key's count includes its delayed messages, which must not hide other keys' jobs.
            false if self.has_demand => waiting.saturating_sub(self.trend.depths.delayed),
            false => waiting,
        }
    }

    fn poison(&self) -> Option<Condition> {
        let previous = self.previous.poison.as_ref();
        self.oldest_head(Cause::PoisonMessage, previous, |it| {
            self.has_failed_head(it)
        })
    }

    fn held_group(&self) -> Option<Condition> {
        self.trend.jobs.expectations.max_wait_ms?;
        self.oldest_head(
            Cause::WaitExceeded,
            self.previous.held_group.as_ref(),
            |_| true,
        )
    }

    /// The head of an ordering group. Prefers that of `previous`, whose time then continues.
    fn oldest_head(
        &self,
        cause: Cause,
        previous: Option<&Condition>,
        is_wanted: impl Fn(&HeldGroup) -> bool,
    ) -> Option<Condition> {
        let groups = self.queue.details.groups.iter();
        let conditions = groups.filter(|it| is_wanted(it)).map(|group| {
            let message_id = Some(group.head.to_string());
            let is_same =
                |it: &&Condition| it.names().is_some_and(|it| it.message_id == message_id);
            let since = previous
                .filter(is_same)
                .map_or(self.trend.seen_at, |it| it.since);
            let names = AttentionSubject {
                message_id,
                ..AttentionSubject::default()
            };
            cause.since(since).about(names, group.waiting)
        });
        conditions.min_by_key(|it| it.since)
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "other states do not follow a failure"
    )]
    fn has_failed_head(&self, group: &HeldGroup) -> bool {
        match group.head_status {
            MessageStatus::Delayed { attempts, .. } | MessageStatus::Deciding { attempts } => {
                attempts > 0
            }
            MessageStatus::Leased { attempts, .. } => attempts > 1,
            // Without recent failures, the message only waits for a consumer.
            MessageStatus::Ready { attempts, .. } | MessageStatus::Throttled { attempts, .. } => {
                let keeps_failing = self.trend.has_recent_failures(self.threshold_ms);
                attempts > 1 && (keeps_failing || !self.trend.is_unattended())
            }
            _ => false,
        }
    }

    /// A tenant that occupies most workers without receiving most deliveries, as a tenant with a
    /// high weight would.
    async fn slow_tenant(&self) -> Option<(Condition, Deliveries)> {
        let key = self.slow_key()?;
        let request = ServedKeys {
            queues: vec![self.id],
            top: usize::MAX,
        };
        let served = self.deps.client.ask(request).await.ok()?.pop()?;
        let own = served.keys.iter().find(|(name, _)| *name == key.key);
        let now = Deliveries {
            of_tenant: own.map_or(0, |(_, reading)| reading.total),
            of_queue: served.all.total,
        };
        let (fairness_key, start) = (
            Some(key.key.clone()),
            self.previous.deliveries.unwrap_or(now),
        );
        let of_tenant = now
            .of_tenant
            .saturating_sub(start.of_tenant + key.in_flight);
        let previous = self.previous.slow_tenant.as_ref().filter(|it| {
            it.names().is_some_and(|it| it.fairness_key == fairness_key)
                && 5 * of_tenant <= 3 * now.of_queue.saturating_sub(start.of_queue)
        });
        let (since, start) = previous.map_or((self.trend.seen_at, now), |it| (it.since, start));
        let names = AttentionSubject {
            fairness_key,
            ..AttentionSubject::default()
        };
        let condition = Cause::SlowTenant { is_stalled: false }.since(since);
        Some((condition.about(names, key.in_flight), start))
    }

    /// One inspection can fall between two slow jobs, so it does not end a listed condition.
    fn listed_slow_tenant(&self) -> Option<Condition> {
        let previous = self.previous.slow_tenant.clone()?;
        let was_listed = previous.since.until(self.previous.at) >= self.threshold_ms;
        (was_listed && !self.previous.has_missed_tenant).then_some(previous)
    }

    /// The dominant key, unless its jobs are short.
    fn slow_key(&self) -> Option<&KeyReport> {
        let is_slow = self.previous.slow_tenant.is_some()
            || self.state().oldest_lease_ms()? >= self.threshold_ms / SLOW_JOB_DIVISOR;
        let key = self.state().dominant_key();
        key.filter(|_| is_slow && self.trend.totals.completed > 0)
    }

    fn overdue(&self) -> Option<Condition> {
        let (details, age_ms) = (&self.queue.details, self.state().oldest_lease_ms()?);
        let lease = details.oldest_lease.as_ref()?;
        let delays = if details.groups.iter().any(|it| it.head == lease.id) {
            Delays::Messages
        } else if self.state().holder(&lease.status)?.status == ConsumerStatus::Ready {
            // A consumer without a prefetch limit never blocks, however much it holds.
            Delays::Nothing
        } else {
            Delays::Consumer
        };
        (age_ms >= self.job_ms_max(delays)).then(|| Condition {
            subject: Some(Arc::new(self.holder(lease.id, &lease.status))),
            ..Cause::ConsumerNotAcking.since(self.ago(age_ms))
        })
    }

    /// An overdue job that holds its key at the limit.
    fn blocking(&self, oldest_has_future_eta: bool) -> Option<Condition> {
        let findings = self.findings();
        let job = findings.blocking()?;
        let status = MessageStatus::Leased {
            expires_at: None,
            attempts: 0,
            consumer: Some(job.consumer),
        };
        let mut subject = self.holder(job.id, &status);
        subject.names.fairness_key = Some(job.key.clone());
        subject.has_future_eta = oldest_has_future_eta;
        Some(Condition {
            subject: Some(Arc::new(subject)),
            ..Cause::ConsumerNotAcking.since(self.ago(job.age_ms))
        })
    }

    /// The limit for the oldest job.
    fn job_ms_max(&self, delays: Delays) -> u64 {
        (self.findings()).job_ms_max(self.jobs.oldest_job.as_ref(), delays)
    }

    fn findings(&self) -> JobFindings<'_> {
        JobFindings {
            report: &self.jobs,
            trend: &self.trend.jobs,
            threshold_ms: self.threshold_ms,
            now: self.trend.seen_at,
        }
    }

    fn holder(&self, id: MessageId, status: &MessageStatus) -> Subject {
        let consumer = self.state().holder(status);
        Subject {
            names: AttentionSubject {
                consumer: consumer.map(|it| it.tag.to_string()),
                message_id: Some(id.to_string()),
                ..AttentionSubject::default()
            },
            conn: consumer.map(|it| it.conn),
            messages: consumer.map_or(self.queue.counts.in_flight, |it| it.unacked.into()),
            ..Subject::default()
        }
    }

    /// The header `eta` of the oldest delivery, if that is old enough to matter.
    async fn oldest_eta(&self) -> Option<Vec<u8>> {
        let client = &self.deps.client;
        if self.state().oldest_lease_ms()? < self.threshold_ms {
            return None;
        }
        let request = OnMessage {
            vhost: self.vhost,
            name: self.queue.name.clone(),
            selector: Selector::Id(self.queue.details.oldest_lease.as_ref()?.id),
            action: Action::Show {
                payload_bytes_max: 0,
            },
        };
        let message = client.ask(request).await.ok()?.ok()?.message?;
        let eta = Content::new(message.form, message.content.as_deref()?).header(b"eta")?;
        Some(eta.to_vec())
    }

    fn state(&self) -> QueueState<'_> {
        QueueState {
            queue: &self.queue,
            controls: &self.controls,
            cooldowns: &self.cooldowns,
            now: self.deps.clock.wall_now(),
        }
    }

    fn ago(&self, ms: u64) -> Millis {
        Millis(self.deps.clock.now().0.saturating_sub(ms))
    }
}
