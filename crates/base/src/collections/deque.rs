//! A chunked FIFO queue.

use std::collections::VecDeque;

use super::ShrinkIfSparse;

const CHUNK: usize = 1024;

/// A FIFO queue in chunks, which can be swept one chunk at a time.
#[derive(Debug)]
pub struct ChunkedDeque<T> {
    chunks: VecDeque<VecDeque<T>>,
    len: usize,
    /// The next chunk to sweep.
    swept: usize,
}

impl<T> ChunkedDeque<T> {
    /// Creates an empty container without allocating.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            chunks: VecDeque::new(),
            len: 0,
            swept: 0,
        }
    }

    /// Number of elements.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Whether there are no elements.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Approximate memory usage.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        let ends = self.chunks.front().into_iter().chain(self.chunks.back());
        let unused = ends
            .take(self.chunks.len())
            .map(|it| it.capacity() - it.len());
        (self.len + unused.sum::<usize>()) * size_of::<T>()
    }

    /// Appends an element.
    #[inline]
    pub fn push_back(&mut self, value: T) {
        match self.chunks.back_mut() {
            Some(last) if last.len() < CHUNK => last.push_back(value),
            last => {
                let capacity = if last.is_some() { CHUNK } else { 0 };
                let mut fresh = VecDeque::with_capacity(capacity);
                fresh.push_back(value);
                self.chunks.push_back(fresh);
            }
        }
        self.len += 1;
    }

    /// The first element.
    #[must_use]
    #[inline]
    pub fn front(&self) -> Option<&T> {
        self.chunks.front()?.front()
    }

    /// The last element.
    #[must_use]
    #[inline]
    pub fn back(&self) -> Option<&T> {
        self.chunks.back()?.back()
    }

    /// Removes the first element.
    #[inline]
    pub fn pop_front(&mut self) -> Option<T> {
        let first = self.chunks.front_mut()?;
        let value = first.pop_front()?;
        self.len -= 1;
        if first.is_empty() && self.chunks.len() > 1 {
            self.chunks.pop_front();
            self.swept = self.swept.saturating_sub(1);
        }
        Some(value)
    }

    /// Iterates from first to last.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.chunks.iter().flatten()
    }

    /// Removes all elements.
    pub fn clear(&mut self) {
        self.chunks.truncate(1);
        if let Some(only) = self.chunks.front_mut() {
            only.clear();
        }
        (self.len, self.swept) = (0, 0);
    }

    /// Filters the next chunk. Repeated calls cycle through the whole queue.
    pub fn sweep_some(&mut self, keep: impl FnMut(&T) -> bool) {
        if self.swept >= self.chunks.len() {
            self.swept = 0;
        }
        let is_only = self.chunks.len() == 1;
        let Some(chunk) = self.chunks.get_mut(self.swept) else {
            return;
        };
        let before = chunk.len();
        chunk.retain(keep);
        self.len -= before - chunk.len();
        if chunk.is_empty() && !is_only {
            self.chunks.remove(self.swept);
            return;
        }
        if chunk.len() < chunk.capacity() / 2 {
            chunk.shrink_to_fit();
        }
        self.swept += 1;
    }
}

impl<T> ShrinkIfSparse for ChunkedDeque<T> {
    fn shrink_if_sparse(&mut self) {
        self.chunks.shrink_if_sparse();
        if self.len < CHUNK / 4 {
            self.chunks.iter_mut().for_each(VecDeque::shrink_if_sparse);
        }
    }
}

impl<T> Default for ChunkedDeque<T> {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Clone, Debug)]
    enum Op {
        Push(u16),
        Pop(u16),
        /// Drops multiples of this, chunk by chunk.
        Sweep(u32, u8),
        Clear,
    }

    fn op() -> impl Strategy<Value = Op> {
        prop_oneof![
            6 => (1_u16..3000).prop_map(Op::Push),
            4 => (1_u16..3000).prop_map(Op::Pop),
            3 => (1_u32..5, 1_u8..8).prop_map(|(of, chunks)| Op::Sweep(of, chunks)),
            1 => Just(Op::Clear),
        ]
    }

    proptest! {
        #[test]
        fn it_behaves_like_a_deque(ops in prop::collection::vec(op(), 1..60)) {
            let (mut deque, mut model, mut next) = (ChunkedDeque::new(), VecDeque::new(), 0_u32);
            for op in ops {
                match op {
                    Op::Push(count) => for _ in 0..count {
                        deque.push_back(next);
                        model.push_back(next);
                        next += 1;
                    },
                    Op::Pop(count) => for _ in 0..count {
                        prop_assert_eq!(deque.pop_front(), model.pop_front());
                    },
                    Op::Sweep(of, chunks) => {
                        let mut gone = Vec::new();
                        for _ in 0..chunks {
                            deque.sweep_some(|it| {
                                let keep = it % of != 0;
                                if !keep {
                                    gone.push(*it);
                                }
                                keep
                            });
                        }
                        gone.sort_unstable();
                        model.retain(|it| gone.binary_search(it).is_err());
                    }
                    Op::Clear => {
                        deque.clear();
                        model.clear();
                    }
                }
                prop_assert_eq!(deque.len(), model.len());
                prop_assert_eq!(deque.front(), model.front());
                prop_assert_eq!(deque.back(), model.back());
                prop_assert!(deque.iter().eq(model.iter()));
            }
            let chunks = deque.chunks.len() + 1;
            for _ in 0..chunks {
                deque.sweep_some(|it| it % 2 == 0);
            }
            prop_assert!(deque.iter().all(|it| it % 2 == 0), "a pass goes over all of it");
        }
    }
}
