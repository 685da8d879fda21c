//! The operations of `reliable_queue`, `delayed_queue` and `pubsub`, once the store has resolved
//! the name.

use std::collections::BTreeMap;

use bytes::Bytes;
use tanda_engine::admin_call::InspectQueue;
use tanda_engine::manage::browse::{BrowseError, Filter, MessageState, Peek, Peeked};
use tanda_engine::typed::text::{format_nanos, format_time};
use tanda_engine::typed::{Action, Arguments, Claim, DataType, Document, Object, Rights};
use tanda_engine::{
    Content, DeliveryBatch, DeliveryItem, FrameLimit, GetError, GetSpec, KvReply, MessageId,
    Millis, QueueDetails, QueueEvent, QueueRequest, SettleBatch, SettleItem, SettleQueue,
    Settlement, Take, object,
};
use tanda_wire::amaquet::command::NAME_BYTES_MAX;

use super::commands::bad_argument;
use super::flow::{Command, Flow, Run, ask_admin, ask_keys, ask_queue, done, unexpected};
use super::messages::{self, AVAILABLE_AT, ID, ID_BYTES_MAX, Outgoing, SEQUENCE};
use super::refusal::Refusal;
use crate::amaquet::message::{Address, append};
use crate::amaquet::queue_replies::no_queue;
use crate::amaquet::undelivered::is_peek;
use crate::own_settlements::OwnSettlements;

const LEASE_MS: u64 = 30_000;
/// A queue delivers due messages in their order of arrival, so POP_READY compares this many.
const DUE_WINDOW: u32 = 100;
/// How many messages GET lists of a queue, and of its dead-letter queue.
const LISTED_MAX: usize = 1_000;
/// GET reads no further page of a queue beyond this size.
const LISTED_BYTES_MAX: u64 = 8 << 20;

/// An operation that may turn out to be on a queue or an exchange.
pub(super) struct Operation {
    key: Box<str>,
    name: Box<str>,
    arguments: Arguments,
}

impl Operation {
    pub(super) fn of(key: &str, name: &str, arguments: &Arguments) -> Option<Self> {
        let types = [
            DataType::ReliableQueue,
            DataType::DelayedQueue,
            DataType::Pubsub,
        ];
        let is_known = types.iter().any(|it| it.operation_names().contains(&name));
        is_known.then(|| Self {
            key: key.into(),
            name: name.into(),
            arguments: arguments.clone(),
        })
    }

    pub(super) fn run(self, run: &mut Run<'_>, object: &Object) -> Flow {
        match &*self.name {
            "PUBLISH" => self.publish(run),
            "ENQUEUE" => self.enqueue(run, object),
            "CLAIM" => self.claim(run),
            "ACK" => self.settle(run, object, Settlement::Ack),
            "NACK" => self.settle(run, object, Settlement::Nack { requeue: true }),
            "POP_READY" => pop_ready(run, self.key),
            "LEN" => length(run, &self.key),
            "STATS" => stats(run, &self.key),
            _ => Err(unexpected()),
        }
    }

    fn text(&self, argument: &str, bytes_max: usize) -> Result<&str, Refusal> {
        let text = self.arguments.text(argument)?;
        if text.len() > bytes_max {
            let problem = format!("has {} bytes; the maximum is {bytes_max}", text.len());
            return Err(bad_argument(argument, &problem));
        }
        Ok(text)
    }

    fn publish(&self, run: &mut Run<'_>) -> Flow {
        let (exchange, key) = (&*self.key, self.text("channel", NAME_BYTES_MAX)?);
        let message = Outgoing {
            address: Address { exchange, key },
            value: self.arguments.value("value")?,
            headers: Vec::new(),
            delay_ms: 0,
        };
        message.publish(run, |_, receivers| done(u64::from(receivers)))
    }

    fn enqueue(&self, run: &mut Run<'_>, object: &Object) -> Flow {
        let (exchange, key) = ("", &*self.key);
        if key.len() > NAME_BYTES_MAX {
            return Err(Refusal::error("dead-letter queues take no messages"));
        }
        let mut message = Outgoing {
            address: Address { exchange, key },
            headers: vec![(ID.into(), self.text("id", ID_BYTES_MAX)?.into())],
            value: self.arguments.value("value")?,
            delay_ms: 0,
        };
        if object.data_type == DataType::ReliableQueue {
            return message.publish(run, |_, _| done(true));
        }
        let due_ms = self.arguments.integer("available_at_ms")?;
        message.delay_ms = (run.link.now).until(Millis(u64::try_from(due_ms).unwrap_or(0)));
        message.headers.extend([
            (AVAILABLE_AT.into(), due_ms.to_string().into()),
            (SEQUENCE.into(), object.sequence.to_string().into()),
        ]);
        let queue = self.key.clone();
        message.publish(run, move |run, _| length(run, &queue))
    }

    fn claim(self, run: &Run<'_>) -> Flow {
        let lease_ms = self.arguments.millis("lease_ms").filter(|it| *it > 0);
        let take = leased(1, lease_ms.unwrap_or(LEASE_MS));
        fetch(run, self.key.clone(), take, |run, batch| {
            let item = batch.items.first().ok_or_else(unexpected)?;
            let (content, until) = (content_of(&batch, item), batch.lease_expires_at);
            let result = reliable(content, item.id, item.attempts, until);
            check_size(run, &result, &batch, item)?;
            let Some(id) = messages::chosen_id(content).map(Into::into) else {
                return done(result);
            };
            let (key, message) = (self.key, item.id.0);
            let action = Action::Claim(Claim { id, message, until });
            ask_keys(Command::Key { key, action }, |_, _| done(result))
        })
    }

    fn settle(self, run: &Run<'_>, object: &Object, settlement: Settlement) -> Flow {
        let Some(id) = object.message.map(MessageId) else {
            return match MessageId::parse(self.arguments.text("id")?) {
                Some(id) => settle(run, &self.key, id, settlement, done),
                None => done(false),
            };
        };
        let (queue, rights) = (self.key.clone(), run.caller()?.rights(&self.key));
        settle(
            run,
            &queue,
            id,
            settlement,
            move |was_leased| match was_leased {
                true => done(true),
                false => self.settle_next(rights),
            },
        )
    }

    /// Tries the next claim with the same ID, because another protocol has ended the first.
    fn settle_next(self, rights: Rights) -> Flow {
        let key = self.key.clone();
        let action = Action::Operate {
            operation: self.name.clone(),
            arguments: self.arguments.clone(),
            rights,
            wait_ms: 0,
        };
        ask_keys(Command::Key { key, action }, move |run, reply| {
            let KvReply::Object(object) = reply else {
                return done(false);
            };
            self.run(run, &object)
        })
    }
}

/// Continues GET.
pub(super) fn get(run: &Run<'_>, key: Box<str>, object: &Object) -> Flow {
    let (data_type, name) = (object.data_type, key.to_string());
    let whole = move |value: Document| {
        done(object! { key: &*key, type: data_type.name(), value: value, version: Object::VERSION })
    };
    list(run, name.clone(), 0, Vec::new(), move |run, mut all| {
        if data_type == DataType::DelayedQueue {
            all.sort_by_cached_key(|it| due_order(peeked(it), it.id));
            return whole(Document::array(
                all.iter().map(|it| delayed(peeked(it), it.id)),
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

fn length(run: &Run<'_>, queue: &str) -> Flow {
    inspect(run, queue, |_, details| done(details.counts.depth))
}

fn stats(run: &Run<'_>, queue: &str) -> Flow {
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

/// Leases the due messages up to the earliest, removes that one, and returns the others.
fn pop_ready(run: &Run<'_>, queue: Box<str>) -> Flow {
    let earliest = |batch: &DeliveryBatch| {
        let items = (0..).zip(&batch.items);
        let first = items.min_by_key(|(_, it)| due_order(content_of(batch, it), it.id));
        first.map(|(at, item)| (at, *item)).ok_or_else(unexpected)
    };
    let max = DUE_WINDOW;
    fetch(
        run,
        queue.clone(),
        Take::PeekNext { max },
        move |run, next| {
            let take = leased(earliest(&next)?.0 + 1, LEASE_MS);
            fetch(run, queue.clone(), take, move |run, batch| {
                let (_, item) = earliest(&batch)?;
                let others = batch.items.iter().filter(|it| it.id != item.id);
                let others: Vec<_> = others.map(|it| SettleItem::unsent(&batch, it)).collect();
                if !others.is_empty() {
                    run.link.settle_own(others);
                }
                let result = delayed(content_of(&batch, &item), item.id);
                check_size(run, &result, &batch, &item)?;
                settle(run, &queue, item.id, Settlement::Ack, |is_taken| {
                    done(is_taken.then_some(result))
                })
            })
        },
    )
}

const fn leased(max: u32, lease_ms: u64) -> Take {
    Take::Leased {
        max,
        lease_ms: Some(lease_ms),
        wait_ms: 0,
    }
}

/// Returns a message that no response can carry, for the consumers of other protocols.
fn check_size(
    run: &mut Run<'_>,
    result: &Document,
    batch: &DeliveryBatch,
    item: &DeliveryItem,
) -> Result<(), Refusal> {
    let bytes = result.json_bytes();
    if bytes <= run.room {
        return Ok(());
    }
    let mut own = OwnSettlements::default();
    match bytes <= super::job::RESULT_BYTES_MAX {
        true => own.items.push(SettleItem::unsent(batch, item)),
        false => own.oversized(batch, item, FrameLimit::Amaquet),
    }
    run.link.settle_own(own.items);
    let text = format!(
        "the next message has {} bytes, which exceeds this response",
        item.len
    );
    Err(Refusal::error(text))
}

/// The result is null if the queue has no message to deliver.
fn fetch(
    run: &Run<'_>,
    queue: Box<str>,
    take: Take,
    then: impl FnOnce(&mut Run<'_>, DeliveryBatch) -> Flow + Send + Sync + 'static,
) -> Flow {
    let spec = GetSpec {
        vhost: run.vhost,
        queue: queue.to_string(),
        frame_limit: FrameLimit::Amaquet,
        take,
    };
    ask_queue(QueueRequest::Get(spec), move |run, event| {
        let QueueEvent::Got(result) = event else {
            return Err(unexpected());
        };
        match result.map(|it| it.batch.filter(|it| !it.items.is_empty())) {
            Ok(Some(batch)) => {
                if !is_peek(&batch) {
                    run.link.outbound.count_drained(batch.budget_bytes());
                }
                then(run, batch)
            }
            Ok(None) => done(None::<bool>),
            Err(GetError::NotFound) => Err(no_queue(&queue).into()),
            Err(GetError::Topology(error)) => Err(Refusal::error(error.text)),
        }
    })
}

/// `then` learns whether the message was leased.
fn settle(
    run: &Run<'_>,
    queue: &str,
    id: MessageId,
    settlement: Settlement,
    then: impl FnOnce(bool) -> Flow + Send + Sync + 'static,
) -> Flow {
    let mut data = Vec::new();
    let queue = SettleQueue::Name(append(&mut data, queue));
    let batch = SettleBatch {
        vhost: run.vhost,
        data: Bytes::from(data),
        items: vec![SettleItem {
            queue,
            id,
            settlement,
        }],
    };
    ask_queue(QueueRequest::Settle(batch), |_, event| {
        let QueueEvent::Settled(results) = event else {
            return Err(unexpected());
        };
        then(results.first().is_some_and(Result::is_ok))
    })
}

fn inspect(
    run: &Run<'_>,
    queue: &str,
    then: impl FnOnce(&Run<'_>, QueueDetails) -> Flow + Send + Sync + 'static,
) -> Flow {
    let (vhost, name, missing) = (run.vhost, queue.to_owned(), no_queue(queue));
    ask_admin(InspectQueue { vhost, name }, |run, found| {
        then(run, found.ok().ok_or(missing)?)
    })
}

/// Reads the first messages of a queue, from position `from` on, and appends them to `all`.
fn list(
    run: &Run<'_>,
    queue: String,
    from: u64,
    mut all: Vec<Peeked>,
    then: impl FnOnce(&Run<'_>, Vec<Peeked>) -> Flow + Send + Sync + 'static,
) -> Flow {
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
            Some(next) => list(run, queue, next, all, then),
            None => then(run, all),
        }
    })
}

fn content_of<'a>(batch: &'a DeliveryBatch, item: &DeliveryItem) -> Content<'a> {
    Content::new(item.form, batch.content(item))
}

fn peeked(message: &Peeked) -> Content<'_> {
    Content::new(message.form, message.content.as_deref().unwrap_or_default())
}

fn listed(message: &Peeked) -> Document {
    let attempts = message.failures + u32::from(message.state == MessageState::Leased);
    let until = message.leased_until.unwrap_or(Millis(0));
    reliable(peeked(message), message.id, attempts, until)
}

fn reliable(content: Content<'_>, id: MessageId, attempts: u32, until: Millis) -> Document {
    object! {
        id: messages::id_of(content, id),
        value: &messages::value_of(content),
        attempts: u64::from(attempts),
        enqueued_at: format_time(id.enqueued_at()),
        leased_until: format_time(until),
    }
}

fn delayed(content: Content<'_>, id: MessageId) -> Document {
    let (due_ms, sequence) = due_order(content, id);
    object! {
        id: messages::id_of(content, id),
        value: &messages::value_of(content),
        available_at: format_nanos(i128::from(due_ms) * 1_000_000),
        sequence: sequence,
    }
}

/// When a message is due, and its sequence number. One from another protocol is due on arrival.
fn due_order(content: Content<'_>, id: MessageId) -> (i64, i64) {
    let due_ms = messages::number_in(content, AVAILABLE_AT);
    let sequence = messages::number_in(content, SEQUENCE).unwrap_or(0);
    (
        due_ms.unwrap_or_else(|| id.enqueued_at().0.cast_signed()),
        sequence,
    )
}
