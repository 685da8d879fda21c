//! Sends the requests of topology recovery.

use tanda_wire::firemq::ReplyCode;
use tanda_wire::firemq::consume::Subscribe;

use super::{Driver, OUTPUT_BYTES_HIGH};
use crate::fire::core::{Answer, Request};
use crate::fire::error::{Rejection, SubscriptionError};
use crate::fire::shell::job::Context;
use crate::fire::shell::restore::{Next, Step};
use crate::fire::topology::Destination;

impl Driver {
    /// Sends as many recovery requests as the output buffer allows.
    pub(super) fn flush_restore(&mut self, now_ms: u64) {
        while let Some(restore) = &mut self.restore {
            let connection = self.connection.as_ref();
            if connection.is_none_or(|it| it.output().len() >= OUTPUT_BYTES_HIGH) {
                return;
            }
            match restore.next(now_ms, &self.declared, &self.subscriptions) {
                Next::Ask(step, tries) => self.redeclare(step, tries),
                Next::Wait => return,
                Next::Done => self.restore = None,
            }
        }
    }

    /// Sends one recovery step, skipping anything removed in the meantime.
    fn redeclare(&mut self, step: Step, tries: u32) {
        if let Step::Subscription(slot) = step
            && let Some(error) = self.restore_error(slot)
        {
            self.subscriptions.end(slot, error);
            return;
        }
        let (Some(connection), Some(restore)) = (&mut self.connection, &mut self.restore) else {
            return;
        };
        let asked = {
            let mut ask = |step, request: &Request<'_>| {
                let context = |step| Context::Restore(step, tries);
                connection.request(step, context, |_, writer| writer.write(request))
            };
            match &step {
                Step::Exchange(name) => self.declared.exchange(name).map(|exchange| {
                    let arguments = exchange.encode_arguments();
                    let declare = exchange.to_wire(&arguments);
                    ask(step.clone(), &Request::DeclareExchange(declare))
                }),
                Step::Queue(name) => self.declared.queue(name).map(|queue| {
                    let arguments = queue.encode_arguments();
                    ask(
                        step.clone(),
                        &Request::DeclareQueue(queue.to_wire(&arguments)),
                    )
                }),
                Step::Binding(binding) => {
                    let arguments = binding.encode_arguments();
                    let bind = binding.to_wire(&arguments, |name| self.declared.current(name));
                    Some(ask(step.clone(), &Request::Bind(bind)))
                }
                Step::Subscription(slot) => {
                    self.subscriptions.reopen(*slot).map(|(new, credit)| {
                        let subscribe = Subscribe {
                            queue: self.declared.current(new.queue()),
                            ..new.to_wire(credit)
                        };
                        ask(step.clone(), &Request::Subscribe(subscribe))
                    })
                }
            }
        };
        match asked {
            None => {}
            Some(Ok(())) => restore.on_requested(),
            // The request fit the previous connection, so this server has a lower frame limit.
            Some(Err((step, error))) => {
                let refusal = Rejection::new(ReplyCode::FrameError, error.to_string());
                self.on_not_restored(&step, refusal);
            }
        }
    }

    pub(super) fn on_restored(&mut self, step: Step, answer: Answer) {
        if let Some(restore) = &mut self.restore {
            restore.on_answered();
        }
        match step {
            Step::Queue(name) => {
                if let Answer::Done { name: current, .. } = answer
                    && self.declared.current(&name) != current
                {
                    self.shared.rename(&name, &current);
                    self.declared.rename(&name, current);
                }
            }
            Step::Subscription(slot) => {
                if self.subscriptions.attach(slot) {
                    // Grant the credit released since the request was sent.
                    self.grant(slot);
                } else {
                    self.send_unsubscribe(slot);
                }
            }
            Step::Exchange(_) | Step::Binding(_) => {}
        }
    }

    pub(super) fn on_restore_refused(
        &mut self,
        now_ms: u64,
        step: Step,
        tries: u32,
        refusal: Rejection,
    ) {
        let Some(restore) = &mut self.restore else {
            return;
        };
        restore.on_answered();
        if let Some(step) = restore.delay(now_ms, step, tries, &refusal) {
            self.on_not_restored(&step, refusal);
        }
    }

    /// Forgets a step that failed permanently, and fails the subscriptions that would miss
    /// messages.
    fn on_not_restored(&mut self, step: &Step, refusal: Rejection) {
        self.shared.complain(refusal.clone());
        let Some(restore) = &mut self.restore else {
            return;
        };
        match step {
            // Its bindings fail too, which marks their queues as broken.
            Step::Exchange(name) => self.declared.forget_exchange(name),
            Step::Queue(name) => {
                restore.on_broken(name, format!("queue {name:?}"), refusal);
                self.declared.remove_queue(name);
            }
            Step::Binding(binding) => {
                if let Destination::Queue(queue) = binding.destination() {
                    restore.on_broken(queue, binding.to_string(), refusal);
                }
                self.declared.remove_binding(binding);
            }
            Step::Subscription(slot) => {
                let error = SubscriptionError::Cancelled(refusal);
                self.subscriptions.end(*slot, error);
            }
        }
    }

    /// The recovery failure that makes reopening a subscription pointless, if any.
    fn restore_error(&self, slot: u64) -> Option<SubscriptionError> {
        let restore = self.restore.as_ref()?;
        let queue = self.subscriptions.queue(slot)?;
        restore.broken(queue).cloned()
    }
}
