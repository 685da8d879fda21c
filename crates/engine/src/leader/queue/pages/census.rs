//! Counts the messages of mixed pages into a new schedule, from the summaries of the pages.

use std::collections::BTreeMap;

use super::bookmarks::ListPosition;
use crate::leader::queue::Queue;
use crate::leader::queue::lanes::returned::list_number;
use crate::storage::page::PageKind;
use crate::storage::page_ref::PageRef;
use crate::storage::summary::lane_hash;

pub(crate) struct PageCensus<'a> {
    queue: &'a mut Queue,
    lanes_by_hash: BTreeMap<u128, u32>,
}

impl<'a> PageCensus<'a> {
    /// Call before the messages in memory are scheduled. `None` if the counts of the pages and
    /// those of the lanes contradict each other.
    pub(crate) fn run(queue: &'a mut Queue) -> Option<()> {
        let pages: Vec<_> = queue.mixed.after(0).cloned().collect();
        let has_ready = pages.iter().any(|page| page.kind == PageKind::Ready);
        let (mut hashes, mut counted) = (Vec::new(), 0);
        let keys = (0..).map_while(|lane| Some((lane, queue.state.keys.get(lane)?)));
        for (lane, key) in keys.filter(|(_, key)| key.mixed > 0) {
            queue.lanes.add_pending(lane, &queue.state.keys);
            queue.lanes.at_mut(lane).pending = key.mixed;
            counted += u64::from(key.mixed);
            hashes.extend(has_ready.then(|| (lane_hash(&key.name, key.priority), lane)));
        }
        if counted != queue.mixed.messages() {
            return None;
        }
        let lanes_by_hash = hashes.into_iter().collect();
        let mut census = Self {
            queue,
            lanes_by_hash,
        };
        pages.iter().try_for_each(|page| census.add(page))
    }

    fn add(&mut self, page: &PageRef) -> Option<()> {
        let (queue, summary) = (&mut *self.queue, page.summary.as_deref()?);
        queue.paged.insert(page);
        if queue.limits().counts_bytes() {
            queue.body_lens.add_pending(summary.body_bytes);
        }
        for part in &summary.lists {
            let (position, count) = (part.first, part.count);
            if page.kind == PageKind::Behind {
                let list = queue.groups.join_paged(part.owner, count);
                let first = ListPosition { list, position };
                queue.groups.tails.bookmarks.add(page.id, first, count);
                continue;
            }
            let lane = *self.lanes_by_hash.get(&part.owner)?;
            let list = list_number(lane, part.has_own_expiry);
            let first = ListPosition { list, position };
            queue.lanes.count_mixed_ready(lane, count)?;
            queue.lanes.add_bookmark(page.id, first, count);
        }
        Some(())
    }
}
