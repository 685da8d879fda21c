//! Contents and pages are read by jobs, which may be late, out of order, or fail.

use std::io::ErrorKind;

use tanda_model::{
    AdminRequest, ConnRequest, Event, Held, LeaseMode, QueueRequest, ReplyTo, Request, Settlement,
    SubId, SubRequest, SubscribeSpec, VhostId,
};
use tanda_node::{FetchJob, NodeConfig};
use tanda_wal::DiskCall;
use tanda_wal::mem_disk::{Fault, MemDisk};

use crate::support::{
    CONSUMER, OTHER, PRODUCER, START, World, config, named, publish_batch, span, sub,
};

const READERS: usize = 8;
const MESSAGES: u16 = 1_200;
const PAYLOAD_BYTES: usize = 400;
const WORKER: SubId = SubId {
    conn: CONSUMER,
    token: 9,
};

#[derive(Clone, Copy)]
enum Paging {
    None,
    Lanes,
    Mixed,
}

/// A node whose queue `cold` has a backlog of several times the caches.
fn with_backlog(paging: Paging, tenant_of: fn(u16) -> u16) -> World {
    let mut config = NodeConfig {
        readers: READERS,
        ..config()
    };
    config.log.cache_bytes = 16 << 10;
    config.engine.page_messages = 16;
    match paging {
        Paging::None => config.engine.lane_hot = MESSAGES.into(),
        Paging::Lanes => config.engine.lane_hot = 8,
        Paging::Mixed => (config.engine.hot_bytes, config.engine.pageable_hot) = (0, 64),
    }
    let mut world = World::reopened(MemDisk::new(1), START, config);
    world.create(named("cold"));
    for first in (0..MESSAGES).step_by(20) {
        let payload = |n| format!("{:04}{n:0width$}", tenant_of(n), width = PAYLOAD_BYTES - 4);
        let payloads: Vec<_> = (first..first + 20)
            .map(|n| payload(n).into_bytes())
            .collect();
        let mut batch = publish_batch("cold", &payloads);
        for item in &mut batch.items {
            item.fairness_key = span(item.content.start as usize + 6, 4);
        }
        let reply = ReplyTo {
            conn: PRODUCER,
            token: 0,
        };
        world.handle(Request::Queue(reply, QueueRequest::Publish(batch)));
        read_all(&mut world);
    }
    world.take();
    world
}

fn number_of(payload: &[u8]) -> u16 {
    str::from_utf8(&payload[4..]).unwrap().parse().unwrap()
}

fn numbers(world: &mut World, sub: SubId) -> Vec<u16> {
    world
        .received(sub)
        .iter()
        .map(|it| number_of(&it.payload))
        .collect()
}

fn take_jobs(world: &mut World) -> Vec<FetchJob<MemDisk>> {
    std::iter::from_fn(|| world.node.store_mut().take_fetch(2)).collect()
}

/// Runs the jobs, last first, and returns the number of their disk reads.
fn finish(world: &mut World, jobs: Vec<FetchJob<MemDisk>>) -> u64 {
    let before = world.disk.calls(DiskCall::Read);
    let outcomes: Vec<_> = jobs.into_iter().rev().map(FetchJob::run).collect();
    let reads = world.disk.calls(DiskCall::Read) - before;
    for outcome in outcomes {
        world.node.on_fetched(world.now, outcome);
    }
    world.run();
    reads
}

/// Runs the node and its reads until it is idle, and returns the number of the jobs' disk reads.
fn read_all(world: &mut World) -> u64 {
    let mut reads = 0;
    loop {
        world.run_until_idle();
        let jobs = take_jobs(world);
        if jobs.is_empty() {
            return reads;
        }
        reads += finish(world, jobs);
    }
}

fn subscribe_without_acks(world: &mut World) {
    let spec = SubscribeSpec {
        queue: "cold".to_owned(),
        lease: LeaseMode::NoAck,
        ..SubscribeSpec::default()
    };
    world.handle(Request::Sub(WORKER, SubRequest::Subscribe(spec)));
    world.run_until_idle();
}

/// Removes messages without a lease, because they are cached, and then evicts their contents.
fn with_evicted_no_ack_deliveries() -> World {
    let mut world = with_backlog(Paging::None, |_| 0);
    world.create(named("filler"));
    subscribe_without_acks(&mut world);
    world.publish("cold", &[format!("{MESSAGES:08}").into_bytes()]);
    for _ in 0..20 {
        world.publish("filler", &vec![vec![b'0'; PAYLOAD_BYTES]; 20]);
        world.run_until_idle();
    }
    world
}

#[test]
fn a_consumer_without_acks_loses_nothing_while_reads_fail() {
    let mut world = with_evicted_no_ack_deliveries();
    for nth in 1..5_000 {
        world
            .disk
            .inject(DiskCall::Read, nth, Fault::Fail(ErrorKind::Other));
    }
    let mut received = Vec::new();
    for _ in 0..5_000 {
        read_all(&mut world);
        received.extend(numbers(&mut world, WORKER));
        if received.len() > MESSAGES.into() {
            break;
        }
        world.pass(1_000, 1_000);
    }
    received.sort_unstable();
    assert!(received.into_iter().eq(0..=MESSAGES));
}

#[test]
fn draining_a_cold_backlog_reads_nothing_on_the_shard() {
    let tenants: [fn(u16) -> u16; 4] = [|_| 0, |n| n / 100, |n| n % 7, |n| n * 37 % 101 % 30];
    for paging in [Paging::None, Paging::Lanes, Paging::Mixed] {
        for tenant_of in tenants {
            let mut world = with_backlog(paging, tenant_of);
            assert_eq!(
                world.node.stats().pages == 0,
                matches!(paging, Paging::None)
            );
            let (mut reads, mut all) = (world.disk.calls(DiskCall::Read), Vec::new());
            world.subscribe(WORKER, "cold", Some(50));
            while all.len() < MESSAGES.into() {
                reads += read_all(&mut world);
                let received = world.received(WORKER);
                assert_eq!(received.len(), 50);
                all.extend(received.iter().map(|it| number_of(&it.payload)));
                let ids: Vec<_> = received.iter().map(|it| it.id).collect();
                world.settle("cold", &ids, Settlement::Ack);
                world.handle(Request::Sub(WORKER, SubRequest::Grant(50)));
            }
            assert_eq!(world.disk.calls(DiskCall::Read), reads);
            let counts = world.node.stats().reads;
            assert!(counts.background > 0 && counts.blocking == 0, "{counts:?}");
            let mut expected: Vec<_> = (0..MESSAGES).collect();
            expected.sort_by_key(|n| tenant_of(*n));
            all.sort_by_key(|n| tenant_of(*n));
            assert_eq!(all, expected, "each tenant's messages are in order");
        }
    }
}

#[test]
fn reads_that_never_end_leave_readers_for_another_queue_of_the_connection() {
    let mut world = with_backlog(Paging::None, |n| n / 10);
    for (queue, count) in [("other", 1), ("filler", 200)] {
        world.create(named(queue));
        world.publish(queue, &vec![vec![b'0'; PAYLOAD_BYTES]; count]);
    }
    let other = sub(CONSUMER, 10);
    world.subscribe(other, "other", Some(0));
    world.subscribe(WORKER, "cold", Some(100));
    world.run_until_idle();
    let stuck = take_jobs(&mut world);
    assert!(
        (READERS / 2..READERS).contains(&stuck.len()),
        "{}",
        stuck.len()
    );

    world.handle(Request::Sub(other, SubRequest::Grant(1)));
    assert!(read_all(&mut world) > 0);
    assert_eq!(numbers(&mut world, other), [0]);
    assert_eq!(numbers(&mut world, WORKER), [0_u16; 0]);
    finish(&mut world, stuck);
    read_all(&mut world);
    assert_eq!(numbers(&mut world, WORKER).len(), 100);
}

#[test]
fn timeouts_start_when_a_delivery_is_sent() {
    const TIMEOUT_MS: u64 = 30_000;
    for lease in [LeaseMode::Timed, LeaseMode::Connection] {
        let mut world = with_backlog(Paging::None, |_| 0);
        let spec = SubscribeSpec {
            queue: "cold".to_owned(),
            credit: Some(1),
            lease,
            ack_timeout_ms: Some(TIMEOUT_MS),
            ..SubscribeSpec::default()
        };
        world.handle(Request::Sub(WORKER, SubRequest::Subscribe(spec)));
        world.run();
        // The delivery waits for a sync, and then for a read.
        for _ in 0..2 {
            world.now = world.now.after_ms(2 * TIMEOUT_MS);
            world.run();
            world.flush();
            assert_eq!(numbers(&mut world, WORKER), [0_u16; 0]);
        }
        world.now = world.now.after_ms(TIMEOUT_MS / 2);
        read_all(&mut world);
        assert_eq!(numbers(&mut world, WORKER), [0]);
        for (wait_ms, in_flight) in [(TIMEOUT_MS - 1, 1), (1, 0)] {
            world.pass(wait_ms, wait_ms);
            assert_eq!(world.stats("cold").counts.in_flight, in_flight, "{lease:?}");
        }
    }
}

#[test]
fn a_read_overlaps_the_sync_of_its_lease() {
    let mut world = with_backlog(Paging::None, |_| 0);
    world.subscribe(WORKER, "cold", Some(2));
    world.run();
    let jobs = take_jobs(&mut world);
    assert!(finish(&mut world, jobs) > 0);
    assert_eq!(numbers(&mut world, WORKER), [0_u16; 0]);
    world.flush();
    assert_eq!(numbers(&mut world, WORKER), [0, 1]);
}

#[test]
fn a_consumer_that_ends_during_a_read_returns_its_messages() {
    for end in [
        Request::Conn(CONSUMER, ConnRequest::Disconnect),
        Request::Sub(WORKER, SubRequest::Unsubscribe(Held::Keep)),
    ] {
        let mut world = with_backlog(Paging::None, |n| n / 10);
        world.subscribe(WORKER, "cold", Some(100));
        world.run_until_idle();
        let jobs = take_jobs(&mut world);
        world.handle(end);
        assert_eq!(world.node.stats().returned_messages, 100);
        world.subscribe(sub(OTHER, 1), "cold", Some(200));
        world.run_until_idle();
        finish(&mut world, jobs);
        read_all(&mut world);
        assert_eq!(numbers(&mut world, WORKER), [0_u16; 0]);
        let received = world.received(sub(OTHER, 1));
        assert_eq!(received.len(), 200);
        assert!(received.iter().all(|it| it.attempts == 1));
    }
}

#[test]
fn a_cancelled_consumer_without_acks_gets_its_messages_before_the_next_reply() {
    let mut world = with_backlog(Paging::None, |_| 0);
    subscribe_without_acks(&mut world);
    world.handle(Request::Sub(WORKER, SubRequest::Unsubscribe(Held::Keep)));
    let reply = ReplyTo {
        conn: CONSUMER,
        token: 77,
    };
    let (vhost, name) = (VhostId::DEFAULT, "cold".to_owned());
    let request = AdminRequest::QueueStats { vhost, name };
    world.handle(Request::Admin { reply, request });
    read_all(&mut world);
    assert!(matches!(
        world.events.last(),
        Some((_, Event::Admin { token: 77, .. }))
    ));
    assert!(numbers(&mut world, WORKER).into_iter().eq(0..MESSAGES));
}

#[test]
fn a_segment_stays_until_its_removed_messages_are_read() {
    let mut world = with_backlog(Paging::None, |_| 0);
    subscribe_without_acks(&mut world);
    world.admin(AdminRequest::DeleteQueue {
        vhost: VhostId::DEFAULT,
        name: "cold".to_owned(),
    });
    world.node.store_mut().want_snapshot();
    world.pass(10_000, 500);
    let segments = world.node.stats().log.segments;
    read_all(&mut world);
    assert!(numbers(&mut world, WORKER).into_iter().eq(0..MESSAGES));
    assert!(world.node.stats().log.segments < segments);
}

#[test]
fn a_failed_read_of_a_content_or_page_is_retried() {
    for nth in 1..12 {
        let mut world = with_backlog(Paging::Lanes, |_| 0);
        world
            .disk
            .inject(DiskCall::Read, nth, Fault::Fail(ErrorKind::Other));
        world.subscribe(WORKER, "cold", Some(200));
        for _ in 0..10 {
            read_all(&mut world);
            world.pass(1_000, 1_000);
        }
        let mut received = numbers(&mut world, WORKER);
        received.sort_unstable();
        assert!(received.into_iter().eq(0..200), "read {nth}");
        assert_eq!(world.node.store().damage(), None);
    }
}

#[test]
fn reads_of_pages_whose_slots_were_reused_are_ignored() {
    let mut world = with_backlog(Paging::Lanes, |_| 0);
    world.subscribe(WORKER, "cold", None);
    world.run_until_idle();
    let stale: Vec<_> = take_jobs(&mut world)
        .into_iter()
        .map(FetchJob::run)
        .collect();
    world.admin(AdminRequest::DeleteQueue {
        vhost: VhostId::DEFAULT,
        name: "cold".to_owned(),
    });
    read_all(&mut world);
    world.node.store_mut().want_snapshot();
    world.create(named("new"));
    world.pass(10_000, 500);
    assert_eq!(world.node.stats().pages, 0);

    let payloads: Vec<_> = (0..200).map(|n| format!("{n:08}").into_bytes()).collect();
    world.publish("new", &payloads);
    world.run_until_idle();
    for outcome in stale {
        world.node.on_fetched(world.now, outcome);
    }
    world.subscribe(sub(OTHER, 1), "new", None);
    read_all(&mut world);
    assert!(numbers(&mut world, sub(OTHER, 1)).into_iter().eq(0..200));
}

#[test]
fn scattered_contents_in_the_page_cache_need_fewer_reader_jobs_and_keep_their_order() {
    let caches: [fn(u64) -> bool; 3] = [|_| false, |at| at / 4096 % 8 > 0, |_| true];
    let [cold, mixed, warm] = caches.map(|is_resident| {
        let mut world = with_backlog(Paging::None, |n| n / 20);
        world.disk.set_resident(is_resident);
        world.subscribe(WORKER, "cold", Some(0));
        let mut all = Vec::new();
        for _ in 0..MESSAGES / 5 {
            world.handle(Request::Sub(WORKER, SubRequest::Grant(5)));
            world.run_until_idle();
            // Small jobs would mean a slow disk, whose contents are fetched in advance.
            while let Some(job) = world.node.store_mut().take_fetch(64) {
                finish(&mut world, vec![job]);
            }
            all.extend(numbers(&mut world, WORKER));
        }
        let reads = world.node.stats().reads;
        assert_eq!((all.len(), reads.blocking), (MESSAGES.into(), 0));
        (all, reads.background)
    });
    assert!(cold.0 == mixed.0 && cold.0 == warm.0);
    assert!(warm.1 < cold.1 / 2, "{} and {} reads", warm.1, cold.1);
}
