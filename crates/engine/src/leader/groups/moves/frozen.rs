//! A queue during a move. A frozen queue has only its replicated state, as on a follower, and
//! activating it is the same step as starting it on a new leader.

use std::collections::VecDeque;

use tanda_model::cluster::call::ReturnKind;
use tanda_model::cluster::copy::CopyRequest;
use tanda_model::cluster::group::QueuePlacement;
use tanda_model::ids::QueueIndex;
use tanda_model::{Millis, RemainingGraces};

use super::copy::source::{OutgoingCopies, has_overflowed};
use crate::leader::attach::client_log::ClientLog;
use crate::leader::attach::graces::{Graces, graces_of_queues};
use crate::leader::attach::timers::Grace;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::deferred::DeferredReplies;
use crate::leader::enqueue::Inbound;
use crate::leader::groups::calls::Calls;
use crate::leader::groups::placement::directory::{Directory, Placements};
use crate::leader::inspect::move_size::exceeds;
use crate::leader::inspect::operations::Operation;
use crate::leader::policy::Policies;
use crate::leader::queue::Queue;
use crate::leader::queue::scripts::hooks::Hooks;
use crate::leader::reconfigure::Reconfigurer;
use crate::leader::script::{ScriptRuns, Scripts};
use crate::leader::store::QueueStore;
use crate::leader::store::accounting::Accounting;

/// Ends all activity on a queue.
pub(crate) struct Freezer<'a> {
    pub(crate) core: &'a mut LeaderCore,
    pub(crate) inbound: &'a mut Inbound,
    pub(crate) policies: &'a mut Policies,
    pub(crate) scripts: &'a mut Scripts,
    pub(crate) replies: &'a mut DeferredReplies,
    pub(crate) grace: &'a mut Grace,
    pub(crate) directory: &'a mut Directory,
}

impl Freezer<'_> {
    pub(crate) fn freeze(&mut self, cx: &mut Cx<'_>, index: QueueIndex, home: QueuePlacement) {
        let graces = graces(&self.core.store, index, cx.now);
        ClientLog::new(&mut self.core.store, &self.core.consumers).write_clients(cx);
        Placements::new(&mut self.core.store, self.directory).set_placement(cx, index, home);
        for index in self.core.store.lookup().with_dead_letters(index) {
            Reconfigurer::new(self.core, self.policies).match_queue(cx, index);
            self.core.subscriptions().release_consumers(cx, index);
            Reconfigurer::new(self.core, self.policies).withdraw_policy_throttles(cx.now, index);
            ScriptRuns::new(&mut self.core.store, self.scripts).abandon_scripts(
                cx,
                index,
                self.replies,
            );
            self.drop_schedule(index);
        }
        Graces::new(self.core, self.grace).resume_graces(graces, cx.now);
    }

    fn drop_schedule(&mut self, index: QueueIndex) {
        self.core
            .store
            .queue_mut(index)
            .throttled
            .forget_some(usize::MAX);
        Accounting::new(self.core).on_frozen(index);
        let queue = self.core.store.queue(index);
        self.inbound
            .key_limits
            .on_queue_deleted(queue.identity().id);
        Accounting::new(self.core).reset_view(index);
    }
}

/// Decides whether a queue can be frozen now.
#[derive(derive_more::Constructor)]
pub(crate) struct FreezeCheck<'a> {
    store: &'a QueueStore,
    inbound: &'a Inbound,
    operations: &'a VecDeque<Operation>,
    calls: &'a Calls,
}

impl FreezeCheck<'_> {
    /// Whether a request for a chunk must freeze the queue first, or the refusal of the request.
    pub(crate) fn check_request(
        &self,
        index: QueueIndex,
        request: &CopyRequest,
        copies: &OutgoingCopies,
    ) -> Result<bool, ReturnKind> {
        let freezes = request.freezes;
        if !copies.accepts(request) {
            return Err(ReturnKind::Missing);
        }
        // The whole queue would be copied during the pause.
        if freezes && has_overflowed(self.store, index) {
            return Err(ReturnKind::Busy);
        }
        if !self.store.placement(index).is_here() {
            return freezes.then_some(false).ok_or(ReturnKind::Busy);
        }
        let messages_max = request.after.map_or(request.messages_max, |_| u64::MAX);
        let refusal = self.check_freeze(index, messages_max);
        refusal
            .filter(|it| freezes || *it == ReturnKind::TooLarge)
            .map_or(Ok(freezes), Err)
    }

    pub(crate) fn check_freeze(&self, index: QueueIndex, messages_max: u64) -> Option<ReturnKind> {
        let both = || {
            self.store
                .lookup()
                .with_dead_letters(index)
                .map(|it| self.store.queue(it))
        };
        if exceeds(self.store, index, messages_max) {
            return Some(ReturnKind::TooLarge);
        }
        let is_busy = |queue: &Queue| {
            let id = queue.identity().id;
            // Only a data group can send the messages that wait for a script to the next group.
            let holds = Hooks::backlog(queue) > 0;
            holds && !self.store.is_data_group()
                || !queue.deciding.is_empty()
                || queue.consumers.is_returning()
                || queue.held_for_redrive > 0
                || queue.pending_dead_letters.is_relaying()
                || self.inbound.has_refused(id)
                || self
                    .operations
                    .iter()
                    .any(|operation| operation.queue == Some(id))
                || self.calls.has_operation_of(id)
        };
        both().any(is_busy).then_some(ReturnKind::Busy)
    }
}

pub(in crate::leader::groups) fn graces(
    store: &QueueStore,
    index: QueueIndex,
    now: Millis,
) -> RemainingGraces {
    let both = store.lookup().with_dead_letters(index);
    graces_of_queues(both.map(|it| store.queue(it)), now)
}
