//! Routes the packets of the backups that this node reads from other nodes, or sends to them.

use std::{collections::BTreeMap, fmt, sync::Arc};

use parking_lot::Mutex;
use tanda_cluster::{BackupPacket, BackupPhase, BackupStep, Packet};
use tanda_model::{ClusterView, GroupId, NodeId};
use tokio::sync::{mpsc, watch};

use super::export;
use crate::shard::Shard;

/// Packets that wait for one transfer. Further ones are dropped, and the reader asks again.
const QUEUED_MAX: usize = 4;
/// No export starts while this many transfers are open.
const OPEN_MAX: usize = 2 * GroupId::COUNT_MAX;

/// The other node, and the ID of the transfer.
type TransferKey = (NodeId, u128);

pub(crate) struct Transfers {
    send: Arc<dyn Fn(Packet) + Send + Sync>,
    view: watch::Receiver<Arc<ClusterView>>,
    open: Mutex<BTreeMap<TransferKey, mpsc::Sender<BackupStep>>>,
}

/// This node's end of one transfer.
#[derive(Debug)]
pub(crate) struct TransferChannel {
    pub(crate) transfers: Arc<Transfers>,
    pub(crate) key: TransferKey,
    pub(crate) steps: mpsc::Receiver<BackupStep>,
}

impl Transfers {
    pub(crate) fn new(
        send: Arc<dyn Fn(Packet) + Send + Sync>,
        view: watch::Receiver<Arc<ClusterView>>,
    ) -> Self {
        let open = Mutex::default();
        Self { send, view, open }
    }

    /// Never blocks. A request for a new backup starts a task on the caller's runtime.
    pub(crate) fn on_packet(self: &Arc<Self>, shard: &Shard, packet: BackupPacket) {
        let (view, key) = (self.view(), (packet.from, packet.id));
        if packet.cluster_id != view.cluster_id || view.node(packet.from).is_none() {
            return;
        }
        let known = self.open.lock().get(&key).cloned();
        if let Some(sender) = known {
            drop(sender.try_send(packet.step));
        } else if let Some((group, phase)) = requested_phase(&packet.step) {
            let problem = if phase.previous().is_some() {
                "it has ended the backup, or has restarted"
            } else if self.open.lock().len() >= OPEN_MAX {
                "it has too many backups in progress"
            } else {
                tokio::spawn(export::run(self.open(key), shard.clone(), group, phase));
                return;
            };
            self.send(key, BackupStep::Failed(problem.to_owned()));
        }
    }

    pub(crate) fn open(self: &Arc<Self>, key: TransferKey) -> TransferChannel {
        let (sender, steps) = mpsc::channel(QUEUED_MAX);
        self.open.lock().insert(key, sender);
        TransferChannel {
            transfers: Arc::clone(self),
            key,
            steps,
        }
    }

    pub(crate) fn send(&self, (to, id): TransferKey, step: BackupStep) {
        let view = self.view();
        if let Some((node, from)) = view.node(to).zip(view.own_id) {
            let packet = BackupPacket {
                cluster_id: view.cluster_id,
                from,
                id,
                step,
            };
            (self.send)(packet.encode(node.info.address.as_str().into()));
        }
    }

    pub(crate) fn view(&self) -> Arc<ClusterView> {
        Arc::clone(&self.view.borrow())
    }
}

/// The phase that must be complete before this request can be answered.
const fn requested_phase(step: &BackupStep) -> Option<(GroupId, BackupPhase)> {
    match *step {
        BackupStep::Begin(group, phase) => Some((group, phase)),
        BackupStep::Fetch(group, 0) => Some((group, BackupPhase::Whole)),
        BackupStep::Fetch(group, _) => Some((group, BackupPhase::Write)),
        BackupStep::Keep
        | BackupStep::Close
        | BackupStep::Pending
        | BackupStep::Part(..)
        | BackupStep::Failed(_)
        | BackupStep::Complete(_) => None,
    }
}

impl fmt::Debug for Transfers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transfers").finish_non_exhaustive()
    }
}

impl TransferChannel {
    pub(crate) fn send(&self, step: BackupStep) {
        self.transfers.send(self.key, step);
    }
}

impl Drop for TransferChannel {
    fn drop(&mut self) {
        self.transfers.open.lock().remove(&self.key);
    }
}
