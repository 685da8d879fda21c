//! Frame validation and dispatch for an open connection.

use tanda_model::SettleItem;
use tanda_wire::firemq::consume::Ack;
use tanda_wire::firemq::frame::Frame;
use tanda_wire::firemq::message::ToServer;
use tanda_wire::firemq::session::Pong;
use tanda_wire::firemq::{Direction, Op, ReplyCode, peek_uint};

use super::confirms::Confirms;
use super::fault::Fault;
use super::link::Link;
use super::pending::Batch;
use super::renewal;
use super::subscribe::Subs;
use crate::permits::WritableExchange;
use crate::reasons::PendingReasons;
use crate::unacked::Unacked;

/// A frame's effect on the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FrameEffect {
    Stay,
    /// The frame was not consumed; it must wait for an unsubscribe to finish.
    Wait,
    /// The peer sent `close`.
    Closed,
}

/// A connection after its handshake.
#[derive(Debug, Default)]
pub(crate) struct Open {
    pub(super) subs: Subs,
    pub(super) unacked: Unacked,
    /// The last delivery tag assigned.
    pub(super) last_tag: u64,
    /// Messages from the current read.
    pub(super) batch: Batch,
    pub(super) confirms: Confirms,
    pub(super) reasons: PendingReasons,
    /// Settlements from the current read.
    pub(super) settled: Vec<SettleItem>,
    /// Subscription messages settled in the current read.
    pub(super) pool_freed: i64,
    /// The unacked limit was sent to the engine.
    pub(super) has_pool: bool,
    /// The last exchange that passed the write permission check.
    pub(super) written: Option<WritableExchange>,
    /// The peer was asked to pause publishing.
    pub(super) is_paused: bool,
    /// A declaration with a script may be unanswered.
    pub(super) awaits_script_check: bool,
    /// The input contains the peer's `close`.
    pub(super) is_leaving: bool,
    /// The `rid` of the `hello` whose token is being checked.
    pub(super) renewal: Option<u64>,
}

impl Open {
    /// Handles a frame.
    ///
    /// # Errors
    /// The fault to send to the peer; a fatal one closes the connection.
    #[inline]
    pub(super) fn on_frame(
        &mut self,
        link: &mut Link,
        frame: &Frame<'_>,
    ) -> Result<FrameEffect, Fault> {
        // Fast paths for `publish` and `ack`.
        if frame.op == Op::Publish {
            return self.on_publish(link, frame).map(|()| FrameEffect::Stay);
        }
        if frame.op == Op::Ack {
            let ack = Ack::decode(frame.header).map_err(|error| Fault::of_header(&error))?;
            return self.on_ack(link, &ack).map(|()| FrameEffect::Stay);
        }
        self.on_other_frame(link, frame)
    }

    fn on_other_frame(&mut self, link: &mut Link, frame: &Frame<'_>) -> Result<FrameEffect, Fault> {
        if frame.op == Op::Close {
            // Honour a `close` even if its header is malformed.
            return Ok(FrameEffect::Closed);
        }
        let rid = || peek_uint(frame.header, "rid").unwrap_or(0);
        let decoded = ToServer::decode(frame.op, frame.header);
        let decoded = decoded.map_err(|error| Fault::of_header(&error).of(rid()))?;
        let Some(message) = decoded else {
            let op = frame.op;
            return Err(match op.direction() {
                Direction::Unknown => {
                    let text = format!("unknown op 0x{:02x}", op.to_wire());
                    Fault::new(ReplyCode::NotImplemented, text).of(rid())
                }
                Direction::ToClient | Direction::ToServer | Direction::Either => {
                    let text = format!("{} is sent by servers only", op.name());
                    Fault::new(ReplyCode::CommandInvalid, text).of(rid())
                }
            });
        };
        if let (ToServer::Hello(hello), Some(_)) = (&message, link.token_expiry) {
            return renewal::begin(self, link, rid(), hello).map(|()| FrameEffect::Stay);
        }
        self.on_message(link, &message)
    }

    fn on_message(
        &mut self,
        link: &mut Link,
        message: &ToServer<'_>,
    ) -> Result<FrameEffect, Fault> {
        let (rid, done) = match message {
            ToServer::Ping(_) => {
                link.outbound.frame(&Pong {});
                return Ok(FrameEffect::Stay);
            }
            ToServer::Close(_) => return Ok(FrameEffect::Closed),
            ToServer::Hello(_) => {
                let text = "hello was already received";
                return Err(Fault::new(ReplyCode::CommandInvalid, text));
            }
            ToServer::Credit(it) => {
                self.on_credit(link, *it);
                return Ok(FrameEffect::Stay);
            }
            ToServer::Nack(it) => return self.on_nack(link, it).map(|()| FrameEffect::Stay),
            ToServer::Subscribe(it) => {
                let next = self.on_subscribe(link, it);
                return next.map_err(|fault| fault.of(it.rid));
            }
            ToServer::Unsubscribe(it) => return Ok(self.on_unsubscribe(link, *it)),
            // `publish` and `ack` were handled by the fast path.
            ToServer::Publish(_) | ToServer::Ack(_) | ToServer::Pong(_) => {
                return Ok(FrameEffect::Stay);
            }
            ToServer::DeclareExchange(it) => (it.rid, self.on_declare_exchange(link, it)),
            ToServer::DeleteExchange(it) => (it.rid, self.on_delete_exchange(link, it)),
            ToServer::DeclareQueue(it) => (it.rid, self.on_declare_queue(link, it)),
            ToServer::DeleteQueue(it) => (it.rid, self.on_delete_queue(link, it)),
            ToServer::PurgeQueue(it) => (it.rid, self.on_purge_queue(link, it)),
            ToServer::Bind(it) => (it.rid, self.on_bind(link, it)),
            ToServer::Unbind(it) => (it.rid, self.on_unbind(link, it)),
            ToServer::Get(it) => (it.rid, self.on_get(link, it)),
        };
        done.map(|()| FrameEffect::Stay)
            .map_err(|fault| fault.of(rid))
    }
}
