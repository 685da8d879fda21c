//! The subscriptions of one task, and their state on its connection.

use std::collections::BTreeSet;

use bytes::Bytes;
use tanda_wire::fila::EncodeError;

use super::job::{InFlight, SubscribeJob};
use super::resume::Resume;
use super::subscriber::Subscriber;
use crate::driver::{SubscriptionId, Subscriptions};
use crate::error::SubscriptionError;

type Connection = crate::fila::core::Connection<InFlight>;

#[derive(Debug, Default)]
pub(super) struct Subscribers {
    /// The wire ID is the request ID of `Consume`.
    pub(super) opened: Subscriptions<Subscriber, u32>,
    /// The subscriptions that wait for their first `ConsumeOk`.
    pub(super) opening: BTreeSet<SubscriptionId>,
}

impl Subscribers {
    pub(super) fn ids(&self) -> impl Iterator<Item = SubscriptionId> {
        self.opened.ids().chain(self.opening.iter().copied())
    }

    /// Returns the body of a request if it is a `Consume`.
    pub(super) fn next_consume(
        &mut self,
        in_flight: &mut InFlight,
        resume: Resume,
    ) -> Option<Result<Vec<u8>, EncodeError>> {
        let subscriber = match in_flight {
            InFlight::Subscribe(job) => &mut job.new,
            InFlight::Resubscribe(id, _) => self.opened.get_mut(*id)?,
            InFlight::Enqueue(_)
            | InFlight::Settle(_)
            | InFlight::Call(_)
            | InFlight::Drain(_)
            | InFlight::Move(..) => {
                return None;
            }
        };
        Some(subscriber.next_consume(resume))
    }

    pub(super) fn on_opened(
        &mut self,
        connection: &mut Connection,
        request_id: u32,
        job: SubscribeJob,
    ) {
        let id = job.new.feed.id;
        self.opening.remove(&id);
        self.opened.insert(id, job.new);
        self.opened.attach(id, request_id);
        if job.reply.send(Ok(())).is_err() {
            self.remove(Some(connection), id);
        }
    }

    pub(super) fn on_reopened(
        &mut self,
        connection: &mut Connection,
        request_id: u32,
        id: SubscriptionId,
    ) {
        if self.opened.attach(id, request_id) {
            // Grant the credit released since the request was sent.
            self.grant(connection, id);
            if let Some(subscriber) = self.opened.get(id) {
                subscriber.held.repeat_progress();
            }
        } else {
            connection.cancel(request_id);
        }
    }

    pub(super) fn on_delivery(
        &mut self,
        connection: &mut Connection,
        request_id: u32,
        body: Bytes,
        messages: u32,
    ) {
        let Some((id, subscriber)) = self.opened.find(request_id) else {
            return connection.cancel(request_id);
        };
        if !subscriber.deliver(body, messages) {
            self.remove(Some(connection), id);
        }
    }

    pub(super) fn on_cancelled(&mut self, request_id: u32, message_id: [u8; 16]) {
        if let Some((_, subscriber)) = self.opened.find(request_id) {
            subscriber.on_cancelled(message_id);
        }
    }

    /// A subscription that is not open gets its due credit when it is reopened.
    pub(super) fn grant(&mut self, connection: &mut Connection, id: SubscriptionId) {
        if let Some((request_id, subscriber)) = self.opened.get_open(id)
            && let Some(credit) = subscriber.feed.take_grant()
        {
            connection.grant(request_id, credit);
        }
    }

    /// Cancels a subscription. The reader's stream ends after the buffered frames.
    pub(super) fn remove(&mut self, connection: Option<&mut Connection>, id: SubscriptionId) {
        if let (Some(request_id), Some(connection)) = (self.opened.detach(id), connection) {
            connection.cancel(request_id);
        }
        self.opened.remove(id);
    }

    pub(super) fn end(&mut self, id: SubscriptionId, error: SubscriptionError) {
        if let Some(mut subscriber) = self.opened.remove(id) {
            subscriber.feed.fail(error);
        }
    }
}
