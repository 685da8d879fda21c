//! Takes the messages that `drop-largest` drops.

use std::collections::BTreeMap;

use tanda_model::Ordering;
use tanda_model::ids::QueueIndex;
use tanda_model::manage::browse::Load;

use super::evict::Evictor;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::paging::reads::PageReads;
use crate::leader::queue::Queue;
use crate::leader::queue::lanes::backlogs::{Largest, Scan, oldest_unready};
use crate::leader::queue::lanes::extract::{Extracted, Extractor};
use crate::leader::queue::lanes::oldest::Subset;
use crate::leader::queue::lanes::picks::Taken;
use crate::state::queue::entries::{Location, Slot};

/// The lanes or slots that count as one page read.
const VISITS_PER_READ: u32 = 256;

/// Takes one batch of messages from the fairness keys with the longest backlogs.
pub(super) struct LargestBacklog {
    index: QueueIndex,
    /// By lane. These messages still count as waiting.
    taken: BTreeMap<u32, Load>,
}

enum Attempt {
    Message(Slot),
    /// The attempt has loaded a page, or used up one read.
    Again,
    /// A page is being fetched, or no read is left.
    Later,
    /// The key's messages wait for a script or a redrive.
    Nothing,
}

impl LargestBacklog {
    pub(super) const fn new(index: QueueIndex) -> Self {
        let taken = BTreeMap::new();
        Self { index, taken }
    }

    /// Takes the key's oldest ready message, or else its oldest waiting one. An ordered queue
    /// does not prefer ready messages.
    pub(super) fn take(
        &mut self,
        cx: &mut Cx<'_>,
        core: &mut LeaderCore,
        reads: &mut PageReads,
    ) -> Option<Slot> {
        let index = self.index;
        let slot = loop {
            let queue = core.queue_mut(index);
            let budget = VISITS_PER_READ as usize;
            let measure = (&self.taken, queue.limits().bytes_per_message());
            let largest = match queue.state.entries.index_unready(VISITS_PER_READ) {
                true => queue.lanes.find_largest(&queue.state, measure, budget),
                false => Largest::Later,
            };
            let attempt = match largest {
                Largest::Key(lanes) => self.take_from(cx, core, &lanes, reads),
                Largest::Later => spend_read(reads),
                Largest::Nothing => Attempt::Nothing,
            };
            match attempt {
                Attempt::Message(slot) => break slot,
                Attempt::Again => {}
                Attempt::Later => {
                    if let Some(it) = core.queue_mut(index).lanes.backlogs_mut() {
                        it.interruptions += 1;
                    }
                    return None;
                }
                Attempt::Nothing if core.queue(index).limits().waits_for_letter() => return None,
                Attempt::Nothing => break Evictor::new(core).take_head(cx, index, reads)?,
            }
        };
        core.gate().unwake(cx.now, index, slot);
        let queue = core.queue_mut(index);
        let entry = *queue.entries.at(slot);
        // The message keeps its location until the batch is complete.
        if let Some(unready) = &mut queue.state.entries.unready {
            unready.remove(&entry);
        }
        let taken = self.taken.entry(entry.lane).or_default();
        taken.messages += 1;
        taken.bytes += queue.limits().body_bytes(slot);
        Some(slot)
    }

    fn take_from(
        &self,
        cx: &mut Cx<'_>,
        core: &mut LeaderCore,
        lanes: &[u32],
        reads: &mut PageReads,
    ) -> Attempt {
        let queue = core.queue_mut(self.index);
        let Some((position, lane)) = queue.lanes.oldest_of(&queue.entries, lanes) else {
            return self.scan(cx, core, lanes, reads);
        };
        // An older message may be behind a dead letter that has not left yet.
        if queue.settings().ordering != Ordering::None
            && let Some((older, slot)) = oldest_unready(&queue.entries, lanes)
            && older < position
            && take_waiting(queue, lanes, slot)
        {
            return Attempt::Message(slot);
        }
        match queue.lanes.take_first(&queue.state.entries, lane) {
            Taken::Message(slot) => Attempt::Message(slot),
            Taken::InPage(lane)
                if core
                    .pager(self.index)
                    .load_next(cx, lane, Subset::All, reads) =>
            {
                Attempt::Again
            }
            Taken::InPage(_) => Attempt::Later,
            Taken::Nothing => Attempt::Nothing,
        }
    }

    /// Looks in memory, and then searches the mixed pages. The key has the largest backlog, so a
    /// match is usually near.
    fn scan(
        &self,
        cx: &mut Cx<'_>,
        core: &mut LeaderCore,
        lanes: &[u32],
        reads: &mut PageReads,
    ) -> Attempt {
        let queue = core.queue_mut(self.index);
        let mut scan = queue.lanes.backlogs().map(|it| it.scan).unwrap_or_default();
        let attempt = if let Some((_, slot)) = oldest_unready(&queue.entries, lanes)
            && take_waiting(queue, lanes, slot)
        {
            Attempt::Message(slot)
        } else if lanes.iter().any(|it| queue.keys.at(*it).mixed > 0) {
            self.scan_page(cx, core, lanes, &mut scan, reads)
        } else {
            Attempt::Nothing
        };
        if matches!(attempt, Attempt::Message(_) | Attempt::Nothing) {
            scan.last_page = None;
        }
        if let Some(it) = core.queue_mut(self.index).lanes.backlogs_mut() {
            it.scan = scan;
        }
        attempt
    }

    fn scan_page(
        &self,
        cx: &mut Cx<'_>,
        core: &mut LeaderCore,
        lanes: &[u32],
        scan: &mut Scan,
        reads: &mut PageReads,
    ) -> Attempt {
        // A page that is written again gets a new id, so the limit ends the search.
        let mixed = &core.queue(self.index).mixed;
        if scan.last_page.is_none() {
            (scan.page, scan.last_page) = (0, mixed.before(u64::MAX).next().map(|it| it.id));
        }
        let next = mixed.after(scan.page).next().map(|it| it.id);
        let Some(page) = next.filter(|it| Some(*it) <= scan.last_page) else {
            return Attempt::Nothing;
        };
        if !core.pager(self.index).fetch_mixed(cx, page, reads) {
            return Attempt::Later;
        }
        scan.page = page;
        let slots = core.pager(self.index).load_mixed(cx, page);
        let queue = core.queue_mut(self.index);
        let mut slots = slots.into_iter().flatten();
        let found = slots.find(|slot| take_waiting(queue, lanes, *slot));
        found.map_or(Attempt::Again, Attempt::Message)
    }
}

fn take_waiting(queue: &mut Queue, lanes: &[u32], slot: Slot) -> bool {
    use Location::{Behind, Delayed, Throttled};
    let entry = (queue.entries.live(slot)).filter(|it| lanes.contains(&it.lane));
    let location = entry.map(|it| it.location);
    // Only the index has the due time of a message that a throttle could not read.
    location == Some(Delayed) && queue.delayed.take_indexed(&queue.state.entries, slot)
        || matches!(location, Some(Delayed | Throttled | Behind))
            && Extractor::default().take(queue, slot) == Extracted::Taken
}

const fn spend_read(reads: &mut PageReads) -> Attempt {
    reads.left = reads.left.saturating_sub(1);
    match reads.left {
        0 => Attempt::Later,
        _ => Attempt::Again,
    }
}
