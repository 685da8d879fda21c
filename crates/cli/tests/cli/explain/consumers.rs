//! Findings about consumers.

use tanda_test_support::temp_path;
use tanda_wire::amqp::{Value as Field, basic};

use super::{AmqpPeer, Broker, consume, declare, file, finding, peer, short};

fn prefetch(peer: &mut AmqpPeer, prefetch_count: u16, global: bool) {
    let qos = basic::Qos {
        prefetch_count,
        global,
        ..basic::Qos::default()
    };
    peer.say(1, qos);
    peer.expect("QosOk");
}

#[test]
fn an_empty_an_unconsumed_and_a_healthy_queue_are_told_apart() {
    let broker = Broker::start();
    broker.ok("queue create q");
    assert_eq!(finding(&broker, "q", "empty", &[])["severity"], "ok");
    let id = broker.ok("send q a");
    assert_eq!(
        finding(&broker, "q", "no_consumer", &[])["severity"],
        "warning"
    );
    finding(
        &broker,
        &format!("q {id}"),
        "message_ready",
        &["after 0 jobs"],
    );
    let mut peer = peer(&broker);
    consume(&mut peer, "q", "w");
    finding(&broker, "q", "delivering", &["1 of 1 consumer"]);
    let held = finding(
        &broker,
        &format!("q {id}"),
        "in_flight",
        &["consumer \"w\" (conn"],
    );
    assert_eq!(held["object"]["name"], "w");
}

#[test]
fn a_consumer_at_its_prefetch_is_named_with_its_oldest_message() {
    let broker = Broker::start();
    broker.ok("queue create q");
    let ids = broker.ok("send q a b c");
    let mut peer = peer(&broker);
    prefetch(&mut peer, 2, false);
    consume(&mut peer, "q", "slow");
    let oldest = format!("2 jobs in flight; the oldest is {}", &ids[..36]);
    let texts = [
        "\"slow\" (connection 127.0.0.1:",
        "channel 1",
        "limit of 2",
        &oldest,
    ];
    let found = finding(&broker, "q", "prefetch_limit", &texts);
    assert_eq!(found["object"]["name"], "slow");
}

#[test]
fn a_channel_that_another_queue_has_filled_is_reported() {
    let broker = Broker::start();
    let mut peer = peer(&broker);
    prefetch(&mut peer, 1, true);
    for name in ["first", "second"] {
        broker.ok(&format!("queue create {name}"));
        broker.ok(&format!("send {name} a"));
        consume(&mut peer, name, name);
    }
    let texts = ["\"second\"", "shared prefetch limit of 1"];
    finding(&broker, "second", "shared_prefetch_limit", &texts);
}

#[test]
fn a_standby_consumer_does_not_count_and_the_active_one_is_named() {
    let broker = Broker::start();
    let (mut active, mut standby) = (peer(&broker), peer(&broker));
    declare(
        &mut active,
        "q",
        &[("x-single-active-consumer", Field::Bool(true))],
    );
    broker.ok("send q a b");
    prefetch(&mut active, 1, false);
    consume(&mut active, "q", "one");
    finding(&broker, "q", "in_flight", &["\"one\""]);
    consume(&mut standby, "q", "two");
    let found = finding(&broker, "q", "single_active_consumer", &["such as \"two\""]);
    assert_eq!(found["object"]["name"], "one");
    finding(&broker, "q", "prefetch_limit", &["\"one\""]);

    let cancel = basic::Cancel {
        consumer_tag: short("one"),
        no_wait: true,
    };
    active.say(1, cancel);
    finding(
        &broker,
        "q",
        "consumer_handover",
        &["\"one\"", "has 1 job in flight"],
    );
}

#[test]
fn a_consumer_that_does_not_read_its_socket_is_named() {
    let broker = Broker::start_with(temp_path(), &["--limits-outbound", "64KiB"]);
    broker.ok("queue create q");
    // Together more than the kernel's socket buffers hold.
    let body = format!(" --file {}", file(&broker, &vec![b'x'; 1 << 20]));
    broker.ok(&format!("send q{}", body.repeat(24)));
    let mut peer = peer(&broker);
    consume(&mut peer, "q", "paused");
    finding(&broker, "q", "socket_full", &["\"paused\""]);
}

#[test]
fn a_consumer_that_waits_for_the_memory_of_unread_deliveries_is_named() {
    let broker = Broker::start_with(temp_path(), &["--memory-limit", "32MiB"]);
    // More than the kernel's socket buffers hold, and than a quarter of the limit.
    let body = file(&broker, &vec![b'x'; 12 << 20]);
    let _peers = [("first", "socket_full"), ("second", "outbound_memory")].map(|(name, code)| {
        broker.ok(&format!("queue create {name}"));
        broker.ok(&format!("send {name} --file {body}"));
        broker.ok(&format!("send {name} next"));
        let mut peer = peer(&broker);
        consume(&mut peer, name, name);
        assert_eq!(finding(&broker, name, code, &[])["object"]["name"], name);
        peer
    });
}

#[test]
fn a_consumer_that_holds_its_share_of_unacknowledged_messages_is_named() {
    let broker = Broker::start_with(temp_path(), &["--memory-limit", "16MiB"]);
    broker.ok("queue create q");
    broker.ok(&format!("send q{}", " x".repeat(7_000)));
    let mut peer = peer(&broker);
    consume(&mut peer, "q", "greedy");
    let found = finding(
        &broker,
        "q",
        "unacked_memory",
        &["\"greedy\"", "holds 6,552"],
    );
    assert_eq!(found["object"]["name"], "greedy");
}

#[test]
fn a_message_that_fits_no_frame_is_named() {
    let broker = Broker::start();
    broker.ok("queue create q");
    let value = "x".repeat(60_000);
    let id = broker.ok(&format!(
        "send q --header a={value} --header b={value} --header c={value} x"
    ));
    let mut peer = peer(&broker);
    consume(&mut peer, "q", "w");
    let found = finding(&broker, "q", "oversized", &["1 job exceeds"]);
    assert_eq!(found["object"]["name"], id.trim());
}
