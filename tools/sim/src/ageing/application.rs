//! The client of the ageing test, which knows what it has left in the broker.

use tanda_model::settings::{QueueType, Setting, Values};
use tanda_model::{
    AdminReply, AdminRequest, Content, DeliveryBatch, Event, GroupRequest, Millis, PublishBatch,
    PublishResult, QueueEvent, QueueRequest, SettleBatch, SettleItem, Settlement, Span, VhostId,
};

use super::DAY_MS;
use super::live::{Job, LiveState, Object};
use super::queue::Queue;
use crate::Canary;
use crate::failure::{Check, Violation, ensure};
use crate::faultless::{Client, held_in};
use crate::invariants::protocol;
use crate::invariants::recovers::stuck;
use crate::random::Random;
use crate::settings::Operation;
use crate::world::EPOCH;

const BURST_JOBS: usize = 40_000;
const BURST_LIMITS: usize = 5_000;
const BATCH_JOBS: usize = 200;
const DRAIN_MS_MAX: u64 = 120_000;

pub(super) struct Application<'a> {
    pub(super) client: Client<'a>,
    pub(super) live: LiveState,
    random: Random,
    canary: Canary,
    last_number: u64,
    /// The bursts take turns among the queues.
    bursts: usize,
    /// The jobs of the failing queue that are not dead letters yet.
    failing: usize,
}

impl<'a> Application<'a> {
    pub(super) fn create(seed: u64, canary: Canary, client: Client<'a>) -> Result<Self, Violation> {
        let mut random = Random::stream(seed, "application");
        let mut it = Self {
            client,
            live: LiveState::default(),
            bursts: random.index(Queue::WORKING.len()),
            random,
            canary,
            last_number: 0,
            failing: 0,
        };
        for queue in Queue::all() {
            (it.client).apply(&queue.name(), &Operation::Define(queue.settings()))?;
        }
        it.change_policies()?;
        Ok(it)
    }

    /// Stores the live state of another broker, whose clock is at `now`.
    pub(super) fn adopt(&mut self, live: &LiveState, now: Millis) -> Check {
        self.skip_to(now)?;
        self.publish(&Vec::from_iter(live.jobs.clone()))?;
        for (number, (object, _)) in &live.objects {
            object.create(&mut self.client, *number)?;
        }
        self.finish_due_jobs()
    }

    pub(super) fn begin_day(&mut self, day: u64) -> Check {
        self.skip_to(EPOCH.after_ms(day * DAY_MS))?;
        let now = self.client.broker.now;
        let mut ended = self.live.objects.extract_if(.., |_, it| it.1 <= now);
        ended.try_for_each(|(number, it)| it.0.delete(&mut self.client, number))
    }

    fn skip_to(&mut self, time: Millis) -> Check {
        self.client.broker.now = time;
        self.client.reconnect()
    }

    pub(super) fn add_old_dead_letters(&mut self) -> Check {
        self.add_jobs(&[Queue::Failing], 2_000, 0)?;
        self.finish_due_jobs()
    }

    pub(super) fn add_daily_work(&mut self) -> Check {
        self.add_jobs(&Queue::WORKING, 300, 200)?;
        self.add_jobs(&[Queue::Failing], 3, 0)?;
        self.add_objects(Object::Value, 5, 200)?;
        self.add_objects(Object::BucketLimit, 2, 200)?;
        self.add_objects(Object::Schedule, 2, 200)?;
        // The new broker might put a surviving queue into another group.
        let number = self.next_number();
        Object::Queue.create(&mut self.client, number)?;
        Object::Queue.delete(&mut self.client, number)
    }

    pub(super) fn add_burst(&mut self) -> Check {
        if self.canary == Canary::KeptBucketLimits {
            // The jobs would only cost CPU time.
            return self.add_objects(Object::BucketLimit, BURST_LIMITS, 10);
        }
        let queues = Queue::WORKING.into_iter().cycle().skip(self.bursts);
        self.bursts += 2;
        self.add_jobs(&Vec::from_iter(queues.take(2)), BURST_JOBS, 10)?;
        match self.bursts / 2 % 3 {
            0 => {
                self.add_objects(Object::BucketLimit, BURST_LIMITS, 10)?;
                self.add_objects(Object::Value, 5_000, 10)
            }
            1 => self.add_objects(Object::Schedule, 2_000, 10),
            _ => self.add_objects(Object::Queue, 300, 0),
        }
    }

    pub(super) fn change_policies(&mut self) -> Check {
        let mut values = Values::default();
        let window_ms = self.random.between(1_000, 5_000);
        let is_set = self.canary != Canary::KeptKeys;
        values.set(Setting::DedupWindow, is_set.then(|| window_ms.into()));
        let length_max = self.random.between(1_000_000, 2_000_000);
        values.set(
            Setting::MaxLength,
            self.random.one_in(2).then(|| length_max.into()),
        );
        let policy = Operation::Policy(QueueType::Fila, values);
        self.client.apply(&Queue::Deduplicated.name(), &policy)
    }

    /// Consumes until only delayed jobs and dead letters are left.
    pub(super) fn finish_due_jobs(&mut self) -> Check {
        let began = self.client.broker.now;
        let tokens = Queue::all().map(|it| self.client.subscribe(it.subscription()));
        let tokens: Vec<_> = tokens.collect::<Result<_, _>>()?;
        let is_due = |it: &Job| it.queue != Queue::Failing && it.due_at <= began;
        loop {
            self.client.pass(100)?;
            while let Some((_, batch)) = self.client.deliveries.pop() {
                self.settle(&batch)?;
            }
            let due = self.live.jobs.values().find(|it| is_due(it));
            if due.is_none() && self.failing == 0 {
                break;
            }
            if began.until(self.client.broker.now) > DRAIN_MS_MAX {
                return Err(stuck(&format!("{due:?} is not delivered")));
            }
        }
        tokens
            .into_iter()
            .for_each(|it| self.client.unsubscribe(it));
        Ok(())
    }

    /// The groups of the queues, and their numbers of messages.
    pub(super) fn describe(&mut self) -> Result<String, Violation> {
        let vhost = VhostId::DEFAULT;
        let mut text = format!("{:?}", self.client.call(GroupRequest::ListHomes(vhost))?);
        for name in Queue::all().flat_map(|it| [it.name(), it.name() + ".dlq"]) {
            let reply = self.client.ask(AdminRequest::QueueStats { vhost, name })?;
            let AdminReply::Stats(Ok(stats)) = reply else {
                return Err(stuck(&format!("a queue has no statistics: {reply:?}")));
            };
            text += &format!(" {}", stats.counts.depth + stats.counts.in_flight);
        }
        Ok(text)
    }

    fn settle(&mut self, batch: &DeliveryBatch) -> Check {
        let error = Span::default();
        let mut request = SettleBatch::default();
        for item in &batch.items {
            let payload = Content::new(item.form, batch.content(item)).payload();
            let number = String::from_utf8_lossy(payload.unwrap_or_default())
                .trim()
                .parse();
            let settlement = if *batch.queue == *Queue::Failing.name() {
                self.failing = self.failing.saturating_sub(1);
                Settlement::Abandon { error }
            } else if number.is_ok() && item.attempts == 1 && self.random.one_in(200) {
                let retry_after_ms = Some(50);
                Settlement::Fail {
                    error,
                    retry_after_ms,
                }
            } else {
                // A final job or the job of a schedule has no number.
                self.live.jobs.remove(&number.unwrap_or(0));
                Settlement::Ack
            };
            request.items.push(SettleItem {
                queue: held_in(batch),
                id: item.id,
                settlement,
            });
        }
        self.client.send(QueueRequest::Settle(request)).map(drop)
    }

    fn add_jobs(&mut self, queues: &[Queue], count: usize, lasting_permille: u64) -> Check {
        let job = |&queue| {
            let due_at = self.draw_end(lasting_permille);
            (self.next_number(), Job { queue, due_at })
        };
        let jobs: Vec<_> = queues.iter().cycle().take(count).map(job).collect();
        self.publish(&jobs)
    }

    fn publish(&mut self, jobs: &[(u64, Job)]) -> Check {
        self.live.jobs.extend(jobs.iter().copied());
        self.failing += jobs
            .iter()
            .filter(|it| it.1.queue == Queue::Failing)
            .count();
        for some in jobs.chunks(BATCH_JOBS) {
            let now = self.client.broker.now;
            let mut data = Vec::new();
            let item = |it: &(u64, Job)| it.1.queue.item(it.0, now.until(it.1.due_at), &mut data);
            let batch = PublishBatch {
                items: some.iter().map(item).collect(),
                data: data.into(),
                ..PublishBatch::default()
            };
            let reply = self.client.send(QueueRequest::Publish(batch))?;
            let is_stored = matches!(&reply, Event::Queue(_, QueueEvent::Published(all))
                if all.iter().all(|it| matches!(it, PublishResult::Stored(_))));
            ensure(is_stored, protocol::NAME, || {
                format!("a publish fails with {reply:?}")
            })?;
        }
        Ok(())
    }

    fn add_objects(&mut self, object: Object, count: usize, lasting_permille: u64) -> Check {
        for _ in 0..count {
            let number = self.next_number();
            let ends_at = self.draw_end(lasting_permille);
            object.create(&mut self.client, number)?;
            self.live.objects.insert(number, (object, ends_at));
        }
        Ok(())
    }

    /// A later end is at midday, when the application is idle.
    fn draw_end(&mut self, lasting_permille: u64) -> Millis {
        let now = self.client.broker.now;
        match self.random.below(1_000) < lasting_permille {
            true => now.after_ms(self.random.below(30) * DAY_MS + DAY_MS / 2),
            false => now,
        }
    }

    const fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }
}
