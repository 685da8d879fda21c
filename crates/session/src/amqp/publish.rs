//! `basic.publish`: assembles a message from its method, header and body frames.
//!
//! The envelope is built at the end of the connection's batch, with one copy from the frames. A
//! message moves to a separate buffer only if it spans reads or another channel interleaves.

use tanda_model::{AdminRequest, Envelope, ExchangeSpec, QueueRequest, Request, Span};
use tanda_wire::amqp::{Arguments, ContentHeader, ReplyCode, basic};

use super::barrier;
use super::channel::{Batch, Channel, Mode, Phase, Segment, Tx};
use super::checks::{self, MessageMetadata, Publisher};
use super::fault::Fault;
use super::link::Link;
use super::open::{CallOrigin, Open};
use super::pending::{Call, Waiting};
use crate::batch::{position, shifted};
use crate::permits::Permits;

/// Bytes at which a batch is sent even if more input is available.
pub(super) const BATCH_BYTES_MAX: usize = 256 << 10;
/// Messages at which a batch is sent.
pub(super) const BATCH_ITEMS_MAX: usize = 8 << 10;
/// Largest separately buffered message that is copied into a batch.
const COPY_BYTES_MAX: usize = 64 << 10;
/// Most memory to preallocate for an announced body.
const PREALLOCATE_BYTES_MAX: u64 = 1 << 20;
/// Beyond that, at most this multiple of the received bytes is allocated.
const GROWTH_FACTOR: usize = 16;

/// Checks topic permissions for the `CC` and `BCC` routing keys.
#[inline]
pub(super) fn authorize_extra_keys(
    permits: Permits<'_>,
    channel: &Channel,
    found: &MessageMetadata,
    properties: &[u8],
) -> Result<(), Fault> {
    if found.cc.is_empty() && found.bcc.is_empty() {
        return Ok(());
    }
    let properties = found.rewritten.as_deref().unwrap_or(properties);
    let cc = found.cc.iter().map(|key| key.of(properties));
    let bcc = found.bcc.iter().map(Vec::as_slice);
    for key in cc.chain(bcc) {
        let authorized = permits.authorize_extra_key(channel.written.as_ref(), key);
        authorized.map_err(Fault::refused)?;
    }
    Ok(())
}

impl Open {
    /// Handles the method frame, rejecting early what it can.
    pub(super) fn on_publish(
        &mut self,
        link: &mut Link,
        number: u16,
        publish: &basic::Publish<'_>,
    ) -> Result<(), Fault> {
        if publish.immediate {
            return Err(Fault::new(ReplyCode::NotImplemented, "immediate=true"));
        }
        self.note_publisher(link);
        let Some(channel) = self.channels.find(number) else {
            return Ok(());
        };
        let (exchange, key) = (publish.exchange, publish.routing_key);
        link.permits()
            .authorize_publish(&mut channel.written, exchange.as_bytes(), key.as_bytes())
            .map_err(Fault::refused)?;
        self.free_tail(number);
        let Some(channel) = self.channels.find(number) else {
            return Ok(());
        };
        let partial = &mut channel.partial;
        partial.phase = Phase::Header;
        partial.mandatory = publish.mandatory;
        partial.tail_at = Some(self.batch.data.len());
        self.tail = Some(number);
        let (exchange, key) = (publish.exchange.as_bytes(), publish.routing_key.as_bytes());
        Envelope::write_names(&mut self.batch.data, exchange, key);
        Ok(())
    }

    pub(super) fn on_header(
        &mut self,
        link: &mut Link,
        number: u16,
        payload: &[u8],
    ) -> Result<(), Fault> {
        let Some(channel) = self.channels.find(number) else {
            return Ok(());
        };
        match channel.partial.phase {
            Phase::Header => {}
            Phase::Idle => return Err(unexpected(NO_METHOD)),
            Phase::Body(_) => return Err(unexpected(NO_BODY)),
        }
        let header = ContentHeader::decode(payload)
            .map_err(|error| Fault::of_layout("content header", error))?;
        if header.class_id != basic::CLASS {
            let class = header.class_id;
            return Err(unexpected(&format!(
                "expected content header for class 60, got one for class {class} instead"
            )));
        }
        if header.weight != 0 {
            return Err(unexpected("a content header has weight 0"));
        }
        check_size(link, header.body_size)?;
        let publisher = Publisher {
            identity: &*link.access.identity,
            reply_queue: channel.reply_queue.as_deref(),
            wall_now: link.wall_now(),
        };
        let found = checks::check(header.properties, &publisher)?;
        authorize_extra_keys(link.permits(), channel, &found, header.properties.raw())?;
        let partial = &mut channel.partial;
        let (envelope_at, data) = match partial.tail_at {
            Some(at) => (at, &mut self.batch.data),
            None => (0, &mut partial.own),
        };
        let before = data.len();
        let properties = found
            .rewritten
            .as_deref()
            .unwrap_or_else(|| header.properties.raw());
        data.extend_from_slice(&position(properties.len()).to_be_bytes());
        let base = position(data.len() - envelope_at);
        data.extend_from_slice(properties);
        let body_size = u32::try_from(header.body_size).unwrap_or(u32::MAX);
        data.extend_from_slice(&body_size.to_be_bytes());
        let room = header.body_size.min(PREALLOCATE_BYTES_MAX);
        data.reserve(usize::try_from(room).unwrap_or_default());
        if partial.tail_at.is_none() {
            self.partial_bytes += data.len() - before;
        }
        partial.set_properties(found, base);
        partial.phase = Phase::Body(header.body_size);
        if header.body_size == 0 {
            return self.on_message(link, number);
        }
        Ok(())
    }

    pub(super) fn on_body(
        &mut self,
        link: &mut Link,
        number: u16,
        part: &[u8],
    ) -> Result<(), Fault> {
        let Some(channel) = self.channels.find(number) else {
            return Ok(());
        };
        let partial = &mut channel.partial;
        let missing = match partial.phase {
            Phase::Body(missing) => missing,
            Phase::Idle => return Err(unexpected(NO_METHOD)),
            Phase::Header => return Err(unexpected(NO_HEADER)),
        };
        let Some(missing) = missing.checked_sub(part.len() as u64) else {
            let text = "content body frame exceeds remaining content size";
            return Err(Fault::new(ReplyCode::FrameError, text));
        };
        partial.phase = Phase::Body(missing);
        match partial.tail_at {
            Some(_) => self.batch.data.extend_from_slice(part),
            None => {
                reserve_body(&mut partial.own, part.len(), missing);
                partial.own.extend_from_slice(part);
                self.partial_bytes += part.len();
                if self.partial_bytes > link.config.partial_bytes_max {
                    let text = "partially received messages exceed the connection's size limit";
                    return Err(Fault::new(ReplyCode::ResourceError, text));
                }
            }
        }
        if missing == 0 {
            return self.on_message(link, number);
        }
        Ok(())
    }

    /// Handles a complete message.
    fn on_message(&mut self, link: &mut Link, number: u16) -> Result<(), Fault> {
        let envelope_at = self.join_batch(link, number);
        let Some(channel) = self.channels.find(number) else {
            return Ok(());
        };
        if let Mode::Tx(_) = channel.mode {
            return self.on_tx_message(link, number, envelope_at);
        }
        let id = (channel.number, channel.epoch);
        let first_tag = if let Mode::Confirm(confirms) = &mut channel.mode {
            let joined = self.batch.joins(id, channel.partial.mandatory);
            Some(confirms.give(joined.and_then(|segment| segment.first_tag)))
        } else {
            None
        };
        finish(channel, &mut self.batch, envelope_at, first_tag);
        if self.batch.data.len() >= BATCH_BYTES_MAX || self.batch.items.len() >= BATCH_ITEMS_MAX {
            self.send_batch(link);
        }
        Ok(())
    }

    /// Moves a complete envelope to the end of the batch and returns its offset.
    fn join_batch(&mut self, link: &mut Link, number: u16) -> usize {
        let Some(channel) = self.channels.find(number) else {
            return self.batch.data.len();
        };
        if let Some(at) = channel.partial.tail_at.take() {
            self.tail = None;
            return at;
        }
        let own = core::mem::take(&mut channel.partial.own);
        self.partial_bytes = self.partial_bytes.saturating_sub(own.len());
        self.free_tail(number);
        if own.len() <= COPY_BYTES_MAX && !self.batch.is_empty() {
            let at = self.batch.data.len();
            self.batch.data.extend_from_slice(&own);
            return at;
        }
        self.send_batch(link);
        self.batch.data = own;
        0
    }

    /// Moves another channel's partial message out of the batch.
    pub(super) fn free_tail(&mut self, number: u16) {
        if self.tail.is_some_and(|owner| owner != number) {
            self.move_tail();
        }
    }

    /// Moves the batch's trailing partial message to a separate buffer.
    pub(super) fn move_tail(&mut self) {
        let Some(owner) = self.tail.take() else {
            return;
        };
        let Some(channel) = self.channels.find(owner) else {
            return;
        };
        let partial = &mut channel.partial;
        if let Some(at) = partial.tail_at.take() {
            partial.own = self.batch.data.split_off(at.min(self.batch.data.len()));
            self.partial_bytes += partial.own.len();
        }
    }

    /// Discards a channel's partial message.
    pub(super) fn drop_partial(&mut self, number: u16) {
        let Some(channel) = self.channels.find(number) else {
            return;
        };
        let partial = core::mem::take(&mut channel.partial);
        self.partial_bytes = self.partial_bytes.saturating_sub(partial.own.len());
        if let Some(at) = partial.tail_at {
            self.batch.data.truncate(at);
            self.tail = None;
        }
    }

    /// Sends the batch's complete messages.
    pub(super) fn send_batch(&mut self, link: &mut Link) {
        self.move_tail();
        if self.batch.items.is_empty() {
            return;
        }
        let batch = core::mem::take(&mut self.batch);
        self.repeat.expect(&batch);
        let (published, batch) = batch.into_request(link.access.vhost, Some(link.conn));
        barrier::on_sent(&mut self.channels, &published);
        let token = link.pending.insert(Waiting::Publish(published));
        let reply = link.reply_to(token);
        link.requests
            .push(Request::Queue(reply, QueueRequest::Publish(batch)));
    }

    /// Buffers a message until the commit, but checks now that its exchange exists.
    fn on_tx_message(
        &mut self,
        link: &mut Link,
        number: u16,
        envelope_at: usize,
    ) -> Result<(), Fault> {
        let envelope = match envelope_at {
            0 => core::mem::take(&mut self.batch.data),
            at => self.batch.data.split_off(at),
        };
        let Some(channel) = self.channels.find(number) else {
            return Ok(());
        };
        let Mode::Tx(tx) = &mut channel.mode else {
            return Ok(());
        };
        if tx.batch.data.len().saturating_add(envelope.len()) > link.config.tx_bytes_max {
            let max = link.config.tx_bytes_max;
            return Err(Fault::precondition(format!(
                "the transaction exceeds its size limit of {max} bytes; commit more often"
            )));
        }
        let at = tx.batch.data.len();
        let exchange = envelope
            .split_first()
            .and_then(|(len, rest)| rest.get(..usize::from(*len)))
            .unwrap_or_default();
        let must_find = !exchange.is_empty() && !tx.found.iter().any(|it| it == exchange);
        let exchange = exchange.to_vec();
        let mut tx_batch = core::mem::take(&mut tx.batch);
        match at {
            0 => tx_batch.data = envelope,
            _ => tx_batch.data.extend_from_slice(&envelope),
        }
        finish(channel, &mut tx_batch, at, None);
        if let Mode::Tx(tx) = &mut channel.mode {
            tx.batch = tx_batch;
        }
        if must_find {
            let name = String::from_utf8_lossy(&exchange).into_owned();
            let spec = ExchangeSpec {
                vhost: link.access.vhost,
                name,
                passive: true,
                ..ExchangeSpec::default()
            };
            let request = AdminRequest::DeclareExchange(Box::new(spec));
            let to = CallOrigin::new(number, basic::Publish::ID, true);
            self.call_for(link, to, Call::FindExchange { exchange }, request);
        }
        Ok(())
    }
}

const NO_METHOD: &str = "expected method frame, got non method frame instead";
pub(super) const NO_HEADER: &str =
    "expected content header for class 60, got non content header frame instead";
pub(super) const NO_BODY: &str = "expected content body, got non content body frame instead";

pub(super) fn unexpected(text: &str) -> Fault {
    Fault::new(ReplyCode::UnexpectedFrame, text)
}

/// Reserves the whole message once enough of it has arrived to trust its size. Doubling to the end
/// would hold a large body twice.
fn reserve_body(data: &mut Vec<u8>, part_bytes: usize, missing: u64) {
    /// For the keys that may follow the envelope.
    const SPARE_BYTES: usize = 1024;
    let missing = usize::try_from(missing).unwrap_or(usize::MAX);
    if data.capacity() - data.len() < part_bytes && missing / GROWTH_FACTOR <= data.len() {
        data.reserve_exact(part_bytes + missing + SPARE_BYTES);
    }
}

fn check_size(link: &Link, body_size: u64) -> Result<(), Fault> {
    let max = link.config.max_message_bytes.min(u64::from(u32::MAX >> 1));
    if body_size > max {
        return Err(Fault::precondition(format!(
            "message size {body_size} is larger than configured max size {max}"
        ))
        .by(basic::Publish::ID));
    }
    Ok(())
}

/// Adds the message whose envelope spans from `at` to the end of the batch's data.
pub(super) fn finish(channel: &mut Channel, batch: &mut Batch, at: usize, first_tag: Option<u64>) {
    channel.published += 1;
    let partial = &mut channel.partial;
    partial.phase = Phase::Idle;
    let base = position(at);
    let mut item = partial.item;
    item.content = Span {
        start: base,
        len: position(batch.data.len() - at),
    };
    item.fairness_key = shifted(item.fairness_key, base);
    item.idempotency_key = item.idempotency_key.map(|key| shifted(key, base));
    let mut is_closed = false;
    if !partial.extra_keys.is_empty() || !partial.bcc.is_empty() {
        let start = position(batch.extra_keys.len());
        let cc = partial.extra_keys.drain(..);
        batch.extra_keys.extend(cc.map(|key| shifted(key, base)));
        for key in partial.bcc.drain(..) {
            is_closed = true;
            let key = batch.append(&key);
            batch.extra_keys.push(key);
        }
        let len = position(batch.extra_keys.len()) - start;
        item.extra_keys = Span { start, len };
    }
    if let Some(keys) = partial.converted_keys.take() {
        is_closed = true;
        keys.store(&mut item, |key| batch.append(key));
    }
    let segment = Segment {
        kind: (channel.number, channel.epoch),
        first_tag,
        mandatory: channel.partial.mandatory,
        start: at,
        count: 1,
        is_closed,
    };
    batch.push(item, segment);
}

impl Tx {
    pub(super) fn is_empty(&self) -> bool {
        self.batch.items.is_empty() && self.settled.is_empty()
    }
}
