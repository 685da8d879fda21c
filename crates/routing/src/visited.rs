//! The exchanges that one message has passed.

use std::collections::BTreeSet;

use tanda_model::ids::ExchangeId;

/// The exchanges that a message has reached, in order.
#[derive(Debug, Default)]
pub(crate) struct Visited {
    pub(crate) order: Vec<ExchangeId>,
    /// Those after the first [`Self::SCANNED`].
    later: BTreeSet<ExchangeId>,
}

impl Visited {
    /// Most routes pass few exchanges, and scanning those allocates nothing.
    const SCANNED: usize = 16;

    #[inline]
    pub(crate) fn restart(&mut self, first: ExchangeId) {
        self.clear();
        self.order.push(first);
    }

    #[inline]
    pub(crate) fn clear(&mut self) {
        if self.order.len() > Self::SCANNED {
            self.later.clear();
        }
        self.order.clear();
    }

    pub(crate) fn add(&mut self, id: ExchangeId) {
        let is_early = self.order.iter().take(Self::SCANNED).any(|it| *it == id);
        if !is_early && (self.order.len() < Self::SCANNED || self.later.insert(id)) {
            self.order.push(id);
        }
    }
}
