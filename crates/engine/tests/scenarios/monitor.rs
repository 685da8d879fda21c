//! Counters, rates and samples of queues.

use tanda_model::manage::monitor::{Counter, QueueSample, ReadBroker, SampleQueue};
use tanda_model::{AdminCall, DeadLetterReason, EngineConfig, Settlement, VhostId};

use crate::harness::{CONN, Harness, Msg, delivered_ids};
use crate::scenarios::broker::Broker;
use crate::scenarios::throttles::{by_header, by_key, of, patient, per};

fn ask<C: AdminCall>(h: &mut Harness, call: C) -> C::Reply {
    C::from_reply(h.admin(call.into_request())).unwrap()
}

fn sample(h: &mut Harness, name: &str) -> QueueSample {
    let (vhost, name) = (VhostId::DEFAULT, name.to_owned());
    *ask(h, SampleQueue { vhost, name }).unwrap()
}

#[test]
fn rates_are_right_on_the_first_request_and_fall_to_zero() {
    let mut h = Harness::new();
    h.create_plain("q");
    for _ in 0..150 {
        h.publish(&[Msg::to("q"), Msg::to("q")]);
        h.advance(100);
    }
    let busy = sample(&mut h, "q");
    let broker = ask(&mut h, ReadBroker {}).publish.rate();
    let [all, ready, _] = busy.depths.rates;
    for rate in [busy.readings()[Counter::Enqueue].rate(), broker, all, ready] {
        assert!((rate - 20.0).abs() < 0.5, "{rate}");
    }
    h.advance(10_000);
    let idle = sample(&mut h, "q");
    assert_eq!(
        <(u64, f64)>::from(idle.readings()[Counter::Enqueue]),
        (300, 0.0)
    );
    assert_eq!(idle.depths.rates, [0.0; 3]);
    assert_eq!(idle.active_at.until(idle.at), 10_100);
}

#[test]
fn utilisation_is_zero_while_messages_wait_for_a_consumer_without_credit() {
    for (credit, utilisation) in [(1, 0.0), (3, 1.0)] {
        let mut h = Harness::new();
        h.create_plain("q");
        h.subscribe(CONN, "q", Some(credit));
        h.publish(&[Msg::to("q"), Msg::to("q")]);
        h.run();
        h.advance(10_000);
        assert_eq!(sample(&mut h, "q").utilisation, utilisation);
    }
}

#[test]
fn the_oldest_message_is_found_in_memory_and_in_pages() {
    let mut h = Harness::with_config(EngineConfig {
        page_messages: 3,
        lane_hot: 2,
        ..EngineConfig::default()
    });
    h.create_plain("q");
    let mut ids = Vec::new();
    for key in ["a", "b"].into_iter().cycle().take(40) {
        ids.extend(h.publish_ids(&[Msg::to("q").key(key)]));
        h.advance(10);
    }
    while let Some(oldest) = ids.first() {
        assert_eq!(sample(&mut h, "q").oldest_at, Some(oldest.enqueued_at()));
        h.subscribe(CONN, "q", Some(1));
        let delivered = delivered_ids(&h.run());
        assert_eq!(delivered.len(), 1);
        ids.retain(|id| !delivered.contains(id));
    }
    assert_eq!(sample(&mut h, "q").oldest_at, None);
}

#[test]
fn expired_and_rejected_messages_are_counted() {
    let mut h = Harness::new();
    h.create_plain("q");
    let ids = h.publish_ids(&[Msg::to("q"), Msg::to("q").ttl(5)]);
    h.advance(10);
    h.subscribe(CONN, "q", None);
    h.run();
    h.settle("q", &[(ids[0], Settlement::Reject)]);
    let broker = ask(&mut h, ReadBroker {});
    for readings in [sample(&mut h, "q").readings(), &broker.queues] {
        let reasons: Vec<_> = readings.dead_letters().filter(|it| it.1 > 0).collect();
        assert_eq!(
            reasons,
            [
                (DeadLetterReason::Rejected, 1),
                (DeadLetterReason::Expired, 1)
            ]
        );
        assert_eq!(
            [Counter::Expire, Counter::Ack].map(|it| readings[it].total),
            [1, 0]
        );
    }
    assert_eq!(
        sample(&mut h, "q.dlq").readings()[Counter::Enqueue].total,
        2
    );
}

#[test]
fn the_oldest_message_may_wait_for_any_kind_of_throttle() {
    let api = || per("api", 1, 60_000);
    for throttle in [api(), by_key(api()), by_header(api(), "to")] {
        for ttl_ms in [None, Some(50_000)] {
            let mut b = Broker::with(patient("jobs"));
            b.throttled("w", "jobs", Some(2), std::slice::from_ref(&throttle));
            let to = |to, name| Msg {
                ttl_ms,
                ..of(to, name).header("to", to)
            };
            b.send(&[to("x", "a"), to("x", "b")]);
            let oldest_at = Some(b.now());
            assert_eq!(sample(&mut b.h, "jobs").oldest_at, oldest_at);
            // The consumer has no credit for the last one, which stays ready.
            b.advance(1_000);
            b.send(&[to("x", "c"), to("y", "d"), to("z", "e")]);
            assert_eq!(sample(&mut b.h, "jobs").oldest_at, oldest_at);
        }
    }
}

fn counting_bodies(config: EngineConfig) -> Harness {
    let mut h = Harness::with_config(EngineConfig {
        samples_body_bytes: true,
        ..config
    });
    h.create_plain("q");
    h
}

#[test]
fn the_body_bytes_of_a_short_queue_are_exact_whatever_its_headers() {
    let mut h = counting_bodies(EngineConfig::default());
    let ids = h.publish_ids(
        &[700, 0, 5_000].map(|len| Msg::to("q").header("h", &"x".repeat(len)).payload("hello")),
    );
    assert_eq!(sample(&mut h, "q").depths.bytes, 15);
    h.restart(0);
    assert_eq!(sample(&mut h, "q").depths.bytes, 15);
    h.subscribe(CONN, "q", Some(1));
    h.run();
    h.settle("q", &[(ids[0], Settlement::Reject)]);
    assert_eq!(
        ["q", "q.dlq"].map(|it| sample(&mut h, it).depths.bytes),
        [10, 5]
    );
}

#[test]
fn persistent_and_transient_bytes_include_paged_messages() {
    for (hot_bytes, in_memory, spilled) in [(usize::MAX, 100, 0), (0, 0, 100)] {
        let mut h = counting_bodies(EngineConfig {
            hot_bytes,
            pageable_hot: 0,
            ..crate::harness::build::paging_config(8, 2)
        });
        for _ in 0..50 {
            h.publish(&[
                Msg::to("q").payload("hello"),
                Msg {
                    transient: true,
                    ..Msg::to("q").payload("hi")
                },
            ]);
            h.run();
        }
        let parts =
            |it: QueueSample| [it.persistent(), it.in_memory, it.spilled].map(|it| it.bytes);
        assert_eq!(parts(sample(&mut h, "q")), [250, in_memory, spilled]);
        h.take_snapshot();
        h.restart_unchecked(0);
        h.subscribe(CONN, "q", Some(3));
        h.run();
        assert_eq!(parts(sample(&mut h, "q")), [250, 0, 0]);
        assert_eq!(sample(&mut h, "q").unacked_bytes, 15);
    }
}

#[test]
fn body_bytes_recover_after_the_messages_with_large_headers_have_left() {
    let mut h = counting_bodies(EngineConfig::default());
    let ids = h.publish_ids(&vec![Msg::to("q").header("h", &"x".repeat(500)); 20]);
    h.publish(&vec![Msg::to("q").payload("hello"); 20]);
    h.subscribe(CONN, "q", Some(20));
    h.run();
    h.ack("q", &ids);
    assert_eq!(sample(&mut h, "q").depths.bytes, 100);
}
