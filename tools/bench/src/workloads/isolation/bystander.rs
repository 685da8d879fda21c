//! The other tenant: one persistent message at a time, to a queue in its own virtual host.

use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use super::publisher::Publisher;
use super::scenario::BACKLOG;
use super::tenant::Endpoints;
use crate::error::BenchError;
use crate::flood::amqp::Amqp;
use crate::flood::{Dialect, QueueShape};
use crate::http;
use crate::meter::as_f64;
use crate::report::CaseResult;

const PAUSE: Duration = Duration::from_millis(10);

/// A thread that publishes until it is stopped or dropped.
#[derive(Debug)]
pub(super) struct Bystander {
    stop: Sender<()>,
    thread: JoinHandle<Result<Service, BenchError>>,
}

/// The service that the other tenant got.
#[derive(Debug, Default)]
pub(super) struct Service {
    pub(super) confirms: u64,
    latency_max: Duration,
    /// Why it was blocked or refused, if it was.
    pub(super) interruption: Option<String>,
}

impl Bystander {
    pub(super) fn start(endpoints: Endpoints) -> Result<Self, BenchError> {
        let all = r#"{"configure":".*","write":".*","read":".*"}"#;
        http::call(endpoints.http, "PUT /api/vhosts/other", "{}")?;
        http::call(endpoints.http, "PUT /api/permissions/other/guest", all)?;
        let mut amqp = Amqp::connect_to(endpoints.amqp, "other")?;
        let queue = QueueShape {
            name: "bystander".to_owned(),
            durable: true,
            exchange: "",
        };
        amqp.declare(&queue)?;
        let mut publisher = Publisher::new(amqp, &queue.name, &BACKLOG)?;
        let (stop, stopped) = mpsc::channel();
        let thread = thread::spawn(move || {
            let mut service = Service::default();
            loop {
                // The last message follows the stop, and so meets the whole load.
                let is_last = stopped.recv_timeout(PAUSE) != Err(RecvTimeoutError::Timeout);
                service.publish(&mut publisher)?;
                if is_last || service.interruption.is_some() {
                    return Ok(service);
                }
            }
        });
        Ok(Self { stop, thread })
    }

    pub(super) fn stop(self) -> Result<Service, BenchError> {
        drop(self.stop);
        let panicked = |_panic| BenchError::Protocol("the other tenant panicked".to_owned());
        self.thread.join().map_err(panicked)?
    }
}

impl Service {
    pub(super) fn add(&mut self, later: Self) {
        self.confirms += later.confirms;
        self.latency_max = self.latency_max.max(later.latency_max);
        self.interruption = self.interruption.take().or(later.interruption);
    }

    pub(super) fn describe(&self, result: &mut CaseResult) {
        result.push("other_confirms", as_f64(self.confirms));
        result.push("other_max_ms", self.latency_max.as_secs_f64() * 1e3);
        if let Some(reason) = &self.interruption {
            result.note(format!("the other tenant was interrupted: {reason}"));
        }
    }

    fn publish(&mut self, publisher: &mut Publisher) -> Result<(), BenchError> {
        let latency = publisher.publish(1, Duration::ZERO)?;
        let answers = &publisher.answers;
        self.latency_max = self.latency_max.max(latency);
        self.confirms = answers.confirmed;
        if answers.blocks + answers.refused > 0 {
            let reason = answers.blocked.as_deref();
            self.interruption = Some(reason.unwrap_or("a nack or a short block").to_owned());
        }
        Ok(())
    }
}
