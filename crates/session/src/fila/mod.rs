//! One Fila connection.
//!
//! ```text
//!                 on_bytes                       next_request
//!  socket ──────► frames ─► Open ─► on_*.rs ───► Requests ──────► engine
//!                             │ immediate replies
//!                             ▼
//!  socket ◄────── Outbound ◄─ events.rs, replies.rs ◄──────────── engine
//!         output                                    on_event
//! ```
//!
//! The driver owns the socket, the buffers and the clock. It must:
//! - call [`FilaSession::on_bytes`] when bytes arrive, and after an event if `input` is not empty;
//!   frames over the limits stay in `input` until replies free capacity;
//! - after every call, drain [`FilaSession::next_request`], write [`FilaSession::output`], and
//!   report it with [`FilaSession::on_written`];
//! - read the socket only while [`FilaSession::wants_read`];
//! - call [`FilaSession::on_timer`] at [`FilaSession::next_deadline`];
//! - once [`FilaSession::is_closing`] and the output is written, shut down the write side, briefly
//!   drain the input (unread bytes would cause a reset that discards the last reply), close the
//!   socket and call [`FilaSession::close`].

mod authority;
mod cluster;
mod cluster_replies;
mod config;
mod driven;
mod errors;
mod events;
mod handshake;
mod input_buffer;
mod keepalive;
mod key_replies;
mod link;
mod on_admin;
mod on_cluster;
mod on_keys;
mod on_publish;
mod on_settle;
mod on_subscribe;
mod open;
mod outbound;
mod permissions;
mod queue_settings;
mod replies;
mod requests;
mod slots;
mod throttles;
mod unsent;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use bytes::{Buf, Bytes, BytesMut};
use tanda_model::{ConnId, ConnRequest, Millis, Request, WallOffset};
use tanda_wire::fila::frame::{FrameError, FrameHeader, LENGTH_BYTES, split_frame};

use crate::Session;
use crate::quota::Admission;
use crate::reasons::PendingReasons;
use authority::Authority;
pub use config::{Authentication, SessionConfig};
use handshake::AwaitHandshake;
use input_buffer::reserve_for_frame;
use link::{Call, Link};
use open::{Next, Open};
use outbound::Outbound;
use requests::Requests;
use slots::Slots;

/// How long a drain report may wait for another request to accompany. Most consumers ack
/// immediately, and a separate report would double the wakeups.
const DRAINED_HOLD_MS: u64 = 20;

/// How long to wait for the header after an oversized length, before replying without its request
/// ID.
const LONE_LENGTH_MS: u64 = 1_000;

/// Maximum handshake size. The API key has at most 65,535 bytes; the rest allows for future fields.
const HANDSHAKE_BYTES_MAX: u32 = 128 << 10;

/// The state of one connection. It uses no I/O, clock or threads.
#[derive(Debug)]
pub struct FilaSession {
    link: Link,
    state: State,
    /// See [`FilaSession::at_listener`].
    listener: &'static str,
    /// Input bytes left over from the previous call.
    seen_bytes: usize,
    /// See [`Session::pause_reading`].
    lacks_memory: bool,
    /// An oversized length that awaits its header, and when it arrived.
    lone_length: Option<(Millis, FrameError)>,
    /// When drained bytes must be reported to the engine.
    drained_due: Option<Millis>,
}

#[derive(Debug)]
enum State {
    AwaitHandshake(AwaitHandshake),
    Open(Open),
    Closing(Closing),
    Gone,
}

/// No new requests are read; in-flight replies are still sent.
#[derive(Debug)]
struct Closing {
    /// When to close even if replies are outstanding.
    give_up_at: Millis,
}

impl FilaSession {
    /// Creates the session for a newly accepted connection.
    #[must_use]
    pub fn new(conn: ConnId, config: Arc<SessionConfig>, now: Millis) -> Self {
        let outbound = Outbound::new(config.frame_bytes_max());
        let link = Link {
            conn,
            config,
            now,
            wall_offset: WallOffset::ZERO,
            slots: Slots::default(),
            requests: Requests::default(),
            outbound,
            authority: Authority::new(),
            cluster: None,
            quota: Admission::default(),
            reasons: PendingReasons::default(),
            is_connected: false,
        };
        let state = State::AwaitHandshake(AwaitHandshake::new(&link));
        Self {
            link,
            state,
            listener: "fila",
            seen_bytes: 0,
            lacks_memory: false,
            lone_length: None,
            drained_due: None,
        }
    }

    /// Names the connection's listener, as in [`tanda_model::NodeInfo`]; `fila` by default.
    #[must_use]
    pub const fn at_listener(mut self, name: &'static str) -> Self {
        self.listener = name;
        self
    }

    fn set_now(&mut self, now: Millis) {
        self.link.now = self.link.now.max(now);
        let deadline = self.link.authority.deadline(self.link.wall_offset);
        if deadline.is_some_and(|at| at <= self.link.now) {
            self.check_key();
        }
    }

    const fn is_receiving(&self) -> bool {
        matches!(self.state, State::AwaitHandshake(_) | State::Open(_))
    }

    /// Takes one complete frame, or starts closing on a framing error.
    fn take_frame(&mut self, input: &mut BytesMut) -> Option<(FrameHeader, Bytes)> {
        let length_max = self.length_max();
        let found = split_frame(input, length_max).map(|frame| frame.map(|frame| frame.consumed));
        let header = FrameHeader::parse(input.get(LENGTH_BYTES..).unwrap_or_default());
        match found {
            Err(FrameError::TooLarge {
                header: None,
                length,
                length_max,
            }) => {
                let error = FrameError::TooLarge {
                    header: None,
                    length,
                    length_max,
                };
                self.lone_length.get_or_insert((self.link.now, error));
                return None;
            }
            Err(error) => {
                self.refuse_stream(&error);
                return None;
            }
            Ok(_) => {}
        }
        if let (State::AwaitHandshake(_), Some(header)) = (&self.state, header)
            && !AwaitHandshake::accepts(&mut self.link, header)
        {
            self.begin_closing();
            return None;
        }
        let (Ok(Some(consumed)), Some(header)) = (found, header) else {
            reserve_for_frame(input);
            return None;
        };
        let mut frame = input.split_to(consumed);
        frame.advance(tanda_wire::fila::frame::FRAME_OVERHEAD_BYTES);
        Some((header, frame.freeze()))
    }

    fn length_max(&self) -> u32 {
        let max = u32::try_from(self.link.outbound.frame_bytes_max()).unwrap_or(u32::MAX);
        match self.state {
            State::AwaitHandshake(_) => max.min(HANDSHAKE_BYTES_MAX),
            State::Open(_) | State::Closing(_) | State::Gone => max,
        }
    }

    fn on_frame(&mut self, header: FrameHeader, part: Bytes) {
        match &mut self.state {
            State::AwaitHandshake(_) => {
                let FrameHeader {
                    opcode, request_id, ..
                } = header;
                let call = Call {
                    opcode,
                    request_id,
                    body: part,
                };
                match AwaitHandshake::on_handshake(&mut self.link, &call) {
                    Some(open) => self.state = State::Open(open),
                    None => self.begin_closing(),
                }
            }
            State::Open(open) => match open.on_frame(&mut self.link, header, part) {
                Next::Stay => {}
                Next::Close => self.begin_closing(),
            },
            State::Closing(_) | State::Gone => {}
        }
    }

    /// Reports a bad length and closes, since the rest of the stream cannot be trusted.
    fn refuse_stream(&mut self, error: &FrameError) {
        self.link
            .invalid_frame(error.request_id(), &error.to_string());
        self.begin_closing();
    }

    /// Tells the keepalive whether the socket is being read.
    fn after_input(&mut self) {
        let reading = self.wants_read();
        if let State::Open(open) = &mut self.state {
            open.keepalive.on_reading(self.link.now, reading);
        }
    }

    /// Reports drained bytes to the engine, immediately if they reach a quarter of the budget.
    fn after_output(&mut self) {
        let drained = self.link.outbound.drained();
        if drained == 0 || matches!(self.state, State::Gone) {
            return;
        }
        if drained >= self.link.config.outbound_bytes_max / 4 {
            self.report_drained();
        } else {
            self.drained_due
                .get_or_insert_with(|| self.link.now.after_ms(DRAINED_HOLD_MS));
        }
    }

    fn report_drained(&mut self) {
        self.drained_due = None;
        let bytes = self.link.outbound.take_drained();
        if bytes > 0 {
            self.link
                .requests
                .push(Request::Conn(self.link.conn, ConnRequest::Drained(bytes)));
        }
    }

    fn begin_closing(&mut self) {
        self.link.cancel_all();
        self.link.quota.release();
        self.lone_length = None;
        let give_up_at = self.link.now.after_ms(self.link.config.pong_timeout_ms);
        self.state = State::Closing(Closing { give_up_at });
    }

    /// Closes without flushing, because the peer is unresponsive.
    fn on_dead(&mut self) {
        self.link.cancel_all();
        self.link.quota.release();
        self.link.outbound.shut();
        self.state = State::Closing(Closing {
            give_up_at: self.link.now,
        });
    }
}
