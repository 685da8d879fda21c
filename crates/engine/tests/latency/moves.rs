//! A move fills a long link, and leaves room on a slow one.

use tanda_model::cluster::call::{CallKind, Order};
use tanda_model::{AdminReply, EngineConfig, GroupRequest, NodeId, QueueRequest, Request, VhostId};

use super::network::Network;
use crate::harness::{CONN, Msg, batch, build};

/// The size of a chunk in these tests. It stands for 1 MiB.
const CHUNK_BYTES: u64 = 8 << 10;
const TARGET: u8 = 3;

/// The queue `q` has one message for each chunk.
fn backlog(round_trip_ms: u64, chunks: u64) -> Network {
    let config = EngineConfig {
        page_messages: 4,
        ..EngineConfig::default()
    };
    let mut net = Network::new(round_trip_ms, &config);
    assert_eq!(net.create("q"), 1);
    publish(&mut net, chunks);
    net
}

fn publish(net: &mut Network, chunks: u64) {
    let message = Msg::to("q").payload(&"x".repeat(CHUNK_BYTES.try_into().unwrap()));
    let request = QueueRequest::Publish(batch(&vec![message; chunks.try_into().unwrap()]));
    net.handle(1, Request::Queue(build::reply_to(CONN, 0), request));
}

fn begin_move(net: &mut Network) -> u32 {
    let (vhost, name, to) = (VhostId::DEFAULT, "q".to_owned(), NodeId(TARGET.into()));
    net.begin(0, GroupRequest::Move { vhost, name, to })
}

fn assert_moved(net: &mut Network, token: u32, messages: u64) {
    assert_eq!(net.reply(token), AdminReply::ClusterChanged(Ok(())));
    let reply = net.admin(TARGET.into(), build::purge_queue("q"));
    assert_eq!(reply, AdminReply::Purged(Ok(messages)));
}

/// The requests for chunks, less the chunks that have gone to the target.
fn most_requests_in_flight(net: &Network) -> i32 {
    let changes = net.calls.iter().map(|(_, call)| {
        let CallKind::Order { order, .. } = &call.0 else {
            return 0;
        };
        i32::from(matches!(order, Order::ReadCopy(_)))
            - i32::from(matches!(order, Order::StoreCopy(_)))
    });
    let totals = changes.scan(0, |total, change| {
        *total += change;
        Some(*total)
    });
    totals.max().unwrap()
}

#[test]
fn a_move_reaches_half_the_rate_of_a_publisher() {
    let (chunks, chunks_per_s) = (200, 50);
    let mut net = backlog(60, chunks);
    net.bytes_per_s = chunks_per_s * CHUNK_BYTES;
    let (start, token) = (net.now(), begin_move(&mut net));
    assert_moved(&mut net, token, chunks);
    let (moved_ms, published_ms) = (start.until(net.now()), chunks * 1_000 / chunks_per_s);
    assert!(moved_ms <= 2 * published_ms, "{moved_ms} ms");
    assert!(most_requests_in_flight(&net) <= 16);
}

#[test]
fn a_move_keeps_few_chunks_waiting_for_a_slow_link() {
    for (round_trip_ms, chunk_ms, wait_ms_max) in [(2, 10, 50), (2, 80, 400), (60, 800, 1_700)] {
        let mut net = backlog(round_trip_ms, 60);
        net.bytes_per_s = CHUNK_BYTES * 1_000 / chunk_ms;
        let token = begin_move(&mut net);
        assert_moved(&mut net, token, 60);
        let wait_ms = net.link_wait_ms;
        assert!(wait_ms <= wait_ms_max, "{wait_ms} ms at {chunk_ms} ms");
    }
}

#[test]
fn a_move_overtakes_a_publisher_that_is_faster_than_single_chunks() {
    let mut net = backlog(60, 40);
    let (token, mut messages) = (begin_move(&mut net), 40);
    let freezes = |net: &Network| {
        net.calls.iter().any(|(_, it)| {
            matches!(&it.0, CallKind::Order { order: Order::ReadCopy(it), .. } if it.freezes)
        })
    };
    while !freezes(&net) {
        assert!(messages < 300, "the move does not catch up");
        publish(&mut net, 1);
        messages += 1;
        net.advance(100);
    }
    assert_moved(&mut net, token, messages);
}

#[test]
fn a_failed_move_leaves_no_chunk_for_the_next_one() {
    let mut net = backlog(60, 60);
    let token = begin_move(&mut net);
    net.advance(1_500);
    net.restart(TARGET.into());
    assert!(matches!(
        net.reply(token),
        AdminReply::ClusterChanged(Err(_))
    ));
    let token = begin_move(&mut net);
    assert_moved(&mut net, token, 60);
}
