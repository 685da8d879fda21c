//! Publish results: returns, confirms and errors.

use tanda_model::{Envelope, Limit, PublishError, PublishResult, Reasons};
use tanda_wire::amqp::{Arguments, ReplyCode, basic};

use super::barrier;
use super::channel::{ChannelState, Mode, Published, Segment};
use super::deliver::{self, DeliveryFraming};
use super::fault::Fault;
use super::link::Link;
use super::open::Open;
use super::pending::Waiting;

impl Open {
    pub(super) fn on_published(&mut self, link: &mut Link, token: u32, results: &[PublishResult]) {
        let Some(Waiting::Publish(published)) = link.pending.remove(token) else {
            return;
        };
        barrier::on_answered(&mut self.channels, &published);
        let reasons = self.reasons.take(token);
        let mut rest = results;
        for segment in &published.segments {
            let (mine, others) = rest.split_at_checked(segment.count).unwrap_or((rest, &[]));
            rest = others;
            self.on_segment(link, &published, segment, mine, &reasons);
        }
    }

    /// Handles the results for one channel's run of messages.
    fn on_segment(
        &mut self,
        link: &mut Link,
        published: &Published,
        segment: &Segment,
        results: &[PublishResult],
        reasons: &Reasons,
    ) {
        let (number, epoch) = segment.kind;
        let Some(channel) = self.channels.find(number) else {
            return;
        };
        if channel.epoch != epoch || channel.state == ChannelState::Closing {
            return;
        }
        if segment.mandatory {
            // Returns must precede confirms, which are final.
            self.send_returns(link, published, segment, results);
        }
        let fault = results.iter().enumerate().find_map(|(at, result)| {
            let PublishResult::Refused(error) = result else {
                return None;
            };
            let envelope = published.envelopes(segment).nth(at)?;
            let is_confirmed = segment.first_tag.is_some();
            publish_fault(link, *error, &envelope)
                .or_else(|| silent_fault(*error, is_confirmed, link.alarm.as_deref(), reasons))
        });
        if let Some(fault) = fault {
            return self.fail_channel(link, number, &fault.by(basic::Publish::ID));
        }
        let Some(first) = segment.first_tag else {
            return;
        };
        let Some(channel) = self.channels.find(number) else {
            return;
        };
        if let Mode::Confirm(confirms) = &mut channel.mode {
            let stored = results.iter().map(|result| match result {
                PublishResult::Stored(_)
                | PublishResult::Duplicate(_)
                | PublishResult::Sent { .. }
                | PublishResult::Unroutable => true,
                PublishResult::Refused(_) => false,
            });
            confirms.answer(number, first, stored, &mut link.outbound);
        }
    }

    /// Sends `basic.return` for a run's unroutable mandatory messages.
    pub(super) fn send_returns(
        &self,
        link: &mut Link,
        published: &Published,
        segment: &Segment,
        results: &[PublishResult],
    ) {
        if !segment.mandatory || !results.contains(&PublishResult::Unroutable) {
            return;
        }
        let start = deliver::return_start();
        let address = DeliveryFraming {
            channel: segment.kind.0,
            frame_max: link.frame_max,
            start: &start,
            end: &[],
        };
        for (envelope, result) in published.envelopes(segment).zip(results) {
            if *result == PublishResult::Unroutable {
                let message = deliver::of_envelope(&envelope);
                link.outbound
                    .raw(|out| deliver::write(out, &address, &message));
            }
        }
    }
}

/// The channel error for a commit whose exchange has been deleted since the channel checked it.
pub(super) fn missing_exchange(
    link: &Link,
    published: &Published,
    results: &[PublishResult],
) -> Option<Fault> {
    let error = PublishError::ExchangeNotFound;
    let envelopes = (published.segments.iter()).flat_map(|it| published.envelopes(it));
    let (envelope, _) = envelopes
        .zip(results)
        .find(|it| *it.1 == PublishResult::Refused(error))?;
    publish_fault(link, error, &envelope)
}

/// The channel error for a rejected message without confirms. An uninformed publisher would keep
/// losing messages.
fn silent_fault(
    error: PublishError,
    is_confirmed: bool,
    alarm: Option<&str>,
    reasons: &Reasons,
) -> Option<Fault> {
    let reason = match error {
        _ if is_confirmed => return None,
        PublishError::Storage => &crate::shortage::cause(alarm),
        // Closing the channel would stop the other keys of the same publisher.
        PublishError::Limited(Limit::KeyLength(..) | Limit::KeyJobBatches) => return None,
        PublishError::Limited(limit) => reasons.of_limit(limit),
        PublishError::Overloaded => "too many messages are waiting for a script or for routing",
        PublishError::TooLarge => "with its keys it is too large for this many queues",
        PublishError::RouteTooCostly => crate::batch::ROUTE_TOO_COSTLY,
        PublishError::ReservedQueueName => "dead-letter queues take no messages from outside",
        PublishError::QueueNotFound
        | PublishError::ExchangeNotFound
        | PublishError::ExchangeInternal
        | PublishError::ExchangeNotTopic
        | PublishError::TooManyExchanges
        | PublishError::Forbidden
        | PublishError::Ignored(_)
        | PublishError::InvalidHeader
        | PublishError::OrderingKeyMissing
        | PublishError::QueueFull
        | PublishError::ScriptFailed
        | PublishError::ScriptTimedOut => return None,
    };
    let text = format!("a message was not taken: {reason}");
    Some(Fault::new(ReplyCode::PreconditionFailed, text))
}

/// The channel error for a rejected message; `None` if only a nack reports it.
fn publish_fault(link: &Link, error: PublishError, envelope: &Envelope<'_>) -> Option<Fault> {
    let exchange = String::from_utf8_lossy(envelope.exchange);
    let vhost = &link.access.vhost_name;
    match error {
        PublishError::ExchangeNotFound => Some(Fault::new(
            ReplyCode::NotFound,
            format!("no exchange '{exchange}' in vhost '{vhost}'"),
        )),
        PublishError::ExchangeInternal => Some(Fault::new(
            ReplyCode::AccessRefused,
            format!("cannot publish to internal exchange '{exchange}' in vhost '{vhost}'"),
        )),
        PublishError::QueueNotFound
        | PublishError::ReservedQueueName
        // These two apply only to topic publishes, which AMQP lacks.
        | PublishError::ExchangeNotTopic
        | PublishError::TooManyExchanges
        | PublishError::Forbidden
        | PublishError::Ignored(_)
            | PublishError::InvalidHeader | PublishError::OrderingKeyMissing
        | PublishError::TooLarge
        | PublishError::RouteTooCostly
        | PublishError::QueueFull
        | PublishError::ScriptFailed
        | PublishError::ScriptTimedOut
        | PublishError::Overloaded
        | PublishError::Limited(_)
        | PublishError::Storage => None,
    }
}
