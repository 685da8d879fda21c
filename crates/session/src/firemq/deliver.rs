//! Encodes `deliver` and `get_ok`.
//!
//! Frames are written directly from the engine's buffers to the output. Messages from other
//! protocols are converted first.

use bytes::Bytes;
use tanda_model::{DeliveryBatch, DeliveryItem, Request, SubRequest};
use tanda_wire::firemq::RawMap;
use tanda_wire::firemq::consume::{Cancelled, Deliver, GetOk};
use tanda_wire::firemq::frame::{Framing, write_head};
use tanda_wire::mapping::with_string_keys;

use super::fault::Fault;
use super::link::Link;
use super::open::Open;
use super::outbound::clip;
use crate::convert::{AddedHeaders, FireForm, FireScratch, Oversized, to_fire};
use crate::outflow::{Bodies, Body, Encoding};
use crate::own_settlements::OwnSettlements;
use crate::unacked::HeldMessage;

/// The addressing fields of a delivery.
#[derive(Clone, Copy, Debug)]
struct DeliveryFraming {
    /// The subscription id or request id.
    number: u64,
    tag: u64,
    frame_max: u32,
}

impl Open {
    pub(super) fn on_delivery(&mut self, link: &mut Link, token: u32, batch: &DeliveryBatch) {
        let Some(sub) = self.subs.by_token.get(&token) else {
            self.pool_freed += i64::try_from(batch.items.len()).unwrap_or(0);
            return link.requeue_unsent(batch);
        };
        let (id, no_ack) = (sub.id, sub.no_ack);
        let (frame_max, limit) = (link.frame_max, link.frame_limit());
        let mut own = OwnSettlements::default();
        link.outbound.reserve_for(batch);
        link.outbound
            .deliveries(batch.budget_bytes(), |out, bodies| {
                let mut scratch = FireScratch::default();
                for item in &batch.items {
                    let to = DeliveryFraming {
                        number: id,
                        tag: self.last_tag + 1,
                        frame_max: frame_max_of(item, frame_max, no_ack),
                    };
                    let message = to_fire(batch, item, to.frame_max as usize, &mut scratch);
                    let written = message.and_then(|it| {
                        let added = AddedHeaders::of(batch, item);
                        let write = |it: &FireForm<'_>| {
                            write_deliver(out, DeliveryFraming { frame_max, ..to }, item, it)
                        };
                        if !added.is_some_and(|added| write_with_added(&added, &it, write)) {
                            write_deliver(out, to, item, &it)?;
                        }
                        write_body(out, bodies, it.body, batch.shared(item, it.body));
                        Ok(())
                    });
                    if written.is_err() {
                        own.oversized(batch, item, limit);
                        continue;
                    }
                    self.last_tag = to.tag;
                    if no_ack {
                        own.sent(batch, item);
                    } else {
                        let held = HeldMessage::new(batch, item, token);
                        self.unacked.push(to.tag, held);
                    }
                }
            });
        let oversized = own.oversized;
        link.settle_own(own.items);
        if oversized > 0 {
            // Refund the credit of the oversized deliveries.
            self.pool_freed += i64::from(oversized) * i64::from(!no_ack);
            link.requests.push(Request::Sub(
                link.sub_id(token),
                SubRequest::Grant(oversized),
            ));
        }
    }

    /// Cancels a subscription from the broker's side, unless the peer is already unsubscribing.
    pub(super) fn cancel(&mut self, link: &mut Link, token: u32, fault: Fault) {
        let Some(sub) = self.subs.by_token.get(&token) else {
            return;
        };
        if sub.is_ending {
            return;
        }
        if let Some(sub) = self.subs.remove(token) {
            match sub.starting {
                // The subscribe is still unanswered, so fail it instead.
                Some(rid) => link.outbound.error(&fault.of(rid)),
                None => link.outbound.frame(&Cancelled {
                    sub: sub.id,
                    code: fault.code,
                    msg: clip(&fault.text),
                }),
            }
        }
    }

    /// Replies to `get`.
    ///
    /// # Errors
    /// The message exceeds the frame size and was requeued.
    pub(super) fn send_get_ok(
        &mut self,
        link: &mut Link,
        rid: u64,
        no_ack: bool,
        batch: &DeliveryBatch,
        remaining: u64,
    ) -> Result<(), Oversized> {
        let Some(item) = batch.items.first() else {
            return Ok(());
        };
        let frame_max = link.frame_max;
        let to = DeliveryFraming {
            number: rid,
            tag: self.last_tag + 1,
            frame_max: frame_max_of(item, frame_max, no_ack),
        };
        let mut scratch = FireScratch::default();
        let message = to_fire(batch, item, to.frame_max as usize, &mut scratch);
        let mut written = Err(Oversized);
        link.outbound.got(batch.budget_bytes(), |out, bodies| {
            written = message.and_then(|it| {
                let added = AddedHeaders::of(batch, item);
                let write = |it: &FireForm<'_>| {
                    write_got(
                        out,
                        DeliveryFraming { frame_max, ..to },
                        item,
                        remaining,
                        it,
                    )
                };
                if !added.is_some_and(|added| write_with_added(&added, &it, write)) {
                    write_got(out, to, item, remaining, &it)?;
                }
                write_body(out, bodies, it.body, batch.shared(item, it.body));
                Ok(())
            });
        });
        let mut own = OwnSettlements::default();
        match written {
            Ok(()) => {
                self.last_tag = to.tag;
                if no_ack {
                    own.sent(batch, item);
                } else {
                    let held = HeldMessage::new(batch, item, HeldMessage::GET);
                    self.unacked.push(to.tag, held);
                }
            }
            Err(Oversized) => own.oversized(batch, item, link.frame_limit()),
        }
        link.settle_own(own.items);
        written
    }
}

/// The frame limit for a message. The engine has already checked one that it removed on delivery.
fn frame_max_of(item: &DeliveryItem, frame_max: u32, no_ack: bool) -> u32 {
    if no_ack && !item.is_leased {
        u32::MAX
    } else {
        frame_max
    }
}

/// Returns whether the frame has room for the headers. If not, the message is sent without them.
#[cold]
fn write_with_added(
    added: &AddedHeaders<'_>,
    message: &FireForm<'_>,
    write: impl FnOnce(&FireForm<'_>) -> Result<(), Oversized>,
) -> bool {
    let headers = added.add_to_fire(message.headers);
    let headers = RawMap::from_checked(&headers);
    write(&FireForm {
        headers,
        ..message.clone()
    })
    .is_ok()
}

#[inline]
fn write_body(out: &mut Vec<u8>, bodies: &mut Bodies, body: &[u8], shared: Option<Bytes>) {
    match shared {
        None => out.extend_from_slice(body),
        Some(shared) => bodies.insert(out.len(), Body::new(shared, Encoding::Plain)),
    }
}

/// Appends the frame up to its body.
#[inline]
fn write_deliver(
    out: &mut Vec<u8>,
    to: DeliveryFraming,
    item: &DeliveryItem,
    message: &FireForm<'_>,
) -> Result<(), Oversized> {
    let mut scratch = Vec::new();
    let deliver = Deliver {
        sub: to.number,
        tag: to.tag,
        redelivered: item.deliveries > 1,
        exchange: &message.exchange,
        key: &message.key,
        props: message.props,
        headers: headers_of(message, to, &mut scratch)?,
    };
    let body = message.body.len();
    write_head(out, Framing::Stream, &deliver, body, to.frame_max)?;
    Ok(())
}

/// Appends the frame up to its body.
fn write_got(
    out: &mut Vec<u8>,
    to: DeliveryFraming,
    item: &DeliveryItem,
    remaining: u64,
    message: &FireForm<'_>,
) -> Result<(), Oversized> {
    let mut scratch = Vec::new();
    let got = GetOk {
        rid: to.number,
        tag: to.tag,
        redelivered: item.deliveries > 1,
        exchange: &message.exchange,
        key: &message.key,
        remaining,
        props: message.props,
        headers: headers_of(message, to, &mut scratch)?,
    };
    let body = message.body.len();
    write_head(out, Framing::Stream, &got, body, to.frame_max)?;
    Ok(())
}

/// A message's headers with string keys. An existing log can hold messages with other keys.
#[inline]
fn headers_of<'a>(
    message: &FireForm<'a>,
    to: DeliveryFraming,
    scratch: &'a mut Vec<u8>,
) -> Result<RawMap<'a>, Oversized> {
    let bytes_max = to.frame_max as usize;
    Ok(with_string_keys(message.headers, scratch, bytes_max)?)
}
