//! A delivered message was published, is unchanged and was routed to its queue, one copy per queue.
//!
//! A returned or rolled-back message is in no queue, and a transient one does not survive a
//! restart. Across protocols a message keeps everything that the other protocol can express.
//!
//! Source: `docs/reference/amqp.md`, exchanges; `firemq.md`, "Interoperability with AMQP 0-9-1".

use crate::failure::{Check, Violation, ensure};
use crate::history::amqp::{Amqp, Arrived, DecodedProperties, Outcome, Published, origin_of};

pub(crate) const NAME: &str = "what AMQP delivers was published";

pub(crate) fn never(tag: usize) -> Violation {
    Violation {
        invariant: NAME,
        detail: format!("AMQP message {tag} was never published"),
    }
}

pub(crate) fn on_delivery(history: &Amqp, message: &Arrived) -> Check {
    let tag = message.tag;
    let sent = history.published(tag)?;
    let origin = origin_of(&message.queue);
    ensure(sent.may.contains(origin), NAME, || {
        format!(
            "message {tag} to {:?} with {:?} came from {:?}, where no binding leads",
            sent.exchange, sent.key, message.queue
        )
    })?;
    let is_nowhere = sent.is_returned || sent.outcome == Outcome::RolledBack;
    ensure(!is_nowhere, NAME, || {
        format!(
            "message {tag} came from {:?}, although it was returned ({}) or rolled back",
            message.queue, sent.is_returned
        )
    })?;
    ensure(message.body == sent.body, NAME, || {
        format!("the body of message {tag} has changed")
    })?;
    let outlives = history.outlives(&(tag, origin.to_owned()));
    ensure(outlives || sent.epoch == history.epoch, NAME, || {
        format!(
            "message {tag} from {:?} is transient, and has outlived the process",
            message.queue
        )
    })?;
    is_same(message, sent)
}

/// Checks the exchange, routing key and properties. A dead-lettered message has its queue's name as
/// routing key.
fn is_same(message: &Arrived, sent: &Published) -> Check {
    let tag = message.tag;
    let (exchange, key) = if message.deaths.is_empty() {
        (sent.exchange, sent.key.as_str())
    } else {
        ("", message.queue.as_str())
    };
    let is_same = message.exchange == exchange && message.key == key;
    ensure(is_same, NAME, || {
        format!(
            "message {tag} came with exchange {:?} and key {:?}, not {exchange:?} and {key:?}",
            message.exchange, message.key
        )
    })?;
    // A redelivery adds the `x-delivery-count` header.
    let may_differ = !message.deaths.is_empty() || message.is_redelivered;
    if message.protocol == sent.protocol && !may_differ {
        return ensure(message.properties == sent.properties, NAME, || {
            format!("the properties of message {tag} have changed")
        });
    }
    let has_died = !message.deaths.is_empty();
    let decoded = DecodedProperties::read(message.protocol, &message.properties);
    ensure(
        decoded
            .as_ref()
            .is_none_or(DecodedProperties::has_consistent_cause),
        NAME,
        || format!("the cause of message {tag} contradicts its history: {decoded:?}"),
    )?;
    let decoded = decoded.map(|decoded| decoded.without_history(has_died));
    let expected = DecodedProperties::read(sent.protocol, &sent.properties);
    let expected = expected.map(|decoded| {
        let decoded = decoded.at(message.protocol, sent.is_persistent);
        decoded.without_history(has_died)
    });
    ensure(decoded == expected, NAME, || {
        format!(
            "message {tag} was published over {:?} and delivered over {:?} with {decoded:?} \
             instead of {expected:?}",
            sent.protocol, message.protocol
        )
    })
}

/// A mandatory message is confirmed only if it was routed or already returned.
pub(crate) fn when_confirmed(tag: usize, message: &Published) -> Check {
    let is_told = !message.is_mandatory || message.is_returned || !message.may.is_empty();
    ensure(is_told, NAME, || {
        format!("message {tag} is mandatory and unroutable, but was not returned")
    })
}

/// A returned message is mandatory and unroutable.
pub(crate) fn when_returned(tag: usize, message: &Published) -> Check {
    ensure(
        message.is_mandatory && message.must.is_empty(),
        NAME,
        || {
            format!(
                "message {tag} was returned, although it routes to {:?}",
                message.must
            )
        },
    )
}
