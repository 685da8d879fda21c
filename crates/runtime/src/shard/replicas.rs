//! Starts and stops the threads of this node's replicas of data groups.

use std::{
    collections::BTreeMap,
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::JoinHandle,
};

use tanda_cluster::{Member, ReplicaCommand, ReplicaSpec};
use tanda_model::GroupId;

use super::{
    ShardInbox, Threads,
    guard::abort_on_panic,
    member_driver::{MemberDriver, MemberKind, NodeContext},
    members::MemberHandle,
    sync::Finished,
};
use crate::{
    cluster::group_dirs::{GroupDirs, ReplicaFailure},
    storage::disk::RealDisk,
};

/// Owned by the thread of the meta group's member, which never waits for a disk.
pub(super) struct Replicas {
    node: NodeContext,
    dirs: Arc<GroupDirs>,
    /// The newest thread of each group. It first waits for the one before.
    threads: BTreeMap<GroupId, JoinHandle<()>>,
    is_stopping: Arc<AtomicBool>,
}

impl Replicas {
    pub(super) fn new(node: NodeContext, dirs: GroupDirs) -> Self {
        Self {
            node,
            dirs: Arc::new(dirs),
            threads: BTreeMap::new(),
            is_stopping: Arc::default(),
        }
    }

    pub(super) fn apply(&mut self, command: ReplicaCommand) {
        let (node, dirs) = (self.node.clone(), Arc::clone(&self.dirs));
        match command {
            ReplicaCommand::Start(spec) => {
                let inbox = Arc::new(ShardInbox::new(node.limits));
                let (group, handle) = (spec.group, node.members.add(spec.group, inbox));
                self.spawn(group, move || {
                    if let Err(failure) = run(&node, &dirs, &spec, handle) {
                        report(&node, group, failure);
                    }
                });
            }
            ReplicaCommand::Discard(group) => {
                node.members.remove(group);
                let is_stopping = Arc::clone(&self.is_stopping);
                self.spawn(group, move || match dirs.delete(group, &is_stopping) {
                    Ok(()) => tracing::info!(%group, "deleted this node's replica of a group"),
                    Err(error) => tracing::warn!(%group, %error, "cannot delete a replica"),
                });
            }
        }
    }

    fn spawn(&mut self, group: GroupId, work: impl FnOnce() + Send + 'static) {
        let before = self.threads.remove(&group);
        let thread = std::thread::Builder::new().name(format!("tanda-group-{group}"));
        let started = thread.spawn(move || {
            drop(before.map(JoinHandle::join));
            abort_on_panic("group", work);
        });
        match started {
            Ok(thread) => drop(self.threads.insert(group, thread)),
            Err(error) => report(&self.node, group, no_thread(&error)),
        }
    }

    /// Stops all replicas, and waits until they have synced.
    pub(super) fn stop(self) {
        self.is_stopping.store(true, Ordering::Release);
        self.threads
            .keys()
            .for_each(|group| self.node.members.remove(*group));
        // A panic in these threads has already aborted the process.
        self.threads.into_values().for_each(|it| drop(it.join()));
    }
}

fn run(
    node: &NodeContext,
    dirs: &GroupDirs,
    spec: &ReplicaSpec,
    handle: Arc<MemberHandle>,
) -> Result<(), ReplicaFailure> {
    let (dir, member): (_, Member<RealDisk>) = dirs.open(spec, node.clock.now())?;
    let started = Threads::helpers(&handle.inbox, node.script_limits);
    let (helpers, threads) = started.map_err(|error| no_thread(&error))?;
    handle.is_open.store(true, Ordering::Release);
    let kind = MemberKind::Replica(spec.group);
    MemberDriver::new(member, node.clone(), kind, handle, helpers).run();
    threads.join();
    drop(dir);
    Ok(())
}

fn no_thread(error: &io::Error) -> ReplicaFailure {
    ReplicaFailure {
        problem: format!("cannot start a thread: {error}"),
        is_useless: false,
    }
}

fn report(node: &NodeContext, group: GroupId, failure: ReplicaFailure) {
    node.members.remove(group);
    if let Some(meta) = node.members.inbox(GroupId::META) {
        meta.finished(Finished::ReplicaFailed(group, failure));
    }
}
