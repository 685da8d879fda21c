//! Creates the queues, and publishes, closes and cancels batches. One call is in flight at a time,
//! and is repeated until it succeeds.

use std::collections::VecDeque;

use tanda_model::manage::job_batches::{
    CancelJobBatch, CloseJobBatch, JobBatchError, JobBatchRef, JobBatchState,
};
use tanda_model::settings::{Changes, Setting, SettingValue, Values};
use tanda_model::{
    AdminCall, AdminRequest, Event, Millis, PublishItem, PublishResult, QueueEvent, QueueRequest,
    ThrottleLimit,
};

use crate::Canary;
use crate::clients::Cx;
use crate::clients::settings::requests::was_not_executed;
use crate::costs::COST_HEADER;
use crate::costs::stream::Costs;
use crate::costs::throttle::{Throttle, ThrottleKey};
use crate::history::batches::{BatchHistory, Job, QUEUES};
use crate::job_batches::requests::{Jobs, batch_ref};
use crate::job_batches::{HEADER, Model, SOURCE, TARGET};
use crate::random::Random;
use crate::settings::Operation;

/// More would make the drain long.
const BACKLOG_MAX: usize = 20;
const JOBS_MAX: usize = 200;
/// The clock of a run never jumps this far.
const RETENTION_MS: u64 = 1 << 36;

pub(super) struct Producer {
    calls: VecDeque<Call>,
    /// When a call last failed. A repetition at the same time could fail forever.
    failed_at: Option<Millis>,
    random: Random,
    canary: Canary,
}

/// A request, and the batch that it is about.
#[derive(Clone, Debug)]
pub(super) enum Call {
    Create(AdminRequest),
    Publish(JobBatchRef, QueueRequest),
    Close(JobBatchRef, AdminRequest),
    Cancel(JobBatchRef, AdminRequest),
}

impl Producer {
    pub(super) fn new(seed: u64, canary: Canary) -> (Self, BatchHistory) {
        let mut random = Random::stream(seed, "batch producer");
        let throttle = Throttle {
            name: "costs",
            key: match random.one_in(2) {
                true => ThrottleKey::None,
                false => ThrottleKey::FairnessKey,
            },
            limit: ThrottleLimit {
                max_deliveries: random.one_of(&[20, 1_000, 1_000_000_000]),
                window_ms: random.one_of(&[400, 1_000, 3_000]),
            },
            counts_cost: true,
        };
        let creations =
            QUEUES.map(|it| Operation::Define(settings(it, throttle, canary)).request(it));
        let creations = creations
            .into_iter()
            .chain([Operation::Create.request(TARGET)]);
        let it = Self {
            calls: creations.map(Call::Create).collect(),
            failed_at: None,
            random,
            canary,
        };
        let history = BatchHistory {
            throttle,
            model: Model::default(),
            batches: [].into(),
            jobs: [].into(),
            leases: Vec::new(),
        };
        (it, history)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.calls.is_empty()
    }

    pub(super) fn next(&self, cx: &Cx<'_>) -> Option<&Call> {
        let may_send = self.failed_at != Some(cx.now);
        self.calls.front().filter(|_| may_send)
    }

    pub(super) fn draw(&mut self, history: &mut BatchHistory, cx: &Cx<'_>) {
        let has_room = history.backlog().count() < BACKLOG_MAX && history.jobs.len() < JOBS_MAX;
        let open = self.random.pick(&open_batches(history)).cloned();
        let tenant = self.random.one_of(&["a", "b"]);
        match (self.random.below(12), open) {
            (..2, _) if has_room => {
                let [_, queue] = QUEUES;
                self.publish(history, batch_ref(queue, tenant, "none"));
            }
            (2..5, Some(batch)) if has_room => self.publish(history, batch),
            (2..8, _) if has_room => {
                let name = history.batches.len().to_string();
                history.batches.entry(name.clone()).or_default();
                self.publish(history, batch_ref(SOURCE, tenant, &name));
            }
            (8..11, Some(batch)) => self.close(history, batch),
            (11, _) if self.random.one_in(2) => self.cancel(history, cx),
            _ => {}
        }
    }

    pub(super) fn close_all(&mut self, history: &mut BatchHistory) {
        for batch in open_batches(history) {
            self.close(history, batch);
        }
    }

    pub(super) fn on_reply(&mut self, event: Event, history: &mut BatchHistory, cx: &mut Cx<'_>) {
        let call = self.calls.front();
        cx.trace.note(cx.now, || format!("  {call:?}: {event:?}"));
        let is_done = match (call, event) {
            (Some(Call::Create(_)), Event::Admin { reply, .. }) => {
                Operation::is_confirmed_by(&reply)
            }
            (Some(Call::Publish(..)), Event::Queue(_, QueueEvent::Published(all))) => {
                !all.iter().any(|it| matches!(it, PublishResult::Refused(_)))
            }
            (Some(Call::Close(batch, _)), Event::Admin { reply, .. }) => {
                let is_closed = CloseJobBatch::from_reply(*reply).is_some_and(|it| it.is_ok());
                let batch = history.batches.entry(batch.name.clone());
                batch.and_modify(|it| it.closed_at = is_closed.then_some(cx.now));
                is_closed
            }
            (Some(Call::Cancel(batch, _)), Event::Admin { reply, .. }) => {
                let reply = CancelJobBatch::from_reply(*reply);
                if let Some(Ok(_)) = reply {
                    on_cancelled(history, batch, cx.now);
                }
                matches!(reply, Some(Ok(_) | Err(JobBatchError::Finished)))
            }
            (_, event) => {
                if !was_not_executed(&event) {
                    self.on_lost(history, cx);
                }
                false
            }
        };
        self.calls.pop_front_if(|_| is_done);
        self.failed_at = (!is_done).then_some(cx.now);
    }

    pub(super) fn on_lost(&self, history: &mut BatchHistory, cx: &Cx<'_>) {
        if let Some(Call::Publish(batch, _)) = self.calls.front() {
            let batch = history.batches.entry(batch.name.clone());
            batch.and_modify(|it| it.has_lost_publish |= cx.history.leaders.exist);
        }
    }

    fn publish(&mut self, history: &mut BatchHistory, batch: JobBatchRef) {
        let mut jobs = Jobs::default();
        for _ in 0..self.random.length(8) {
            let tag = history.jobs.len() as u64;
            let costs = match self.random.one_in(4) {
                true => Costs::Mixed,
                false => Costs::Cheap,
            };
            let limit = history.throttle.limit.max_deliveries;
            let (text, cost) = match costs.draw(&mut self.random, limit) {
                // The model learns of failures from the worker, which would not get this job.
                (_, cost) if cost > limit && history.throttle.key == ThrottleKey::None => {
                    (Some(limit.to_string()), limit)
                }
                drawn => drawn,
            };
            jobs.add_with_cost(&batch, tag, text, PublishItem::default());
            if batch.queue == SOURCE {
                history
                    .model
                    .on_stored(&batch.fairness_key, &batch.name, tag);
            }
            let job = Job {
                batch: batch.clone(),
                cost,
                is_acked: false,
                is_settled: false,
            };
            history.jobs.insert(tag, job);
        }
        self.calls
            .push_back(Call::Publish(batch, jobs.into_request()));
    }

    fn close(&mut self, history: &mut BatchHistory, id: JobBatchRef) {
        let has_jobs = history.backlog().any(|it| it.batch == id);
        if let Some(batch) = history.model.unfinished().find(|it| it.id == id) {
            let requests = batch.close_with(self.canary, has_jobs).into_iter();
            let calls = requests.map(|it| Call::Close(id.clone(), it.into_request()));
            self.calls.extend(calls);
        }
    }

    /// Cancels one of the newest batches, which may be closed and about to finish.
    fn cancel(&mut self, history: &mut BatchHistory, cx: &Cx<'_>) {
        let all = Vec::from_iter(history.model.unfinished().map(|it| it.id.clone()));
        let is_safe = |id: &&JobBatchRef| {
            let batch = history.batches.get(&id.name);
            batch.is_some_and(|it| !it.has_lost_publish)
        };
        let newest = all.iter().rev().nth(self.random.index(4));
        let Some(batch) = newest.filter(is_safe).cloned() else {
            return;
        };
        if self.canary == Canary::UncancelledBatches {
            return on_cancelled(history, &batch, cx.now);
        }
        let call = Call::Cancel(batch.clone(), CancelJobBatch { batch }.into_request());
        self.calls.push_back(call);
    }
}

fn open_batches(history: &mut BatchHistory) -> Vec<JobBatchRef> {
    let all = history.model.unfinished();
    let open = all.filter(|it| it.state == JobBatchState::Open);
    open.map(|it| it.id.clone()).collect()
}

fn on_cancelled(history: &mut BatchHistory, id: &JobBatchRef, now: Millis) {
    if let Some(batch) = history.model.unfinished().find(|it| it.id == *id) {
        batch.state = JobBatchState::Cancelled;
    }
    let batch = history.batches.entry(id.name.clone());
    batch.and_modify(|it| it.cancelled_at = Some(now));
}

fn settings(queue: &str, throttle: Throttle, canary: Canary) -> Values {
    let cost_header = canary.cost_header(COST_HEADER);
    let changes = Changes(vec![
        (Setting::QueueType, Some("fila".into())),
        (
            Setting::BatchHeader,
            (queue == SOURCE).then(|| HEADER.into()),
        ),
        (Setting::BatchRetention, Some(RETENTION_MS.into())),
        (Setting::DedupWindow, Some(RETENTION_MS.into())),
        (Setting::MaxResults, Some(20_u64.into())),
        (Setting::CostHeader, Some(cost_header.into())),
        (Setting::Fairness, Some("cost".into())),
        (Setting::Throttles, Throttle::setting(&[throttle])),
        (Setting::VisibilityTimeout, Some(3_000_u64.into())),
        (Setting::RetryInitial, Some(20_u64.into())),
        (Setting::RetryMax, Some(300_u64.into())),
        (Setting::MaxAttempts, Some(SettingValue::Integer(-1))),
    ]);
    changes.values()
}
