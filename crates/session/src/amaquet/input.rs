//! Reads frames from the input and closes the connection on framing errors.

use bytes::{Buf, BytesMut};
use tanda_model::Millis;
use tanda_wire::amaquet::envelope::Failure;
use tanda_wire::amaquet::{ErrorCode, FrameError, Header, Kind, Sender, Split, split_frame};

use super::claims::{Declarer, Reserved};
use super::link::Vhost;
use super::outbound::Asked;
use super::{AmaquetSession, State, published};
use crate::Session;
use crate::login::Authentication;

/// Each this many bytes received extend a frame's deadline by one second.
const BYTES_PER_SECOND: u64 = 64 << 10;

/// A partially received frame.
#[derive(Debug)]
pub(super) struct Partial {
    /// The header, once complete, and the payload's reservation.
    declared: Option<(Header, Reserved)>,
    /// When the wait for the rest began; `None` while reading is paused.
    since: Option<Millis>,
    /// Bytes received so far.
    have_bytes: usize,
}

impl AmaquetSession {
    /// Consumes complete frames from `input` while there is capacity.
    pub(super) fn take_frames(&mut self, input: &mut BytesMut) {
        let mut at = 0;
        while matches!(self.state, State::Open) && self.link.has_capacity() {
            let rest = input.get(at..).unwrap_or_default();
            if rest.is_empty() {
                self.partial = None;
                break;
            }
            match self.split(rest) {
                Ok(Split::Frame(frame)) => {
                    let partial = self.partial.take();
                    let Some(reserved) = self.reserve(partial, frame.header) else {
                        break;
                    };
                    at += frame.consumed();
                    self.on_frame(frame.header, frame.payload, reserved);
                }
                Ok(Split::Incomplete { header, .. }) => {
                    self.on_partial(header, rest.len());
                    break;
                }
                Err(error) => {
                    self.refuse_stream(&error);
                    break;
                }
            }
        }
        if matches!(self.state, State::Open) {
            input.advance(at);
        } else {
            input.clear();
        }
    }

    pub(super) fn split<'a>(&self, input: &'a [u8]) -> Result<Split<'a>, FrameError> {
        let max = self.link.config.limits.max_payload;
        match self.link.is_published() {
            true => published::split_frame(input, max),
            false => split_frame(input, Sender::Client, max),
        }
    }

    fn on_frame(&mut self, header: Header, payload: &[u8], reserved: Reserved) {
        let asked = Asked {
            opcode: header.opcode,
            request_id: header.request_id,
        };
        if self.link.config.authentication == Authentication::Off && !self.link.is_connected {
            if let Err(failure) = self.link.admit(None) {
                self.link.outbound.failure(asked, &failure);
                return self.finish();
            }
            self.link.connect();
        }
        if header.kind != Kind::Request {
            let text = "the kind of the frame must be request (1)".to_owned();
            let failure = Failure::new(ErrorCode::BadFrame, text);
            return self.link.outbound.failure(asked, &failure);
        }
        if let Err(failure) = self.link.serve(asked, payload, reserved) {
            self.link.outbound.failure(asked, &failure);
        }
        if self.link.vhost == Vhost::Unavailable {
            self.link.ask_vhost();
        }
    }

    /// Reserves memory for a payload, or closes the connection.
    fn reserve(&mut self, partial: Option<Partial>, header: Header) -> Option<Reserved> {
        if let Some((_, claim)) = partial.and_then(|partial| partial.declared) {
            return Some(claim);
        }
        let config = &self.link.config;
        let max = config.limits.payload_reservation;
        let by = match self.link.authority.caller {
            Some(_) => Declarer::Known,
            None => Declarer::Unauthenticated,
        };
        let claim = config.shared.reserve(header.payload_bytes, by, max);
        if claim.is_none() {
            self.finish();
        }
        claim
    }

    fn on_partial(&mut self, header: Option<Header>, have_bytes: usize) {
        let partial = self.partial.take();
        let since = partial.as_ref().and_then(|partial| partial.since);
        let declared = match header {
            Some(header) => match self.reserve(partial, header) {
                Some(claim) => Some((header, claim)),
                None => return,
            },
            None => None,
        };
        self.partial = Some(Partial {
            declared,
            since,
            have_bytes,
        });
    }

    /// Runs the partial frame's timer only while the socket is being read.
    pub(super) fn update_frame_timer(&mut self) {
        let reads = matches!(self.state, State::Open) && self.wants_read();
        let now = self.link.now;
        if let Some(partial) = &mut self.partial {
            partial.since = match partial.since {
                Some(since) if reads => Some(since),
                None if reads => Some(now),
                Some(_) | None => None,
            };
        }
    }

    /// The deadline for completing the partial frame.
    pub(super) fn frame_deadline(&self) -> Option<Millis> {
        let partial = self.partial.as_ref()?;
        let seconds = partial.have_bytes as u64 / BYTES_PER_SECOND;
        let timeout_ms = self.link.config.limits.partial_frame_timeout_ms;
        let allowed_ms = timeout_ms.saturating_add(seconds.saturating_mul(1_000));
        Some(partial.since?.after_ms(allowed_ms))
    }

    /// Closes the connection if the partial frame has timed out.
    pub(super) fn cut_off_when_late(&mut self) {
        if matches!(self.state, State::Open)
            && self.frame_deadline().is_some_and(|at| at <= self.link.now)
        {
            self.cut_off();
        }
    }

    /// Closes the connection because of a truncated frame.
    pub(super) fn cut_off(&mut self) {
        let partial = self.partial.take();
        let declared = partial.and_then(|partial| {
            let have_bytes = partial.have_bytes;
            partial.declared.map(|(header, _)| (header, have_bytes))
        });
        match declared {
            Some((header, have_bytes)) => {
                let have_bytes =
                    have_bytes.saturating_sub(tanda_wire::amaquet::frame::HEADER_BYTES);
                self.refuse_stream(&header.cut_off(have_bytes));
            }
            None => self.finish(),
        }
    }

    /// Reports a framing error and closes, since the rest of the stream cannot be trusted.
    fn refuse_stream(&mut self, error: &FrameError) {
        if let Some(code) = error.code().filter(|_| !self.link.is_published()) {
            let asked = Asked {
                opcode: error.opcode,
                request_id: error.request_id,
            };
            let failure = Failure::new(code, error.to_string());
            self.link.outbound.failure(asked, &failure);
        }
        self.finish();
    }
}
