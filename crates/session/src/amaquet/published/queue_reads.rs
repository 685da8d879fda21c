//! GET, LEN and STATS of the broker's queues, and the form of their messages in a result.

use std::collections::BTreeMap;

use tanda_model::admin::admin_call::InspectQueue;
use tanda_model::manage::browse::{BrowseError, Filter, MessageState, Peek, Peeked};
use tanda_model::typed::text::{format_nanos, format_time};
use tanda_model::typed::{DataType, Document, Object};
use tanda_model::{Content, MessageId, Millis, QueueDetails, WallOffset, object};

use super::flow::{StepContext, StepResult, ask_admin, done};
use super::messages::{self, AVAILABLE_AT, SEQUENCE};
use super::refusal::Refusal;
use crate::amaquet::queue_replies::no_queue;

/// How many messages GET lists of a queue, and of its dead-letter queue.
const LISTED_MAX: usize = 1_000;
/// GET reads no further page of a queue beyond this size.
const LISTED_BYTES_MAX: u64 = 8 << 20;

/// Continues GET.
pub(super) fn get(run: &StepContext<'_>, key: Box<str>, object: &Object) -> StepResult {
    let (data_type, name) = (object.data_type, key.to_string());
    let whole = move |value: Document| {
        done(object! { key: &*key, type: data_type.name(), value: value, version: Object::VERSION })
    };
    list(run, name.clone(), 0, Vec::new(), move |run, mut all| {
        if data_type == DataType::DelayedQueue {
            all.sort_by_cached_key(|it| due_order(peeked(it), it.enqueued_at()));
            return whole(Document::array(
                all.iter()
                    .map(|it| delayed(peeked(it), it.id, it.enqueued_at())),
            ));
        }
        let (pending, ready): (Vec<_>, Vec<_>) = all
            .into_iter()
            .partition(|it| it.state == MessageState::Leased);
        let reply = move |dead: Vec<Peeked>| {
            let named = |it: &Peeked| (messages::id_of(peeked(it), it.id), listed(it));
            // IDs need not be unique, but the fields of an object must be.
            let pending: BTreeMap<_, _> = pending.iter().map(named).collect();
            whole(object! {
                ready: Document::array(ready.iter().map(listed)),
                pending: Document::object(pending),
                dead: Document::array(dead.iter().map(listed)),
            })
        };
        inspect(run, &name, |run, details| match details.dead_letter_queue {
            // A grant on a queue does not cover its dead-letter queue.
            Some(name) if run.caller()?.rights(&name).consume => {
                list(run, name, 0, Vec::new(), move |_, dead| reply(dead))
            }
            _ => reply(Vec::new()),
        })
    })
}

pub(super) fn length(run: &StepContext<'_>, queue: &str) -> StepResult {
    inspect(run, queue, |_, details| done(details.counts.depth))
}

pub(super) fn stats(run: &StepContext<'_>, queue: &str) -> StepResult {
    inspect(run, queue, |run, details| {
        let (ready, pending) = (details.counts.depth, details.counts.in_flight);
        let reply = move |dead: u64| done(object! { ready: ready, pending: pending, dead: dead });
        match details.dead_letter_queue {
            Some(name) => inspect(run, &name, move |_, it| {
                reply(it.counts.depth + it.counts.in_flight)
            }),
            None => reply(0),
        }
    })
}

fn inspect(
    run: &StepContext<'_>,
    queue: &str,
    then: impl FnOnce(&StepContext<'_>, QueueDetails) -> StepResult + Send + Sync + 'static,
) -> StepResult {
    let (vhost, name, missing) = (run.vhost, queue.to_owned(), no_queue(queue));
    ask_admin(InspectQueue { vhost, name }, |run, found| {
        then(run, found.ok().ok_or(missing)?)
    })
}

/// Reads the first messages of a queue, from position `from` on, and appends them to `all`.
fn list(
    run: &StepContext<'_>,
    queue: String,
    from: u64,
    mut all: Vec<Peeked>,
    then: impl FnOnce(&StepContext<'_>, Vec<Peeked>) -> StepResult + Send + Sync + 'static,
) -> StepResult {
    let peek = Peek {
        vhost: run.vhost,
        name: queue.clone(),
        from,
        limit: LISTED_MAX - all.len(),
        filter: Filter::default(),
        payload_bytes_max: usize::MAX,
    };
    ask_admin(peek, |run, page| {
        let page = page.map_err(|error| match error == BrowseError::NotFound {
            true => no_queue(&queue).into(),
            false => Refusal::error(format!("the queue {queue:?} cannot be read: {error:?}")),
        })?;
        all.extend(page.messages);
        if all.iter().any(|it| it.content.is_none()) {
            return Err(Refusal::error(format!(
                "a message of {queue:?} cannot be read"
            )));
        }
        let bytes: u64 = all.iter().map(|it| it.payload_bytes).sum();
        match page
            .next
            .filter(|_| all.len() < LISTED_MAX && bytes < LISTED_BYTES_MAX)
        {
            Some(next) => {
                run.check_search("use STATS or LEN to count the messages")?;
                list(run, queue, next, all, then)
            }
            None => then(run, all),
        }
    })
}

fn peeked(message: &Peeked) -> Content<'_> {
    Content::new(message.form, message.content.as_deref().unwrap_or_default())
}

fn listed(message: &Peeked) -> Document {
    let attempts = message.failures + u32::from(message.state == MessageState::Leased);
    let until = message.leased_until.unwrap_or(Millis(0));
    reliable(
        peeked(message),
        message.id,
        attempts,
        until,
        message.wall_offset,
    )
}

pub(super) fn reliable(
    content: Content<'_>,
    id: MessageId,
    attempts: u32,
    until: Millis,
    offset: WallOffset,
) -> Document {
    object! {
        id: messages::id_of(content, id),
        value: &messages::value_of(content),
        attempts: u64::from(attempts),
        enqueued_at: format_time(offset.to_wall(id.enqueued_at())),
        leased_until: format_time(offset.to_wall(until)),
    }
}

pub(super) fn delayed(content: Content<'_>, id: MessageId, enqueued_at: Millis) -> Document {
    let (due_ms, sequence) = due_order(content, enqueued_at);
    object! {
        id: messages::id_of(content, id),
        value: &messages::value_of(content),
        available_at: format_nanos(i128::from(due_ms) * 1_000_000),
        sequence: sequence,
    }
}

/// When a message is due, and its sequence number. One from another protocol is due on arrival.
pub(super) fn due_order(content: Content<'_>, enqueued_at: Millis) -> (i64, i64) {
    let due_ms = messages::number_in(content, AVAILABLE_AT);
    let sequence = messages::number_in(content, SEQUENCE).unwrap_or(0);
    (
        due_ms.unwrap_or_else(|| enqueued_at.0.cast_signed()),
        sequence,
    )
}
