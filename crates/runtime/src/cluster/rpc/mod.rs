//! Calls between the servers of a cluster's nodes, over links that may lose or repeat packets.
//! Documented in `docs/development/formats/calls.md`.
//!
//! The caller repeats each step until it is answered. The called node runs a request once, and
//! keeps the reply while the caller fetches it, one part at a time.

mod incoming;
mod outgoing;
mod packet;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use tanda_cluster::Packet;
use tanda_model::{ClusterView, NodeId};
use tokio::{
    sync::{Semaphore, mpsc, watch},
    time::timeout,
};

pub use self::incoming::IncomingCall;
pub use self::packet::Request;
pub(crate) use self::packet::RpcPacket;
use self::{outgoing::OutgoingCall, packet::Step};
use crate::host::random;

const REQUEST_BYTES_MAX: usize = 64 << 10;
const REPLY_BYTES_MAX: usize = 64 << 20;
/// As large as a fragment of the clients' requests, which share the traffic class.
const PART_BYTES: usize = 256 << 10;
/// The memory for replies of several parts.
const KEPT_BYTES_MAX: usize = 2 * REPLY_BYTES_MAX;
/// Open calls with one node, in both directions. It exceeds the HTTP connections of both.
const OPEN_MAX: usize = 1024;
/// Packets that wait for one call. Further ones are dropped.
const QUEUED_MAX: usize = 4;
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// The other node, and the ID of the call.
type CallKey = (NodeId, u128);

/// Why a call has no reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallError {
    /// The request may or may not have run.
    Unreachable,
    /// The call failed for this reason.
    Failed(String),
}

/// This node's calls to and from other nodes.
pub struct Rpc {
    send: Arc<dyn Fn(Packet) + Send + Sync>,
    view: watch::Receiver<Arc<ClusterView>>,
    kept_bytes: Semaphore,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    open: BTreeMap<CallKey, mpsc::Sender<Step>>,
    /// The nodes that have sent no packet since a call to them timed out.
    silent: BTreeSet<NodeId>,
    listener: Option<mpsc::Sender<IncomingCall>>,
}

/// This node's end of one call.
struct CallChannel {
    rpc: Arc<Rpc>,
    key: CallKey,
    steps: mpsc::Receiver<Step>,
}

impl Rpc {
    pub(crate) fn new(
        send: Arc<dyn Fn(Packet) + Send + Sync>,
        view: watch::Receiver<Arc<ClusterView>>,
    ) -> Self {
        Self {
            send,
            view,
            kept_bytes: Semaphore::new(KEPT_BYTES_MAX),
            state: Mutex::default(),
        }
    }

    /// The calls of other nodes. Earlier requests are dropped, and their callers repeat them.
    pub fn listen(&self) -> mpsc::Receiver<IncomingCall> {
        let (sender, receiver) = mpsc::channel(OPEN_MAX);
        self.state.lock().listener = Some(sender);
        receiver
    }

    /// Sends a request to `node` and waits for its reply.
    ///
    /// # Errors
    /// If the node is unreachable, too slow, or refuses the call.
    pub async fn call(
        self: &Arc<Self>,
        node: NodeId,
        request: Request,
    ) -> Result<Bytes, CallError> {
        let key = (node, random::u128());
        if !self.is_reachable(node) && self.state.lock().silent.contains(&node) {
            // The node refuses this step if it is back, which ends its silence.
            self.send(key, Step::Fetch(0));
            return Err(CallError::Unreachable);
        }
        let call = OutgoingCall(self.open(key, &request).map_err(CallError::Failed)?);
        let reply = timeout(CALL_TIMEOUT, call.run(request)).await;
        if reply == Ok(Err(CallError::Unreachable)) {
            self.state.lock().silent.insert(node);
        }
        reply.unwrap_or_else(|_| {
            let text = format!("it took more than {} s", CALL_TIMEOUT.as_secs());
            Err(CallError::Failed(text))
        })
    }

    /// Never blocks.
    pub(crate) fn on_packet(self: &Arc<Self>, packet: RpcPacket) {
        let (view, key) = (self.view(), (packet.from, packet.id));
        if packet.cluster_id != view.cluster_id || view.node(packet.from).is_none() {
            return;
        }
        let mut state = self.state.lock();
        state.silent.remove(&packet.from);
        if let Some(call) = state.open.get(&key) {
            return drop(call.try_send(packet.step));
        }
        let Some(listener) = state.listener.clone() else {
            return;
        };
        drop(state);
        match packet.step {
            Step::Request(request) => match self.open(key, &request) {
                Ok(channel) => drop(listener.try_send(IncomingCall { channel, request })),
                Err(problem) => self.send(key, Step::Failed(problem)),
            },
            Step::Fetch(_) => {
                let problem = "it has ended the call, or has restarted";
                self.send(key, Step::Failed(problem.to_owned()));
            }
            Step::Close | Step::Pending | Step::Part(_) | Step::Failed(_) => {}
        }
    }

    fn open(self: &Arc<Self>, key: CallKey, request: &Request) -> Result<CallChannel, String> {
        let bytes = request.method.len() + request.body.len();
        if bytes > REQUEST_BYTES_MAX {
            return Err(format!(
                "the request has {bytes} bytes, but the maximum is {REQUEST_BYTES_MAX}"
            ));
        }
        let open = &mut self.state.lock().open;
        if open.range((key.0, 0)..=(key.0, u128::MAX)).count() >= OPEN_MAX {
            return Err(format!("{OPEN_MAX} calls are in progress; try again"));
        }
        let (sender, steps) = mpsc::channel(QUEUED_MAX);
        open.insert(key, sender);
        let rpc = Arc::clone(self);
        Ok(CallChannel { rpc, key, steps })
    }

    /// Every packet of a call leaves the node here.
    fn send(&self, (to, id): CallKey, step: Step) {
        let view = self.view();
        if let Some((node, from)) = view.node(to).zip(view.own_id) {
            let packet = RpcPacket {
                cluster_id: view.cluster_id,
                from,
                id,
                step,
            };
            (self.send)(packet.encode(node.info.address.as_str().into()));
        }
    }

    fn is_reachable(&self, node: NodeId) -> bool {
        self.view().node(node).is_some_and(|it| it.is_reachable)
    }

    fn view(&self) -> Arc<ClusterView> {
        Arc::clone(&self.view.borrow())
    }
}

impl fmt::Debug for Rpc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rpc").finish_non_exhaustive()
    }
}

impl CallChannel {
    fn send(&self, step: Step) {
        self.rpc.send(self.key, step);
    }
}

impl Drop for CallChannel {
    fn drop(&mut self) {
        self.rpc.state.lock().open.remove(&self.key);
    }
}
