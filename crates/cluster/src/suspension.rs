//! The requests that wait while a data group's leader has no policy lease (ADR 28).
//!
//! The gateway cannot keep them, because the policies arrive through the same sessions.

use std::collections::VecDeque;

use tanda_engine::call::{CallKind, Order, ReturnKind};
use tanda_engine::{
    AdminRequest, CALLS, Call, Event, GroupRequest, Millis, Outcome, QueueRequest, ReplyTo,
    Request, Return, SubRequest,
};
use tanda_forward::Gateway;

/// As long as a request waits for a group without a leader.
const WAIT_MS: u64 = 5_000;
const CHECK_EVERY_MS: u64 = 250;
const BYTES_MAX: usize = 64 << 20;

#[derive(Debug, Default)]
pub(crate) struct SuspendedRequests {
    /// With their deadlines.
    requests: VecDeque<(Millis, Request)>,
    bytes: usize,
    check_at: Millis,
}

impl SuspendedRequests {
    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    pub(crate) fn push(&mut self, now: Millis, request: Request, gateway: &mut Gateway) {
        let has_session = |conn| gateway.origin_of(conn).is_some();
        let is_full = self.bytes > BYTES_MAX && request.conn().is_some_and(has_session);
        self.bytes += request.weight_bytes();
        self.requests.push_back((now.after_ms(WAIT_MS), request));
        if is_full {
            // The forwarders resend or fail their requests, as after a lost link.
            gateway.end_all_sessions();
            self.check_at = now;
            self.expire(now, gateway);
        }
    }

    pub(crate) fn pop(&mut self) -> Option<Request> {
        let (_, request) = self.requests.pop_front()?;
        self.bytes -= request.weight_bytes();
        Some(request)
    }

    /// Refuses the requests that have waited too long, and drops those of ended sessions.
    pub(crate) fn expire(&mut self, now: Millis, gateway: &mut Gateway) {
        if now < self.check_at {
            return;
        }
        self.check_at = now.after_ms(CHECK_EVERY_MS);
        self.requests.retain(|(deadline, request)| {
            let refused = request
                .reply_to()
                .filter(|_| *deadline <= now && may_refuse(request));
            if let Some(ReplyTo { conn, token }) = refused {
                let outcome = Outcome::NotExecuted;
                gateway.on_event(conn, Event::Unavailable { token, outcome });
            } else if !gateway.is_stale(request) {
                return true;
            }
            self.bytes -= request.weight_bytes();
            false
        });
    }
}

/// Whether a suspended engine takes the request. A failed call may have asked for a lease, and any
/// other one is only repeated or given up.
pub(crate) fn is_for_lease(request: &Request) -> bool {
    let Request::Admin {
        request: AdminRequest::Group(request),
        ..
    } = request
    else {
        return false;
    };
    matches!(
        **request,
        GroupRequest::Return(None | Some(Return(ReturnKind::Lease(_))))
            | GroupRequest::Call(Call(CallKind::Order {
                order: Order::ShareWithConfig(..),
                ..
            }))
    )
}

/// The forwarder forgets the leases of a refused settlement, which the engine would then keep.
fn may_refuse(request: &Request) -> bool {
    match request {
        Request::Admin { reply, .. } => reply.conn != CALLS,
        Request::Queue(_, QueueRequest::Transaction(_, settled)) => settled.items.is_empty(),
        Request::Queue(_, request) => !matches!(request, QueueRequest::Settle(_)),
        Request::Sub(_, request) => matches!(request, SubRequest::Subscribe(_)),
        Request::Kv(..) | Request::Watch(..) | Request::Conn(..) | Request::ScriptDone { .. } => {
            false
        }
    }
}
