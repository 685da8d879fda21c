//! Test harness: one session between a scripted peer and a scripted engine.
//!
//! Each protocol's tests add the methods that write and read its frames.

use std::sync::Arc;

use bytes::BytesMut;
use tanda_model::{
    AdminReply, AdminRequest, ConnId, ConnRequest, Event, GetSpec, Millis, PublishBatch,
    QueueEvent, QueueRequest, Request, SubRequest, SubscribeSpec,
};

use crate::amqp_family::AmqpFamily;
use crate::lifecycle::Protocol;
use crate::login::{Identity, Unrestricted};
use crate::test_replies::{START, VHOST};
use crate::{Lifecycle, Session};

pub(crate) const CONN: ConnId = ConnId(9);

pub(crate) struct Peer<P: Protocol> {
    pub(crate) session: Lifecycle<P>,
    pub(crate) input: BytesMut,
    pub(crate) now: Millis,
}

pub(crate) fn guest() -> Arc<dyn Identity> {
    Arc::new(Unrestricted::new("guest"))
}

impl<P: Protocol> Peer<P> {
    pub(crate) fn of(session: Lifecycle<P>) -> Self {
        Self {
            session,
            input: BytesMut::new(),
            now: START,
        }
    }

    pub(crate) fn send(&mut self, bytes: &[u8]) {
        self.input.extend_from_slice(bytes);
        self.session.on_bytes(self.now, &mut self.input);
        self.session.assert_invariants();
    }

    pub(crate) fn event(&mut self, event: Event) {
        self.session.on_event(self.now, event);
        self.session.assert_invariants();
        self.session.on_bytes(self.now, &mut self.input);
        self.session.assert_invariants();
    }

    pub(crate) fn admin(&mut self, token: u32, reply: AdminReply) {
        let reply = Box::new(reply);
        self.event(Event::Admin { token, reply });
    }

    pub(crate) fn queue_event(&mut self, token: u32, event: QueueEvent) {
        self.event(Event::Queue(token, event));
    }

    /// Lets time pass on a node whose lease ends now.
    pub(crate) fn pass_ms_without_lease(&mut self, ms: u64) {
        let mut guard = crate::LeaseGuard::default();
        let lease = Millis(0)..self.now;
        assert!(guard.check(self.now, &lease, &mut self.session));
        self.pass_ms(ms);
        assert!(guard.check(self.now, &lease, &mut self.session));
    }

    /// Checks a new connection on a node whose lease ended `ms` ago.
    pub(crate) fn arrive_without_lease(&mut self, ms: u64) {
        let lease = Millis(0)..self.now;
        self.now = self.now.after_ms(ms);
        assert!(crate::LeaseGuard::default().check(self.now, &lease, &mut self.session));
    }

    pub(crate) fn pass_ms(&mut self, ms: u64) {
        self.now = self.now.after_ms(ms);
        self.session.on_timer(self.now);
        self.session.assert_invariants();
    }

    pub(crate) fn all_requests(&mut self) -> Vec<Request> {
        std::iter::from_fn(|| self.session.next_request()).collect()
    }

    /// Drains the output.
    pub(crate) fn bytes(&mut self) -> Vec<u8> {
        let mut bytes = Vec::new();
        loop {
            let part = self.session.output().split();
            if part.is_empty() {
                return bytes;
            }
            self.session.on_written(part.len());
            self.session.assert_invariants();
            bytes.extend_from_slice(&part);
        }
    }
}

impl<P: AmqpFamily> Peer<P> {
    /// Completes the virtual host lookup.
    pub(crate) fn enter(&mut self) {
        let requests = self.requests();
        let [
            Request::Conn(CONN, ConnRequest::Connect(_)),
            Request::Admin { reply, .. },
        ] = &requests[..]
        else {
            panic!("{requests:?}")
        };
        self.admin(reply.token, AdminReply::Vhost(Ok(VHOST)));
    }

    /// All requests except drain reports.
    pub(crate) fn requests(&mut self) -> Vec<Request> {
        let mut requests = self.all_requests();
        requests.retain(|request| !matches!(request, Request::Conn(_, ConnRequest::Drained(_))));
        requests
    }

    pub(crate) fn request(&mut self) -> Request {
        let mut requests = self.requests();
        assert_eq!(requests.len(), 1, "{requests:?}");
        requests.remove(0)
    }

    /// Takes the only request, which must be an admin request.
    pub(crate) fn asked(&mut self) -> (u32, AdminRequest) {
        let request = self.request();
        let Request::Admin { reply, request } = request else {
            panic!("{request:?}")
        };
        (reply.token, request)
    }

    /// Takes the only request, which must be a get.
    pub(crate) fn get_request(&mut self) -> (u32, GetSpec) {
        let request = self.request();
        let Request::Queue(reply, QueueRequest::Get(spec)) = request else {
            panic!("{request:?}")
        };
        (reply.token, spec)
    }

    /// Takes the only request, which must start a subscription.
    pub(crate) fn subscribe_request(&mut self) -> (u32, SubscribeSpec) {
        let request = self.request();
        let Request::Sub(sub, SubRequest::Subscribe(spec)) = request else {
            panic!("{request:?}")
        };
        (sub.token, spec)
    }

    /// Takes the only request, which must be a publish.
    pub(crate) fn published(&mut self) -> (u32, PublishBatch) {
        let request = self.request();
        let Request::Queue(reply, QueueRequest::Publish(batch)) = request else {
            panic!("{request:?}")
        };
        (reply.token, batch)
    }
}
