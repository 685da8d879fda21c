//! Builds and stores the message of one occurrence.

use std::borrow::Cow;

use rand_xoshiro::rand_core::Rng;
use tanda_model::ids::QueueIndex;
use tanda_model::manage::schedules::Ran;
use tanda_model::schedule::{
    FAIRNESS_HEADER, NAME_HEADER, ScheduleSpec, ScheduledMessage, TIME_HEADER, rfc_3339,
};
use tanda_model::{Envelope, Form, Millis, PublishBatch, PublishError};
use tanda_wire::amqp::{PropertyValues, ShortStr, Table, TableWriter, Value};

use super::ScheduleScratch;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::enqueue::Inbound;
use crate::leader::enqueue::admission::{Admitter, Planned};
use crate::leader::enqueue::writer::Writer;
use crate::leader::queue::Queue;
use crate::leader::queue::incoming::{Incoming, Origin};
use crate::record::put_long;

const PERSISTENT: u8 = 2;
const CELERY_TASK_HEADER: &str = "task";
const CELERY_EXPIRY_HEADER: &str = "expires";

/// One run of a schedule.
#[derive(Clone, Copy)]
pub(super) struct Occurrence<'a> {
    pub(super) name: &'a str,
    pub(super) spec: &'a ScheduleSpec,
    pub(super) at: Millis,
}

#[derive(derive_more::Constructor)]
pub(super) struct OccurrenceWriter<'a> {
    core: &'a mut LeaderCore,
    inbound: &'a mut Inbound,
    scratch: &'a mut ScheduleScratch,
}

impl OccurrenceWriter<'_> {
    /// Applies the limits of a publish. The caller finishes the open record.
    pub(super) fn store(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        it: Occurrence<'_>,
    ) -> Result<Ran, PublishError> {
        self.encode(index, it, self.core.config().wall_offset.to_wall(cx.now));
        let new = incoming(&self.scratch.content, &it.spec.message);
        if !(cx.journal).has_room_for(self.inbound.open.record.len() + new.content.len()) {
            return Err(PublishError::Storage);
        }
        Writer::new(self.core, self.inbound).store_into(cx, index);
        let mut admitter = Admitter::new(self.core, self.inbound);
        admitter.check_pressure(cx, &PublishBatch::default(), &[index])?;
        let target = admitter.target(cx, index, &new, &mut Planned::default())?;
        let (id, is_duplicate) = Writer::new(self.core, self.inbound).put_in(cx, new, target);
        Ok(Ran { id, is_duplicate })
    }

    /// Whether the queue needs an ordering key that neither the message nor a script supplies.
    pub(super) fn lacks_ordering_key(&mut self, index: QueueIndex, it: Occurrence<'_>) -> bool {
        self.encode(index, it, it.at);
        let new = incoming(&self.scratch.content, &it.spec.message);
        let intake = self.core.intake(index);
        !intake.queue.holds_publishes()
            && matches!(intake.keys_of(&new), Err(PublishError::OrderingKeyMissing))
    }

    fn encode(
        &mut self,
        index: QueueIndex,
        Occurrence { name, spec, at }: Occurrence<'_>,
        wall: Millis,
    ) {
        let (message, mut headers) = (&spec.message, Vec::new());
        let mut table = TableWriter::new(&mut headers);
        table.raw_entries(&message.headers);
        table.value(ShortStr::clip(NAME_HEADER), &Value::text(name));
        table.value(ShortStr::clip(TIME_HEADER), &Value::I64(at.0.cast_signed()));
        if let Some(header) = &spec.id_header {
            let mut bytes = [0; 16];
            self.scratch.random.fill_bytes(&mut bytes);
            let id = uuid::Builder::from_random_bytes(bytes).into_uuid();
            table.value(ShortStr::clip(header), &Value::text(&id.to_string()));
        }
        let settings = self.core.queue(index).settings();
        // A consumer that retries by publishing the headers again must keep the tenant.
        if !message.fairness_key.is_empty() {
            let header = settings.fairness_key.as_deref().unwrap_or(FAIRNESS_HEADER);
            add_if_absent(&mut headers, header, &message.fairness_key);
        }
        // A TTL does not apply to a task that a Celery worker has prefetched.
        if let Some(ttl_ms) = message.ttl_ms
            && has_header(&headers, CELERY_TASK_HEADER)
            && settings.ttl_header.as_deref() != Some(CELERY_EXPIRY_HEADER)
        {
            add_if_absent(
                &mut headers,
                CELERY_EXPIRY_HEADER,
                &rfc_3339(wall.after_ms(ttl_ms)),
            );
        }
        let out = &mut self.scratch.content;
        out.clear();
        encode_head(out, self.core.queue(index), message, &headers);
        put_long(out, &message.payload);
    }
}

/// The fairness key that the queue gives a schedule's message, before any script runs.
pub(crate) fn fairness_key_of<'a>(
    queue: &Queue,
    name: &str,
    spec: &'a ScheduleSpec,
) -> Cow<'a, str> {
    let message = &spec.message;
    if !message.fairness_key.is_empty() || queue.settings().fairness_key.is_none() {
        return Cow::Borrowed(&message.fairness_key);
    }
    let mut headers = message.headers.to_vec();
    add_if_absent(&mut headers, NAME_HEADER, name);
    let mut content = Vec::new();
    encode_head(&mut content, queue, message, &headers);
    put_long(&mut content, &[]);
    Cow::Owned(
        incoming(&content, message)
            .fairness_key_in(queue)
            .into_owned(),
    )
}

/// Writes all of a content but its payload.
fn encode_head(out: &mut Vec<u8>, queue: &Queue, message: &ScheduledMessage, headers: &[u8]) {
    let properties = PropertyValues {
        content_type: message.content_type.as_deref().map(ShortStr::clip),
        headers: Table::new(headers).ok(),
        delivery_mode: Some(PERSISTENT),
        priority: Some(message.priority).filter(|it| *it > 0),
        ..PropertyValues::default()
    };
    Envelope::write_names(out, &[], ShortStr::clip(&queue.identity().name).as_bytes());
    crate::record::put_len(out, properties.encoded_size());
    properties.encode(out);
}

fn add_if_absent(headers: &mut Vec<u8>, name: &str, text: &str) {
    if !has_header(headers, name) {
        TableWriter::new(headers).value(ShortStr::clip(name), &Value::text(text));
    }
}

fn has_header(headers: &[u8], name: &str) -> bool {
    Table::new(headers).is_ok_and(|it| matches!(it.find(name.as_bytes()), Ok(Some(_))))
}

fn incoming<'a>(content: &'a [u8], message: &'a ScheduledMessage) -> Incoming<'a> {
    Incoming {
        content,
        buffer: None,
        form: Form::Amqp,
        attributes: &[],
        key: &message.fairness_key,
        weight: message.weight,
        is_confirmed: false,
        idempotency_key: &[],
        delay_ms: 0,
        ttl_ms: message.ttl_ms,
        priority: message.priority,
        transient: false,
        parked: None,
        origin: Origin::Scheduled,
    }
}
