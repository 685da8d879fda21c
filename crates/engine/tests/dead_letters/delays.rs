//! Delayed messages under a queue's TTL and length limits, and what a quorum queue persists.

use tanda_model::{LeaseMode, Lsn, PublishError, PublishResult};
use tanda_wire::amqp::Value;

use crate::dead_letters::world::{Msg, World, dead_to};

fn delayed(name: &str, delay_ms: u64) -> Msg<'_> {
    Msg {
        delay_ms,
        ..Msg::to("q", name)
    }
}

fn world(args: &[(&str, Value<'_>)]) -> World {
    let mut w = World::new();
    w.queue("q", &[&dead_to("dead"), args].concat());
    w.queue("dead", &[]);
    w
}

const fn ttl(ms: i32) -> (&'static str, Value<'static>) {
    ("x-message-ttl", Value::I32(ms))
}

#[test]
fn the_shorter_ttl_starts_when_the_delay_ends_also_across_a_restart() {
    let cases = [
        (&[ttl(500)][..], None),
        (&[], Some(500)),
        (&[ttl(500)], Some(9_000)),
        (&[ttl(9_000)], Some(500)),
    ];
    for (args, ttl_ms) in cases {
        for restart_after in [0, 1_200] {
            let mut w = world(args);
            w.send(&Msg {
                ttl_ms,
                ..delayed("a", 1_000)
            });
            w.advance(restart_after);
            w.h.take_snapshot();
            w.h.restart(0);
            w.advance(1_499 - restart_after);
            assert_eq!(w.depths(["q", "dead"]), [1, 0], "{args:?} {ttl_ms:?}");
            w.advance(1);
            assert_eq!(w.depths(["q", "dead"]), [0, 1], "{args:?} {ttl_ms:?}");
        }
    }
}

#[test]
fn younger_messages_expire_on_time_behind_one_that_was_delayed() {
    let mut w = world(&[ttl(1_000)]);
    w.send(&delayed("late", 900));
    // Enough to trigger paging.
    for n in 0..20 {
        w.send(&Msg::to("q", &n.to_string()));
    }
    w.advance(1_000);
    assert_eq!(w.depths(["q", "dead"]), [1, 20]);
    assert_eq!(w.all_names(&["q"])["q"], ["late"]);
    w.advance(900);
    assert_eq!(w.depths(["q", "dead"]), [0, 21]);
}

#[test]
fn a_ttl_of_zero_delivers_to_a_consumer_that_waits_when_the_delay_ends() {
    let mut w = world(&[ttl(0)]);
    w.send(&delayed("missed", 100));
    w.send(&delayed("taken", 200));
    w.advance(150);
    w.consume_with("q", LeaseMode::NoAck);
    // The timer is late.
    w.h.now = w.h.now.after_ms(70);
    w.run();
    assert_eq!(w.newest("taken").queue, "q");
    assert_eq!(w.all_names(&["dead"])["dead"], ["missed"]);
}

#[test]
fn a_full_queue_drops_its_oldest_message_whether_it_is_ready_or_delayed() {
    for limit in ["x-max-length", "x-max-length-bytes"] {
        for transient in [false, true] {
            let mut w = world(&[(limit, Value::I32(2))]);
            for (name, delay_ms) in [("a", 900), ("b", 0), ("c", 100), ("d", 500), ("e", 0)] {
                w.send(&Msg {
                    transient,
                    ..delayed(name, delay_ms)
                });
                assert!(w.counts("q").depth <= 2, "{limit} after {name}");
            }
            w.advance(1_000);
            let names = w.all_names(&["q", "dead"]);
            assert_eq!(names["q"], ["d", "e"], "{limit}");
            assert_eq!(names["dead"], ["a", "b", "c"], "{limit}");
        }
    }
}

#[test]
fn delayed_messages_fill_a_queue_that_rejects_publishes() {
    let reject = ("x-overflow", Value::text("reject-publish"));
    for limit in ["x-max-length", "x-max-length-bytes"] {
        let mut w = world(&[(limit, Value::I32(1)), reject]);
        w.send(&delayed("a", 100));
        let (result, _) = w.publish(&delayed("b", 100));
        assert_eq!(result, PublishResult::Refused(PublishError::QueueFull));
    }
}

#[test]
fn a_quorum_queue_persists_transient_messages_however_they_arrive() {
    let mut w = World::new();
    w.exchange("all", "fanout");
    w.queue("classic", &[]);
    w.queue("quorum", &[("x-queue-type", Value::text("quorum"))]);
    w.queue("dying", &[dead_to("quorum"), vec![ttl(0)]].concat());
    w.bind("all", "classic", "");
    w.bind("all", "quorum", "");
    for (exchange, key) in [("", "quorum"), ("all", "fanned"), ("", "dying")] {
        let (_, confirm_after) = w.publish(&Msg {
            exchange,
            transient: true,
            ..Msg::to(key, key)
        });
        let (at, record) = w.h.journal.records.last().unwrap();
        let end = Lsn(at.0 + record.len() as u64);
        assert!(key == "dying" || confirm_after >= end, "{key}");
    }
    w.h.restart(0);
    let names = w.all_names(&["classic", "quorum"]);
    assert_eq!(names["quorum"], ["quorum", "fanned", "dying"]);
    assert_eq!(names["classic"], [""; 0]);
}
