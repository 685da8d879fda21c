//! Sends the requests of topology recovery.

use tanda_wire::firemq::ReplyCode;

use super::client_state::ClientState;
use super::job::{Call, InFlight};
use super::protocol::Connection;
use super::restore::{Action, Restore, Step};
use super::subscriber::{Subscribers, grant, send_unsubscribe};
use crate::driver::{ConnectionCore, SubscriptionId};
use crate::fire::core::declared::Declared;
use crate::fire::core::{Answer, Request};
use crate::fire::error::{Rejection, SubscriptionError};
use crate::fire::topology::Destination;

pub(super) struct Restorer<'a> {
    pub(super) restore: &'a mut Restore,
    pub(super) connection: &'a mut Connection,
    pub(super) declared: &'a mut Declared,
    pub(super) subscriptions: &'a mut Subscribers,
    pub(super) shared: &'a ClientState,
}

impl Restorer<'_> {
    /// Sends as many requests as the output buffer allows. Returns whether recovery is complete.
    pub(super) fn flush(&mut self, now_ms: u64) -> bool {
        self.restore.wake(now_ms);
        while !self.connection.is_congested() {
            match self.restore.next(now_ms, self.declared, self.subscriptions) {
                Action::Send(step, tries) => self.redeclare(&step, tries),
                Action::Wait => break,
                Action::Done => return true,
            }
        }
        false
    }

    /// Sends one recovery step, skipping anything removed in the meantime.
    fn redeclare(&mut self, step: &Step, tries: u32) {
        // An earlier pass may have restored it.
        if let Step::Subscription(id) = *step
            && self.subscriptions.get_open(id).is_some()
        {
            return;
        }
        // Reopening a subscription is pointless if its queue or a binding was not restored.
        if let Step::Subscription(id) = *step
            && let Some(subscriber) = self.subscriptions.get(id)
            && let Some(error) = self.restore.broken(&subscriber.feed.queue).cloned()
        {
            return self.end(id, error);
        }
        let (declared, connection) = (&*self.declared, &mut *self.connection);
        let mut send = |request: &Request<'_>| {
            let context = |()| InFlight::Restore(step.clone(), tries);
            connection.request((), context, |(), writer| writer.write(request))
        };
        let mut call = |call: Call| call.with_request(declared, &mut send);
        let sent = match step {
            Step::Exchange(name) => declared
                .exchange(name)
                .map(|it| call(Call::DeclareExchange(it.clone()))),
            Step::Queue(name) => declared
                .queue(name)
                .filter(|_| !self.restore.renamed.contains(name))
                .map(|it| call(Call::DeclareQueue(it.clone()))),
            Step::Binding(binding) => Some(call(Call::Bind(binding.clone()))),
            Step::Subscription(id) => self
                .subscriptions
                .get(*id)
                .map(|it| send(&it.to_request(declared))),
        };
        match sent {
            None => {}
            Some(Ok(())) => self.restore.on_requested(),
            // The request fit the previous connection, so this server has a lower frame limit.
            Some(Err(((), error))) => {
                let refusal = Rejection::new(ReplyCode::FrameError, error.to_string());
                self.on_not_restored(step, refusal);
            }
        }
    }

    pub(super) fn on_restored(&mut self, step: Step, answer: Answer) {
        self.restore.on_answered();
        match step {
            Step::Queue(name) => {
                if let Answer::Done { name: current, .. } = answer
                    && self.declared.current(&name) != current
                {
                    self.shared.rename(&name, &current);
                    self.declared.rename(&name, current);
                    self.restore.renamed.insert(name);
                }
            }
            Step::Subscription(id) => {
                if self.subscriptions.attach(id, id.0) {
                    // Grant the credit released since the request was sent.
                    grant(self.connection, self.subscriptions, id);
                } else {
                    send_unsubscribe(self.connection, id);
                }
            }
            Step::Exchange(_) | Step::Binding(_) => {}
        }
    }

    pub(super) fn on_refused(
        &mut self,
        now_ms: u64,
        step: Step,
        tries: u32,
        mut refusal: Rejection,
    ) {
        self.restore.on_answered();
        if refusal.code == ReplyCode::NotFound && self.defer_vanished(&step) {
            return;
        }
        if refusal.code == ReplyCode::ResourceLocked
            && let Some(queue) = step.queue(self.subscriptions)
        {
            if !self.restore.locks.defer(now_ms, queue, &mut refusal) {
                self.on_not_restored(&step, refusal);
            }
        } else if let Some(step) = self.restore.delay(now_ms, step, tries, &refusal) {
            self.on_not_restored(&step, refusal);
        }
    }

    /// Returns whether another pass will declare what the step has not found.
    fn defer_vanished(&mut self, step: &Step) -> bool {
        let Some(queue) = step.queue(self.subscriptions) else {
            return false;
        };
        let has_queue =
            self.declared.queue(queue).is_some() && !self.restore.renamed.contains(queue);
        let has_exchange =
            matches!(step, Step::Binding(it) if self.declared.exchange(it.source()).is_some());
        (has_queue || has_exchange) && self.restore.locks.defer_vanished(queue)
    }

    /// Forgets a step that failed permanently, and fails the subscriptions that would miss
    /// messages.
    fn on_not_restored(&mut self, step: &Step, refusal: Rejection) {
        self.shared.set_async_error(refusal.clone());
        match step {
            // Its bindings fail too, which marks their queues as broken.
            Step::Exchange(name) => self.declared.forget_exchange(name),
            Step::Queue(name) => {
                self.restore
                    .on_broken(name, format!("queue {name:?}"), refusal);
                self.declared.remove_queue(name);
            }
            Step::Binding(binding) => {
                if let Destination::Queue(queue) = binding.destination() {
                    self.restore.on_broken(queue, binding.to_string(), refusal);
                }
                self.declared.remove_binding(binding);
            }
            Step::Subscription(id) => self.end(*id, SubscriptionError::Cancelled(refusal)),
        }
    }

    fn end(&mut self, id: SubscriptionId, error: SubscriptionError) {
        if let Some(mut subscriber) = self.subscriptions.remove(id) {
            subscriber.feed.fail(error);
        }
    }
}
