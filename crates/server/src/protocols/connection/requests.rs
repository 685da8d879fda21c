//! Passes a session's requests to the shard, once the throttles of its subscriptions are checked.

use tanda_model::{Event, Millis, QueueEvent, Request, SubscribeError};
use tanda_session::Session;

use super::Connection;
use crate::protocols::{
    protocol::Protocol,
    throttle_check::{self, CheckResult, Denial},
};

impl<P: Protocol> Connection<P> {
    /// Sends the session's requests as one batch, and returns rejected ones to the session. Returns
    /// whether there were any.
    pub(super) fn send_requests(&mut self) -> bool {
        self.take_requests();
        if self.requests.is_empty() || self.throttle_checks.is_pending() {
            return false;
        }
        self.service.shard.try_send_gathered(&mut self.requests);
        self.return_requests();
        true
    }

    /// Sends the requests of a closed session, without its unchecked subscriptions.
    pub(super) fn send_last_requests(&mut self) {
        self.take_requests();
        for sub in self.throttle_checks.cancel() {
            throttle_check::withdraw(&mut self.requests, sub);
        }
        self.send_requests();
    }

    pub(super) fn on_throttles_checked(&mut self, now: Millis, result: CheckResult) {
        match result {
            Ok(None) => {}
            Ok(Some(Denial { sub, text, event })) => {
                throttle_check::withdraw(&mut self.requests, sub);
                let peer = self.stream.client_addr();
                self.service.audit.note(Some(peer), &event);
                let failed = QueueEvent::SubscribeFailed(SubscribeError::AccessRefused(text));
                self.session.on_event(now, Event::Queue(sub.token, failed));
            }
            // As when the broker is overloaded, the session or its client tries again.
            Err(_unanswered) => {
                self.throttle_checks.cancel();
                self.return_requests();
            }
        }
    }

    fn take_requests(&mut self) {
        while let Some(request) = self.session.next_request() {
            self.note(&request);
            (self.throttle_checks).note(&request, &mut self.session, &self.service);
            self.requests.push(request);
        }
    }

    fn return_requests(&mut self) {
        for request in self.requests.drain(..) {
            self.session.on_refused(request);
        }
    }

    /// Tracks whether the shard knows the connection. The shard must have the mailbox before the
    /// first request.
    fn note(&mut self, request: &Request) {
        self.lease_guard.on_request(request);
        if self.registration.note(request, &self.mailbox) {
            self.handshake_done.get_or_insert_with(|| self.slot.begin());
            self.stream.on_handshake_done();
        }
    }
}
