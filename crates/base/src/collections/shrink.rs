//! Releases the capacity that a burst has left.

use std::collections::VecDeque;

/// A container that keeps unused capacity until its owner releases it.
pub trait ShrinkIfSparse {
    /// Frees unused capacity if that is most of the capacity. The amortized cost is constant, so a
    /// call may follow each removal.
    fn shrink_if_sparse(&mut self);
}

impl<T> ShrinkIfSparse for Vec<T> {
    #[inline]
    fn shrink_if_sparse(&mut self) {
        if self.capacity() > 4 * self.len().max(1) {
            self.shrink_to(2 * self.len());
        }
    }
}

impl<T> ShrinkIfSparse for VecDeque<T> {
    #[inline]
    fn shrink_if_sparse(&mut self) {
        if self.capacity() > 4 * self.len().max(1) {
            self.shrink_to(2 * self.len());
        }
    }
}
