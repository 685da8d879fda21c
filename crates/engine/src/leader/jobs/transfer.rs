//! Moves a message to any other queue, by storing a copy and removing the original in one record.

use tanda_model::call::Message;
use tanda_model::ids::QueueIndex;

use crate::leader::consumers::Consumers;
use crate::leader::context::Cx;
use crate::leader::enqueue::Inbound;
use crate::leader::enqueue::open_record::SharedBody;
use crate::leader::enqueue::writer::Writer;
use crate::leader::queue::Queue;
use crate::leader::queue::found::Found;
use crate::leader::queue::incoming::{Incoming, MessageKeys};
use crate::leader::store::QueueStore;
use crate::leader::x_death::origin::Origins;
use crate::manage::browse::Skip;
use crate::manage::messages::EventKind;
use crate::state::queue::entries::Slot;
use crate::throttle::registry::Throttles;
use crate::{Content, DepartureReason, Form, MessageId, Millis, QueueId};

/// A message as its destination will store it.
#[derive(Debug)]
pub(super) struct Transfer {
    form: Form,
    content: Vec<u8>,
    key: String,
    weight: u32,
    priority: u8,
    transient: bool,
    delay_ms: u64,
    ttl_ms: Option<u64>,
}

impl Transfer {
    pub(super) fn new(
        now: Millis,
        source: &Queue,
        found: &Found,
        content: Content<'_>,
        name: &str,
    ) -> Self {
        let header = |name: &str| {
            let value = content.header(name.as_bytes())?;
            Some(String::from_utf8_lossy(&value).into_owned())
        };
        // The key, priority and TTL that the source derived by its settings do not follow the
        // message.
        let (lane, settings) = (source.keys.at(found.lane), source.settings());
        let key = match settings.fairness_key.as_deref().and_then(header) {
            Some(derived) if *derived == *lane.name => header("x-fairness-key").unwrap_or_default(),
            _ => lane.name.to_string(),
        };
        let priority = header("amqp.priority")
            .filter(|_| content.form() != Form::Fila)
            .and_then(|it| it.parse().ok());
        let ttl_headers = [Some("amqp.expiration"), settings.ttl_header.as_deref()];
        let has_own_ttl = !source.is_dead_letter()
            && ttl_headers
                .into_iter()
                .flatten()
                .any(|it| header(it).is_some());
        let (due, expiry) = (found.due, found.expires);
        Self {
            form: content.form(),
            content: Origins::of(content).restore(content, name),
            key,
            weight: found.message.weight,
            priority: priority.unwrap_or_else(|| source.outgoing_priority(found.lane)),
            transient: found.is_transient && header("amqp.delivery_mode").as_deref() != Some("2"),
            delay_ms: due.map_or(0, |due| now.until(due)),

            ttl_ms: expiry
                .filter(|_| has_own_ttl)
                .map(|at| now.max(due.unwrap_or(now)).until(at)),
        }
    }

    /// The message for a queue of another group.
    pub(super) fn into_message(self, id: MessageId, source: QueueId) -> Message {
        Message {
            id,
            source,
            form: self.form,
            content: self.content.into(),
            key: self.key,
            weight: self.weight,
            priority: self.priority,
            delay_ms: self.delay_ms,
            ttl_ms: self.ttl_ms,
            ..Message::default()
        }
    }

    pub(super) fn content_bytes(&self) -> usize {
        self.content.len()
    }

    /// Call after [`Self::check`], with the message out of its lane or list.
    pub(super) fn commit(
        &self,
        parts: &mut Transfers<'_>,
        cx: &mut Cx<'_>,
        (from, to): (QueueIndex, QueueIndex),
        slot: Slot,
    ) {
        let Ok((new, keys)) = self.prepare(parts.store, to) else {
            unreachable!("the destination accepted the message earlier in this step");
        };
        let mut step = parts.writer().begin_atomic(cx);
        let cx = &mut step.cx();
        parts
            .writer()
            .store_shared(cx, to, &keys, &new, &mut SharedBody::default());
        parts
            .store
            .history(from)
            .record(&[slot], EventKind::Redriven);
        parts
            .store
            .messages()
            .remove_all(cx, from, &[slot], DepartureReason::Redriven);
        parts.store.atomic.note_touched(from);
        parts.writer().commit_atomic(step);
    }

    /// Checks that the destination accepts the message, apart from its length limits.
    pub(super) fn check(&self, store: &QueueStore, to: QueueIndex) -> Result<(), Skip> {
        self.prepare(store, to).map(drop)
    }

    /// The message gets no deduplication key: the destination may remember it from the original
    /// publish, and would drop it.
    fn prepare(
        &self,
        store: &QueueStore,
        to: QueueIndex,
    ) -> Result<(Incoming<'_>, MessageKeys), Skip> {
        let mut new = Incoming {
            content: &self.content,
            buffer: None,
            form: self.form,
            attributes: &[],
            key: &self.key,
            weight: self.weight,
            idempotency_key: &[],
            delay_ms: self.delay_ms,
            ttl_ms: self.ttl_ms,
            priority: self.priority,
            transient: self.transient,
            parked: None,
        };
        let intake = store.intake(to);
        let keys = if !intake.queue.holds_publishes() {
            intake.message_keys(&new)
        } else if intake.queue.settings().dedup_needs_script() {
            // The script's result could make the message a duplicate after it has left its queue.
            return Err(Skip::Refused);
        } else {
            intake.keys_before_script(&new).map(|(keys, parked)| {
                new.parked = Some(parked);
                keys
            })
        };
        let keys = keys.map_err(|_refused| Skip::Refused)?;
        let mut room = store.atomic_budget();
        let fits = room.take_settlements(1);
        let fits = fits.and_then(|()| room.take_message(&new, &store.state.queues, [to]));
        fits.map_err(|_too_large| Skip::Refused)?;
        if intake.queue.is_full_of_dead_letters(&new, 0) {
            return Err(Skip::Full);
        }
        let dedup = None;
        Ok((new, MessageKeys { dedup, ..keys }))
    }
}

/// The parts that a redrive needs to take a message and store it elsewhere.
#[derive(derive_more::Constructor)]
pub(crate) struct Transfers<'a> {
    pub(super) store: &'a mut QueueStore,
    consumers: &'a mut Consumers,
    pub(super) throttles: &'a mut Throttles,
    inbound: &'a mut Inbound,
}

impl Transfers<'_> {
    fn writer(&mut self) -> Writer<'_> {
        Writer::new(self.store, self.consumers, self.throttles, self.inbound)
    }
}
