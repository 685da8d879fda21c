//! A queue's messages that wait for throttle capacity.
//!
//! The throttle's key decides what waits: the whole queue (no key), a lane (the fairness key), or a
//! single message. A single message leaves its lane for a wait list per bucket and lane; a bucket's
//! wait lists take weighted turns like lanes. When a bucket has capacity, as many messages as fit
//! are *woken*: returned to their lanes at their positions.

use std::collections::{BTreeMap, VecDeque};

use tanda_base::collections::Chunks;

use super::long_lane::Fifo;
use crate::Millis;
use crate::state::queue::entries::{NIL, Slot};
use crate::throttle::registry::Scope;

/// A bucket and the throttle it belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BucketRef {
    pub(crate) throttle: u32,
    pub(crate) bucket: u32,
}

/// A queue's throttle state.
#[derive(Debug, Default)]
pub(crate) struct Throttled {
    /// Throttles that apply to the queue or still have waiting messages.
    pub(crate) active: Vec<Active>,
    wait_lists: Chunks<WaitList>,
    free_wait_lists: Vec<u32>,
    /// Wait lists by bucket and lane.
    pub(super) by_lane: BTreeMap<(u32, u32), u32>,
    /// Woken messages not yet picked, by lane.
    pub(super) woken: BTreeMap<(u32, Slot), BucketRef>,
    /// Messages waiting individually.
    pub(crate) in_wait_lists: u64,
    /// Number of buckets that block the whole queue.
    pub(crate) closed: u32,
    /// Lanes waiting for bucket memory, with their retry times.
    pub(crate) held: VecDeque<(Millis, u32)>,
}

/// A throttle on this queue.
#[derive(Debug)]
pub(crate) struct Active {
    pub(crate) throttle: u32,
    pub(crate) scope: Scope,
    /// Subscribers of this queue that declare the throttle; 0 = it no longer applies.
    pub(crate) subscribers: u32,
    /// By bucket and priority.
    pub(super) waits: BTreeMap<(u32, u8), Wait>,
}

/// Everything that waits for one bucket at one priority.
#[derive(Debug)]
pub(super) struct Wait {
    /// Whether this is registered with the bucket.
    pub(super) listed: bool,
    pub(super) closed: bool,
    /// Blocked lanes; entries may be stale.
    pub(super) lanes: Vec<u32>,
    /// The wait list whose turn it is.
    pub(super) current: u32,
    pub(super) wait_lists: u32,
    /// Messages in the wait lists.
    pub(super) in_wait_lists: u64,
    pub(super) woken: u64,
}

/// One lane's waiting messages, by position.
#[derive(Debug)]
pub(super) struct WaitList {
    pub(super) throttle: u32,
    pub(super) lane: u32,
    pub(super) fifo: Fifo,
    /// Messages that arrived out of position order.
    pub(super) returned: BTreeMap<u64, Slot>,
    pub(super) deficit: i64,
    pub(super) prev: u32,
    pub(super) next: u32,
}

impl Default for Wait {
    fn default() -> Self {
        Self {
            listed: false,
            closed: false,
            lanes: Vec::new(),
            current: NIL,
            wait_lists: 0,
            in_wait_lists: 0,
            woken: 0,
        }
    }
}

impl Wait {
    pub(super) const fn is_empty(&self) -> bool {
        !self.listed
            && !self.closed
            && self.lanes.is_empty()
            && self.wait_lists == 0
            && self.woken == 0
    }

    pub(super) const fn waits(&self) -> bool {
        self.closed || !self.lanes.is_empty() || self.wait_lists > 0
    }
}

impl Throttled {
    pub(crate) fn applying(&self) -> impl Iterator<Item = (u32, Scope)> {
        let applying = self.active.iter().filter(|it| it.subscribers > 0);
        applying.map(|it| (it.throttle, it.scope))
    }

    /// The buckets and priorities that have a wait; those of one bucket are consecutive.
    pub(crate) fn waits(&self) -> impl Iterator<Item = (BucketRef, u8)> {
        self.active.iter().flat_map(|it| {
            let (throttle, waits) = (it.throttle, it.waits.keys());
            waits.map(move |&(bucket, priority)| (BucketRef { throttle, bucket }, priority))
        })
    }

    /// Whether a throttle applies or still has waiting messages.
    pub(crate) const fn is_any(&self) -> bool {
        !self.active.is_empty()
    }

    pub(crate) fn declare(&mut self, throttle: u32, scope: Scope) {
        let known = self.active.iter_mut().find(|it| it.throttle == throttle);
        if let Some(it) = known {
            it.subscribers += 1;
            // The index of a dropped throttle may have been reused.
            it.scope = scope;
            return;
        }
        self.active.push(Active {
            throttle,
            scope,
            subscribers: 1,
            waits: BTreeMap::new(),
        });
    }

    /// Removes one subscriber's declaration. Returns true if the throttle no longer applies.
    pub(crate) fn withdraw(&mut self, throttle: u32) -> bool {
        let known = self.active.iter_mut().find(|it| it.throttle == throttle);
        let Some(it) = known else { return false };
        it.subscribers -= 1;
        it.subscribers == 0
    }

    pub(super) fn wait(&self, hold: BucketRef, priority: u8) -> Option<&Wait> {
        let mut active = self.active.iter();
        let active = active.find(|it| it.throttle == hold.throttle)?;
        active.waits.get(&(hold.bucket, priority))
    }

    pub(super) fn wait_mut(&mut self, hold: BucketRef, priority: u8) -> Option<&mut Wait> {
        let mut active = self.active.iter_mut();
        let active = active.find(|it| it.throttle == hold.throttle)?;
        Some(active.waits.entry((hold.bucket, priority)).or_default())
    }

    fn drop_empty(&mut self, hold: BucketRef, priority: u8) {
        let mut active = self.active.iter_mut();
        let Some(active) = active.find(|it| it.throttle == hold.throttle) else {
            return;
        };
        let key = (hold.bucket, priority);
        if active.waits.get(&key).is_some_and(Wait::is_empty) {
            active.waits.remove(&key);
        }
    }

    /// Whether delivering from this lane now, with `room` capacity, would overtake a message
    /// waiting for the bucket.
    pub(crate) fn has_others(&self, hold: BucketRef, lane: u32, priority: u8, room: u64) -> bool {
        let waiting = self.wait(hold, priority);
        waiting.is_some_and(|it| it.in_wait_lists.saturating_add(it.woken) >= room)
            || self.by_lane.contains_key(&(hold.bucket, lane))
    }

    /// Whether the message was woken and not yet picked.
    pub(crate) fn is_woken(&self, lane: u32, slot: Slot) -> bool {
        !self.woken.is_empty() && self.woken.contains_key(&(lane, slot))
    }

    pub(crate) fn has_woken(&self) -> bool {
        !self.woken.is_empty()
    }

    /// Untracks a woken message that left its lane and returns its bucket, which may wake another.
    pub(crate) fn unwake(&mut self, lane: u32, priority: u8, slot: Slot) -> Option<BucketRef> {
        let hold = self.woken.remove(&(lane, slot))?;
        if let Some(it) = self.wait_mut(hold, priority) {
            it.woken = it.woken.saturating_sub(1);
        }
        self.drop_empty(hold, priority);
        Some(hold)
    }

    /// Untracks the woken messages of a lane that is being blocked.
    pub(crate) fn unwake_lane(&mut self, lane: u32, priority: u8, out: &mut Vec<BucketRef>) {
        while let Some((key, _)) = self.woken.range((lane, 0)..=(lane, NIL)).next() {
            let slot = key.1;
            out.extend(self.unwake(lane, priority, slot));
        }
    }

    /// Marks the wait as registered with the bucket. Returns true if it was not.
    pub(super) fn list(&mut self, hold: BucketRef, priority: u8) -> bool {
        let it = self.wait_mut(hold, priority);
        it.is_some_and(|it| !core::mem::replace(&mut it.listed, true))
    }

    /// Marks the wait as deregistered. Returns true if something still waits and it must register
    /// again.
    pub(crate) fn unlist(&mut self, hold: BucketRef, priority: u8) -> bool {
        let Some(it) = self.wait_mut(hold, priority) else {
            return false;
        };
        it.listed = false;
        let waits = it.waits();
        self.drop_empty(hold, priority);
        waits
    }

    /// Marks the wait as registered again.
    pub(crate) fn relist(&mut self, hold: BucketRef, priority: u8) {
        self.list(hold, priority);
    }

    /// Blocks the whole queue on a bucket. Returns true if it must register with the bucket.
    pub(crate) fn close(&mut self, hold: BucketRef) -> bool {
        let Some(it) = self.wait_mut(hold, 0) else {
            return false;
        };
        if !core::mem::replace(&mut it.closed, true) {
            self.closed += 1;
        }
        self.list(hold, 0)
    }

    /// Buckets that this queue is registered with.
    pub(crate) fn listed(&self) -> impl Iterator<Item = u32> {
        let waits = self.active.iter().flat_map(|it| &it.waits);
        waits.filter(|(_, it)| it.listed).map(|(key, _)| key.0)
    }

    /// Drops some waits of a deleted queue, adding their registered buckets to `out`. Returns true
    /// when done.
    pub(crate) fn forget_some(&mut self, budget: usize, out: &mut Vec<u32>) -> bool {
        for _ in 0..budget {
            let Some(active) = self.active.last_mut() else {
                return true;
            };
            match active.waits.pop_last() {
                Some(((bucket, _), wait)) if wait.listed => out.push(bucket),
                Some(_) => {}
                None => _ = self.active.pop(),
            }
        }
        self.active.is_empty()
    }

    pub(super) fn is_unused(&self) -> bool {
        !self.is_any() && self.closed == 0 && self.held.is_empty() && self.woken.is_empty()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        let waits = self.active.iter().map(|it| it.waits.len()).sum::<usize>();
        self.wait_lists.capacity() * (size_of::<WaitList>() + size_of::<u32>())
            + self.by_lane.len() * (size_of::<((u32, u32), u32)>() + 8)
            + waits * (size_of::<((u32, u8), Wait)>() + 8)
            + self.woken.len() * (size_of::<((u32, Slot), BucketRef)>() + 8)
            + self.held.len() * size_of::<(Millis, u32)>()
    }

    #[expect(
        clippy::indexing_slicing,
        reason = "wait list indices stay valid until removed"
    )]
    pub(super) fn wait_list(&self, wait_list: u32) -> &WaitList {
        &self.wait_lists[wait_list as usize]
    }

    #[expect(
        clippy::indexing_slicing,
        reason = "wait list indices stay valid until removed"
    )]
    pub(super) fn wait_list_mut(&mut self, wait_list: u32) -> &mut WaitList {
        &mut self.wait_lists[wait_list as usize]
    }

    /// Finds or creates the wait list of a bucket and lane. A new one joins the end of the round.
    pub(super) fn wait_list_of(&mut self, hold: BucketRef, lane: u32, priority: u8) -> u32 {
        if let Some(wait_list) = self.by_lane.get(&(hold.bucket, lane)) {
            return *wait_list;
        }
        let fresh = WaitList {
            throttle: hold.throttle,
            lane,
            fifo: Fifo::EMPTY,
            returned: BTreeMap::new(),
            deficit: 0,
            prev: NIL,
            next: NIL,
        };
        let wait_list = if let Some(wait_list) = self.free_wait_lists.pop() {
            *self.wait_list_mut(wait_list) = fresh;
            wait_list
        } else {
            self.wait_lists.push(fresh);
            u32::try_from(self.wait_lists.len() - 1).unwrap_or(NIL)
        };
        self.by_lane.insert((hold.bucket, lane), wait_list);
        let Some(wait) = self.wait_mut(hold, priority) else {
            return wait_list;
        };
        wait.wait_lists += 1;
        let current = wait.current;
        if current == NIL {
            wait.current = wait_list;
            let it = self.wait_list_mut(wait_list);
            (it.prev, it.next) = (wait_list, wait_list);
            return wait_list;
        }
        let last = self.wait_list(current).prev;
        let it = self.wait_list_mut(wait_list);
        (it.prev, it.next) = (last, current);
        self.wait_list_mut(last).next = wait_list;
        self.wait_list_mut(current).prev = wait_list;
        wait_list
    }

    pub(super) fn remove_wait_list(&mut self, hold: BucketRef, priority: u8, wait_list: u32) {
        let it = self.wait_list(wait_list);
        let (lane, prev, next) = (it.lane, it.prev, it.next);
        self.by_lane.remove(&(hold.bucket, lane));
        self.wait_list_mut(prev).next = next;
        self.wait_list_mut(next).prev = prev;
        self.free_wait_lists.push(wait_list);
        if let Some(wait) = self.wait_mut(hold, priority) {
            wait.wait_lists -= 1;
            if wait.current == wait_list {
                wait.current = if wait.wait_lists == 0 { NIL } else { next };
            }
        }
        if self.free_wait_lists.len() == self.wait_lists.len() {
            self.wait_lists = Chunks::new();
            self.free_wait_lists = Vec::new();
        }
    }
}
