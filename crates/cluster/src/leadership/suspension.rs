//! The requests that wait while a data group's leader has no policy lease (ADR 28).
//!
//! The gateway cannot keep them, because the policies arrive through the same sessions.

use std::collections::{BTreeMap, VecDeque};

use tanda_forward::Gateway;
use tanda_model::cluster::call::{CallKind, Order, ReturnKind};
use tanda_model::{
    AdminRequest, CALLS, Call, Event, GroupRequest, Millis, Outcome, QueueRequest, ReplyTo,
    Request, Return, SubRequest,
};

/// How long a request waits for the policy lease. It waits equally long for a missing leader.
const WAIT_MS: u64 = 5_000;
/// A shorter suspension is normal after an election, so the node does not report it.
const REPORT_AFTER_MS: u64 = 2_000;
const CHECK_EVERY_MS: u64 = 250;
const BYTES_MAX: usize = 64 << 20;

#[derive(Debug, Default)]
pub(crate) struct SuspendedRequests {
    /// The requests in order of arrival, each with its deadline.
    requests: VecDeque<(Millis, Request)>,
    bytes: usize,
    check_at: Millis,
    suspended_since: Option<Millis>,
}

impl SuspendedRequests {
    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    pub(crate) fn set_suspended(&mut self, now: Millis, is_suspended: bool) {
        let since = self.suspended_since.unwrap_or(now);
        self.suspended_since = is_suspended.then_some(since);
    }

    /// Whether the suspension has lasted long enough to be reported.
    pub(crate) fn is_prolonged(&self, now: Millis) -> bool {
        self.suspended_since
            .is_some_and(|since| since.after_ms(REPORT_AFTER_MS) <= now)
    }

    /// Whether the leader is suspended, but not for longer than is normal after an election.
    pub(crate) fn is_recent(&self, now: Millis) -> bool {
        self.suspended_since.is_some() && !self.is_prolonged(now)
    }

    /// Lets [`Self::expire`] refuse the requests without waiting for their deadlines.
    pub(crate) fn end_waits(&mut self, now: Millis) {
        let waiting = self.requests.iter_mut().rev().take_while(|it| now < it.0);
        waiting.for_each(|it| (it.0, self.check_at) = (now, now));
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
        let mut last_settlements = BTreeMap::new();
        for (position, (_, request)) in self.requests.iter().enumerate() {
            if is_settlement(request) {
                last_settlements.insert(request.conn(), position);
            }
        }
        let mut position = 0;
        self.requests.retain(|(deadline, request)| {
            // A worker that republishes a message and then acknowledges it would lose the message
            // if only the acknowledgement took effect.
            let last_settlement = last_settlements.get(&request.conn());
            let must_stay = is_publish(request) && last_settlement.is_some_and(|at| *at > position);
            position += 1;
            let refused = request
                .reply_to()
                .filter(|_| *deadline <= now && !must_stay && may_refuse(request));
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

/// Whether a suspended engine needs the request to get a policy lease. Every failed call counts,
/// because it may have asked for that lease. The engine only repeats or abandons the others.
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
                order: Order::ShareWithConfig(..) | Order::ShareChanges(_),
                ..
            }))
    )
}

const fn is_publish(request: &Request) -> bool {
    matches!(
        request,
        Request::Queue(_, QueueRequest::Publish(_) | QueueRequest::Transaction(..))
    )
}

const fn is_settlement(request: &Request) -> bool {
    if let Request::Queue(_, QueueRequest::Transaction(_, settled)) = request {
        return !settled.items.is_empty();
    }
    matches!(request, Request::Queue(_, QueueRequest::Settle(_)))
}

/// The forwarder forgets the message leases of a refused settlement, but the engine keeps them.
fn may_refuse(request: &Request) -> bool {
    match request {
        Request::Admin { reply, .. } => reply.conn != CALLS,
        Request::Queue(..) => !is_settlement(request),
        Request::Sub(_, request) => {
            matches!(request, SubRequest::Subscribe(_) | SubRequest::Resume(..))
        }
        Request::Kv(..) | Request::Watch(..) | Request::Conn(..) | Request::ScriptDone { .. } => {
            false
        }
    }
}

#[cfg(test)]
mod tests {
    use tanda_forward::{Forwarder, Leader};
    use tanda_model::{ConnId, NodeId, PublishBatch, SettleBatch};

    use super::*;

    const START: Millis = Millis(0);

    fn request(conn: ConnId, token: u32, request: QueueRequest) -> Request {
        Request::Queue(ReplyTo { conn, token }, request)
    }

    fn publish(bytes: usize) -> QueueRequest {
        QueueRequest::Publish(PublishBatch {
            data: vec![0_u8; bytes].into(),
            ..PublishBatch::default()
        })
    }

    /// Opens a session, and returns the engine's ID for a connection in it.
    fn connect(gateway: &mut Gateway) -> ConnId {
        let (id, mut forwarder) = (NodeId(1), Forwarder::new(1));
        forwarder.set_leader(
            START,
            Some(Leader {
                id,
                term: 1,
                is_local: true,
            }),
        );
        forwarder.on_request(START, request(ConnId(1), 0, publish(0)));
        for _ in 0..3 {
            forwarder.run(START);
            while let Some((_, packet)) = forwarder.take_upstream() {
                gateway.on_upstream(START, id, packet);
            }
            while let Some((_, packet)) = gateway.take_downstream() {
                forwarder.on_downstream(START, id, packet);
            }
        }
        gateway.next_request().unwrap().conn().unwrap()
    }

    fn tokens(waiting: &SuspendedRequests) -> Vec<u32> {
        let replies = waiting.requests.iter().filter_map(|it| it.1.reply_to());
        replies.map(|it| it.token).collect()
    }

    #[test]
    fn a_publish_is_not_refused_while_a_settlement_of_its_connection_waits_behind_it() {
        let (mut waiting, mut gateway) = (SuspendedRequests::default(), Gateway::new(1));
        let (worker, other) = (ConnId(1), ConnId(2));
        let settle = || QueueRequest::Settle(SettleBatch::default());
        let commit = || QueueRequest::Transaction(PublishBatch::default(), SettleBatch::default());
        for next in [
            request(worker, 1, publish(1)),
            request(other, 2, publish(1)),
            request(worker, 3, settle()),
            request(worker, 4, commit()),
            request(worker, 5, settle()),
            request(worker, 6, publish(1)),
            request(worker, 7, commit()),
        ] {
            waiting.push(START, next, &mut gateway);
        }
        waiting.expire(Millis(WAIT_MS - CHECK_EVERY_MS), &mut gateway);
        assert_eq!(tokens(&waiting), [1, 2, 3, 4, 5, 6, 7]);
        waiting.expire(Millis(WAIT_MS), &mut gateway);
        assert_eq!(tokens(&waiting), [1, 3, 4, 5]);
    }

    #[test]
    fn the_byte_limit_ends_the_sessions_and_drops_publishes_with_their_settlements() {
        let (mut waiting, mut gateway) = (SuspendedRequests::default(), Gateway::new(1));
        let conn = connect(&mut gateway);
        waiting.push(START, request(conn, 1, publish(1)), &mut gateway);
        waiting.push(START, request(conn, 2, publish(BYTES_MAX)), &mut gateway);
        assert_eq!(tokens(&waiting), [1, 2]);
        assert!(gateway.origin_of(conn).is_some());

        let settle = QueueRequest::Settle(SettleBatch::default());
        waiting.push(START, request(conn, 3, settle), &mut gateway);
        assert!(gateway.origin_of(conn).is_none());
        assert!(waiting.is_empty());
        assert_eq!(waiting.bytes, 0);
    }

    #[test]
    fn only_an_uninterrupted_suspension_is_reported() {
        let mut waiting = SuspendedRequests::default();
        for (at, is_suspended, expected) in [
            (0, true, false),
            (1_999, true, false),
            (2_000, true, true),
            (2_001, false, false),
            (2_002, true, false),
        ] {
            waiting.set_suspended(Millis(at), is_suspended);
            assert_eq!(waiting.is_prolonged(Millis(at)), expected, "{at}");
        }
    }
}
