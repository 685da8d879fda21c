//! Publish results: returns, confirms and errors.

use tanda_model::{Envelope, PublishError, PublishResult, Reasons};
use tanda_wire::firemq::ReplyCode;
use tanda_wire::firemq::frame::{Framing, write_head};
use tanda_wire::firemq::publish::Returned;

use super::Fire;
use super::confirms::Rejection;
use super::fault::Fault;
use super::link::Link;
use super::open::Open;
use super::pending::{Published, Segment, Waiting};
use crate::amqp_family::AmqpFamily;
use crate::batch::ROUTE_TOO_COSTLY;
use crate::convert::fire_form;

impl Open {
    pub(super) fn on_published(&mut self, link: &mut Link, token: u32, results: &[PublishResult]) {
        let Some(Waiting::Publish(published)) = link.pending.remove(token) else {
            return;
        };
        let reasons = self.reasons.take(token);
        let mut rest = results;
        for segment in &published.segments {
            let start = results.len() - rest.len();
            let (mine, others) = rest.split_at_checked(segment.count).unwrap_or((rest, &[]));
            rest = others;
            if segment.mandatory && mine.contains(&PublishResult::Unroutable) {
                // Returns must precede confirms, which are final.
                send_returns(link, &published, segment, mine);
            }
            match segment.first_tag {
                Some(first) => {
                    let faults = published.envelopes(segment).zip(mine).enumerate();
                    let faults = faults.map(|(at, (envelope, result))| {
                        let mut fault = refusal(link, &envelope, *result, &reasons)?;
                        if *result == PublishResult::Refused(PublishError::ScriptFailed) {
                            fault.text = reasons.append_to(&fault.text, start + at);
                        }
                        Some(fault)
                    });
                    let is_refused =
                        |result: &PublishResult| matches!(result, PublishResult::Refused(_));
                    if mine.iter().any(is_refused) {
                        let faults: Vec<_> = faults.collect();
                        self.confirm(link, first, &faults);
                    } else {
                        self.confirms.answer(
                            first,
                            mine.iter().map(|_| Ok(())),
                            &mut link.outbound,
                        );
                    }
                }
                None => send_rejections(link, &published, segment, mine, &reasons),
            }
        }
        self.confirms.say(&mut link.outbound);
    }

    fn confirm(&mut self, link: &mut Link, first: u64, faults: &[Option<Fault>]) {
        let outcomes = faults.iter().map(|fault| match fault {
            None => Ok(()),
            Some(fault) => Err(Rejection {
                code: fault.code,
                text: &fault.text,
            }),
        });
        self.confirms.answer(first, outcomes, &mut link.outbound);
    }
}

/// Returns a run's unroutable messages.
fn send_returns(
    link: &mut Link,
    published: &Published,
    segment: &Segment,
    results: &[PublishResult],
) {
    let numbers = (0_u64..).map(|at| segment.first_tag.map_or(0, |first| first + at));
    for ((envelope, result), seq) in published.envelopes(segment).zip(results).zip(numbers) {
        if *result != PublishResult::Unroutable {
            continue;
        }
        let message = fire_form(&envelope);
        let returned = Returned {
            seq,
            code: ReplyCode::NoRoute,
            msg: "no route",
            exchange: &message.exchange,
            key: &message.key,
            props: message.props,
            headers: message.headers,
        };
        link.outbound.raw(|out| {
            // No size limit: the publish frame was nearly as large.
            let body = message.body;
            let written = write_head(out, Framing::Stream, &returned, body.len(), u32::MAX);
            debug_assert!(written.is_ok(), "{written:?}");
            out.extend_from_slice(body);
        });
    }
}

/// Reports errors for messages without confirms. A full queue drops them silently, which such a
/// publisher accepts.
fn send_rejections(
    link: &mut Link,
    published: &Published,
    segment: &Segment,
    results: &[PublishResult],
    reasons: &Reasons,
) {
    for (envelope, result) in published.envelopes(segment).zip(results) {
        let PublishResult::Refused(error) = *result else {
            continue;
        };
        let is_silent = match error {
            PublishError::QueueFull
            | PublishError::InvalidHeader
            | PublishError::Ignored(_)
            | PublishError::OrderingKeyMissing
            | PublishError::ScriptFailed
            | PublishError::ScriptTimedOut => true,
            PublishError::QueueNotFound
            | PublishError::ReservedQueueName
            | PublishError::Forbidden
            | PublishError::TooLarge
            | PublishError::RouteTooCostly
            | PublishError::Overloaded
            | PublishError::ExchangeNotFound
            | PublishError::ExchangeInternal
            | PublishError::ExchangeNotTopic
            | PublishError::TooManyExchanges
            | PublishError::Limited(_)
            | PublishError::Storage => false,
        };
        if !is_silent && let Some(fault) = refusal(link, &envelope, *result, reasons) {
            link.outbound.error(&fault);
        }
    }
}

/// The fault for a rejected message; `None` if it was accepted.
fn refusal(
    link: &Link,
    envelope: &Envelope<'_>,
    result: PublishResult,
    reasons: &Reasons,
) -> Option<Fault> {
    let PublishResult::Refused(error) = result else {
        return None;
    };
    let exchange = String::from_utf8_lossy(envelope.exchange);
    let key = String::from_utf8_lossy(envelope.routing_key);
    let vhost = &link.access.vhost_name;
    let (code, text) = match error {
        PublishError::ExchangeNotFound => (
            ReplyCode::NotFound,
            format!("no exchange '{exchange}' in vhost '{vhost}'"),
        ),
        PublishError::ExchangeNotTopic | PublishError::TooManyExchanges => (
            ReplyCode::PreconditionFailed,
            format!("exchange '{exchange}' in vhost '{vhost}' cannot be a topic exchange"),
        ),
        PublishError::ExchangeInternal => (
            ReplyCode::AccessRefused,
            format!("cannot publish to internal exchange '{exchange}' in vhost '{vhost}'"),
        ),
        PublishError::QueueNotFound => return Some(Fire::no_queue(&key, vhost)),
        PublishError::ReservedQueueName => (
            ReplyCode::AccessRefused,
            "dead-letter queues take no messages from outside".to_owned(),
        ),
        PublishError::Forbidden => (
            ReplyCode::AccessRefused,
            format!("write access to exchange '{exchange}' in vhost '{vhost}' refused"),
        ),
        PublishError::Ignored(option) => {
            (ReplyCode::PreconditionFailed, option.refusal().to_owned())
        }
        PublishError::InvalidHeader => (
            ReplyCode::PreconditionFailed,
            PublishError::INVALID_HEADER.to_owned(),
        ),
        PublishError::OrderingKeyMissing => (
            ReplyCode::PreconditionFailed,
            "the message lacks the ordering key that the queue requires".to_owned(),
        ),
        PublishError::TooLarge => (
            ReplyCode::PreconditionFailed,
            "the message is too large".to_owned(),
        ),
        PublishError::RouteTooCostly => {
            (ReplyCode::PreconditionFailed, ROUTE_TOO_COSTLY.to_owned())
        }
        PublishError::QueueFull => (
            ReplyCode::PreconditionFailed,
            "a queue that should receive the message is full".to_owned(),
        ),
        PublishError::ScriptFailed => (
            ReplyCode::PreconditionFailed,
            "the queue's script failed on the message".to_owned(),
        ),
        PublishError::ScriptTimedOut => (
            ReplyCode::PreconditionFailed,
            "the queue's script timed out on the message".to_owned(),
        ),
        PublishError::Overloaded => (
            ReplyCode::ResourceError,
            "too many messages are waiting for a script or for routing".to_owned(),
        ),
        PublishError::Limited(limit) => (ReplyCode::ResourceError, reasons.of_limit(limit).into()),
        PublishError::Storage => (
            ReplyCode::ResourceError,
            crate::shortage::cause(link.alarm.as_deref()),
        ),
    };
    Some(Fault::new(code, text))
}
