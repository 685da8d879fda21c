//! The route of one item of a batch.

use tanda_model::ids::{ExchangeId, QueueIndex};
use tanda_model::{PublishBatch, PublishError, PublishItem};

use crate::WatchMatch;

/// Caches the previous item's route, since most batches use one exchange and key.
#[derive(Debug, Default)]
pub struct LastRoute {
    /// Start and length of exchange and key in the batch's data, if they alone decide the route.
    pub(crate) address: Option<(usize, usize)>,
    pub(crate) error: Option<PublishError>,
    /// The exchange that the item names, unless routing failed.
    pub exchange: Option<ExchangeId>,
    /// The distinct queues.
    pub queues: Vec<QueueIndex>,
    /// The matching watches.
    pub watches: Vec<WatchMatch>,
    /// How many routes of the [`crate::plan::Plan`] were used.
    pub(crate) recalled: usize,
}

impl LastRoute {
    /// The item's target queues; empty if it is unroutable.
    ///
    /// # Errors
    /// The reason why routing failed.
    #[inline]
    pub fn queues(&self) -> Result<&[QueueIndex], PublishError> {
        match self.error {
            Some(error) => Err(error),
            None => Ok(&self.queues),
        }
    }

    /// The number of queues and watches that get the item.
    #[inline]
    pub const fn copies(&self) -> usize {
        self.queues.len() + self.watches.len()
    }

    /// Whether this is the item's route as well.
    #[inline]
    pub fn holds_for(&self, batch: &PublishBatch, item: &PublishItem) -> bool {
        self.address.is_some_and(|(at, len)| {
            let start = item.content.start as usize;
            let before = batch.data.get(at..at + len);
            let now = batch.data.get(start..start + len);
            item.extra_keys.len == 0 && before.is_some() && before == now
        })
    }

    /// Forgets the route.
    #[inline]
    pub fn clear(&mut self) {
        (self.address, self.error, self.exchange) = (None, None, None);
        self.queues.clear();
        self.watches.clear();
    }
}
