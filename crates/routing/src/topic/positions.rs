//! A bit set of positions in a key. Position `n` is the one after `n` words.

/// Positions below `64 * N`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Positions<const N: usize>([u64; N]);

impl<const N: usize> Positions<N> {
    pub(crate) const NONE: Self = Self([0; N]);

    /// All positions before `end`.
    pub(crate) fn before(end: usize) -> Self {
        Self(core::array::from_fn(|at| {
            match end.saturating_sub(64 * at) {
                bits @ 0..64 => (1 << bits) - 1,
                _ => u64::MAX,
            }
        }))
    }

    pub(crate) fn with(mut self, position: usize) -> Self {
        if let Some(bits) = self.0.get_mut(position / 64) {
            *bits |= 1 << (position % 64);
        }
        self
    }

    pub(crate) fn contains(self, position: usize) -> bool {
        let bits = self.0.get(position / 64);
        bits.is_some_and(|bits| bits >> (position % 64) & 1 == 1)
    }

    pub(crate) fn first(self) -> Option<usize> {
        let mut all = self.0.into_iter().enumerate();
        let (at, bits) = all.find(|(_, bits)| *bits != 0)?;
        Some(64 * at + bits.trailing_zeros() as usize)
    }

    pub(crate) fn len(self) -> usize {
        self.0.iter().map(|bits| bits.count_ones() as usize).sum()
    }

    pub(crate) fn and(mut self, other: Self) -> Self {
        for (bits, other) in self.0.iter_mut().zip(other.0) {
            *bits &= other;
        }
        self
    }

    pub(crate) fn without(self, other: Self) -> Self {
        self.and(Self(other.0.map(|bits| !bits)))
    }

    /// Each position one word further.
    pub(crate) fn advanced(mut self) -> Self {
        let mut carry = 0;
        for bits in &mut self.0 {
            (*bits, carry) = (*bits << 1 | carry, *bits >> 63);
        }
        self
    }
}
