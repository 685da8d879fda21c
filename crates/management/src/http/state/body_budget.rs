//! Bounds the memory that the bodies of all requests take at once. A request beyond it waits.
//!
//! A body holds only what has arrived of it until it is complete, so a client that stalls cannot
//! hold the much larger memory for parsing.

use std::sync::Arc;

use tanda_model::Subject;
use tanda_runtime::login::keyed_semaphore::KeyedSemaphore;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::json_text::TREE_BYTES_MAX;

/// A connection reads this much of a body without a reservation.
const SMALL_BYTES_MAX: usize = 16 << 10;
/// The most for parsing large bodies, whatever `memory.limit` is.
const LARGE_BYTES_MAX: u32 = 128 << 20;

/// The user or API key of a request.
type Caller = Option<Subject>;

#[derive(Debug)]
pub(crate) struct BodyBudget {
    arriving: Pool,
    /// A share lets one body finish without `arriving`, which incomplete bodies can fill.
    overflow: Pool,
    /// Small bodies are parsed in their own pool, so that they never wait for a large one.
    small: Pool,
    large: Pool,
}

impl BodyBudget {
    /// A limit of 0 is none.
    pub(super) fn new(memory_limit_bytes: u64) -> Self {
        let quarter = u32::try_from(memory_limit_bytes / 4).ok();
        let large_bytes = quarter.filter(|it| (1..LARGE_BYTES_MAX).contains(it));
        let large_bytes = large_bytes.unwrap_or(LARGE_BYTES_MAX);
        Self {
            arriving: Pool::new(large_bytes / 4),
            overflow: Pool::new(4),
            small: Pool::new(large_bytes / 4),
            large: Pool::new(large_bytes),
        }
    }

    pub(crate) const fn arrival(&self, caller: Caller) -> Arrival<'_> {
        Arrival {
            budget: self,
            caller,
            len: 0,
            bytes: None,
            overflow: None,
        }
    }
}

/// The memory of a body that is arriving.
pub(crate) struct Arrival<'a> {
    budget: &'a BodyBudget,
    caller: Caller,
    len: usize,
    bytes: Option<Reservation>,
    overflow: Option<Reservation>,
}

impl Arrival<'_> {
    /// Waits for the memory for `len` further bytes.
    pub(crate) async fn grow(&mut self, len: usize) -> Option<()> {
        self.len += len;
        if self.len <= SMALL_BYTES_MAX || self.overflow.is_some() {
            return Some(());
        }
        tokio::select! {
            biased;
            more = self.budget.arriving.reserve(&self.caller, len) => {
                self.bytes = Some(more?.merge(self.bytes.take()));
            }
            share = self.budget.overflow.reserve(&self.caller, usize::MAX) => {
                self.overflow = Some(share?);
            }
        }
        Some(())
    }

    /// Whether another request waits for this memory.
    pub(crate) fn is_wanted(&self) -> bool {
        let reservations = self.bytes.iter().chain(&self.overflow);
        let mut permits = reservations.flat_map(|it| &it.0);
        permits.any(|it| it.semaphore().available_permits() == 0)
    }

    /// Waits for the memory to parse the complete body.
    pub(crate) async fn finish(self) -> Option<Reservation> {
        let pool = match self.len <= SMALL_BYTES_MAX {
            true => &self.budget.small,
            false => &self.budget.large,
        };
        // The text, its parsed strings and their copies in the request, and the parsed tree.
        let tree_bytes = self.len.saturating_mul(128).min(TREE_BYTES_MAX);
        pool.reserve(&self.caller, 4 * self.len + tree_bytes).await
    }
}

/// Permits of a caller and of its whole pool.
pub(crate) struct Reservation([OwnedSemaphorePermit; 2]);

impl Reservation {
    fn merge(mut self, other: Option<Self>) -> Self {
        let others = other.into_iter().flat_map(|it| it.0);
        for (own, other) in self.0.iter_mut().zip(others) {
            own.merge(other);
        }
        self
    }
}

/// Bytes of memory, of which one caller can hold half.
#[derive(Debug)]
struct Pool {
    all: Arc<Semaphore>,
    callers: KeyedSemaphore<Caller>,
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

    /// Whatever needs more than a share takes the whole share.
    async fn reserve(&self, caller: &Caller, bytes: usize) -> Option<Reservation> {
        let bytes = u32::try_from(bytes).map_or(self.share_bytes, |it| it.min(self.share_bytes));
        Some(Reservation([
            self.callers.acquire_many(caller.clone(), bytes).await?,
            Arc::clone(&self.all).acquire_many_owned(bytes).await.ok()?,
        ]))
    }
}
