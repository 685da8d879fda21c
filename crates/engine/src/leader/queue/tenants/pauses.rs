//! Combines the pauses of a queue's keys with those of its virtual host.

use std::sync::Arc;

use super::TenantGate;
use crate::leader::policy::pauses::SharedPauses;
use crate::leader::queue::Queue;
use crate::record::control::Pause;

/// Reads the pauses of a queue's keys.
#[derive(Clone, Copy)]
pub(crate) struct KeyPauses<'a>(pub(crate) &'a Queue);

impl<'a> KeyPauses<'a> {
    /// The pause in effect. `Queue::control` has only the queue's own.
    #[inline]
    pub(crate) fn of(self, key: &str) -> Option<Pause> {
        let own = self.0.control(Some(key)).pause;
        self.in_vhost(key).map(|it| it.joined(own)).or(own)
    }

    #[inline]
    pub(crate) fn of_vhost(self) -> Option<&'a SharedPauses> {
        self.0.tenants.as_ref()?.vhost_pauses.as_ref()
    }

    #[inline]
    pub(crate) fn in_vhost(self, key: &str) -> Option<Pause> {
        self.of_vhost()?.get(key).copied()
    }

    /// Adds the work to `spent`.
    pub(crate) fn count(self, spent: &mut usize) -> usize {
        let own = self.0.controls.iter().flat_map(|it| &it.keys);
        let own = own.inspect(|_| *spent += 1);
        let own = own.filter(|(key, it)| it.pause.is_some() && self.in_vhost(key).is_none());
        own.count() + self.of_vhost().map_or(0, |it| it.len())
    }
}

impl TenantGate<'_> {
    /// Returns whether they have changed. Call [`Self::follow_changes`] if so.
    pub(crate) fn set_vhost_pauses(&mut self, new: Option<&SharedPauses>) -> bool {
        let is_skipped = self.0.is_dead_letter() || self.0.definition().exclusive;
        let new = new.filter(|_| !is_skipped);
        if KeyPauses(self.0).of_vhost().map(Arc::as_ptr) == new.map(Arc::as_ptr) {
            return false;
        }
        let old = core::mem::replace(&mut self.start().vhost_pauses, new.cloned());
        // The scheduler notices a pause only while the queue has a consumer.
        let (queue, old) = (&mut *self.0, old.unwrap_or_default());
        let was_paused = |lane: &u32| old.contains_key(&*queue.state.keys.at(*lane).name);
        let (lanes, _) = queue.lanes.some(0, u32::MAX);
        for lane in Vec::from_iter(lanes.map(|it| it.0).filter(was_paused)) {
            if queue.lanes.has_ready_in(lane) {
                queue.lanes.set_held_back(lane);
            }
        }
        true
    }
}
