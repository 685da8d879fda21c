//! The operations of `reliable_queue`, `delayed_queue` and `pubsub`, once the store has resolved
//! the name.

use bytes::Bytes;
use tanda_model::typed::{Action, Arguments, Claim, DataType, Detail, Document, Object};
use tanda_model::{
    Content, DeliveryBatch, DeliveryItem, FrameLimit, GetError, GetSpec, KvReply, MessageId,
    Millis, QueueEvent, QueueRequest, SettleBatch, SettleError, SettleItem, SettleQueue,
    SettleResult, Settlement, Take,
};
use tanda_wire::amaquet::command::NAME_BYTES_MAX;

use super::commands::bad_argument;
use super::flow::{
    Command, StepContext, StepResult, after_effect, ask_keys, ask_queue, done, unexpected,
};
use super::messages::{self, AVAILABLE_AT, ID, ID_BYTES_MAX, Outgoing, SEQUENCE};
use super::queue_reads::{delayed, due_order, length, reliable, stats};
use super::refusal::Refusal;
use crate::amaquet::message::{Address, append};
use crate::amaquet::queue_replies::no_queue;
use crate::amaquet::undelivered::is_peek;
use crate::own_settlements::OwnSettlements;

const LEASE_MS: u64 = 30_000;
/// A queue delivers due messages in their order of arrival, so POP_READY compares this many.
const DUE_WINDOW: u32 = 100;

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

    pub(super) fn run(self, run: &mut StepContext<'_>, object: &Object) -> StepResult {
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

    fn publish(&self, run: &mut StepContext<'_>) -> StepResult {
        let (exchange, key) = (&*self.key, self.text("channel", NAME_BYTES_MAX)?);
        let message = Outgoing {
            address: Address { exchange, key },
            value: self.arguments.value("value")?,
            headers: Vec::new(),
            delay_ms: 0,
        };
        message.publish(run, |_, receivers| done(u64::from(receivers)))
    }

    fn enqueue(&self, run: &mut StepContext<'_>, object: &Object) -> StepResult {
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
        let Detail::Sequence(sequence) = object.detail else {
            return Err(unexpected());
        };
        let due_ms = self.arguments.integer("available_at_ms")?;
        message.delay_ms = run
            .link
            .wall_now()
            .until(Millis(u64::try_from(due_ms).unwrap_or(0)));
        message.headers.extend([
            (AVAILABLE_AT.into(), due_ms.to_string().into()),
            (SEQUENCE.into(), sequence.to_string().into()),
        ]);
        let queue = self.key.clone();
        message.publish(run, move |run, _| {
            let text = "the message is enqueued, but the queue's length is unavailable; use LEN";
            after_effect(length(run, &queue), move |_, _| Err(Refusal::error(text)))
        })
    }

    fn claim(self, run: &StepContext<'_>) -> StepResult {
        let lease_ms = self.arguments.millis("lease_ms").filter(|it| *it > 0);
        let take = leased(1, lease_ms.unwrap_or(LEASE_MS));
        fetch(run, self.key.clone(), take, |run, batch| {
            let item = batch.items.first().ok_or_else(unexpected)?;
            let (content, until) = (content_of(&batch, item), batch.lease_expires_at);
            let result = reliable(content, item.id, item.attempts, until, batch.wall_offset);
            check_size(run, &result, &batch, item)?;
            let Some(id) = messages::chosen_id(content).map(Into::into) else {
                return done(result);
            };
            let (key, message) = (self.key, item.id.0);
            let claim = Claim { id, message, until };
            run.link
                .protocol
                .own_claims
                .add(&key, &claim, batch.wall_offset);
            let action = Action::Claim(claim);
            let record = ask_keys(Command::Key { key, action }, |_, _| done(result));
            let unsent = SettleItem::unsent(&batch, item);
            after_effect(record, move |run, refusal| {
                run.link.settle_own(vec![unsent]);
                Err(refusal)
            })
        })
    }

    fn settle(self, run: &StepContext<'_>, object: &Object, settlement: Settlement) -> StepResult {
        let claim = match &object.detail {
            Detail::Claim(claim) => claim.clone(),
            Detail::Unfinished => return self.repeat(run),
            Detail::None | Detail::Marked | Detail::Sequence(_) => {
                return match MessageId::parse(self.arguments.text("id")?) {
                    Some(id) => settle(run, &self.key, id, settlement, |it| done(it.is_ok())),
                    None => done(false),
                };
            }
        };
        let (queue, id) = (self.key.clone(), MessageId(claim.message));
        settle(run, &queue, id, settlement, move |result| {
            if result == Err(SettleError::Superseded) {
                // The holder needs its claim, which the lookup removes if others have the same ID.
                let (key, action) = (self.key, Action::Claim(claim));
                return ask_keys(Command::Key { key, action }, |_, _| done(false));
            }
            let (key, action) = (self.key.clone(), Action::EndClaim(claim));
            let end = Command::Key { key, action };
            match result.is_ok() {
                true => after_effect(ask_keys(end, |_, _| done(true)), |_, _| done(true)),
                // Another client has ended this lease, but a later claim may have the same ID.
                false => ask_keys(end, |run, _| self.repeat(run)),
            }
        })
    }

    fn repeat(self, run: &StepContext<'_>) -> StepResult {
        run.check_search("it has removed ended claims and settled nothing; send it again")?;
        let (key, rights) = (self.key.clone(), run.caller()?.rights(&self.key));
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

/// Leases the due messages up to the earliest, removes that one, and returns the others.
fn pop_ready(run: &StepContext<'_>, queue: Box<str>) -> StepResult {
    let earliest = |batch: &DeliveryBatch| {
        let items = (0..).zip(&batch.items);
        let first =
            items.min_by_key(|(_, it)| due_order(content_of(batch, it), batch.enqueued_at(it)));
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
                let result = delayed(content_of(&batch, &item), item.id, batch.enqueued_at(&item));
                check_size(run, &result, &batch, &item)?;
                settle(run, &queue, item.id, Settlement::Ack, |acked| {
                    done(acked.is_ok().then_some(result))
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
    run: &mut StepContext<'_>,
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
    run: &StepContext<'_>,
    queue: Box<str>,
    take: Take,
    then: impl FnOnce(&mut StepContext<'_>, DeliveryBatch) -> StepResult + Send + Sync + 'static,
) -> StepResult {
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

fn settle(
    run: &StepContext<'_>,
    queue: &str,
    id: MessageId,
    settlement: Settlement,
    then: impl FnOnce(SettleResult) -> StepResult + Send + Sync + 'static,
) -> StepResult {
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
        then(*results.first().ok_or_else(unexpected)?)
    })
}

fn content_of<'a>(batch: &'a DeliveryBatch, item: &DeliveryItem) -> Content<'a> {
    Content::new(item.form, batch.content(item))
}
