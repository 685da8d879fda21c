//! Shows, cancels or releases one message.

use tanda_model::ids::QueueIndex;
use tanda_model::manage::browse::{BrowseError, Peeked};
use tanda_model::manage::messages::{
    Action, EventKind, MessageError, MessageReport, OnMessage, Reply, Selector,
};
use tanda_model::{AdminReply, Content, ReplyTo};

use super::filter::state_of;
use super::peek::describe;
use super::removal::cancel;
use super::search::{Search, Searched};
use super::taker::{NotTaken, Taker};
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::inspect::activity::returned::ReturnedJobs;
use crate::leader::inspect::key_lookup::KeyLookup;
use crate::leader::queue::browse::found::Found;
use crate::leader::store::QueueStore;
use crate::leader::store::dedup_keys::{DedupKeys, KeyFate};
use crate::leader::store::lease_log::{LeaseLog, Timed};
use crate::leader::store::recorder::Recorder;
use crate::record::Kind;
use crate::state::messages::LeaseChange;
use crate::state::queue::entries::{Flags, Location};

/// An [`OnMessage`] in progress.
#[derive(Debug)]
pub(crate) struct MessageOperation {
    action: Action,
    /// The deduplication key that has selected the message.
    key: Option<u128>,
    search: Search,
    taker: Taker,
}

impl MessageOperation {
    pub(super) fn start(
        cx: &Cx<'_>,
        store: &mut QueueStore,
        index: QueueIndex,
        owner: ReplyTo,
        request: &OnMessage,
    ) -> Result<Self, MessageError> {
        let (key, id) = if let Selector::Id(id) = request.selector {
            (None, id)
        } else {
            let (found, _) = KeyLookup::new(store, index, cx.now).find(&request.selector)?;
            (Some(found.key), found.id)
        };
        Ok(Self {
            action: request.action,
            key,
            search: Search::open(store.queue_mut(index), owner, id),
            taker: Taker::new(index, owner),
        })
    }
}

/// Runs a [`MessageOperation`] on its queue.
#[derive(derive_more::Constructor)]
pub(super) struct MessageActions<'a> {
    core: &'a mut LeaderCore,
    index: QueueIndex,
}

impl MessageActions<'_> {
    /// Runs one slice, and returns the reply after the last.
    pub(super) fn slice(
        &mut self,
        cx: &mut Cx<'_>,
        operation: &mut MessageOperation,
    ) -> Option<AdminReply> {
        let index = self.index;
        let result = self.advance(cx, operation);
        if result.is_some() {
            operation.taker.finish(cx, self.core);
            operation.search.close(self.core.queue_mut(index));
        }
        let id = operation.search.id;
        let report = result?.map(|message| MessageReport {
            id,
            message: message.map(Box::new),
            history: Recorder::new(self.core, self.index).read(id),
        });
        Some(Reply::OnMessage(report).into())
    }

    fn advance(
        &mut self,
        cx: &mut Cx<'_>,
        operation: &mut MessageOperation,
    ) -> Option<Result<Option<Peeked>, MessageError>> {
        const UNREADABLE: MessageError = MessageError::Queue(BrowseError::Unreadable);
        // The second round follows the loading of a page, before paging can undo that.
        loop {
            let found = match (
                operation.search.slice(cx, self.core, self.index),
                operation.action,
            ) {
                (Searched::Found(found), _) => found,
                (Searched::More, _) => return None,
                (Searched::Unreadable, _) => return Some(Err(UNREADABLE)),
                (Searched::Absent, Action::Show { .. }) => return Some(Ok(None)),
                (Searched::Absent, Action::CancelAndForget { .. })
                    if self.forget_key(cx, operation) =>
                {
                    return Some(Ok(None));
                }
                (Searched::Absent, _) => return Some(Err(MessageError::NotFound)),
            };
            let acted = match operation.action {
                Action::Show { payload_bytes_max } => Ok(self.copy(cx, &found, payload_bytes_max)),
                Action::Cancel { force } => {
                    self.cancel(cx, &mut operation.taker, &found, force, KeyFate::Remember)
                }
                Action::CancelAndForget { force } => {
                    let before =
                        self.cancel(cx, &mut operation.taker, &found, force, KeyFate::Forget);
                    // The window of a dead letter's key may have started already.
                    before.inspect(|_| _ = self.forget_key(cx, operation))
                }
                Action::Release => self.release(cx, &mut operation.taker, &found),
            };
            let state = || {
                let queue = self.core.queue(self.index);
                state_of(queue, found.lane, found.location_in(queue))
            };
            return Some(match acted {
                Ok(message) => Ok(Some(message)),
                Err(NotTaken::Loaded) => continue,
                Err(NotTaken::Walking | NotTaken::Fetching) => return None,
                Err(NotTaken::InUse) => Err(MessageError::State(state())),
                Err(NotTaken::Unreadable | NotTaken::PageLimit) => Err(UNREADABLE),
            });
        }
    }

    /// Forgets the key that has selected a message, if that has left. Returns whether it did.
    fn forget_key(&mut self, cx: &mut Cx<'_>, operation: &MessageOperation) -> bool {
        let (id, owner) = (
            operation.search.id,
            self.core.queues().dedup_owner(self.index),
        );
        let dedup = &self.core.queue(owner).dedup;
        let has_left = |key: &u128| dedup.find(*key) == Some(id) && !dedup.is_held(*key);
        let key = operation.key.filter(has_left).map(|key| (key, id));
        DedupKeys(self.core).forget(cx, self.index, key.as_slice());
        key.is_some()
    }

    fn cancel(
        &mut self,
        cx: &mut Cx<'_>,
        taker: &mut Taker,
        found: &Found,
        force: bool,
        keys: KeyFate,
    ) -> Result<Peeked, NotTaken> {
        let lease = self.core.queue(self.index).leases.find(found.message.id);
        let slot = match lease.filter(|_| force) {
            Some(lease) => lease.slot,
            None => taker.take(cx, self.core, found)?,
        };
        let before = self.copy(cx, found, 0);
        cancel(cx, self.core, self.index, &[slot], keys);
        Ok(before)
    }

    fn release(
        &mut self,
        cx: &mut Cx<'_>,
        taker: &mut Taker,
        found: &Found,
    ) -> Result<Peeked, NotTaken> {
        let is_delayed = found.location == Location::Delayed;
        let waits = matches!(
            found.location,
            Location::Behind | Location::Parked | Location::Stopped
        );
        let slot = if is_delayed {
            taker.take(cx, self.core, found)?
        } else if waits && found.due.is_some_and(|due| due > cx.now) {
            taker.load(cx, &mut self.core.store, found)?
        } else {
            return Err(NotTaken::InUse);
        };
        let before = self.copy(cx, found, 0);
        if self.core.queue(self.index).has_consumer_delay(slot) {
            ReturnedJobs::add(self.core.store.queue_mut(self.index), slot);
        }
        let mut released = Timed::default();
        released.push(self.core.queue(self.index).logged_position(slot), cx.now);
        self.core
            .change_lease(self.index, slot, LeaseChange::Postponed(cx.now));
        LeaseLog::new(self.core).write_timed(cx, self.index, Kind::Postponed, &mut released);
        Recorder::new(self.core, self.index).record(&[slot], EventKind::Released);
        let queue = self.core.store.queue_mut(self.index);
        // No delivery may show a release that a crash can undo.
        queue.stored_lsn = queue.last_lsn;
        match is_delayed {
            true => queue.make_ready_or_delayed(slot, None),
            false => _ = queue.behind_due.remove(&slot),
        }
        Ok(before)
    }

    fn copy(&self, cx: &mut Cx<'_>, found: &Found, payload_bytes_max: usize) -> Peeked {
        let (mut bytes, form) = (Vec::new(), Flags::from_bits(found.message.flags).form());
        let read = found.read(cx, self.core.queue(self.index), &mut bytes);
        let content = read.is_read().then(|| Content::new(form, &bytes));
        describe(
            self.core.queues(),
            self.index,
            found,
            content,
            payload_bytes_max,
        )
    }
}
