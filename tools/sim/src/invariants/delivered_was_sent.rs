//! A delivered message was sent, is unchanged and is stored once per send.
//!
//! A send without a response may or may not have stored its message.

use tanda_model::{Content, Form};
use tanda_wire::fila::delivery::DeliveryMessage;

use crate::failure::{Check, Violation, ensure};
use crate::history::{History, Sent, TAG_HEADER, enqueued_at, main_of};

pub(crate) const NAME: &str = "what is delivered was sent";

/// Finds the sent message and checks the fields that must not change.
pub(crate) fn tag_of(history: &History, message: &DeliveryMessage<'_>) -> Result<usize, Violation> {
    let id = u128::from_be_bytes(message.meta.message_id);
    let tag = message.headers.find(TAG_HEADER);
    let tag = tag.and_then(|tag| tag.parse::<usize>().ok());
    let tag = tag.ok_or_else(|| Violation {
        invariant: NAME,
        detail: format!("{id:032x} has no tag: {:02x?}", message.content),
    })?;
    let sent = history.sent(tag)?;
    ensure(
        message.content == sent.content || adds_only_known_headers(message, sent),
        NAME,
        || {
            format!(
                "{id:032x}: message {tag} has changed to {:?}",
                String::from_utf8_lossy(message.content)
            )
        },
    )?;
    let name = main_of(message.queue).0;
    ensure(name == sent.queue, NAME, || {
        format!(
            "message {tag} was sent to {:?} and came from {:?}",
            sent.queue, message.queue
        )
    })?;
    let key = sent.fairness_key.as_deref().unwrap_or_default();
    let weight = sent.weight.unwrap_or(1).max(1);
    // The `scripted` invariant checks script-assigned values.
    let is_scripted = history.queue(name)?.draw.script.classifies;
    ensure(is_scripted || message.fairness_key == key, NAME, || {
        format!(
            "message {tag}: fairness key {key:?} became {:?}",
            message.fairness_key
        )
    })?;
    ensure(is_scripted || message.meta.weight == weight, NAME, || {
        format!(
            "message {tag}: weight {weight} became {}",
            message.meta.weight
        )
    })?;
    let at = enqueued_at(id);
    ensure(message.meta.enqueued_at_ms == at.0, NAME, || {
        format!(
            "{id:032x}: enqueued at {}, but its id says {}",
            message.meta.enqueued_at_ms, at.0
        )
    })?;
    Ok(tag)
}

/// Whether a delivery is the sent message with a delivery marker. A dead letter may also have its
/// reason, its source and an error.
fn adds_only_known_headers(message: &DeliveryMessage<'_>, sent: &Sent) -> bool {
    let headers = message.headers.iter();
    let mut headers = headers
        .filter(|it| it.0 != tanda_model::content::delivery_marker::HEADER)
        .peekable();
    let own = sent.headers.iter().map(|(name, value)| (&**name, &**value));
    let is_sent = Content::new(Form::Fila, &sent.content).payload() == Ok(message.payload)
        && headers.by_ref().take(own.len()).eq(own);
    if !is_sent || headers.peek().is_none() {
        return is_sent;
    }
    message.queue != sent.queue && is_cause(&headers.collect::<Vec<_>>(), sent)
}

/// The simulated consumers and scripts fail with one text, and each reason has its own errors.
fn is_cause(headers: &[(&str, &str)], sent: &Sent) -> bool {
    let [
        ("x-dead-letter-reason", reason),
        ("x-dead-letter-source", source),
        rest @ ..,
    ] = headers
    else {
        return false;
    };
    let error = match rest {
        [] => None,
        [("x-dead-letter-error", error)] => Some(*error),
        _ => return false,
    };
    *source == sent.queue
        && match *reason {
            "max_attempts" => error == Some("not today"),
            "on_failure" => matches!(error, None | Some("not today")),
            "lease_expired" => error.is_none(),
            "unclassified" => error.is_some(),
            _ => false,
        }
}

/// A message found in a restored broker.
pub(crate) struct Stored<'a> {
    pub(crate) id: u128,
    pub(crate) queue: &'a str,
    pub(crate) content: &'a [u8],
    pub(crate) fairness_key: &'a str,
    pub(crate) weight: u32,
}

/// A message in a restored backup was sent and is unchanged, whether or not clients know its ID.
pub(crate) fn when_restored(history: &History, stored: &Stored<'_>) -> Check {
    let Stored { id, queue, .. } = stored;
    let name = main_of(queue).0;
    let is_sent = |sent: &Sent| sent.queue == name && sent.content == stored.content;
    let sent = match history.messages.get(id) {
        Some(message) => history.sent.get(message.tag).filter(|sent| is_sent(sent)),
        None => history.sent.iter().find(|sent| is_sent(sent)),
    };
    let sent = sent.ok_or_else(|| Violation {
        invariant: NAME,
        detail: format!("{id:032x} of {queue:?} was restored, but matches no sent message"),
    })?;
    let key = sent.fairness_key.as_deref().unwrap_or_default();
    let weight = sent.weight.unwrap_or(1).max(1);
    let is_same = stored.fairness_key == key && stored.weight == weight;
    let is_scripted = history.queue(name)?.draw.script.classifies;
    ensure(is_same || is_scripted, NAME, || {
        format!(
            "{id:032x}: fairness key {key:?} with weight {weight} was restored as {:?} with {}",
            stored.fairness_key, stored.weight
        )
    })
}

/// A message has no more ids than sends that may have stored it.
pub(crate) fn once_per_send(history: &History, tag: usize) -> Check {
    let sent = history.sent(tag)?;
    let of_answers = |id: &&u128| history.messages.get(*id).is_some_and(|m| m.is_known_new);
    let unexplained = sent.ids.len() - sent.ids.iter().filter(of_answers).count();
    let unanswered = sent.open + sent.unknown;
    ensure(unexplained <= unanswered as usize, NAME, || {
        format!(
            "message {tag} has {unexplained} ids that were not confirmed as new, and only \
             {unanswered} sends without a response: {:032x?}",
            sent.ids
        )
    })
}
