//! Finds the group of a queue.

use std::sync::Arc;

use tanda_model::cluster::call::{CallKind, Order, ReturnKind};
use tanda_model::cluster::group::QueuePlacement;
use tanda_model::ids::QueueIndex;
use tanda_model::{
    AdminReply, GroupId, GroupReply, Located, Outcome, Place, QueueId, QueueKey, ReplyTo, VhostId,
};

use super::directory::{Directory, HeldRequest, Placements};
use crate::leader::context::{Cx, give_up};
use crate::leader::groups::calls::{CallPurpose, Calls};
use crate::leader::store::QueueStore;

const RETRY_MS: u64 = 100;

/// Tells other nodes where a queue is, and checks that with its group.
#[derive(derive_more::Constructor)]
pub(crate) struct Locator<'a> {
    store: &'a mut QueueStore,
    calls: &'a mut Calls,
    directory: &'a mut Directory,
}

impl Locator<'_> {
    pub(crate) fn locate(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        keys: Vec<(QueueKey, Option<GroupId>)>,
    ) {
        for (key, suspect) in &keys {
            if let Some(group) = suspect {
                self.check_suspect(cx, key, *group);
            }
        }
        let keys: Vec<_> = keys.into_iter().map(|(key, _)| key).collect();
        match self.located(cx, &keys) {
            Some(reply) => cx.answer(to, reply),
            None => {
                self.directory.hold(cx.now, to, HeldRequest::Locate(keys));
            }
        }
    }

    /// Answers once the entry of a queue that `group` has deleted is gone. The group's notice
    /// usually precedes this request, but may be lost.
    pub(crate) fn await_deletion(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        key: &QueueKey,
        group: GroupId,
    ) {
        self.check_suspect(cx, key, group);
        let found = self.store.lookup().find_by_key(key);
        match found.filter(|it| !self.directory.is_settled(self.store, *it)) {
            Some(index) => {
                let id = self.store.queue(index).identity().id;
                self.directory.hold(cx.now, to, HeldRequest::Deletion(id));
            }
            None => cx.answer(to, AdminReply::from(GroupReply::RoutesCurrent)),
        }
    }

    /// A group deletes a queue before the meta group learns of it, so a node's report that `group`
    /// lacks the queue may be true. The name may also belong to a newer queue by now.
    fn check_suspect(&mut self, cx: &mut Cx<'_>, key: &QueueKey, group: GroupId) {
        if let Some(index) = self.store.lookup().find_by_key(key)
            && self.store.placement(index) == QueuePlacement::In(group)
        {
            self.check_queue(cx, self.store.lookup().source_id(index), group);
        }
    }

    /// `None` while the home of one of the queues is not final.
    fn located(&self, cx: &Cx<'_>, keys: &[QueueKey]) -> Option<AdminReply> {
        let place = |key| {
            let Some(index) = self.store.lookup().find_by_key(key) else {
                return Some(None);
            };
            let identity = self.store.queue(index).identity();
            self.directory.is_settled(self.store, index).then(|| {
                Some(Place {
                    id: identity.id,
                    vhost: identity.vhost,
                    name: Arc::clone(&identity.name),
                    group: self.store.placement(index).group(GroupId::META),
                })
            })
        };
        let places = keys.iter().map(place).collect::<Option<_>>()?;
        let as_of = self.calls.stamp(cx);
        Some(GroupReply::Located(Located { places, as_of }).into())
    }

    /// Asks a group whether it still has a queue.
    pub(in crate::leader::groups) fn check_queue(
        &mut self,
        cx: &mut Cx<'_>,
        id: QueueId,
        group: GroupId,
    ) {
        if self.directory.checking.insert(id) {
            self.calls
                .order(cx, group, Order::Check(id), CallPurpose::Check(id));
        }
    }

    /// Returns the queue if it must now be deleted.
    #[must_use]
    pub(crate) fn on_queue_checked(
        &mut self,
        cx: &mut Cx<'_>,
        id: QueueId,
        group: GroupId,
        result: Option<ReturnKind>,
    ) -> Option<QueueIndex> {
        let directory = &mut self.directory;
        // The requester may reach the group although this node cannot, and would ask again at once.
        if result.is_none() {
            directory.schedule(cx.now.after_ms(RETRY_MS), id);
            return None;
        }
        directory.end_check(id);
        let index = self.store.index_of(id);
        if result == Some(ReturnKind::Missing)
            && index.is_some_and(|it| self.store.placement(it) == QueuePlacement::In(group))
        {
            return self.stale_entry(id);
        }
        None
    }

    /// Takes the result of a `Create` or an `Activate`. Returns the queue if it must now be
    /// deleted.
    #[must_use]
    pub(crate) fn on_placed(
        &mut self,
        cx: &mut Cx<'_>,
        id: QueueId,
        result: Option<ReturnKind>,
    ) -> Option<QueueIndex> {
        let index = self.store.index_of(id)?;
        match (result, self.store.placement(index)) {
            (
                Some(ReturnKind::Done),
                QueuePlacement::Creating(group) | QueuePlacement::Activating(group),
            ) => {
                Placements::new(self.store, self.directory).set_placement(
                    cx,
                    index,
                    QueuePlacement::In(group),
                );
            }
            (Some(ReturnKind::Missing), QueuePlacement::Activating(_)) => {
                return self.stale_entry(id);
            }
            _ => (self.directory).schedule(cx.now.after_ms(RETRY_MS), id),
        }
        None
    }

    /// Call before a queue is deleted.
    pub(crate) fn on_queue_removed(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let (id, home) = (
            self.store.queue(index).identity().id,
            self.store.placement(index),
        );
        if !self.store.is_data_group() {
            self.directory.on_removed(id, home);
        } else if home.is_here() {
            self.calls.call(
                cx,
                GroupId::META,
                CallKind::Deleted(id),
                CallPurpose::Notice,
            );
        }
    }

    /// The entry to delete, once a data group reports that it no longer has the queue.
    pub(crate) fn stale_entry(&self, id: QueueId) -> Option<QueueIndex> {
        let index = self.store.index_of(id)?;
        let queue = self.store.queue(index);
        let is_held = queue.placement().is_here() || queue.placement().is_frozen();
        (!is_held && !queue.is_dead_letter()).then_some(index)
    }

    /// Answers the requests whose queues have settled, and fails those that have waited too long.
    pub(crate) fn answer_waiting(&mut self, cx: &mut Cx<'_>) {
        while let Some(overdue) = (self.directory.waiting).pop_front_if(|it| it.deadline <= cx.now)
        {
            match overdue.request {
                HeldRequest::Locate(_) => give_up(cx, overdue.to, Outcome::NotExecuted),
                HeldRequest::Reply(id, _, until) if cx.now < until && self.has_leader(id) => {
                    self.directory.hold(cx.now, overdue.to, overdue.request);
                }
                HeldRequest::Reply(..) | HeldRequest::Deletion(_) => {
                    give_up(cx, overdue.to, Outcome::Unknown)
                }
            }
        }
        if core::mem::take(&mut self.directory.has_changed) {
            let mut waiting = core::mem::take(&mut self.directory.waiting);
            waiting.retain(|waiter| {
                let reply = self.reply_for(cx, &waiter.request);
                reply.map(|it| cx.answer(waiter.to, it)).is_none()
            });
            self.directory.waiting = waiting;
        }
    }

    /// Whether the group that is to serve a queue has a leader.
    fn has_leader(&self, id: QueueId) -> bool {
        self.store.index_of(id).is_some_and(|index| {
            let group = self.store.placement(index).group(GroupId::META);
            !self.directory.lacks_leader(group)
        })
    }

    fn reply_for(&self, cx: &Cx<'_>, waiter: &HeldRequest) -> Option<AdminReply> {
        let is_final = |id: &QueueId| {
            let index = self.store.index_of(*id);
            index.is_none_or(|it| self.directory.is_settled(self.store, it))
        };
        match waiter {
            HeldRequest::Locate(keys) => self.located(cx, keys),
            HeldRequest::Reply(id, reply, _) => is_final(id).then(|| AdminReply::clone(reply)),
            HeldRequest::Deletion(id) => is_final(id).then(|| GroupReply::RoutesCurrent.into()),
        }
    }

    pub(crate) fn groups_of_queues(&self, vhost: VhostId) -> Vec<(Arc<str>, GroupId)> {
        let queues = self.store.queues().iter().map(|(_, queue)| queue);
        let own = queues.filter(|it| it.identity().vhost == vhost);
        let mut homes: Vec<_> = own
            .map(|it| {
                (
                    Arc::clone(&it.identity().name),
                    it.placement().group(GroupId::META),
                )
            })
            .collect();
        homes.sort_unstable();
        homes
    }
}
