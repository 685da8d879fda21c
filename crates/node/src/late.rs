//! Reports the deliveries that wait for the disk, so that their timeouts do not run meanwhile.

use tanda_engine::Engine;
use tanda_model::{DeliveryBatch, Millis};

/// The shortest wait that is reported, and the interval between reports.
const REPORT_MS: u64 = 20;

#[derive(Default)]
pub(crate) struct LateDeliveries {
    next_report_at: Millis,
}

impl LateDeliveries {
    /// Call before the engine runs its timers. `now` is the engine's time.
    pub(crate) fn report_all<'a>(
        &mut self,
        now: Millis,
        engine: &mut Engine,
        unsent: impl Iterator<Item = &'a DeliveryBatch>,
    ) {
        if now >= self.next_report_at {
            self.next_report_at = now.after_ms(REPORT_MS);
            unsent.for_each(|batch| Self::report(now, engine, batch));
        }
    }

    #[inline]
    pub(crate) fn report(now: Millis, engine: &mut Engine, batch: &DeliveryBatch) {
        if batch.leased_at.until(now) >= REPORT_MS {
            engine.conditions().on_delivery_waiting(now, batch);
        }
    }
}
