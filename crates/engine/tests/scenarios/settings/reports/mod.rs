//! Reports of tracked jobs. A job's name is also its key, and its queue is `jobs`.

use tanda_model::manage::reports::{QueueName, Report, ShowReports};
use tanda_model::report::{ReportKey, TRACK_HEADER};
use tanda_model::{Event, MessageId, QueueEvent, QueueRequest, Request, Settlement, Span};

use super::VHOST;
use crate::harness::{Msg, build, settle_batch};
use crate::scenarios::broker::{Broker, CLIENT, job};

pub(super) fn tracked(name: &str) -> Msg {
    job(name).header(TRACK_HEADER, name)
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
        let id = self.lease_next();
        assert!(self.settle_with(id, result, completion));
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
        let spec = tanda_model::GetSpec {
            take: tanda_model::Take::Leased {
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
