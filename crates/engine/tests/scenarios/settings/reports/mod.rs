//! Reports of tracked jobs. A job's name is also its key, and its queue is `jobs`.

mod links;
mod notices;
mod storage;
mod values;

use tanda_model::manage::reports::{QueueName, Report, ShowReports};
use tanda_model::report::{ReportKey, TRACK_HEADER};
use tanda_model::{
    Event, GetSpec, MessageId, QueueEvent, QueueRequest, Request, Settlement, Span, Take,
};

use super::{VHOST, scripted};
use crate::harness::{Msg, build, settle_batch};
use crate::scenarios::broker::{Broker, CLIENT, job};

pub(super) fn tracked(name: &str) -> Msg {
    job(name).header(TRACK_HEADER, name)
}

fn with_settings(settings: &str) -> Broker {
    let mut b = scripted();
    b.define_queue("dead", "").unwrap();
    b.define_queue("jobs", &format!("queue-type=fila {settings}"))
        .unwrap();
    b
}

const fn abandonment(error: Span) -> Settlement {
    Settlement::Abandon { error }
}

const fn failure(error: Span) -> Settlement {
    Settlement::Fail {
        error,
        retry_after_ms: Some(0),
    }
}

fn queue_name(name: &str) -> QueueName {
    QueueName {
        vhost: VHOST,
        name: name.to_owned(),
    }
}

const fn completion(value: Span) -> Settlement {
    Settlement::Complete {
        value,
        is_missing: false,
    }
}

impl Broker {
    pub(super) fn complete_next(&mut self, result: &str) {
        self.settle_next(result, completion);
    }

    fn settle_next(&mut self, text: &str, with: fn(Span) -> Settlement) {
        let id = self.lease_next();
        assert!(self.settle_with(id, text, with));
    }

    fn run_job(&mut self, job: Msg, result: &str) {
        self.offer(job);
        self.complete_next(result);
    }

    /// The values of those jobs that have one.
    pub(super) fn results<const N: usize>(&mut self, names: [&str; N]) -> String {
        let values = names.map(|it| self.report_of(it)?.value);
        let texts = values
            .iter()
            .flatten()
            .map(|it| str::from_utf8(&it.1).unwrap());
        Vec::from_iter(texts).join(" ")
    }

    fn report_of(&mut self, name: &str) -> Option<Report> {
        let (queue, keys) = (queue_name("jobs"), vec![ReportKey::of(name.as_bytes())]);
        self.call(ShowReports { queue, keys }).unwrap().remove(0)
    }

    fn lease_next(&mut self) -> MessageId {
        let spec = GetSpec {
            take: Take::Leased {
                max: 1,
                lease_ms: None,
                wait_ms: 0,
            },
            ..build::get_spec("jobs")
        };
        self.get_with(CLIENT, spec).unwrap().batch.unwrap().items[0].id
    }

    /// Returns whether the settlement has succeeded.
    fn settle_with(&mut self, id: MessageId, text: &str, with: fn(Span) -> Settlement) -> bool {
        let span = Span {
            start: 4,
            len: text.len().try_into().unwrap(),
        };
        let mut batch = settle_batch("jobs", &[(id, with(span))]);
        batch.data = format!("jobs{text}").into();
        let reply = build::reply_to(CLIENT, self.h.token());
        self.complete(Request::Queue(reply, QueueRequest::Settle(batch)));
        let found = self.out.iter().rev().find_map(|it| match &it.event {
            Event::Queue(_, QueueEvent::Settled(results)) => Some(results[0].is_ok()),
            _ => None,
        });
        found.unwrap()
    }
}
