//! Which records wait for a later flush, and what ends the wait.

use std::{sync::Arc, time::Duration};

use tanda_model::{AdminRequest, ConnRequest, DeclareQueue, DeliveryDurability, Lsn, Request};
use tanda_test_support::wait_until;
use tanda_wal::DiskCall;

use super::{Bench, CONN, flush_delay::INTERVAL, pop, publishing, reply};

const NEVER: Duration = Duration::from_hours(1);

/// Returns a shard that has delivered a message, and the log position after the lease.
fn leased(durability: DeliveryDurability, interval: Duration) -> (Bench, Lsn) {
    let bench = Bench::with_flush_interval(interval);
    if durability == DeliveryDurability::Committed {
        bench.create("q");
    } else {
        // A declared queue is fast and has no reclaim grace, so it logs its leases.
        let request = AdminRequest::DeclareQueue(Box::new(DeclareQueue {
            name: "q".to_owned(),
            durable: true,
            ..DeclareQueue::default()
        }));
        let reply = reply(1);
        bench.send(Request::Admin { reply, request });
        bench.event();
    }
    bench.publish("q");
    bench.send(pop(CONN, 0));
    bench.event();
    let end = bench.snapshot().node.end;
    (bench, end)
}

fn await_durable(bench: &Bench, end: Lsn) {
    wait_until(|| bench.snapshot().node.durable >= end);
}

#[test]
fn a_committed_lease_is_flushed_at_once() {
    let (bench, end) = leased(DeliveryDurability::Committed, NEVER);
    assert!(bench.snapshot().node.durable >= end);
    bench.stop();
}

#[test]
fn a_fast_lease_waits_for_a_publish_or_a_disconnect() {
    for request in [
        publishing("q"),
        Request::Conn(CONN, ConnRequest::Disconnect),
    ] {
        let (bench, end) = leased(DeliveryDurability::Fast, NEVER);
        assert!(bench.snapshot().node.durable < end);
        bench.send(request);
        await_durable(&bench, end);
        bench.stop();
    }
}

#[test]
fn a_fast_lease_is_flushed_after_the_interval() {
    let (bench, end) = leased(DeliveryDurability::Fast, INTERVAL);
    await_durable(&bench, end);
    bench.stop();
}

#[test]
fn a_fast_lease_is_flushed_before_the_shard_stops() {
    let (bench, _) = leased(DeliveryDurability::Fast, NEVER);
    let disk = Arc::clone(&bench.disk);
    let syncs = disk.calls(DiskCall::Sync);
    bench.stop();
    assert!(disk.calls(DiskCall::Sync) > syncs);
}
