//! The cost of routing, counted in steps: one step is about one hash lookup.

/// Maximum steps to route one message, across all its keys and exchanges.
pub(crate) const MESSAGE_STEPS_MAX: usize = 4 << 20;

/// Steps charged for each queue or watch that a message is copied to.
pub const COPY_STEPS: usize = 16;

/// Bytes that are hashed or parsed in one step.
const STEP_BYTES: usize = 16;

/// The steps that a search may still take.
#[derive(Debug)]
pub struct Budget {
    max: usize,
    left: usize,
}

/// A search needed more steps than its budget, and its result is incomplete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exhausted;

impl Budget {
    /// Creates a budget of `max` steps.
    #[inline]
    pub const fn new(max: usize) -> Self {
        Self { max, left: max }
    }

    /// Call before doing the work.
    #[inline]
    pub(crate) fn spend(&mut self, steps: usize) -> Result<(), Exhausted> {
        self.left = self.left.checked_sub(steps).ok_or(Exhausted)?;
        Ok(())
    }

    /// Spends the steps for reading or looking up `bytes`.
    #[inline]
    pub(crate) fn spend_on(&mut self, bytes: &[u8]) -> Result<(), Exhausted> {
        self.spend(1 + bytes.len() / STEP_BYTES)
    }

    /// The steps taken so far.
    #[inline]
    pub const fn spent(&self) -> usize {
        self.max - self.left
    }
}
