//! The ordered queue of requests for the engine.
//!
//! AMQP and FireMQ clients cannot be told to retry, so nothing is dropped when the engine's inbox
//! is full: the rejected request and all later ones wait, and decoding pauses.
//!
//! Drained bytes are reported along with another request, at a threshold, or after a short delay.

use std::collections::VecDeque;

use tanda_model::{ConnId, ConnRequest, Millis, Request, SubRequest};

/// Delay before rejected requests are retried.
const RETRY_MS: u64 = 2;

/// How long a drain report may wait for another request to accompany.
const DRAINED_HOLD_MS: u64 = 20;

/// One connection's request queue.
#[derive(Debug)]
pub(crate) struct Requests {
    conn: ConnId,
    queue: VecDeque<Request>,
    /// Rejected requests in order, ahead of `queue`.
    kept: VecDeque<Request>,
    retry_at: Option<Millis>,
    /// Budget bytes written but not yet reported.
    drained: u64,
    /// When they must be reported.
    drained_due: Option<Millis>,
}

impl Requests {
    pub(crate) const fn new(conn: ConnId) -> Self {
        Self {
            conn,
            queue: VecDeque::new(),
            kept: VecDeque::new(),
            retry_at: None,
            drained: 0,
            drained_due: None,
        }
    }

    /// Records drained budget bytes, and reports them immediately once they total `at_once`.
    pub(crate) fn on_drained(&mut self, now: Millis, bytes: u64, at_once: u64) {
        self.drained += bytes;
        if self.drained >= at_once {
            self.report_drained();
        } else if self.drained > 0 {
            self.drained_due
                .get_or_insert_with(|| now.after_ms(DRAINED_HOLD_MS));
        }
    }

    fn report_drained(&mut self) {
        self.drained_due = None;
        let bytes = core::mem::take(&mut self.drained);
        if bytes > 0 {
            let conn = self.conn;
            self.queue
                .push_back(Request::Conn(conn, ConnRequest::Drained(bytes)));
        }
    }

    pub(crate) fn push(&mut self, request: Request) {
        self.queue.push_back(request);
    }

    /// The next request in FIFO order; `None` while rejected ones await their retry.
    pub(crate) fn pop(&mut self, now: Millis) -> Option<Request> {
        let is_due = self.drained_due.is_some_and(|at| at <= now);
        if self.drained > 0 && (is_due || !self.queue.is_empty()) {
            self.report_drained();
        }
        if let Some(at) = self.retry_at {
            if at > now {
                return None;
            }
            self.unkeep();
        }
        self.queue.pop_front()
    }

    fn unkeep(&mut self) {
        self.retry_at = None;
        while let Some(request) = self.kept.pop_back() {
            self.queue.push_front(request);
        }
    }

    /// Keeps a rejected request for a retry. Call it in the order of `pop`.
    pub(crate) fn keep(&mut self, now: Millis, request: Request) {
        self.retry_at.get_or_insert_with(|| now.after_ms(RETRY_MS));
        self.kept.push_back(request);
    }

    /// When `pop` next has a retry or a drain report to offer.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        let both = [self.retry_at, self.drained_due];
        both.into_iter().flatten().min()
    }

    /// Whether rejected requests await a retry.
    pub(crate) const fn is_held_up(&self) -> bool {
        self.retry_at.is_some()
    }

    /// Drops requests that a closed connection no longer needs and appends `Disconnect`. If
    /// `Connect` was never sent, drops everything and returns false.
    pub(crate) fn on_gone(&mut self) -> bool {
        self.unkeep();
        self.drained = 0;
        self.drained_due = None;
        if matches!(
            self.queue.front(),
            Some(Request::Conn(_, ConnRequest::Connect(_)))
        ) {
            self.queue.clear();
            return false;
        }
        self.queue.retain(|request| {
            !matches!(
                request,
                Request::Sub(_, SubRequest::Grant(_))
                    | Request::Conn(_, ConnRequest::Drained(_) | ConnRequest::Pool(..))
            )
        });
        let conn = self.conn;
        self.queue
            .push_back(Request::Conn(conn, ConnRequest::Disconnect));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONN: ConnId = ConnId(1);

    fn drained(bytes: u64) -> Request {
        Request::Conn(CONN, ConnRequest::Drained(bytes))
    }

    fn names(requests: &mut Requests, now: u64) -> Vec<String> {
        std::iter::from_fn(|| requests.pop(Millis(now)))
            .map(|request| format!("{request:?}"))
            .collect()
    }

    #[test]
    fn refused_requests_hold_up_all_behind_them() {
        let mut requests = Requests::new(CONN);
        requests.keep(Millis(10), drained(1));
        requests.keep(Millis(11), drained(2));
        requests.push(drained(3));
        assert!(requests.is_held_up());
        assert_eq!(names(&mut requests, 11), Vec::<String>::new());
        assert_eq!(requests.deadline(), Some(Millis(12)));
        let all: Vec<String> = (1..=3).map(|n| format!("{:?}", drained(n))).collect();
        assert_eq!(names(&mut requests, 12), all);
        assert!(!requests.is_held_up());
    }

    #[test]
    fn drains_are_reported_at_a_threshold_with_a_request_or_after_a_delay() {
        let mut requests = Requests::new(CONN);
        let name = |bytes| format!("{:?}", drained(bytes));
        requests.on_drained(Millis(0), 5, 100);
        requests.on_drained(Millis(9), 5, 100);
        assert_eq!(requests.deadline(), Some(Millis(20)));
        assert_eq!(names(&mut requests, 19), Vec::<String>::new());
        assert_eq!(names(&mut requests, 20), [name(10)]);
        requests.on_drained(Millis(30), 99, 100);
        requests.on_drained(Millis(30), 1, 100);
        assert_eq!(names(&mut requests, 30), [name(100)]);
        requests.on_drained(Millis(40), 7, 100);
        requests.push(drained(1));
        assert_eq!(names(&mut requests, 40), [name(1), name(7)]);
        assert_eq!(requests.deadline(), None);
    }

    #[test]
    fn a_disconnect_comes_last_and_only_for_a_connection_that_was_known() {
        let mut requests = Requests::new(CONN);
        let limits = tanda_model::ConnLimits {
            outbound_bytes_max: 1,
            subscriptions_max: 1,
        };
        requests.push(Request::Conn(CONN, ConnRequest::Connect(limits)));
        requests.on_gone();
        assert_eq!(names(&mut requests, 0), Vec::<String>::new());
        requests.keep(Millis(0), drained(1));
        let settle = Request::Conn(ConnId(2), ConnRequest::Disconnect);
        requests.push(settle.clone());
        requests.on_gone();
        let left = [settle, Request::Conn(CONN, ConnRequest::Disconnect)];
        let left: Vec<String> = left.iter().map(|request| format!("{request:?}")).collect();
        assert_eq!(names(&mut requests, 0), left);
    }
}
