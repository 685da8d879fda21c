//! The publishers and consumers of one measurement, as tasks on one thread.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use tokio::task::JoinSet;

use super::client::{Client, Event, Headers, Message};
use super::timer::Timer;
use crate::counters::Latencies;
use crate::error::BenchError;
use crate::meter::as_f64;

/// When a publisher sends.
#[derive(Clone, Copy, Debug)]
pub(super) struct Publisher {
    pub(super) in_flight_max: u64,
    /// It waits while the consumers are this many messages behind.
    pub(super) lag_max: u64,
    pub(super) total: u64,
    /// With an interval, it sends on a schedule, and latency counts from the scheduled time.
    pub(super) interval: Option<Duration>,
    pub(super) headers: Headers,
    pub(super) is_large: bool,
    /// The only queue of a topic that it publishes to.
    pub(super) queue: Option<u64>,
}

impl Publisher {
    pub(super) const PIPELINED: Self = Self {
        in_flight_max: 1000,
        lag_max: u64::MAX,
        total: u64::MAX,
        interval: None,
        headers: Headers::None,
        is_large: false,
        queue: None,
    };
    pub(super) const SEQUENTIAL: Self = Self {
        in_flight_max: 1,
        ..Self::PIPELINED
    };
    pub(super) const LARGE: Self = Self {
        in_flight_max: 256,
        is_large: true,
        ..Self::PIPELINED
    };

    pub(super) const fn of(total: u64) -> Self {
        Self {
            total,
            ..Self::PIPELINED
        }
    }
}

/// What a consumer does with a message, besides acknowledging it.
#[derive(Clone, Copy, Debug)]
pub(super) enum Handler {
    Count,
    /// Waits this long, then counts it.
    Work(Duration),
    /// Sends a reply, which another consumer counts.
    Reply,
}

pub(super) struct Progress {
    began: Instant,
    /// Deliveries per message.
    copies: u64,
    published: Cell<u64>,
    pub(super) confirmed: Cell<u64>,
    pub(super) delivered: Cell<u64>,
    pub(super) latencies: RefCell<Latencies>,
    on_delivery: Notify,
}

pub(super) type Counter = fn(&Progress) -> &Cell<u64>;

/// Dropping it stops the tasks.
pub(super) struct Load {
    pub(super) progress: Rc<Progress>,
    tasks: JoinSet<Result<(), BenchError>>,
}

impl Load {
    pub(super) fn new(copies: u64) -> Result<Self, BenchError> {
        let progress = Rc::new(Progress {
            began: Instant::now(),
            copies,
            published: Cell::new(0),
            confirmed: Cell::new(0),
            delivered: Cell::new(0),
            latencies: RefCell::new(Latencies::new()?),
            on_delivery: Notify::new(),
        });
        Ok(Self {
            progress,
            tasks: JoinSet::new(),
        })
    }

    pub(super) fn add_publisher(&mut self, client: impl Client, publisher: Publisher) {
        self.tasks
            .spawn_local(publish(client, publisher, Rc::clone(&self.progress)));
    }

    pub(super) fn add_consumer(&mut self, client: impl Client, handler: Handler) {
        self.tasks
            .spawn_local(consume(client, handler, Rc::clone(&self.progress)));
    }

    pub(super) fn add_task(
        &mut self,
        task: impl Future<Output = Result<(), BenchError>> + 'static,
    ) {
        self.tasks.spawn_local(task);
    }

    /// Runs the tasks for `time`. They end only if they fail.
    pub(super) async fn run_for(&mut self, time: Duration) -> Result<(), BenchError> {
        match tokio::time::timeout(time, self.tasks.join_next()).await {
            Ok(Some(Ok(outcome))) => outcome,
            Ok(Some(Err(panic))) => Err(BenchError::Stuck(panic.to_string())),
            Ok(None) | Err(_) => Ok(()),
        }
    }

    /// The growth of a counter per second during `time`.
    pub(super) async fn rate(
        &mut self,
        counter: Counter,
        time: Duration,
    ) -> Result<f64, BenchError> {
        let (began, before) = (Instant::now(), counter(&self.progress).get());
        self.run_for(time).await?;
        Ok(per_second(counter(&self.progress).get() - before, began))
    }

    pub(super) async fn warm_up(
        &mut self,
        counter: Counter,
        time: Duration,
    ) -> Result<(), BenchError> {
        self.run_until(|it| counter(it).get() > 0).await?;
        self.run_for(time).await
    }

    /// Publishes on a schedule for `time`. Returns the median and the 99th percentile of the
    /// latencies in milliseconds, once all messages have arrived.
    pub(super) async fn probe(
        &mut self,
        client: impl Client,
        interval: Duration,
        headers: Headers,
        time: Duration,
    ) -> Result<[f64; 2], BenchError> {
        let total = u64::try_from(time.as_micros() / interval.as_micros()).unwrap_or(u64::MAX);
        let publisher = Publisher {
            total,
            interval: Some(interval),
            headers,
            queue: Some(0),
            ..Publisher::PIPELINED
        };
        self.progress.latencies.borrow_mut().clear();
        self.add_publisher(client, publisher);
        self.run_for(time).await?;
        self.run_until(|it| it.latencies.borrow().count() >= total)
            .await?;
        let latencies = self.progress.latencies.borrow();
        Ok([50.0, 99.0].map(|it| latencies.micros(it) / 1000.0))
    }

    pub(super) async fn run_until(
        &mut self,
        is_done: impl Fn(&Progress) -> bool,
    ) -> Result<(), BenchError> {
        while !is_done(&self.progress) {
            self.run_for(Duration::from_millis(2)).await?;
        }
        Ok(())
    }
}

async fn publish(
    mut client: impl Client,
    plan: Publisher,
    progress: Rc<Progress>,
) -> Result<(), BenchError> {
    let (mut sent, mut confirmed) = (0, 0);
    let (timer, mut due) = (Timer::new()?, Instant::now());
    loop {
        let may_send = |sent| sent < plan.total && sent - confirmed < plan.in_flight_max;
        while may_send(sent) && progress.lag() < plan.lag_max {
            let stamp = match plan.interval {
                None => 0,
                Some(_) if Instant::now() < due => break,
                Some(_) => progress.stamp(due),
            };
            due += plan.interval.unwrap_or_default();
            client.publish(Message {
                number: plan.queue.unwrap_or(sent),
                stamp,
                headers: plan.headers,
                is_large: plan.is_large,
            });
            sent += 1;
            progress.published.update(|it| it + 1);
            if plan.is_large {
                // The buffer then stays in the CPU's cache.
                client.socket().flush().await?;
            }
        }
        // Created before the first await, so that it misses no delivery.
        let delivery = progress.on_delivery.notified();
        client.socket().flush().await?;
        tokio::select! {
            read = client.socket().read() => read?,
            () = delivery, if may_send(sent) && plan.interval.is_none() => {}
            woken = timer.sleep_until(due), if may_send(sent) && plan.interval.is_some() => woken?,
        }
        while let Some(Event::Confirmed(count)) = client.next_event()? {
            confirmed += count;
            progress.confirmed.update(|it| it + count);
        }
    }
}

async fn consume(
    mut client: impl Client,
    handler: Handler,
    progress: Rc<Progress>,
) -> Result<(), BenchError> {
    let timer = Timer::new()?;
    loop {
        while let Some(Event::Delivered { stamp }) = client.next_event()? {
            match handler {
                Handler::Count => progress.count_delivery(stamp),
                Handler::Reply => client.reply(stamp),
                Handler::Work(time) => {
                    timer.sleep_until(Instant::now() + time).await?;
                    progress.count_delivery(stamp);
                    client.socket().flush().await?;
                }
            }
        }
        progress.on_delivery.notify_waiters();
        client.socket().exchange().await?;
    }
}

impl Progress {
    fn lag(&self) -> u64 {
        self.published
            .get()
            .saturating_sub(self.delivered.get() / self.copies)
    }

    fn stamp(&self, at: Instant) -> u64 {
        u64::try_from((at - self.began).as_nanos())
            .unwrap_or(u64::MAX)
            .max(1)
    }

    fn count_delivery(&self, stamp: u64) {
        self.delivered.update(|it| it + 1);
        if stamp > 0 {
            let latency = self
                .began
                .elapsed()
                .saturating_sub(Duration::from_nanos(stamp));
            self.latencies.borrow_mut().record(latency);
        }
    }
}

pub(super) fn per_second(count: u64, since: Instant) -> f64 {
    as_f64(count) / since.elapsed().as_secs_f64()
}
