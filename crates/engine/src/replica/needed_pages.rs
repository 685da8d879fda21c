//! Finds the pages that a record loads, so that a follower can fetch them before it applies it.

use tanda_model::PageSlot;

use super::Replica;
use super::pages::PageOrigin;
use crate::record::Kind;
use crate::record::atomic::records_in;
use crate::record::reader::{Header, Reader};

impl Replica {
    /// The existing pages that applying `record` would read. An invalid record needs none.
    #[must_use]
    pub fn pages_needed_by(&self, record: &[u8]) -> Vec<PageSlot> {
        if !Header::decode(&mut Reader::new(record)).is_ok_and(|it| it.kind == Kind::Atomic) {
            return self.page_loaded_by(record).into_iter().collect();
        }
        let records = records_in(record).map_while(Result::ok);
        records
            .filter_map(|(_, inner)| self.page_loaded_by(inner))
            .collect()
    }

    fn page_loaded_by(&self, record: &[u8]) -> Option<PageSlot> {
        let mut reader = Reader::new(record);
        let header = Header::decode(&mut reader).ok();
        let header = header.filter(|it| it.kind == Kind::PageLoaded)?;
        let id = reader.u64().ok()?;
        let queue = self
            .state
            .queues
            .at(self.state.queues.index_of(header.queue)?);
        match *queue.pages.get(&id)? {
            PageOrigin::Snapshot(place) | PageOrigin::Written(place) => {
                Some(place.page(&queue.state, id)?.slot)
            }
            PageOrigin::Skipped => None,
        }
    }
}
