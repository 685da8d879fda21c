//! A model of a tenant's cooldown, as `docs/reference/job-controls.md` describes it.

use tanda_model::Millis;

use super::scenario::CooldownSpec;
use super::worker::Delivery;

#[derive(Default)]
pub(super) struct Cooldown {
    failures: u64,
    /// The outcomes of deliveries up to this time do not count.
    began_at: Millis,
    /// `None` once a trial has succeeded.
    length_ms: Option<u64>,
    has_trial: bool,
}

impl Cooldown {
    pub(super) const fn is_active(&self) -> bool {
        self.length_ms.is_some()
    }

    pub(super) const fn allows_at(&self) -> Millis {
        match self.length_ms {
            None => Millis(0),
            Some(_) if self.has_trial => Millis::NEVER,
            Some(ms) => self.began_at.after_ms(ms),
        }
    }

    /// Returns whether the delivery is a trial.
    pub(super) fn on_delivery(&mut self, now: Millis) -> bool {
        self.has_trial = self.is_active() && now > self.began_at;
        self.has_trial
    }

    pub(super) fn on_settled(&mut self, now: Millis, delivery: &Delivery, spec: CooldownSpec) {
        if delivery.received_at <= self.began_at {
            return;
        }
        self.has_trial = false;
        self.failures = if delivery.fails { self.failures + 1 } else { 0 };
        let next_ms = self
            .length_ms
            .map_or(spec.initial_ms, |it| spec.max_ms.min(2 * it));
        self.length_ms = (self.failures >= spec.failures).then_some(next_ms);
        if self.is_active() {
            self.began_at = now;
        }
    }
}
