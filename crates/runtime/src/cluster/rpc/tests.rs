use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use tanda_model::{Membership, NodeInfo, NodeRole, NodeView};
use tokio::time::{Instant, sleep};

use super::*;

fn view_of(own: u64) -> ClusterView {
    let node = |id| NodeView {
        id: NodeId(id),
        info: NodeInfo::default(),
        membership: Membership::Voter,
        is_draining: false,
        is_reachable: true,
        is_disk_short: false,
        is_memory_short: false,
        is_caught_up: true,
        is_damaged: false,
        role: NodeRole::Follower,
        lag_entries: 0,
        clock_skew_ms: 0,
    };
    ClusterView {
        own_id: Some(NodeId(own)),
        nodes: [1, 2].map(node).into(),
        ..ClusterView::default()
    }
}

/// Nodes 1 and 2. Node 2 takes three seconds to answer with as many bytes as the method says.
struct Pair {
    nodes: [Arc<Rpc>; 2],
    /// Node 1's view.
    view: watch::Sender<Arc<ClusterView>>,
    runs: Arc<AtomicUsize>,
}

impl Pair {
    /// The packet with the number `n` arrives `copies(n)` times.
    fn new(copies: fn(usize) -> usize) -> Self {
        let (sender, mut packets) = mpsc::unbounded_channel();
        let views = [1, 2].map(|id| watch::Sender::new(Arc::new(view_of(id))));
        let nodes = views.each_ref().map(|view| {
            let sender = sender.clone();
            let send = Arc::new(move |packet: Packet| drop(sender.send(packet)));
            Arc::new(Rpc::new(send, view.subscribe()))
        });
        let (mut calls, runs) = (nodes[1].listen(), Arc::<AtomicUsize>::default());
        let (recipients, counter) = (nodes.clone(), Arc::clone(&runs));
        tokio::spawn(async move {
            let mut number = 0;
            while let Some(packet) = packets.recv().await {
                assert!(packet.bytes.len() <= packet.class.packet_bytes_max());
                for _ in 0..copies(number) {
                    let packet = RpcPacket::decode(&packet.bytes).unwrap();
                    recipients[usize::from(packet.from == NodeId(1))].on_packet(packet);
                }
                number += 1;
            }
        });
        tokio::spawn(async move {
            while let Some(call) = calls.recv().await {
                counter.fetch_add(1, Relaxed);
                let bytes = call.request.method.parse().unwrap();
                tokio::spawn(call.answer(async move {
                    sleep(Duration::from_secs(3)).await;
                    Ok(reply(bytes))
                }));
            }
        });
        let [view, _] = views;
        Self { nodes, view, runs }
    }

    async fn call(&self, reply_bytes: usize) -> Result<Bytes, CallError> {
        self.nodes[0].call(NodeId(2), request(reply_bytes)).await
    }
}

fn request(reply_bytes: usize) -> Request {
    Request {
        method: reply_bytes.to_string(),
        body: Bytes::new(),
    }
}

fn reply(bytes: usize) -> Bytes {
    Bytes::from(b"1234567".repeat(bytes / 7 + 1)).slice(..bytes)
}

#[tokio::test(start_paused = true)]
async fn a_request_runs_once_although_packets_are_lost_and_repeated() {
    let pair = Pair::new(|number| [0, 2, 1, 1, 0, 1, 2][number % 7]);
    for bytes in [0, PART_BYTES, 4 * PART_BYTES + 1] {
        assert!(pair.call(bytes).await.unwrap() == reply(bytes));
    }
    sleep(CALL_TIMEOUT).await;
    assert_eq!(pair.runs.load(Relaxed), 3);
    assert!(pair.nodes.iter().all(|it| it.state.lock().open.is_empty()));
    assert_eq!(pair.nodes[1].kept_bytes.available_permits(), KEPT_BYTES_MAX);
}

#[tokio::test(start_paused = true)]
async fn only_the_first_call_waits_for_a_node_that_is_down() {
    let (pair, start) = (Pair::new(|it| usize::from(it > 8)), Instant::now());
    assert_eq!(pair.call(1).await, Err(CallError::Unreachable));
    (pair.view).send_modify(|it| Arc::make_mut(it).nodes[1].is_reachable = false);
    assert_eq!(pair.call(1).await, Err(CallError::Unreachable));
    assert_eq!(start.elapsed(), Duration::from_secs(2));
    // The node has received the probe of the second call.
    sleep(Duration::from_millis(1)).await;
    assert_eq!(pair.call(1).await, Ok(reply(1)));
}

#[tokio::test(start_paused = true)]
async fn calls_are_limited_in_size_and_number() {
    let pair = Pair::new(|_| 1);
    let fails = async |bytes, text: &str| {
        let error = pair.call(bytes).await.map(drop).unwrap_err();
        assert!(format!("{error:?}").contains(text), "{error:?}");
    };
    fails(REPLY_BYTES_MAX + 1, "fewer items").await;
    let called = &pair.nodes[1];
    called.kept_bytes.forget_permits(KEPT_BYTES_MAX);
    fails(PART_BYTES + 1, "too many long replies").await;
    assert_eq!(pair.call(1).await, Ok(reply(1)));
    sleep(CALL_TIMEOUT).await;
    let mut large = request(0);
    large.body = reply(REQUEST_BYTES_MAX);
    assert!(called.open((NodeId(1), 0), &large).is_err());
    let open = |id| called.open((NodeId(1), id as u128), &request(0)).unwrap();
    let _held: Vec<_> = (0..OPEN_MAX).map(open).collect();
    fails(1, "in progress").await;
}

#[test]
fn a_packet_keeps_its_format_and_a_truncated_one_is_ignored() {
    let packet = RpcPacket {
        cluster_id: 7,
        from: NodeId(1),
        id: 9,
        step: Step::Request(request(5)),
    };
    let bytes = packet.encode("".into()).bytes;
    assert_eq!(*bytes, [254, 7, 1, 9, 0, 1, b'5', 0]);
    assert!((0..bytes.len()).all(|end| RpcPacket::decode(&bytes[..end]).is_none()));
}
