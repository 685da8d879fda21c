//! The client of the batch test. It takes one action at a time, and checks all batches after each.

use tanda_model::admin::admin_call::{DeleteQueue, PurgeQueue};
use tanda_model::manage::browse::{Filter, MessageState, OpenRedrive, Peeked, RedriveStep};
use tanda_model::manage::job_batches::{BlockJobBatch, CloseJobBatchStrictly, JobBatchState};
use tanda_model::settings::{Changes, Setting, SettingValue};
use tanda_model::{
    AdminCall, GetSpec, PublishItem, QueueRequest, Reclassify, Request, SettleBatch, SettleItem,
    Settlement, Span, Take, VhostId,
};

use super::disruption::Disruption;
use super::requests::{Jobs, batch_ref};
use super::{Fate, HEADER, Model, Observation, SOURCE, TARGET};
use crate::Canary;
use crate::failure::{Check, Violation};
use crate::faultless::{Client, held_in};
use crate::invariants::recovers::stuck;
use crate::random::Random;
use crate::settings::{Listing, Operation};

const VHOST: VhostId = VhostId::DEFAULT;
/// Longer than a run.
const DAY_MS: u64 = 86_400_000;
/// Longer than the TTLs and delays, so that no job leaves between two actions.
const REST_MS: u64 = 200;
/// A dead letter or a final job arrives within this time.
const TRANSIT_MS_MAX: u64 = 20_000;

pub(super) struct Application<'a> {
    client: Client<'a>,
    random: Random,
    canary: Canary,
    model: Model,
    dead_letter_queue: &'static str,
    last_tag: u64,
}

impl<'a> Application<'a> {
    pub(super) fn create(
        mut client: Client<'a>,
        mut random: Random,
        canary: Canary,
    ) -> Result<Self, Violation> {
        client.broker.latency.link_ms = random.below(3);
        client.broker.latency.sync_ms = random.between(1, 5);
        client.broker.latency.read_ms = random.below(2);
        let named = random.one_in(2).then_some("failed");
        for name in named.into_iter().chain([TARGET]) {
            client.apply(name, &Operation::Create)?;
        }
        let settings = Changes(vec![
            (Setting::QueueType, Some("fila".into())),
            (Setting::BatchHeader, Some(HEADER.into())),
            (Setting::DeadLetterQueue, named.map(Into::into)),
            (Setting::DeadLetterOn, Some("all".into())),
            (Setting::DedupWindow, Some(DAY_MS.into())),
            (Setting::VisibilityTimeout, Some(1_000_u64.into())),
            // The next crash would come before the end of the default grace.
            (Setting::ReclaimGrace, Some(3_000_u64.into())),
            (Setting::MaxAttempts, Some(SettingValue::Integer(-1))),
            (Setting::PersistAll, Some(SettingValue::Flag(false))),
            (Setting::Durability, random.one_in(2).then(|| "fast".into())),
        ]);
        client.apply(SOURCE, &Operation::Define(settings.values()))?;
        Ok(Self {
            client,
            random,
            canary,
            model: Model::default(),
            dead_letter_queue: named.unwrap_or("jobs.dlq"),
            last_tag: 0,
        })
    }

    pub(super) fn step(&mut self) -> Check {
        if self.model.is_target_full && self.random.one_in(6) {
            self.set_target_full(false)?;
            return self.check(None);
        }
        let count = self.model.unfinished().count();
        let index = self.random.index(count);
        match self.random.below(24) {
            ..6 => self.publish(),
            6..12 => self.work(),
            12..17 => self.close(index),
            17..19 => self.cancel(index),
            19..21 => self.redrive(),
            21 => self.purge(),
            22 => self.lose_transient_jobs(),
            _ => self.set_target_full(true),
        }
    }

    /// Every batch must end or fail.
    pub(super) fn finish(&mut self) -> Check {
        for index in (0..self.model.unfinished().count()).rev() {
            self.close(index)?;
        }
        for _ in 0..self.last_tag + 100 {
            if (self.model.unfinished()).all(|it| it.state == JobBatchState::Failed) {
                return self.delete_source();
            }
            self.work()?;
        }
        Err(stuck("the jobs of a closed batch are not delivered"))
    }

    /// The final jobs that have waited for room must arrive although their source is deleted.
    fn delete_source(&mut self) -> Check {
        self.set_target_full(false)?;
        let name = SOURCE.to_owned();
        self.call(DeleteQueue { vhost: VHOST, name })?;
        self.client.apply(SOURCE, &Operation::Create)?;
        self.model.on_queue_deleted();
        self.check(None)
    }

    fn publish(&mut self) -> Check {
        let jobs = self.draw_jobs(PublishItem::default());
        self.disruption().publish(jobs)?;
        self.check(None)
    }

    fn lose_transient_jobs(&mut self) -> Check {
        let jobs = self.draw_jobs(PublishItem {
            transient: true,
            ..PublishItem::default()
        });
        self.client.send(jobs.into_request())?;
        self.check(None)?;
        self.disruption().crash()?;
        self.check(Some(Fate::Failed))
    }

    /// The names repeat, so jobs also join closed batches and start successors.
    fn draw_jobs(&mut self, mut template: PublishItem) -> Jobs {
        let mut jobs = Jobs::default();
        for _ in 0..self.random.between(1, 2) {
            let tenant = self.random.pick(&["", "acme"]).unwrap_or(&"");
            let batch = batch_ref(SOURCE, tenant, &self.random.below(3).to_string());
            for _ in 0..self.random.length(32) {
                self.last_tag += 1;
                template.ttl_ms = self.random.one_in(8).then(|| self.random.between(1, 50));
                template.delay_ms = self.random.below(50) * u64::from(self.random.one_in(8));
                jobs.add(&batch, self.last_tag, template);
                self.model.on_stored(tenant, &batch.name, self.last_tag);
            }
        }
        self.client
            .note(|| format!("publishes up to {}", self.last_tag));
        jobs
    }

    fn work(&mut self) -> Check {
        self.client.send(QueueRequest::Get(GetSpec {
            queue: SOURCE.to_owned(),
            take: Take::Leased {
                max: 32,
                lease_ms: None,
                wait_ms: 0,
            },
            ..GetSpec::default()
        }))?;
        let error = Span::default();
        let mut request = SettleBatch::default();
        for (_, batch) in self.client.deliveries.drain(..) {
            for item in &batch.items {
                let settlement = match self.random.below(16) {
                    // A cancellation may find this job running.
                    0 => continue,
                    1 => Settlement::Requeue,
                    2..5 => Settlement::Abandon { error },
                    _ => Settlement::Ack,
                };
                request.items.push(SettleItem {
                    queue: held_in(&batch),
                    id: item.id,
                    settlement,
                });
            }
        }
        self.client.note(|| format!("{request:?}"));
        self.disruption()
            .send(|reply| Request::Queue(reply, QueueRequest::Settle(request.clone())))?;
        self.check(Some(Fate::Completed))
    }

    fn close(&mut self, index: usize) -> Check {
        let Some(batch) = self.model.unfinished().nth(index) else {
            return self.publish();
        };
        let has_jobs = batch.pending().next().is_some();
        let is_strict = batch.sometimes_be_strict();
        let requests = batch.close_with(self.canary, has_jobs);
        // A canary's copy of the final job could not enter a full queue.
        let count = if self.model.is_target_full { 1 } else { 2 };
        for close in requests.into_iter().take(count) {
            match is_strict && self.canary != Canary::LenientCloses {
                true => self.call(CloseJobBatchStrictly { close })?,
                false => self.call(close)?,
            }
        }
        self.check(None)
    }

    fn cancel(&mut self, index: usize) -> Check {
        let mut blocks = false;
        let request = self.model.cancellation_of_final_job().or_else(|| {
            let batch = self.model.unfinished().nth(index)?;
            let request = batch.cancel();
            blocks = batch.sometimes_block();
            Some(request)
        });
        if let Some(it) = &request {
            self.model.cancel_namesakes(&it.batch);
        }
        match request.filter(|_| self.canary != Canary::ForgottenCancellations) {
            Some(it) if blocks => self.call(BlockJobBatch { batch: it.batch })?,
            Some(it) => self.call(it)?,
            None => {}
        }
        self.check(Some(Fate::Removed))
    }

    fn purge(&mut self) -> Check {
        let name = SOURCE.to_owned();
        self.call(PurgeQueue { vhost: VHOST, name })?;
        self.check(Some(Fate::Removed))
    }

    fn redrive(&mut self) -> Check {
        let name = self.dead_letter_queue.to_owned();
        let reply = self.client.call(OpenRedrive { vhost: VHOST, name })?;
        let from = reply.map_err(|it| stuck(&format!("a queue cannot be opened: {it:?}")))?;
        self.call(RedriveStep {
            queue: from.queue,
            positions: from.end.saturating_sub(4)..from.end,
            filter: Filter::default(),
            to: None,
            count: 4,
            permitted: [(SOURCE.to_owned(), true)].into(),
            reclassify: Reclassify::All,
            dry_run: None,
        })?;
        self.check(None)
    }

    fn set_target_full(&mut self, is_full: bool) -> Check {
        let changes = Changes(vec![
            (Setting::MaxLength, is_full.then(|| 0_u64.into())),
            (Setting::Overflow, Some("reject-publish".into())),
        ]);
        self.client.note(|| format!("{changes:?}"));
        self.client.apply(TARGET, &Operation::Update(changes))?;
        self.model.is_target_full = is_full;
        Ok(())
    }

    /// The next check reveals a refusal.
    fn call(&mut self, call: impl AdminCall) -> Check {
        self.disruption().ask(call).map(drop)
    }

    const fn disruption(&mut self) -> Disruption<'_, 'a> {
        Disruption {
            client: &mut self.client,
            random: &mut self.random,
        }
    }

    /// `fate` is that of the pending jobs that the action has taken out of all queues.
    fn check(&mut self, fate: Option<Fate>) -> Check {
        let deadline = self.client.broker.now.after_ms(TRANSIT_MS_MAX);
        let departure = |_, was_pending| Vec::from_iter(fate.filter(|_| was_pending));
        loop {
            self.client.pass(REST_MS)?;
            let queued = Listing::peek(SOURCE, &mut |it| self.client.ask(it))?;
            let dead = Listing::peek(self.dead_letter_queue, &mut |it| self.client.ask(it))?;
            let seen = Observation::read(&mut |it| self.client.ask(it), &queued, &dead)?;
            self.client
                .note(|| format!("  {:?}, dead {:?}", seen.queued, seen.dead));
            let checked = self.model.check(&seen, &departure);
            let is_moving = |it: &Peeked| {
                matches!(
                    it.state,
                    MessageState::DeadLettering | MessageState::Redriving
                )
            };
            let is_idle = !queued.iter().chain(&dead).any(is_moving);
            if checked.is_ok() && is_idle || self.client.broker.now >= deadline {
                self.model = checked?;
                self.client.broker.assert_invariants();
                return Ok(());
            }
            self.client.pass(1_000)?;
        }
    }
}
