//! `publish`, which carries a message in one frame.
//!
//! The envelope is appended to the current read's batch, with one copy of the body.

use tanda_model::{Envelope, Form, PublishItem, PublishTarget, QueueRequest, Request, Span};
use tanda_wire::firemq::frame::Frame;
use tanda_wire::firemq::publish::Publish;
use tanda_wire::firemq::{Properties, RawMap, ReplyCode, Value, peek_uint};
use tanda_wire::mapping::{FireMessage, with_string_keys};

use super::confirms::Rejection;
use super::delivery_size;
use super::fault::Fault;
use super::link::Link;
use super::open::Open;
use super::pending::{Segment, Waiting};
use super::topology::NAME_BYTES_MAX;
use crate::batch::{position, shifted};
use crate::header_keys::{ConvertedKeys, fire_key};
use crate::login::Identity;
use crate::republish::{Republish, fire_delay_ms};

/// Maximum header bytes per message. Reading them for keys and routing blocks the shard.
const HEADERS_BYTES_MAX: usize = 1 << 20;

/// Bytes at which a batch is sent even if more input is available.
const BATCH_BYTES_MAX: usize = 256 << 10;
/// Messages at which a batch is sent.
const BATCH_ITEMS_MAX: usize = 8 << 10;

impl Open {
    /// Handles a publish.
    ///
    /// # Errors
    /// A publish without confirms was rejected, or `seq` is out of sequence (fatal).
    #[inline]
    pub(super) fn on_publish(&mut self, link: &mut Link, frame: &Frame<'_>) -> Result<(), Fault> {
        let publish = match Publish::decode(frame.header) {
            Ok(publish) => publish,
            Err(error) => {
                let seq = peek_uint(frame.header, "seq").unwrap_or(0);
                return self.refuse(link, seq, Fault::of_header(&error));
            }
        };
        // Store the headers in their delivered form, so that the size checks hold for the delivery.
        let mut scratch = Vec::new();
        let publish = match with_string_keys(publish.headers, &mut scratch, HEADERS_BYTES_MAX) {
            Ok(headers) => Publish { headers, ..publish },
            Err(error) => {
                return self.refuse(link, publish.seq, Fault::precondition(error.to_string()));
            }
        };
        match self.check(link, &publish, frame.payload.len()) {
            Ok(checked) => self.add(link, &publish, frame.payload, checked),
            Err(fault) => self.refuse(link, publish.seq, fault),
        }
    }

    /// Rejects what can be rejected without the engine.
    #[inline]
    fn check(
        &mut self,
        link: &Link,
        publish: &Publish<'_>,
        body_bytes: usize,
    ) -> Result<MessageMetadata, Fault> {
        if publish.exchange.len() > NAME_BYTES_MAX || publish.key.len() > NAME_BYTES_MAX {
            let text = format!("an exchange or key has more than {NAME_BYTES_MAX} bytes");
            return Err(Fault::precondition(text));
        }
        let (exchange, key) = (publish.exchange.as_bytes(), publish.key.as_bytes());
        let authorized = link
            .permits()
            .authorize_publish(&mut self.written, exchange, key);
        authorized.map_err(Fault::refused)?;
        let max = link.config.max_message_bytes;
        if body_bytes as u64 > max {
            return Err(Fault::precondition(format!(
                "message size {body_bytes} is larger than configured max size {max}"
            )));
        }
        let headers_bytes = publish.headers.as_bytes().len();
        if headers_bytes > HEADERS_BYTES_MAX {
            return Err(Fault::precondition(format!(
                "headers have {headers_bytes} bytes: {HEADERS_BYTES_MAX} are allowed"
            )));
        }
        delivery_size::check(publish, body_bytes, link.frame_max)?;
        if publish.props.is_empty() {
            return Ok(MessageMetadata::default());
        }
        let props = publish.props.fields();
        check_user(&props, &*link.access.identity)?;
        Ok(MessageMetadata {
            priority: props.priority,
            ttl_ms: (props.expiration_ms != 0).then_some(props.expiration_ms),
        })
    }

    #[inline]
    fn add(
        &mut self,
        link: &mut Link,
        publish: &Publish<'_>,
        body: &[u8],
        checked: MessageMetadata,
    ) -> Result<(), Fault> {
        let is_confirmed = publish.seq != 0;
        let joined = self.batch.joins(is_confirmed, publish.mandatory);
        let run = joined.and_then(|segment| segment.first_tag);
        self.count(publish.seq)?;
        let first_tag = is_confirmed.then(|| self.confirms.give(run));
        let start = self.batch.data.len();
        let data = &mut self.batch.data;
        let (exchange, key) = (publish.exchange.as_bytes(), publish.key.as_bytes());
        Envelope::write_names(data, exchange, key);
        let message = FireMessage {
            persistent: publish.persistent,
            props: publish.props,
            headers: publish.headers,
        };
        let length_at = data.len();
        data.extend_from_slice(&[0; 4]);
        message.encode(data);
        let properties = position(data.len() - length_at - 4).to_be_bytes();
        if let Some(field) = data.get_mut(length_at..length_at + 4) {
            field.copy_from_slice(&properties);
        }
        let headers_at = data.len() - publish.headers.as_bytes().len();
        data.reserve(4 + body.len());
        data.extend_from_slice(&position(body.len()).to_be_bytes());
        data.extend_from_slice(body);
        let mut item = PublishItem {
            target: PublishTarget::Route,
            content: Span {
                start: position(start),
                len: position(data.len() - start),
            },
            form: Form::Fire,
            priority: checked.priority,
            transient: !publish.persistent,
            ttl_ms: checked.ttl_ms,
            ..PublishItem::default()
        };
        let mut converted = None;
        if !publish.headers.is_empty() {
            converted = read_headers(publish.headers, position(headers_at), &mut item);
        }
        if let Some(keys) = &converted {
            keys.store(&mut item, |key| self.batch.append(key));
        }
        let segment = Segment {
            kind: is_confirmed,
            first_tag,
            mandatory: publish.mandatory,
            start,
            count: 1,
            is_closed: converted.is_some(),
        };
        self.batch.push(item, segment);
        if self.batch.data.len() >= BATCH_BYTES_MAX || self.batch.items.len() >= BATCH_ITEMS_MAX {
            self.send_batch(link);
        }
        Ok(())
    }

    /// Checks that `seq` is in sequence.
    #[inline]
    fn count(&self, seq: u64) -> Result<(), Fault> {
        let next = self.confirms.next();
        if seq != 0 && seq != next {
            let text = format!("publish with seq {seq} is out of sequence: expected {next}");
            return Err(Fault::new(ReplyCode::CommandInvalid, text).fatal());
        }
        Ok(())
    }

    /// Rejects a message with a nack, or with an error if it has no `seq`.
    #[cold]
    fn refuse(&mut self, link: &mut Link, seq: u64, fault: Fault) -> Result<(), Fault> {
        self.count(seq)?;
        if seq == 0 {
            return Err(fault);
        }
        if let Some(last) = self.batch.segments.last_mut() {
            // End the run, because its numbers must be consecutive.
            last.is_closed = true;
        }
        let first = self.confirms.give(None);
        let rejection = Rejection {
            code: fault.code,
            text: &fault.text,
        };
        let outcomes = core::iter::once(Err(rejection));
        self.confirms.answer(first, outcomes, &mut link.outbound);
        Ok(())
    }

    pub(super) fn send_batch(&mut self, link: &mut Link) {
        if self.batch.items.is_empty() {
            return;
        }
        let batch = core::mem::take(&mut self.batch);
        let (published, batch) = batch.into_request(link.access.vhost, Some(link.conn));
        let token = link.pending.insert(Waiting::Publish(published));
        let reply = link.reply_to(token);
        link.requests
            .push(Request::Queue(reply, QueueRequest::Publish(batch)));
    }
}

/// The properties that the engine needs.
#[derive(Clone, Copy, Debug, Default)]
struct MessageMetadata {
    priority: u8,
    ttl_ms: Option<u64>,
}

fn check_user(props: &Properties<'_>, identity: &dyn Identity) -> Result<(), Fault> {
    let (user, name) = (props.user_id, identity.name());
    if user.is_empty() || user == name || identity.may_impersonate() {
        return Ok(());
    }
    Err(Fault::precondition(format!(
        "user_id is '{user}', but the connection's user is '{name}'"
    )))
}

/// Reads Tanda's extension headers, which start at `at` in the batch. An invalid weight or delay is
/// ignored, since an application may use the same names.
fn read_headers(
    headers: RawMap<'_>,
    at: u32,
    item: &mut PublishItem,
) -> Option<Box<ConvertedKeys>> {
    let mut republish = Republish::default();
    let mut fairness_key = None;
    for (key, value) in headers {
        let Value::Str(key) = key else { continue };
        if !key.starts_with("x-") {
            continue;
        }
        // The last duplicate wins.
        match (key, value) {
            ("x-fairness-key", _) => fairness_key = fire_key(&value).or(fairness_key),
            ("x-weight", Value::Uint(number)) => {
                item.weight = u32::try_from(number).unwrap_or(item.weight);
            }
            ("x-delay", _) => item.delay_ms = fire_delay_ms(&value).unwrap_or(item.delay_ms),
            _ => republish.note_fire(key, &value),
        }
    }
    let span_of = |key: &str| shifted(span_in(headers, key), at);
    ConvertedKeys::split(
        fairness_key,
        republish.into_idempotency_key(),
        item,
        span_of,
    )
}

/// The span of `part` within the headers.
fn span_in(headers: RawMap<'_>, part: &str) -> Span {
    let start = part.as_ptr().addr() - headers.as_bytes().as_ptr().addr();
    Span {
        start: position(start),
        len: position(part.len()),
    }
}
