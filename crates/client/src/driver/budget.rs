//! Backpressure: limits the bytes of in-flight requests, so that a caller faster than the broker
//! waits instead of growing memory.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Every request takes at least one permit.
const BYTES_PER_PERMIT: usize = 1024;
/// The total budget: 64 Ki small requests, or 64 MiB of larger ones.
const PERMITS: usize = 64 * 1024;

/// The in-flight budget shared by all handles of a client.
#[derive(Debug, Clone)]
pub(crate) struct Budget {
    permits: Arc<Semaphore>,
}

impl Default for Budget {
    fn default() -> Self {
        Self {
            permits: Arc::new(Semaphore::new(PERMITS)),
        }
    }
}

impl Budget {
    /// Waits for capacity for a request of this size. A request larger than the budget takes all of
    /// it. Never returns `None` while the client is alive.
    pub(crate) async fn permit(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        let wanted = bytes.div_ceil(BYTES_PER_PERMIT).clamp(1, PERMITS);
        let wanted = u32::try_from(wanted).unwrap_or(u32::MAX);
        let permit = Arc::clone(&self.permits).acquire_many_owned(wanted).await;
        permit.ok()
    }
}
