//! How long a consumer's deliveries have waited in the broker.

use tanda_model::Millis;

/// The longest wait of the deliveries that were leased up to a time.
#[derive(Debug, Default)]
pub(crate) struct SendDelay {
    wait_ms: u64,
    leased_until: Millis,
}

impl SendDelay {
    pub(crate) fn on_waiting(&mut self, now: Millis, leased_at: Millis) {
        self.wait_ms = self.wait_ms.max(leased_at.until(now));
        self.leased_until = self.leased_until.max(leased_at);
    }

    /// The time by which the oldest unacknowledged delivery was sent.
    pub(crate) fn sent_by(&mut self, leased_at: Millis) -> Millis {
        if leased_at > self.leased_until {
            self.wait_ms = 0;
        }
        leased_at.after_ms(self.wait_ms)
    }
}
