use tanda_model::{MaxLength, Overflow};
use tanda_wire::amqp::Value;

use super::{int, small};
use crate::harness::Msg;
use crate::scenarios::broker::{Broker, CLIENT, job, queue};
use crate::scenarios::declared::{REJECT, consume, durable, with_args};

/// Messages whose bodies have three bytes.
fn backlog(from: usize, to: usize) -> Vec<Msg> {
    (from..to)
        .map(|n| job(&format!("m{n:02}")).header("some", "header"))
        .collect()
}

fn paged() -> Broker {
    let mut b = small();
    b.declared(CLIENT, durable("jobs"));
    b.declared(CLIENT, durable("dead"));
    b.send(&backlog(0, 90));
    assert!(b.h.journal.pages.iter().flatten().count() > 16);
    b
}

#[test]
fn a_new_length_limit_dead_letters_the_head_of_a_paged_backlog() {
    for limit in [("max-length", int(5)), ("max-length-bytes", int(15))] {
        let mut b = paged();
        b.define(&[
            limit,
            ("dead-letter-exchange", Value::text("")),
            ("dead-letter-routing-key", Value::text("dead")),
        ]);
        assert_eq!((b.counts("jobs").depth, b.counts("dead").depth), (5, 85));
        b.send(&backlog(90, 92));
        b.restart(1);
        assert_eq!(b.get(CLIENT, "jobs"), ("m87".to_owned(), 4));
    }
}

#[test]
fn a_byte_limit_counts_paged_messages_after_a_restart() {
    let mut b = paged();
    b.define(&[
        ("max-length-bytes", int(3 * 91)),
        ("overflow", Value::text("reject-publish")),
    ]);
    b.h.take_snapshot();
    b.restart(1);
    assert_eq!(b.publish(&backlog(90, 92)), ["m90", "QueueFull"]);
    b.clear_policy("p");
    b.send(&backlog(92, 99));
}

#[test]
fn a_new_ttl_expires_ready_paged_delayed_and_grouped_messages() {
    let mut b = paged();
    b.declared(
        CLIENT,
        with_args("jobs-2", &[("x-ordering-key", Value::text("k"))]),
    );
    let grouped = ["a", "b", "c"].map(|it| Msg::to("jobs-2").payload(it).header("k", "1"));
    b.send(&grouped);
    b.get(CLIENT, "jobs-2");
    b.send(&[job("later").delay(60_000)]);
    b.advance(500);
    b.send(&[job("young")]);
    b.define(&[("message-ttl", int(5_000))]);
    b.define(&[("message-ttl", int(400))]);
    assert_eq!((b.held("jobs"), b.held("jobs-2")), ((1, 0), (0, 1)));
    b.send(&[job("own").ttl(2_000)]);
    b.clear_policy("p");
    b.advance(3_000);
    assert_eq!(b.get(CLIENT, "jobs"), ("young".to_owned(), 0));
}

#[test]
fn a_fila_queue_gets_a_length_limit() {
    let mut b = small();
    b.h.create(queue("jobs"));
    b.send(&backlog(0, 40));
    b.define(&[("max-length", int(5))]);
    let (messages, overflow) = (5, Overflow::DropHead);
    assert_eq!(
        b.effective("jobs").max_length,
        Some(MaxLength { messages, overflow })
    );
    assert_eq!(b.held("jobs"), (5, 0));
}

#[test]
fn expiry_counts_from_the_policy_and_not_from_the_last_use() {
    let mut b = small();
    b.declared(CLIENT, durable("jobs"));
    b.advance(10_000);
    b.define(&[("expires", int(1_000))]);
    b.advance(999);
    assert!(b.applied("jobs").policy.is_some());
    b.advance(1);
    assert!(!b.exists(CLIENT, "jobs"));
}

#[test]
fn a_consumer_timeout_applies_to_existing_consumers() {
    let mut b = small();
    let c = b.client();
    b.declared(c, durable("jobs"));
    b.consumer(c, "w", consume("jobs", Some(1)));
    b.send(&[job("a")]);
    b.define(&[("consumer-timeout", int(500))]);
    b.advance(499);
    assert_eq!(b.consumer_events(), ["w: a"]);
    b.advance(1);
    assert_eq!(b.consumer_events(), ["w AckTimedOut { timeout_ms: 500 }"]);
}

#[test]
fn a_consumer_that_has_timed_out_gets_nothing_from_a_full_queue() {
    for limit in ["max-length", "max-length-bytes"] {
        let mut b = small();
        let c = b.client();
        b.declared(c, durable("jobs"));
        b.consumer(c, "w", consume("jobs", None));
        b.send(&[job("a"), job("b")]);
        b.define(&[("consumer-timeout", int(500)), (limit, int(1))]);
        assert_eq!(b.consumer_events(), ["w: a b"]);
        b.advance(500);
        assert_eq!(b.consumer_events(), ["w AckTimedOut { timeout_ms: 500 }"]);
    }
}

#[test]
fn waiting_dead_letters_do_not_return_when_their_exchange_is_removed() {
    let mut b = small();
    b.declared(CLIENT, durable("jobs"));
    b.define(&[
        ("dead-letter-exchange", Value::text("missing")),
        ("dead-letter-strategy", Value::text("at-least-once")),
    ]);
    b.send(&[job("a")]);
    b.get(CLIENT, "jobs");
    b.settle("jobs", &[("a", REJECT)]);
    b.restart(1);
    assert_eq!(b.counts("jobs").dead_letters_waiting, 1);
    b.clear_policy("p");
    b.restart(1);
    b.advance(2_000);
    let counts = b.counts("jobs");
    assert_eq!(
        (
            counts.depth,
            counts.dead_lettering,
            counts.dead_letters_dropped
        ),
        (0, 0, 1)
    );
}
