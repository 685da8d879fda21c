//! The window of a snapshot transfer, on links with latency, loss and reordering.

use std::cell::Cell;
use std::rc::Rc;

use tanda_cluster::TrafficClass;
use tanda_model::{QueueRequest, Request};
use tanda_node::NodeConfig;

use crate::client::batch_of;
use crate::net::Net;

const MIB: usize = 1 << 20;

/// The delay of a part, by the number of parts sent.
type PartMs = fn(u64) -> u64;

/// The third host is down, and needs a snapshot of about `parts` MiB.
fn with_snapshot(parts: u32, mib_per_second: u64) -> Net {
    let mut net = Net::new(3);
    for host in &mut net.hosts {
        host.config.node = NodeConfig::new(host.config.node.log.log_id);
        host.config.transfer_bytes_per_second = mib_per_second << 20;
    }
    net.start_all();
    net.create(0);
    net.crash(2);
    net.pass(2_500);
    for number in 0..parts {
        let publish = QueueRequest::Publish(batch_of(number..number + 1, 0, 1 << 20));
        let conn = net.send(0, |reply| Request::Queue(reply, publish));
        net.answer(0, conn);
    }
    net.pass(500);
    net
}

/// Delays the snapshot's packets by `part_ms`, which gets their count, and all others by 50 ms.
/// Returns the bytes of the snapshot's packets.
fn delay(net: &mut Net, mut part_ms: impl FnMut(u64) -> u64 + 'static) -> Rc<Cell<usize>> {
    let (bytes, mut count) = (Rc::new(Cell::new(0)), 0);
    let sent = Rc::clone(&bytes);
    net.delay_ms = Box::new(move |_, _, packet| {
        if packet.class != TrafficClass::Snapshot
            || tanda_cluster::Packet::tests_link(packet.class, &packet.bytes)
        {
            return 50;
        }
        sent.set(sent.get() + packet.bytes.len());
        count += 1;
        part_ms(count)
    });
    bytes
}

/// Starts the third host, and returns the time from the first part to the end of the transfer.
fn transfer(net: &mut Net, sent: &Cell<usize>) -> u64 {
    net.start(2);
    net.until(|_| sent.get() > 0);
    net.until(|net| net.view(2).snapshots_received == 1)
}

#[test]
fn a_transfer_reaches_its_rate_at_a_round_trip_of_100_ms_and_keeps_to_it() {
    // One part for each round trip would take 2.4 s.
    for (rate, expected_ms) in [(64, 370..800), (16, 1_490..1_900)] {
        let mut net = with_snapshot(24, rate);
        let sent = delay(&mut net, |_| 50);
        let took_ms = transfer(&mut net, &sent);
        assert!(expected_ms.contains(&took_ms), "{took_ms} ms");
        assert_eq!(sent.get() / MIB, 24);
    }
}

#[test]
fn a_transfer_survives_lost_and_reordered_parts() {
    const LOST: u64 = u32::MAX as u64;
    let links: [(PartMs, usize); 4] = [
        (|count| 10 + count * 70 % 300, 12),
        (|count| if count % 5 == 1 { LOST } else { 50 }, 40),
        (|count| if (4..12).contains(&count) { LOST } else { 50 }, 24),
        // A repeated part arrives long after its repetition.
        (|count| if count == 3 { 1_400 } else { 50 }, 24),
    ];
    for (part_ms, mib_max) in links {
        let mut net = with_snapshot(12, 64);
        let sent = delay(&mut net, part_ms);
        transfer(&mut net, &sent);
        assert!(sent.get() / MIB <= mib_max, "{} MiB", sent.get() / MIB);
        net.assert_converges();
        assert_eq!(net.view(2).snapshots_received, 1);
    }
}

#[test]
fn a_receiver_whose_disk_falls_behind_stops_the_sender() {
    let mut net = with_snapshot(30, 1_000);
    let sent = delay(&mut net, |_| 50);
    net.start(2);
    net.until(|_| sent.get() > 0);
    net.hosts[2].is_stalled = true;
    net.pass(3_000);
    // The receiver's log holds 8 MiB, and the window the rest.
    assert!((16..=25).contains(&(sent.get() / MIB)), "{}", sent.get());
    net.hosts[2].is_stalled = false;
    net.until(|net| net.view(2).snapshots_received == 1);
    assert_eq!(sent.get() / MIB, 30);
}

#[test]
fn a_second_receiver_does_not_end_a_transfer_whose_last_parts_are_in_flight() {
    assert_two_receivers_get_one_snapshot_each(|_| 400);
    // The last part arrives long after the others.
    assert_two_receivers_get_one_snapshot_each(|count| if count % 6 == 0 { 700 } else { 50 });
}

fn assert_two_receivers_get_one_snapshot_each(part_ms: PartMs) {
    let mut net = Net::new(5);
    for host in &mut net.hosts {
        host.config.node = NodeConfig::new(host.config.node.log.log_id);
    }
    (0..3).for_each(|host| net.start(host));
    net.until_healthy();
    net.create(0);
    let publish = QueueRequest::Publish(batch_of(0..6, 0, 1 << 20));
    let conn = net.send(0, |reply| Request::Queue(reply, publish));
    net.answer(0, conn);
    net.pass(500);
    let sent = delay(&mut net, part_ms);
    (3..5).for_each(|host| net.start(host));
    net.until(|net| (3..5).all(|host| net.view(host).snapshots_received == 1));
    assert_eq!(sent.get() / MIB, 12);
}
