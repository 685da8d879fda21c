//! The members that run on this node, one for each group, and the routes between their threads.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use parking_lot::RwLock;
use tanda_cluster::Handoff;
use tanda_model::GroupId;

use super::{ShardInbox, sync::Finished};
use crate::storage::disk::RealDisk;

/// One member, as the other threads see it.
#[derive(Debug)]
pub(super) struct MemberHandle {
    pub(super) inbox: Arc<ShardInbox<RealDisk>>,
    /// False during recovery. Packets are dropped then, since they would hold up their link.
    pub(super) is_open: AtomicBool,
    /// The member's memory use, without the buffers of connections.
    pub(super) memory_bytes: AtomicU64,
}

#[derive(Debug, Default)]
pub(super) struct Members(RwLock<BTreeMap<GroupId, Arc<MemberHandle>>>);

impl Members {
    /// Creates the handle of a group. Handoffs wait in `inbox` until its member runs.
    pub(super) fn add(
        &self,
        group: GroupId,
        inbox: Arc<ShardInbox<RealDisk>>,
    ) -> Arc<MemberHandle> {
        let handle = Arc::new(MemberHandle {
            inbox,
            is_open: AtomicBool::new(group.is_meta()),
            memory_bytes: AtomicU64::new(0),
        });
        let mut handles = self.0.write();
        handles.insert(group, Arc::clone(&handle));
        handle
    }

    /// Stops a member. Nothing that it sends afterwards reaches the others.
    pub(super) fn remove(&self, group: GroupId) {
        let mut handles = self.0.write();
        if let Some(handle) = handles.remove(&group) {
            handle.inbox.stop();
        }
    }

    /// The inbox of a group's member, if that runs.
    pub(super) fn inbox(&self, group: GroupId) -> Option<Arc<ShardInbox<RealDisk>>> {
        let handles = self.0.read();
        let handle = handles
            .get(&group)
            .filter(|it| it.is_open.load(Ordering::Acquire))?;
        Some(Arc::clone(&handle.inbox))
    }

    /// The data groups whose members run or are starting.
    pub(super) fn data_groups(&self) -> Vec<GroupId> {
        let handles = self.0.read();
        handles.keys().copied().filter(|it| !it.is_meta()).collect()
    }

    /// The inboxes of the data groups' members that run.
    pub(super) fn replicas(&self) -> Vec<Arc<ShardInbox<RealDisk>>> {
        let groups = self.data_groups().into_iter();
        groups.filter_map(|it| self.inbox(it)).collect()
    }

    /// Delivers the handoffs of one member, with one wakeup for each recipient.
    pub(super) fn hand_over(
        &self,
        (group, from): (GroupId, &Arc<MemberHandle>),
        handoffs: &mut Vec<Handoff>,
    ) {
        if handoffs.is_empty() {
            return;
        }
        let handles = self.0.read();
        if handles.get(&group).is_some_and(|it| Arc::ptr_eq(it, from)) {
            for (id, handle) in handles.iter() {
                let own: Vec<_> = handoffs.extract_if(.., |it| it.to == *id).collect();
                if !own.is_empty() {
                    handle.inbox.finished(Finished::Handoffs(own));
                }
            }
        }
        handoffs.clear();
    }

    /// The memory use of all members but that of `group`.
    pub(super) fn memory_beside(&self, group: GroupId) -> u64 {
        let handles = self.0.read();
        let others = handles.iter().filter(|it| *it.0 != group);
        others
            .map(|it| it.1.memory_bytes.load(Ordering::Relaxed))
            .sum()
    }
}
