//! The queue of requests for the engine, and its handling of a full inbox.
//!
//! A request that the peer can retry fails. Requests without a reply (`Grant`, `Unsubscribe`,
//! `Drained`, `Connect`, `Disconnect`) are kept and retried.

use std::collections::VecDeque;

use tanda_model::{ConnId, ConnRequest, Millis, Request, SubRequest};

/// Delay before a rejected request is retried.
const RETRY_MS: u64 = 5;

/// One connection's request queue. Kept requests are merged, so the number of subscriptions bounds
/// them.
#[derive(Debug, Default)]
pub(super) struct Requests {
    queue: VecDeque<Request>,
    kept: VecDeque<Request>,
    retry_at: Option<Millis>,
}

impl Requests {
    pub(super) fn push(&mut self, request: Request) {
        self.queue.push_back(request);
    }

    /// The next request in FIFO order. Kept requests go first once their retry is due.
    pub(super) fn pop(&mut self, now: Millis) -> Option<Request> {
        if let Some(at) = self.retry_at {
            if at <= now {
                self.retry_at = None;
                while let Some(request) = self.kept.pop_back() {
                    self.queue.push_front(request);
                }
            } else if self.kept.front().is_some_and(must_go_first)
                || self.queue.front().is_some_and(must_go_last)
            {
                return None;
            }
        }
        self.queue.pop_front()
    }

    /// Keeps a rejected request for a retry.
    pub(super) fn keep(&mut self, now: Millis, request: Request) {
        self.retry_at.get_or_insert_with(|| now.after_ms(RETRY_MS));
        for kept in &mut self.kept {
            if merge(kept, &request) {
                return;
            }
        }
        self.kept.push_back(request);
    }

    /// When the kept requests are retried.
    pub(super) const fn retry_at(&self) -> Option<Millis> {
        self.retry_at
    }

    /// Whether the queue is empty, ignoring kept requests.
    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Drops requests that a closed connection no longer needs, and appends `Disconnect` unless
    /// `Connect` was never sent.
    pub(super) fn on_gone(&mut self, conn: ConnId) {
        self.retry_at = None;
        while let Some(request) = self.kept.pop_back() {
            self.queue.push_front(request);
        }
        if matches!(
            self.queue.front(),
            Some(Request::Conn(_, ConnRequest::Connect(_)))
        ) {
            self.queue.clear();
            return;
        }
        self.queue.retain(|request| {
            !matches!(
                request,
                Request::Sub(_, SubRequest::Grant(_)) | Request::Conn(_, ConnRequest::Drained(_))
            )
        });
        self.queue
            .push_back(Request::Conn(conn, ConnRequest::Disconnect));
    }
}

/// Nothing may overtake the first request of a connection.
const fn must_go_first(request: &Request) -> bool {
    matches!(request, Request::Conn(_, ConnRequest::Connect(_)))
}

/// The last request of a connection may overtake nothing.
const fn must_go_last(request: &Request) -> bool {
    matches!(request, Request::Conn(_, ConnRequest::Disconnect))
}

/// Merges `new` into `kept` if they have the same kind and target.
fn merge(kept: &mut Request, new: &Request) -> bool {
    match (kept, new) {
        (
            Request::Sub(sub, SubRequest::Grant(credit)),
            Request::Sub(new_sub, SubRequest::Grant(more)),
        ) if sub == new_sub => {
            *credit = credit.saturating_add(*more);
            true
        }
        (
            Request::Conn(_, ConnRequest::Drained(bytes)),
            Request::Conn(_, ConnRequest::Drained(more)),
        ) => {
            *bytes = bytes.saturating_add(*more);
            true
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use tanda_model::SubId;

    use super::*;

    const CONN: ConnId = ConnId(1);

    fn grant(token: u32, credit: u32) -> Request {
        Request::Sub(SubId { conn: CONN, token }, SubRequest::Grant(credit))
    }

    fn names(requests: &mut Requests, now: u64) -> Vec<String> {
        let mut names = Vec::new();
        while let Some(request) = requests.pop(Millis(now)) {
            names.push(match request {
                Request::Sub(sub, SubRequest::Grant(credit)) => {
                    format!("grant {} {credit}", sub.token)
                }
                Request::Conn(_, ConnRequest::Drained(bytes)) => format!("drained {bytes}"),
                Request::Conn(_, ConnRequest::Connect(_)) => "connect".to_owned(),
                Request::Conn(_, ConnRequest::Disconnect) => "disconnect".to_owned(),
                Request::Queue(..)
                | Request::Sub(_, SubRequest::Subscribe(_) | SubRequest::Unsubscribe(_))
                | Request::Conn(
                    _,
                    ConnRequest::Pool(..)
                    | ConnRequest::CancelWait(_)
                    | ConnRequest::GotUndelivered(_)
                    | ConnRequest::Attach(_)
                    | ConnRequest::Adopt(_)
                    | ConnRequest::Detach,
                )
                | Request::Admin { .. }
                | Request::Kv(..)
                | Request::Watch(..)
                | Request::ScriptDone { .. } => panic!("not pushed here: {request:?}"),
            });
        }
        names
    }

    #[test]
    fn kept_requests_merge_and_come_back_first() {
        let mut requests = Requests::default();
        let now = Millis(100);
        requests.keep(now, grant(1, 5));
        requests.keep(now, Request::Conn(CONN, ConnRequest::Drained(10)));
        requests.keep(now, grant(2, u32::MAX));
        requests.keep(now, grant(1, 6));
        requests.keep(now, grant(2, 1));
        requests.keep(now, Request::Conn(CONN, ConnRequest::Drained(11)));
        assert_eq!(names(&mut requests, 100), Vec::<String>::new());
        requests.push(grant(3, 1));
        assert_eq!(requests.retry_at(), Some(Millis(105)));
        assert_eq!(
            names(&mut requests, 105),
            [
                "grant 1 11",
                "drained 21",
                &format!("grant 2 {}", u32::MAX),
                "grant 3 1"
            ]
        );
        assert_eq!(requests.retry_at(), None);
    }

    #[test]
    fn nothing_overtakes_a_connect() {
        let mut requests = Requests::default();
        let limits = tanda_model::ConnLimits {
            outbound_bytes_max: 1,
            subscriptions_max: 1,
        };
        requests.keep(Millis(0), Request::Conn(CONN, ConnRequest::Connect(limits)));
        requests.push(grant(3, 1));
        assert_eq!(names(&mut requests, 4), Vec::<String>::new());
        assert_eq!(names(&mut requests, 5), ["connect", "grant 3 1"]);
    }

    #[test]
    fn a_disconnect_overtakes_nothing() {
        let mut requests = Requests::default();
        requests.push(grant(1, 1));
        requests.on_gone(CONN);
        let kept = Request::Conn(CONN, ConnRequest::Drained(3));
        // A request that the full inbox rejects after the connection closed.
        requests.keep(Millis(0), kept);
        assert_eq!(names(&mut requests, 4), Vec::<String>::new());
        assert_eq!(names(&mut requests, 5), ["drained 3", "disconnect"]);
        requests.on_gone(CONN);
        let disconnect = requests.pop(Millis(9)).unwrap();
        requests.keep(Millis(9), disconnect);
        assert_eq!(names(&mut requests, 13), Vec::<String>::new());
        assert_eq!(names(&mut requests, 14), ["disconnect"]);
    }
}
