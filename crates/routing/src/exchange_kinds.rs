//! The types of all exchanges, for permission checks on other threads.

use std::sync::Arc;

use ahash::RandomState;
use tanda_base::collections::ShrinkIfSparse;
use tanda_model::ExchangeKind;

/// After a clone, a change copies only one of this many buckets.
const BUCKETS: usize = 1 << u8::BITS;

/// The type of each exchange, by name. It is cheap to clone and then change.
#[derive(Clone, Debug)]
pub struct ExchangeKinds {
    hasher: RandomState,
    /// Each bucket is sorted by name.
    buckets: [Arc<Vec<Entry>>; BUCKETS],
}

#[derive(Clone, Debug)]
struct Entry {
    vhost: Arc<str>,
    name: Arc<str>,
    kind: ExchangeKind,
}

#[expect(clippy::indexing_slicing, reason = "`locate` returns valid indexes")]
impl ExchangeKinds {
    pub(crate) fn new(hasher: &RandomState) -> Self {
        let empty = Arc::default();
        Self {
            hasher: hasher.clone(),
            buckets: core::array::from_fn(|_| Arc::clone(&empty)),
        }
    }

    /// `None` for a missing exchange, and for the default exchange.
    pub fn find(&self, vhost: &str, name: &str) -> Option<ExchangeKind> {
        let (bucket, index) = self.locate(vhost, name);
        Some(self.buckets[bucket][index.ok()?].kind)
    }

    pub(crate) fn insert(&mut self, vhost: &Arc<str>, name: &Arc<str>, kind: ExchangeKind) {
        if let (bucket, Err(index)) = self.locate(vhost, name) {
            let (vhost, name) = (Arc::clone(vhost), Arc::clone(name));
            Arc::make_mut(&mut self.buckets[bucket]).insert(index, Entry { vhost, name, kind });
        }
    }

    pub(crate) fn remove(&mut self, vhost: &str, name: &str) {
        if let (bucket, Ok(index)) = self.locate(vhost, name) {
            let entries = Arc::make_mut(&mut self.buckets[bucket]);
            entries.remove(index);
            entries.shrink_if_sparse();
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.buckets.iter().map(|it| it.len()).sum()
    }

    /// The bucket, and the index at which it has or would have the exchange.
    fn locate(&self, vhost: &str, name: &str) -> (usize, Result<usize, usize>) {
        let [byte, ..] = self.hasher.hash_one((vhost, name)).to_le_bytes();
        let bucket = usize::from(byte);
        let order = |it: &Entry| (&*it.name, &*it.vhost).cmp(&(name, vhost));
        (bucket, self.buckets[bucket].binary_search_by(order))
    }
}
