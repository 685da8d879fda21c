//! Keeps the throttles of detached consumers in force. The consumers that reach a new leader first
//! would otherwise empty the queue.

use std::slice;

use tanda_model::ids::QueueIndex;
use tanda_model::{Millis, ThrottleSpec};

use super::admit::ThrottleGate;
use crate::throttle::rules::Declarer;

/// Declares each distinct throttle of one queue's detached consumers once.
#[derive(derive_more::Constructor)]
pub(crate) struct KeptThrottles<'a> {
    gate: ThrottleGate<'a>,
    index: QueueIndex,
}

impl KeptThrottles<'_> {
    /// Keeps the declarations that the previous leader has logged.
    pub(crate) fn inherit(&mut self, now: Millis) {
        let source = self.gate.store.queues().dedup_owner(self.index);
        let logged = self.gate.store.queue(source).clients().throttles;
        let Some([of_source, of_dead_letters]) = logged.as_deref() else {
            return;
        };
        let own = if source == self.index {
            of_source
        } else {
            of_dead_letters
        };
        for (spec, consumers) in own.iter() {
            self.keep(now, spec, consumers);
        }
    }

    pub(crate) fn keep(&mut self, now: Millis, spec: &ThrottleSpec, consumers: u32) {
        let specs = slice::from_ref(spec);
        let queue = self.gate.store.queue_mut(self.index);
        if queue.consumers.keep_throttle(spec, consumers) {
            (self.gate).declare(now, self.index, Declarer::Consumer, specs);
        }
    }

    /// Call after an attached consumer has declared its throttles again.
    pub(crate) fn on_attached(&mut self, now: Millis, specs: &[ThrottleSpec]) {
        for spec in specs {
            let queue = self.gate.store.queue_mut(self.index);
            if queue.consumers.on_throttle_attached(spec) {
                self.withdraw(now, spec);
            }
        }
    }

    /// Withdraws the declarations if their grace ends by `by`.
    pub(crate) fn end(&mut self, now: Millis, by: Millis) {
        let queue = self.gate.store.queue_mut(self.index);
        for (spec, _) in queue.consumers.take_throttles(by).iter() {
            self.withdraw(now, spec);
        }
    }

    fn withdraw(&mut self, now: Millis, spec: &ThrottleSpec) {
        (self.gate).withdraw(now, self.index, Declarer::Consumer, slice::from_ref(spec));
    }
}
