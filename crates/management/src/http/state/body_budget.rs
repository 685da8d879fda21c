//! Bounds the memory that the bodies of all requests take at once. A request beyond it waits.

use std::sync::Arc;

use tanda_model::Subject;
use tanda_runtime::login::keyed_semaphore::KeyedSemaphore;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::json_text::TREE_BYTES_MAX;

/// The most for large bodies, whatever `memory.limit` is.
const LARGE_BYTES_MAX: u32 = 128 << 20;

/// Small bodies have their own pool, so that they never wait for an upload.
#[derive(Debug)]
pub(crate) struct BodyBudget {
    pub(crate) small: Pool,
    pub(crate) large: Pool,
}

impl BodyBudget {
    /// A limit of 0 is none.
    pub(super) fn new(memory_limit_bytes: u64) -> Self {
        let quarter = u32::try_from(memory_limit_bytes / 4).ok();
        let large_bytes = quarter.filter(|it| (1..LARGE_BYTES_MAX).contains(it));
        let large_bytes = large_bytes.unwrap_or(LARGE_BYTES_MAX);
        Self {
            small: Pool::new(large_bytes / 4),
            large: Pool::new(large_bytes),
        }
    }
}

/// Bytes of memory, of which one user or API key can hold half.
#[derive(Debug)]
pub(crate) struct Pool {
    all: Arc<Semaphore>,
    callers: KeyedSemaphore<Option<Subject>>,
    share_bytes: u32,
}

impl Pool {
    /// Each semaphore has a permit to spare, so that it has none left only if a request waits.
    fn new(bytes: u32) -> Self {
        let share_bytes = bytes / 2;
        Self {
            all: Arc::new(Semaphore::new(bytes as usize + 1)),
            callers: KeyedSemaphore::new(share_bytes as usize + 1),
            share_bytes,
        }
    }

    /// Waits for the memory to parse `len` bytes. A body that needs more takes a whole share.
    pub(crate) async fn reserve(&self, caller: Option<Subject>, len: usize) -> Option<Reservation> {
        // The text, its parsed strings and their copies in the request, and the parsed tree.
        let bytes = len.saturating_mul(4) + len.saturating_mul(128).min(TREE_BYTES_MAX);
        let bytes = u32::try_from(bytes).map_or(self.share_bytes, |it| it.min(self.share_bytes));
        Some(Reservation([
            self.callers.acquire_many(caller, bytes).await?,
            Arc::clone(&self.all).acquire_many_owned(bytes).await.ok()?,
        ]))
    }
}

/// The memory of one body.
#[derive(Debug)]
pub(crate) struct Reservation([OwnedSemaphorePermit; 2]);

impl Reservation {
    /// Whether another request waits for this memory.
    pub(crate) fn is_wanted(&self) -> bool {
        let mut semaphores = self.0.iter().map(OwnedSemaphorePermit::semaphore);
        semaphores.any(|it| it.available_permits() == 0)
    }
}
