//! Reads frames from the input and closes the connection on framing errors.

use std::ops::ControlFlow::{self, Break, Continue};

use bytes::{Buf, BytesMut};
use tanda_model::Millis;
use tanda_wire::amaquet::envelope::Failure;
use tanda_wire::amaquet::frame::HEADER_BYTES;
use tanda_wire::amaquet::{ErrorCode, FrameError, Header, Kind, Sender, Split, split_frame};

use super::claims::{Declarer, Reserved};
use super::link::{Amaquet, Link, VhostLookup};
use super::outbound::CallOrigin;
use super::published;
use crate::Actor;
use crate::lifecycle::{CloseReason, PeerTimer, Protocol};

/// Each this many bytes received extend a frame's deadline by one second.
const BYTES_PER_SECOND: u64 = 64 << 10;

/// A partially received frame.
#[derive(Debug)]
pub(crate) struct PartialFrame {
    /// The header, once complete, and the payload's reservation.
    declared: Option<(Header, Reserved)>,
    /// When the wait for the rest began; `None` while reading is paused.
    since: Option<Millis>,
    /// Bytes received so far.
    have_bytes: usize,
}

impl PartialFrame {
    /// A frame whose timeout starts before its first byte.
    pub(super) const fn expected(now: Millis) -> Self {
        Self {
            declared: None,
            since: Some(now),
            have_bytes: 0,
        }
    }
}

/// The timeout of the partial frame, if there is one.
impl PeerTimer<Amaquet> for Option<PartialFrame> {
    #[inline]
    fn update(link: &mut Link, is_reading: bool) {
        if let Some(partial) = &mut link.timer {
            partial.since = is_reading.then(|| partial.since.unwrap_or(link.now));
        }
    }

    #[inline]
    fn deadline(link: &Link) -> Option<Millis> {
        let partial = link.timer.as_ref()?;
        let seconds = partial.have_bytes as u64 / BYTES_PER_SECOND;
        let timeout_ms = link.config.limits.partial_frame_timeout_ms;
        let allowed_ms = timeout_ms.saturating_add(seconds.saturating_mul(1_000));
        Some(partial.since?.after_ms(allowed_ms))
    }

    /// A timeout truncates the frame as the end of the input does.
    fn on_timer(link: &mut Link) -> Option<CloseReason<Amaquet>> {
        (Self::deadline(link)? <= link.now).then_some(CloseReason::EndOfInput)
    }
}

/// Consumes complete frames while there is capacity. Breaks if the connection must close.
pub(super) fn take_frames(link: &mut Link, input: &mut BytesMut) -> ControlFlow<()> {
    let mut at = 0;
    while Amaquet::has_capacity(link) {
        let rest = input.get(at..).unwrap_or_default();
        if rest.is_empty() {
            link.timer = None;
            break;
        }
        match split(link, rest) {
            Ok(Split::Frame(frame)) => {
                let reserved = reserve(link, frame.header)?;
                at += frame.consumed();
                on_frame(link, frame.header, frame.payload, reserved)?;
            }
            Ok(Split::Incomplete { header, .. }) => {
                on_partial(link, header, rest.len())?;
                break;
            }
            Err(error) => {
                refuse_stream(link, &error);
                return Break(());
            }
        }
    }
    input.advance(at);
    Continue(())
}

pub(super) fn split<'a>(link: &Link, input: &'a [u8]) -> Result<Split<'a>, FrameError> {
    let max = link.config.limits.max_payload;
    match link.is_published() {
        true => published::split_frame(input, max),
        false => split_frame(input, Sender::Client, max),
    }
}

fn on_frame(
    link: &mut Link,
    header: Header,
    payload: &[u8],
    reserved: Reserved,
) -> ControlFlow<()> {
    let asked = CallOrigin {
        opcode: header.opcode,
        request_id: header.request_id,
    };
    if !link.is_connected
        && !link.needs_auth()
        && let subject = link.protocol.caller.as_ref().and_then(Actor::subject)
        && let Err(failure) = link.admit(link.protocol.selected_vhost.clone(), subject)
    {
        link.outbound.failure(asked, &failure);
        return Break(());
    }
    if header.kind != Kind::Request {
        let text = "the kind of the frame must be request (1)".to_owned();
        let failure = Failure::new(ErrorCode::BadFrame, text);
        link.outbound.failure(asked, &failure);
        return Continue(());
    }
    if let Err(failure) = link.serve(asked, payload, reserved) {
        link.outbound.failure(asked, &failure);
    }
    if link.protocol.vhost == VhostLookup::Unavailable {
        link.ask_vhost();
    }
    Continue(())
}

/// Reserves memory for a payload, or takes the reservation of the partial frame.
fn reserve(link: &mut Link, header: Header) -> ControlFlow<(), Reserved> {
    if let Some((_, claim)) = link.timer.take().and_then(|partial| partial.declared) {
        return Continue(claim);
    }
    let config = &link.config;
    let max = config.limits.payload_reservation;
    let by = match link.protocol.caller {
        Some(_) => Declarer::Known(link.tenant()),
        None => Declarer::Unauthenticated,
    };
    let claim = config.shared.reserve(header.payload_bytes, by, max);
    claim.map_or(Break(()), Continue)
}

fn on_partial(link: &mut Link, header: Option<Header>, have_bytes: usize) -> ControlFlow<()> {
    let since = link.timer.as_ref().and_then(|partial| partial.since);
    let declared = match header {
        Some(header) => Some((header, reserve(link, header)?)),
        None => None,
    };
    link.timer = Some(PartialFrame {
        declared,
        since,
        have_bytes,
    });
    Continue(())
}

/// Reports the partial frame as truncated, if its header has arrived.
pub(super) fn report_truncated(link: &mut Link) {
    if let Some(partial) = link.timer.take()
        && let Some((header, _)) = partial.declared
    {
        let have_bytes = partial.have_bytes.saturating_sub(HEADER_BYTES);
        refuse_stream(link, &header.cut_off(have_bytes));
    }
}

/// Reports a framing error, after which the stream cannot be trusted.
fn refuse_stream(link: &mut Link, error: &FrameError) {
    if let Some(code) = error.code().filter(|_| !link.is_published()) {
        let asked = CallOrigin {
            opcode: error.opcode,
            request_id: error.request_id,
        };
        let failure = Failure::new(code, error.to_string());
        link.outbound.failure(asked, &failure);
    }
}
