//! The shares of the memory limit for unacknowledged and unwritten deliveries.

use tanda_model::manage::consumers::{ConsumerStatus, ConsumersOfConnection};
use tanda_model::{
    AdminCall, ConnLimits, ConnRequest, DeliveryBatch, EngineConfig, GetSpec, LeaseMode, MessageId,
    PublishTarget, QueueId, QueueRequest, ReplyTo, Request, Span, SubId, Take,
};

use crate::harness::{Harness, Msg, batch, build};
use crate::scenarios::broker::{Broker, CLIENT, queue};

const MIB: usize = 1 << 20;
/// Has room for 816 leases, of which one queue may hold 408.
const SMALL_LIMIT: usize = MIB;
const SHARE: u64 = 408;
/// What a consumer or a queue may hold beyond the shares.
const FEW: u64 = 64;

fn broker(limit_bytes: usize, queues: &[&str]) -> Broker {
    let mut b = Broker::over(Harness::with_config(EngineConfig {
        memory_limit_bytes: limit_bytes as u64,
        ..EngineConfig::default()
    }));
    queues.iter().for_each(|name| b.h.create(queue(name)));
    b
}

fn message(queue: &str, bytes: usize) -> Msg {
    Msg {
        payload: vec![b'x'; bytes],
        ..Msg::to(queue)
    }
}

fn fill(b: &mut Broker, queue: &str, count: usize, bytes: usize) {
    b.h.publish_ids(&vec![message(queue, bytes); count]);
    b.run();
}

/// Publishes one message of 1 MiB to the first `queues` queues.
fn fan_out(b: &mut Broker, queues: u32, transient: bool) {
    let mut publish = batch(&[Msg {
        transient,
        ..message("", MIB)
    }]);
    // Every other id belongs to a dead-letter queue.
    publish.routes = (0..queues).map(|it| QueueId(2 * it + 1)).collect();
    publish.items[0].target = PublishTarget::Queues(Span {
        start: 0,
        len: queues,
    });
    let (conn, token) = (CLIENT, b.h.token());
    b.handle(Request::Queue(
        ReplyTo { conn, token },
        QueueRequest::Publish(publish),
    ));
    b.run();
}

fn drain(b: &mut Broker, sub: SubId, batches: &[DeliveryBatch]) {
    let bytes = batches.iter().map(DeliveryBatch::budget_bytes).sum();
    b.handle(Request::Conn(sub.conn, ConnRequest::Drained(bytes)));
    b.run();
}

/// Reads from the socket until nothing more arrives.
fn receive(b: &mut Broker, sub: SubId) -> Vec<MessageId> {
    let mut ids = Vec::new();
    while let batches @ [_, ..] = &b.batches()[..] {
        ids.extend(batches.iter().flat_map(|it| &it.items).map(|it| it.id));
        drain(b, sub, batches);
    }
    ids
}

fn consume(b: &mut Broker, queue: &str, lease: LeaseMode) -> (SubId, Vec<MessageId>) {
    let sub = b.worker_as(queue, queue, None, lease);
    (sub, receive(b, sub))
}

fn status(b: &mut Broker, sub: SubId) -> ConsumerStatus {
    let (conn, channel) = (sub.conn, None);
    let reply = b.admin(ConsumersOfConnection { conn, channel }.into_request());
    ConsumersOfConnection::from_reply(reply).unwrap()[0].status
}

#[test]
fn a_consumer_that_never_acks_stops_at_its_share_and_others_continue() {
    for lease in [LeaseMode::Connection, LeaseMode::Timed] {
        let mut b = broker(SMALL_LIMIT, &["jobs", "other"]);
        fill(&mut b, "jobs", 700, 1);
        let (stuck, held) = consume(&mut b, "jobs", lease);
        assert_eq!(held.len() as u64, SHARE);
        assert_eq!(status(&mut b, stuck), ConsumerStatus::AtUnackedShare);

        b.h.ack("jobs", &held[..10]);
        b.run();
        assert_eq!(receive(&mut b, stuck).len(), 10);

        let (healthy, few) = consume(&mut b, "jobs", lease);
        assert_eq!(few.len() as u64, FEW);
        b.h.ack("jobs", &few);
        b.run();
        assert_eq!(receive(&mut b, healthy).len() as u64, FEW);

        fill(&mut b, "other", 80, 1);
        assert_eq!(consume(&mut b, "other", lease).1.len(), 80);
        let (_, rest) = consume(&mut b, "jobs", LeaseMode::NoAck);
        assert_eq!(rest.len() as u64, 700 - 10 - SHARE - 2 * FEW);
    }
}

#[test]
fn many_consumers_that_never_ack_leave_a_reserve_for_other_queues() {
    let mut b = broker(SMALL_LIMIT, &["jobs", "other"]);
    fill(&mut b, "jobs", 900, 1);
    for _ in 0..10 {
        consume(&mut b, "jobs", LeaseMode::Connection);
    }
    assert_eq!(b.counts("jobs").in_flight, 816 / 8 * 7);
    fill(&mut b, "other", 100, 1);
    let (_, held) = consume(&mut b, "other", LeaseMode::Connection);
    assert_eq!(held.len() as u64, FEW);
}

#[test]
fn leases_count_until_they_end_even_without_their_connection() {
    let mut b = broker(SMALL_LIMIT, &["jobs", "other"]);
    fill(&mut b, "jobs", 500, 1);
    fill(&mut b, "other", 500, 1);
    let (gone, _) = consume(&mut b, "jobs", LeaseMode::Timed);
    b.disconnect(gone);
    let (waiting, held) = consume(&mut b, "other", LeaseMode::Connection);
    assert_eq!(held.len() as u64, SHARE / 3);
    b.advance(31_000);
    assert_eq!((held.len() + receive(&mut b, waiting).len()) as u64, SHARE);
}

#[test]
fn gets_and_pops_stop_at_the_share_of_their_queue() {
    let pop = Take::Leased {
        max: 1,
        lease_ms: None,
        wait_ms: 0,
    };
    for take in [Take::default(), pop] {
        let mut b = broker(SMALL_LIMIT, &["jobs"]);
        fill(&mut b, "jobs", 420, 1);
        let conn = b.client();
        for _ in 0..420 {
            let spec = GetSpec {
                queue: "jobs".to_owned(),
                take,
                ..GetSpec::default()
            };
            b.get_with(conn, spec).unwrap();
            b.handle(Request::Conn(conn, ConnRequest::Drained(u64::MAX)));
        }
        assert_eq!(b.counts("jobs").in_flight, SHARE);
    }
}

#[test]
fn clients_that_do_not_read_share_the_budget_and_a_reader_gets_everything() {
    let mut b = broker(SMALL_LIMIT, &["jobs"]);
    fill(&mut b, "jobs", 400, 1_000);
    let stuck = [(); 20].map(|()| b.worker_as("stuck", "jobs", None, LeaseMode::NoAck));
    let unread = b.batches();
    let bytes: u64 = unread.iter().map(DeliveryBatch::budget_bytes).sum();
    assert!(bytes <= SMALL_LIMIT as u64 / 7, "{bytes} bytes are unread");
    assert_eq!(status(&mut b, stuck[19]), ConsumerStatus::NotReading);
    let unread: usize = unread.iter().map(|it| it.items.len()).sum();
    let (_, received) = consume(&mut b, "jobs", LeaseMode::NoAck);
    assert_eq!(received.len(), 400 - unread);
}

#[test]
fn a_large_content_counts_once_for_all_its_consumers() {
    for transient in [false, true] {
        let names = ["a", "b", "c"];
        let mut b = broker(3 * MIB, &names);
        let subs = names.map(|name| b.worker_as(name, name, None, LeaseMode::NoAck));
        fan_out(&mut b, 3, transient);
        let batches = b.batches();
        assert_eq!(batches.len(), 3);
        for (sub, batch) in subs.into_iter().zip(batches) {
            assert_eq!(b.h.engine.status().outbound_bytes(), MIB as u64 + 6);
            assert_eq!(b.payload(&batch, &batch.items[0]).len(), MIB);
            b.disconnect(sub);
        }
        assert_eq!(b.h.engine.status().outbound_bytes(), 0);
    }
}

#[test]
fn a_transient_body_spills_if_its_queues_together_would_count_too_much() {
    let names = ["a", "b", "c", "d", "e", "f", "g", "h"];
    let mut b = Broker::over(Harness::with_config(EngineConfig {
        hot_bytes: 5 * MIB,
        ..EngineConfig::default()
    }));
    names.iter().for_each(|name| b.h.create(queue(name)));
    fan_out(&mut b, 8, true);
    assert!(b.h.engine.memory_bytes() < MIB as u64);
    assert_eq!(b.counts("h").ready, 1);
}

#[test]
fn large_contents_take_turns_while_small_ones_pass() {
    let mut b = broker(3 * MIB, &["a", "b", "small"]);
    fill(&mut b, "a", 4, MIB);
    fill(&mut b, "b", 2, MIB);
    let first = b.worker_as("a", "a", None, LeaseMode::NoAck);
    let mut unread = b.batches();
    let second = b.worker_as("b", "b", None, LeaseMode::NoAck);
    assert_eq!(status(&mut b, second), ConsumerStatus::WaitsForMemory);
    fill(&mut b, "small", 5, 10);
    assert_eq!(consume(&mut b, "small", LeaseMode::NoAck).1.len(), 5);

    let mut order = Vec::new();
    while let [batch] = &unread[..] {
        assert_eq!(batch.items.len(), 1);
        order.push(batch.queue.to_string());
        let sub = if &*batch.queue == "a" { first } else { second };
        drain(&mut b, sub, &unread);
        unread = b.batches();
    }
    // The first consumer began to wait for its second message before the other subscribed.
    assert_eq!(order, ["a", "a", "b", "a", "b", "a"]);
}

#[test]
fn an_unread_get_counts_toward_the_budget_of_its_connection() {
    let mut b = broker(SMALL_LIMIT, &["jobs"]);
    fill(&mut b, "jobs", 2, 1_000);
    let conn = b.connect(ConnLimits {
        outbound_bytes_max: 500,
        subscriptions_max: 10,
    });
    let got = b.get_with(conn, build::get_spec("jobs")).unwrap();
    let sub = b.worker_on(conn, "worker", "jobs", (None, LeaseMode::Connection));
    assert!(b.batches().is_empty());
    drain(&mut b, sub, &[got.batch.unwrap()]);
    assert_eq!(receive(&mut b, sub).len(), 1);
}
