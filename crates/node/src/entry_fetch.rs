//! Fetches the entries that a follower applies next, and the pages that they load. The follower
//! keeps storing and acknowledging later entries meanwhile.

use core::task::Poll;

use bytes::Bytes;
use tanda_engine::Replica;
use tanda_model::Lsn;
use tanda_wal::Disk;

use crate::fetch::{ReadFailure, Target};
use crate::{Entry, Store};

/// While an entry waits, the reads of this many later ones start too.
const LOOKAHEAD_ENTRIES: u64 = 512;

#[derive(Default)]
pub(crate) struct EntryFetch {
    waiting: Option<WaitingEntry>,
    /// The newest entry that the lookahead has visited.
    hinted: u64,
}

/// It waits only once for each page, so that it proceeds even if the cache cannot hold them all.
struct WaitingEntry {
    at: Lsn,
    record: Bytes,
    fetched_pages: usize,
}

impl EntryFetch {
    /// The record of an entry, or `None` while it or one of its pages is being fetched.
    pub(crate) fn poll<D: Disk>(
        &mut self,
        store: &mut Store<D>,
        replica: &Replica,
        index: u64,
    ) -> Result<Option<Bytes>, ReadFailure> {
        let Some(entry) = record_entry(store, index) else {
            return Ok(Some(Bytes::new()));
        };
        let at = entry.payload_at();
        self.waiting.take_if(|it| it.at != at);
        if self.waiting.is_none()
            && let Poll::Ready(Some(read)) = store.replicated_log().poll(index)
        {
            self.waiting = Some(WaitingEntry {
                at,
                record: read?,
                fetched_pages: 0,
            });
        }
        if let Some(waiting) = &mut self.waiting {
            let (fetcher, log) = (&mut store.fetcher, &mut store.log);
            let slots = replica.pages_needed_by(&waiting.record);
            let unfetched = slots.iter().skip(waiting.fetched_pages);
            let fetched = unfetched.take_while(|it| fetcher.fetch(log, store.pages.target(**it)));
            waiting.fetched_pages += fetched.count();
            if waiting.fetched_pages >= slots.len() {
                return Ok(self.waiting.take().map(|it| it.record));
            }
        }
        self.look_ahead(store, replica, index);
        Ok(None)
    }

    fn look_ahead<D: Disk>(&mut self, store: &mut Store<D>, replica: &Replica, index: u64) {
        let last = store.entries.as_ref().map_or(0, crate::Entries::last);
        for next in index.max(self.hinted + 1)..=last.min(index + LOOKAHEAD_ENTRIES) {
            if let Some(entry) = record_entry(store, next) {
                let (at, len) = (entry.payload_at(), entry.len);
                let (fetcher, log) = (&mut store.fetcher, &mut store.log);
                let has_room = match log.read_cached(at, len) {
                    None => fetcher.hint(log, Target::Content { at, len }),
                    Some(record) => {
                        let mut slots = replica.pages_needed_by(&record).into_iter();
                        slots.all(|slot| fetcher.hint(log, store.pages.target(slot)))
                    }
                };
                if !has_room {
                    return;
                }
            }
            self.hinted = next;
        }
    }
}

/// The entry at `index`, if it holds a record of the engine.
fn record_entry<D: Disk>(store: &Store<D>, index: u64) -> Option<Entry> {
    let entry = store.entries.as_ref()?.get(index)?;
    (entry.len > 0 && !entry.is_configuration).then_some(entry)
}
