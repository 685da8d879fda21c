//! A message being published, and the computation of its deduplication and ordering keys.

use std::borrow::Cow;

use bytes::Bytes;
use tanda_model::content::delivery_marker::is_republished;
use tanda_model::content::due_time::DueTime;
use tanda_model::keys::hash::{Properties, WHOLE_QUEUE, key_hash, names_tenant, tenant_hash};
use tanda_model::report::ReportKey;
use tanda_model::{
    Content, EngineConfig, Feature, Form, KeyKind, KeyPart, Limits, MissingOrderingKey, Ordering,
    Overflow, PublishBatch, PublishError, PublishItem, idempotency_hash,
};
use tanda_wire::amqp;

use super::Queue;
use super::options::{ignored_option, is_of_fila};
use super::retention::limits::PlannedLength;
use super::retention::reservations::Reservations;
use super::scripts::parking::NextTry;
use crate::leader::x_death::copies::marks_dead_letter;
use crate::state::queue::unclassified::Unclassified;

/// A new message's properties, from the publish request or a script result.
#[derive(Clone, Debug)]
pub(crate) struct Incoming<'a> {
    /// Headers and payload.
    pub(crate) content: &'a [u8],
    /// The buffer holding the content and the offset in it, if the buffer may be retained.
    pub(crate) buffer: Option<(&'a Bytes, u32)>,
    pub(crate) form: Form,
    /// Encoded script attributes; empty = none.
    pub(crate) attributes: &'a [u8],
    pub(crate) key: &'a str,
    pub(crate) weight: u32,
    pub(crate) idempotency_key: &'a [u8],
    pub(crate) delay_ms: u64,
    /// Time to live.
    pub(crate) ttl_ms: Option<u64>,
    pub(crate) priority: u8,
    pub(crate) transient: bool,
    /// Set if the message is unclassified.
    pub(crate) parked: Option<NewParked>,
    pub(crate) origin: Origin,
    /// The sender learns of a refusal, so that a refusal loses nothing.
    pub(crate) is_confirmed: bool,
}

/// How a message comes to its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    Published,
    /// From a schedule.
    Scheduled,
    Imported,
    /// As a dead letter.
    Letter,
    /// Likewise, to a queue that the message has been in before.
    Returned,
    Redriven,
    /// From a backup.
    Restored,
    /// From a job batch that has finished.
    FinalJob,
}

impl Origin {
    /// Whether the message comes from a queue, and not from a client.
    pub(crate) const fn is_letter(self) -> bool {
        !self.is_new() && !matches!(self, Self::Imported | Self::Restored)
    }

    /// Whether a client or a schedule has just sent the message.
    pub(crate) const fn is_new(self) -> bool {
        matches!(self, Self::Published | Self::Scheduled)
    }
}

/// The state of a new message whose script failed.
#[derive(Clone, Debug)]
pub(crate) struct NewParked {
    pub(crate) known: Unclassified,
    pub(crate) next: NextTry,
    pub(crate) error: String,
}

/// Hashes of a message's deduplication and ordering keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct MessageKeys {
    pub(crate) dedup: Option<u128>,
    pub(crate) group: Option<u128>,
}

impl<'a> Incoming<'a> {
    /// Uses the producer's values.
    pub(crate) fn new(item: &PublishItem, data: &'a Bytes, attributes: &'a [u8]) -> Self {
        Self {
            content: item.content.of(data),
            buffer: Some((data, item.content.start)),
            form: item.form,
            attributes,
            key: item.fairness_key.text(data),
            weight: item.weight,
            idempotency_key: item.idempotency_key.map_or(&[], |span| span.of(data)),
            delay_ms: item.delay_ms,
            ttl_ms: item.ttl_ms,
            priority: item.priority,
            transient: item.transient,
            parked: None,
            origin: Origin::Published,
            is_confirmed: false,
        }
    }

    /// A message that a client has just sent.
    #[inline]
    pub(crate) fn sent(item: &PublishItem, batch: &'a PublishBatch, attributes: &'a [u8]) -> Self {
        Self {
            is_confirmed: batch.confirm && !item.ignores_queues,
            ..Self::new(item, &batch.data, attributes)
        }
    }

    /// The bytes that the message adds to its queue.
    pub(crate) const fn stored_bytes(&self) -> u64 {
        (self.content.len() + self.attributes.len()) as u64
    }

    /// The message's own fairness key, or else the value of the queue's `x-fairness-key` header.
    pub(crate) fn fairness_key_in(&self, queue: &Queue) -> Cow<'a, str> {
        let name = queue
            .settings()
            .fairness_key
            .as_ref()
            .filter(|_| self.key.is_empty());
        let content = Content::new(self.form, self.content);
        let key = match name.and_then(|name| content.header(name.as_bytes())) {
            Some(Cow::Borrowed(value)) => String::from_utf8_lossy(value),
            Some(Cow::Owned(value)) => String::from_utf8_lossy(&value).into_owned().into(),
            None => Cow::Borrowed(self.key),
        };
        // Truncate long header values; those with the same prefix share a key.
        let len = key.floor_char_boundary(FAIRNESS_KEY_BYTES_MAX);
        match key {
            Cow::Borrowed(key) => Cow::Borrowed(key.get(..len).unwrap_or_default()),
            Cow::Owned(mut key) => {
                key.truncate(len);
                Cow::Owned(key)
            }
        }
    }

    /// The places that the message may not take.
    #[inline]
    pub(crate) fn reservations_in<'q>(&self, queue: &'q Queue) -> Option<&'q Reservations> {
        Reservations::of(queue).filter(|_| self.origin != Origin::FinalJob)
    }

    /// Whether the message is transient.
    pub(crate) fn is_transient_in(&self, queue: &Queue) -> bool {
        self.transient && !queue.settings().persists_all || queue.is_transient()
    }

    /// The effective priority.
    #[inline]
    pub(crate) fn priority_in(&self, queue: &Queue) -> u8 {
        let settings = queue.settings();
        let priority = match &settings.priority_header {
            Some(name) if self.priority == 0 => self.number(name).ok().flatten(),
            _ => Some(self.priority).filter(|it| *it > 0),
        };
        let priority = priority.unwrap_or_else(|| match settings.default_priority {
            default @ 1.. if !self.has_priority_property() => default,
            _ => 0,
        });
        match settings.max_priority {
            Some(max) => priority.min(max),
            None => u8::from(priority >= QUORUM_HIGH_PRIORITY),
        }
    }

    /// The message's own TTL. A dead letter has used up the one in its header.
    #[inline]
    pub(crate) fn ttl_ms_in(&self, queue: &Queue) -> Option<u64> {
        match &queue.settings().ttl_header {
            Some(name) if self.ttl_ms.is_none() && !marks_dead_letter(self.attributes) => {
                self.number(name).ok().flatten()
            }
            _ => self.ttl_ms,
        }
    }

    /// The time in the queue's `due-header`.
    #[inline]
    pub(crate) fn due_time_in(&self, queue: &Queue) -> DueTime {
        match &queue.settings().due_header {
            Some(name) if !self.origin.is_letter() || self.origin == Origin::FinalJob => {
                DueTime::of_header(Content::new(self.form, self.content), name)
            }
            Some(_) | None => DueTime::Absent,
        }
    }

    pub(super) fn number<T: core::str::FromStr>(
        &self,
        header: &str,
    ) -> Result<Option<T>, PublishError> {
        let value = Content::new(self.form, self.content).rare_header(header);
        let parsed = value.map(|it| core::str::from_utf8(&it).ok()?.trim().parse().ok());
        parsed
            .map(|it| it.ok_or(PublishError::InvalidHeader))
            .transpose()
    }

    /// Only AMQP tells the priority 0 from none.
    fn has_priority_property(&self) -> bool {
        let properties = Content::new(self.form, self.content).properties();
        self.form == Form::Amqp
            && amqp::Properties::decode(properties).is_ok_and(|it| it.priority().is_some())
    }

    fn properties(&self, fairness_key: &'a str) -> Properties<'a> {
        Properties {
            form: self.form,
            content: self.content,
            attributes: self.attributes,
            fairness_key: fairness_key.as_bytes(),
            idempotency_key: self.idempotency_key,
        }
    }
}

/// Whether a script may supply a part of the key.
fn needs_script(parts: &[KeyPart]) -> bool {
    parts.iter().any(|part| match part.kind {
        KeyKind::FairnessKey | KeyKind::Attribute => true,
        KeyKind::Header | KeyKind::IdempotencyKey | KeyKind::Payload | KeyKind::AllHeaders => false,
    })
}

/// Checks a new message against one queue, and computes its keys there.
pub(crate) struct Intake<'a> {
    pub(crate) queue: &'a Queue,
    pub(crate) config: &'a EngineConfig,
}

impl Intake<'_> {
    pub(crate) fn keys_before_script(
        &self,
        new: &Incoming<'_>,
    ) -> Result<(MessageKeys, NewParked), PublishError> {
        let mut keys = self.unclassified_message_keys(new)?;
        let mut known = Unclassified::default();
        // An imported message is confirmed, so the script must not make it a duplicate.
        if self.dedup_needs_script(new) && new.origin != Origin::Imported {
            known.dedup = keys.dedup.take();
            let parts = self.queue.settings().dedup_key.as_deref();
            if parts.is_none_or(|it| it.iter().any(|part| part.kind == KeyKind::IdempotencyKey)) {
                known.idempotency_key = new.idempotency_key.into();
            }
        }
        let parked = NewParked {
            known,
            next: NextTry::Soon,
            error: String::new(),
        };
        Ok((keys, parked))
    }

    /// Whether the message's deduplication key depends on the result of `on_enqueue`.
    pub(crate) fn dedup_needs_script(&self, new: &Incoming<'_>) -> bool {
        let settings = self.queue.settings();
        settings.dedup_needs_script()
            || settings.on_enqueue.is_some()
                && settings.dedup_key.is_none()
                && self.queue.definition().separates_tenants()
                && !new.idempotency_key.is_empty()
                && !names_tenant(new.idempotency_key)
    }

    /// Computes the message's keys; fails if it is too large or lacks a required ordering key.
    pub(crate) fn message_keys(&self, new: &Incoming<'_>) -> Result<MessageKeys, PublishError> {
        self.check_message(new)?;
        self.keys_of(new)
    }

    /// Like [`Self::message_keys`], without [`Self::check_message`].
    #[inline(always)]
    pub(crate) fn keys_of(&self, new: &Incoming<'_>) -> Result<MessageKeys, PublishError> {
        let queue = self.queue;
        let group = match &queue.settings().ordering {
            Ordering::None => None,
            Ordering::Queue => Some(WHOLE_QUEUE),
            Ordering::Key { key, missing } => match (self.group_of(key, new), missing) {
                (None, MissingOrderingKey::Reject) => return Err(PublishError::OrderingKeyMissing),
                (hash, _) => hash,
            },
        };
        let dedup = self.dedup_of(new);
        Ok(MessageKeys { dedup, group })
    }

    /// The hash of a message's deduplication key.
    pub(crate) fn dedup_of(&self, new: &Incoming<'_>) -> Option<u128> {
        // A part is a duplicate for as long as it has a report.
        if self.queue.reports.is_some()
            && let Some(key) = ReportKey::of_part(new.idempotency_key)
        {
            return Some(key.0);
        }
        match &self.queue.settings().dedup_key {
            Some(parts) => self.dedup_by_key(parts, new),
            None => self.dedup_by_default(new),
        }
    }

    #[inline]
    fn dedup_by_default(&self, new: &Incoming<'_>) -> Option<u128> {
        let key = Some(new.idempotency_key).filter(|it| !it.is_empty())?;
        Some(match self.queue.definition().separates_tenants() {
            true => tenant_hash(&new.fairness_key_in(self.queue), key),
            false => idempotency_hash(key),
        })
    }

    /// A consumer's republished delivery has no key, so it is not a duplicate.
    #[inline(never)]
    fn dedup_by_key(&self, parts: &[KeyPart], new: &Incoming<'_>) -> Option<u128> {
        let fairness_key = self.fairness_key_for(parts, new);
        let (queue, message) = (&self.queue.identity().name, new.properties(&fairness_key));
        // A job that lacks a part of the queue's key still has its idempotency key honoured.
        let by_default = || {
            self.dedup_by_default(new)
                .filter(|_| !is_of_fila(self.queue))
        };
        let hash = key_hash(parts, message).or_else(by_default);
        hash.filter(|_| !is_republished(queue, parts, message))
    }

    #[inline(never)]
    fn group_of(&self, parts: &[KeyPart], new: &Incoming<'_>) -> Option<u128> {
        key_hash(parts, new.properties(&self.fairness_key_for(parts, new)))
    }

    /// A key that an earlier release stored may ignore the queue's header, and keeps that meaning.
    fn fairness_key_for<'a>(&self, parts: &[KeyPart], new: &Incoming<'a>) -> Cow<'a, str> {
        match parts
            .iter()
            .any(|it| it.kind == KeyKind::FairnessKey && !it.ignores_tenant_header())
        {
            true => new.fairness_key_in(self.queue),
            false => Cow::Borrowed(new.key),
        }
    }

    /// Computes provisional keys for an unclassified message from the producer's values. A required
    /// ordering key may be missing if a script can still supply it.
    fn unclassified_message_keys(&self, new: &Incoming<'_>) -> Result<MessageKeys, PublishError> {
        match (self.message_keys(new), &self.queue.settings().ordering) {
            (Err(PublishError::OrderingKeyMissing), Ordering::Key { key, .. })
                if self.script_can_complete(key, new) =>
            {
                let dedup = self.dedup_of(new);
                Ok(MessageKeys { dedup, group: None })
            }
            (keys, _) => keys,
        }
    }

    /// A message that lacks any other part would stay parked, and stop its queue.
    fn script_can_complete(&self, key: &[KeyPart], new: &Incoming<'_>) -> bool {
        key.chunks(1)
            .all(|part| needs_script(part) || self.group_of(part, new).is_some())
    }

    /// Fails if the message is too large, comes to an automatic dead-letter queue without a
    /// binding, or has an option that the queue would ignore.
    pub(crate) fn check_message(&self, new: &Incoming<'_>) -> Result<(), PublishError> {
        let max = self.config.limits.message_bytes_max as usize;
        // A dead letter passed this check before its history was added.
        if marks_dead_letter(new.attributes) {
            return Ok(());
        }
        if self.queue.is_dead_letter() && Content::new(new.form, new.content).exchange().is_empty()
        {
            return Err(PublishError::ReservedQueueName);
        }
        if new.is_confirmed
            && let Some(option) = ignored_option(self.queue, new)
        {
            return Err(match self.config.supports(Feature::OptionRefusals) {
                true => PublishError::Ignored(option),
                false => PublishError::InvalidHeader,
            });
        }
        if new.content.len() <= max {
            return Ok(());
        }
        let body = Content::new(new.form, new.content).payload();
        let has_fitting_body = body.is_ok_and(|body| body.len() <= max);
        if !has_fitting_body || new.content.len() - max > Limits::HEADERS_BYTES_MAX {
            return Err(PublishError::TooLarge);
        }
        Ok(())
    }

    /// Fails if the queue is full and rejects overflow, or a header that it reads is invalid. Not
    /// called for duplicates, which need no space. A message that replaces others needs space only
    /// for its `growth_bytes`.
    pub(crate) fn check_capacity(
        &self,
        new: &Incoming<'_>,
        growth_bytes: Option<u64>,
        planned: PlannedLength,
    ) -> Result<(), PublishError> {
        let queue = self.queue;
        let refuses = queue.settings().overflow() == Some(Overflow::Reject);
        // For a dead letter, `Receiver` decides whether waiting dead letters count.
        let is_new = !marks_dead_letter(new.attributes);
        if let Some(name) = queue.settings().priority_header.as_ref().filter(|_| is_new) {
            new.number::<u8>(name)?;
        }
        if let Some(name) = queue.settings().ttl_header.as_ref().filter(|_| is_new) {
            new.number::<u64>(name)?;
        }
        let is_full = match growth_bytes {
            Some(bytes) => queue.limits().rejects_growth(bytes, planned),
            None => {
                (refuses && queue.limits().is_full_after(planned, new.form, new.content))
                    || (is_new && queue.limits().is_full_of_dead_letters(new, planned))
            }
        };
        if is_full {
            return Err(PublishError::QueueFull);
        }
        Ok(())
    }
}

/// The limit of the record format.
const FAIRNESS_KEY_BYTES_MAX: usize = 65_535;
/// The lowest priority that counts as high in a quorum queue, as in RabbitMQ 4.0.
pub(super) const QUORUM_HIGH_PRIORITY: u8 = 5;
