//! Converts between values and the broker's messages. What a content type cannot say travels in
//! headers.

use std::borrow::Cow;

use bytes::Bytes;
use tanda_model::typed::DataType;
use tanda_model::{
    Content, Datum, DatumForm, Limit, MessageId, PublishBatch, PublishError, PublishItem,
    PublishResult, PublishTarget, QueueEvent, QueueRequest, Reasons, WatchedMessage,
};
use tanda_wire::amaquet::command::TextFields;
use tanda_wire::amaquet::json::Writer;
use tanda_wire::amaquet::{Json, Payload};

use super::flow::{StepContext, StepResult, ask_queue, unexpected};
use super::refusal::{Code, Refusal};
use super::{render, values};
use crate::amaquet::fields::refused;
use crate::amaquet::key_replies::payload;
use crate::amaquet::message::{Address, append, write_message};
use crate::amaquet::payloads::{data_of, write_shared};
use crate::convert::to_amaquet;
use crate::outflow::Bodies;

/// The type of a JSON body.
const TYPE: &str = "x-amaquet-type";
/// The ID that the producer chose.
pub(super) const ID: &str = "x-amaquet-id";
/// A claim keeps its ID in memory, even while memory is short.
pub(super) const ID_BYTES_MAX: usize = 1_024;
/// When a delayed message is due, in Unix milliseconds.
pub(super) const AVAILABLE_AT: &str = "x-amaquet-available-at";
pub(super) const SEQUENCE: &str = "x-amaquet-sequence";
/// Exceeds every value whose nested form differs from its body.
const COPIED_BYTES_MAX: usize = 1_024;

/// A message to publish. An empty exchange makes the address's key a queue.
pub(super) struct Outgoing<'a> {
    pub(super) address: Address<'a>,
    pub(super) value: &'a Datum,
    pub(super) headers: Vec<(Cow<'a, str>, Cow<'a, str>)>,
    pub(super) delay_ms: u64,
}

impl Outgoing<'_> {
    /// Publishes the message. `then` gets the number of its receivers.
    pub(super) fn publish(
        mut self,
        run: &mut StepContext<'_>,
        then: impl FnOnce(&mut StepContext<'_>, u32) -> StepResult + Send + Sync + 'static,
    ) -> StepResult {
        let value = self.value;
        if value.bytes.len() as u64 > run.link.config.limits.max_message_bytes {
            return Err(refusal(run, PublishError::TooLarge, &Reasons::default()));
        }
        // Without the header, a number beyond 64 bits would make the body count as bytes.
        let is_unusual = || value.tag.is_some() || Json::parse_incoming(&value.bytes).is_err();
        if value.form == DatumForm::Json && is_unusual() {
            (self.headers).push((TYPE.into(), value.data_type().name().into()));
        }
        let mut data = Vec::new();
        let target = match self.address.exchange {
            "" => PublishTarget::Name(append(&mut data, self.address.key)),
            _ => PublishTarget::Topic,
        };
        let item = write_message(
            &mut data,
            self.address,
            &payload(value),
            &TextFields(self.headers),
        );
        let mut items = vec![PublishItem {
            target,
            delay_ms: self.delay_ms,
            ignores_queues: true,
            ..item.map_err(|error| refused(&error))?
        }];
        run.link.limit_rate(&mut items)?;
        let batch = PublishBatch {
            vhost: run.vhost,
            data: Bytes::from(data),
            items,
            ..PublishBatch::default()
        };
        ask_queue(QueueRequest::Publish(batch), |run, event| {
            let (QueueEvent::Published(results), reasons) =
                (event, run.link.protocol.reasons.take(run.token))
            else {
                return Err(unexpected());
            };
            match *results.first().ok_or_else(unexpected)? {
                PublishResult::Sent { receivers } => then(run, receivers),
                PublishResult::Stored(_) | PublishResult::Duplicate(_) => then(run, 1),
                PublishResult::Unroutable => then(run, 0),
                PublishResult::Refused(error) => Err(refusal(run, error, &reasons)),
            }
        })
    }
}

fn refusal(run: &StepContext<'_>, error: PublishError, reasons: &Reasons) -> Refusal {
    let failure = (run.link).push_failure(PublishResult::Refused(error), reasons, 0);
    let mut refusal = failure.map_or_else(unexpected, Refusal::from);
    if let PublishError::Storage
    | PublishError::Limited(
        Limit::QueueMemory(_) | Limit::VhostMemory(_) | Limit::StoredBytes(_),
    ) = error
    {
        refusal.code = Code::MemoryLimit;
    }
    refusal
}

/// The value of a message from any protocol.
pub(super) fn value_of(content: Content<'_>) -> Datum {
    tagged(content).unwrap_or_else(|| {
        let payload = to_amaquet::payload(content.form(), content.without_attributes());
        Datum::typed(type_of(&payload), data_of(&payload))
    })
}

/// The ID that the producer chose, if it did.
pub(super) fn chosen_id(content: Content<'_>) -> Option<String> {
    let id = String::from_utf8(content.header(ID.as_bytes())?.into_owned()).ok();
    id.filter(|it| it.len() <= ID_BYTES_MAX)
}

pub(super) fn id_of(content: Content<'_>, message: MessageId) -> String {
    chosen_id(content).unwrap_or_else(|| message.to_string())
}

pub(super) fn number_in(content: Content<'_>, header: &str) -> Option<i64> {
    str::from_utf8(&content.header(header.as_bytes())?)
        .ok()?
        .parse()
        .ok()
}

/// Writes the value of an event. Subscribers share the buffer of a large one.
pub(in crate::amaquet) fn write_event_value(
    out: &mut Writer<'_>,
    bodies: &mut Bodies,
    event: &WatchedMessage,
) {
    if let Some(datum) = tagged(event.content()) {
        let body = event.content().payload().ok();
        let Some(shared) = body
            .and_then(|it| event.shared(it))
            .filter(|_| datum.bytes.len() > COPIED_BYTES_MAX)
        else {
            return render::write_nested(out, &datum);
        };
        // A large body that is not in its type's normal form counts as having no type.
        if *shared == *datum.bytes {
            return render::write_typed(out, datum.data_type(), |out| {
                write_shared(out, bodies, &payload(&datum), shared);
            });
        }
    }
    let payload = to_amaquet::payload(event.form, &event.content);
    let (data_type, data) = (type_of(&payload), data_of(&payload));
    match event.shared(data) {
        Some(shared) => render::write_typed(out, data_type, |out| {
            write_shared(out, bodies, &payload, shared);
        }),
        None => render::write_nested(out, &Datum::typed(data_type, data)),
    }
}

/// The value of a message whose header names a type. Any client can write that header.
fn tagged(content: Content<'_>) -> Option<Datum> {
    let name = content.header(TYPE.as_bytes())?;
    let data_type = DataType::from_name(str::from_utf8(&name).ok()?)?;
    let json = Json::parse_with_any_numbers(content.payload().ok()?).ok()?;
    values::value(data_type, Some(json)).ok()
}

const fn type_of(payload: &Payload<'_>) -> DataType {
    match payload {
        Payload::Json(_) => DataType::Json,
        Payload::Text(_) => DataType::Utf8String,
        Payload::Bytes(_) => DataType::BinaryString,
    }
}
