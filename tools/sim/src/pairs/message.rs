//! Draws messages whose keys often repeat, and models the values of those keys.

use tanda_model::manage::schedules::{RunSchedule, SetSchedule};
use tanda_model::schedule::{CATCH_UP_MS_DEFAULT, Rule, ScheduleSpec, ScheduledMessage};
use tanda_model::settings::{QueueDefinition, Setting};
use tanda_model::{
    Event, Form, KeyKind, KeyPart, Millis, PublishBatch, PublishItem, PublishResult, PublishTarget,
    QueueEvent, QueueRequest, VhostId,
};
use tanda_wire::amqp::{ShortStr, TableWriter, Value};

use super::config::SOURCE;
use crate::clients::settings::requests::{self, append, encode_amqp, encode_fila, span};
use crate::failure::Violation;
use crate::faultless::Client;
use crate::invariants::recovers::stuck;
use crate::invariants::scripted;
use crate::random::Random;
use crate::settings::Listing;

#[derive(Clone, Debug)]
pub(super) struct Message {
    pub(super) tag: u64,
    /// The fairness key from the script, the publisher or the queue's header.
    pub(super) tenant: String,
    idempotency_key: Option<String>,
    payload: String,
    own_fairness_key: &'static str,
    pub(super) headers: Vec<(&'static str, String)>,
    has_attributes: bool,
}

/// The parts of a key, each with its value.
pub(super) type Key = Vec<((KeyKind, Option<String>), String)>;

impl Message {
    pub(super) fn draw(random: &mut Random, tag: u64, now: Millis, queue: &Listing) -> Self {
        let mut it = Self {
            tag,
            tenant: String::new(),
            idempotency_key: random.one_in(3).then(|| random.below(8).to_string()),
            payload: format!("{:<12}", tag / 8 + random.below(3)),
            own_fairness_key: random.pick(&["", "", "", "0", "1"]).unwrap_or(&""),
            headers: requests::headers(random, tag, now),
            has_attributes: queue.effective(Setting::OnEnqueue).is_some(),
        };
        it.tenant = if it.has_attributes {
            scripted::classified(usize::try_from(tag).unwrap_or(0)).0
        } else if it.own_fairness_key.is_empty() {
            let header = queue
                .effective(Setting::FairnessKey)
                .and_then(|it| it.to_key()?.pop());
            header
                .and_then(|part| it.header(&part.name))
                .unwrap_or_default()
        } else {
            it.own_fairness_key.to_owned()
        };
        it
    }

    /// `None` if the message lacks a part.
    pub(super) fn key(&self, parts: &[KeyPart]) -> Option<Key> {
        let value = |part: &KeyPart| match part.kind {
            KeyKind::Header => self.header(&part.name),
            KeyKind::FairnessKey => Some(self.tenant.clone()).filter(|it| !it.is_empty()),
            KeyKind::Attribute => self.has_attributes.then(|| self.tag.to_string()),
            KeyKind::IdempotencyKey => self.idempotency_key.clone(),
            KeyKind::Payload => Some(self.payload.clone()),
            KeyKind::AllHeaders => Some(format!("{:?}", self.headers)),
        };
        let values = parts
            .iter()
            .map(|it| Some(((it.kind, it.header_name().map(str::to_owned)), value(it)?)));
        values.collect()
    }

    /// The deduplication key in a queue without a `dedup-key` that the message has.
    pub(super) fn default_key(&self, queue: &QueueDefinition) -> Option<Key> {
        let part = |kind| KeyPart {
            kind,
            name: String::new(),
        };
        let parts = [KeyKind::FairnessKey, KeyKind::IdempotencyKey].map(part);
        let has_tenant = queue.separates_tenants() && !self.tenant.is_empty();
        self.key(parts.get(usize::from(!has_tenant)..)?)
    }

    /// The values of a deduplication key that other messages can have too, apart from the tenant.
    pub(super) fn repeatable_values(&self) -> impl Iterator<Item = &String> {
        self.idempotency_key.iter().chain([&self.payload])
    }

    /// A schedule has no field for an idempotency key, and would add a header for a fairness key.
    pub(super) const fn suits_schedule(&self) -> bool {
        self.idempotency_key.is_none() && self.own_fairness_key.is_empty()
    }

    /// Stores the message by a manual run of a paused schedule. `None` if the queue refuses it.
    pub(super) fn schedule(
        &self,
        client: &mut Client<'_>,
    ) -> Result<Option<PublishResult>, Violation> {
        let mut headers = Vec::new();
        for (name, value) in &self.headers {
            TableWriter::new(&mut headers).value(ShortStr::clip(name), &Value::text(value));
        }
        let spec = ScheduleSpec {
            rule: Rule::Every(60_000),
            spread_ms: 0,
            catch_up_ms: CATCH_UP_MS_DEFAULT,
            id_header: None,
            message: ScheduledMessage {
                headers: headers.into(),
                payload: self.payload.clone().into(),
                ..ScheduledMessage::default()
            },
        };
        let run = RunSchedule {
            vhost: VhostId::DEFAULT,
            queue: SOURCE.to_owned(),
            name: self.tag.to_string(),
        };
        let set = client.call(SetSchedule {
            vhost: run.vhost,
            queue: run.queue.clone(),
            name: run.name.clone(),
            spec: spec.into(),
            starts_paused: true,
        })?;
        let ran = set.and(client.call(run)?).ok();
        Ok(ran.map(|it| match it.is_duplicate {
            true => PublishResult::Duplicate(it.id),
            false => PublishResult::Stored(it.id),
        }))
    }

    pub(super) fn header(&self, name: &str) -> Option<String> {
        Some(self.headers.iter().find(|it| it.0 == name)?.1.clone())
    }
}

/// Publishes one batch, as Fila or AMQP would.
pub(super) fn publish(
    client: &mut Client<'_>,
    random: &mut Random,
    messages: &[Message],
) -> Result<Vec<PublishResult>, Violation> {
    let mut data = Vec::new();
    let (form, target) = match random.one_in(2) {
        true => (Form::Fila, PublishTarget::Name(append(&mut data, SOURCE))),
        false => (Form::Amqp, PublishTarget::Route),
    };
    let items = messages.iter().map(|it| {
        let start = data.len();
        if form == Form::Fila {
            encode_fila(&mut data, &it.headers, it.payload.as_bytes());
        } else {
            encode_amqp(&mut data, ["", SOURCE], &it.headers, it.payload.as_bytes());
        }
        PublishItem {
            target,
            form,
            content: span(start..data.len()),
            fairness_key: append(&mut data, it.own_fairness_key),
            idempotency_key: it.idempotency_key.as_ref().map(|it| append(&mut data, it)),
            delay_ms: requests::delay_ms(random),
            ..PublishItem::default()
        }
    });
    let event = client.send(QueueRequest::Publish(PublishBatch {
        items: items.collect(),
        data: data.into(),
        ..PublishBatch::default()
    }))?;
    let Event::Queue(_, QueueEvent::Published(results)) = event else {
        return Err(stuck(&format!("a publish fails with {event:?}")));
    };
    Ok(results)
}
