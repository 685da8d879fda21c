//! Records stay writable and replayable regardless of the size of a message, its keys or a
//! transaction.

use tanda_model::{
    EngineConfig, Event, Limits, PublishBatch, PublishError, PublishResult, QueueEvent,
    QueueRequest, ReplyTo, Request, SettleBatch, Span,
};
use tanda_wire::amqp::Value;

use crate::dead_letters::world::{Msg, REJECT, World, publish_batch, settle_batch};
use crate::harness::CONN;

const RECORD_BYTES_MAX: usize = 8_000;
const BODY_BYTES_MAX: u32 = 3_000;
const TOO_LARGE: PublishResult = PublishResult::Refused(PublishError::TooLarge);
const QUEUES: [&str; 4] = ["a", "b", "c", "d"];

/// [`QUEUES`] behind the exchange `all`, which also gets the dead letters of `in`.
fn fanned_out() -> World {
    let mut w = World::with(EngineConfig {
        limits: Limits {
            message_bytes_max: BODY_BYTES_MAX,
            atomic_bytes_max: RECORD_BYTES_MAX,
            ..Limits::default()
        },
        ..EngineConfig::default()
    });
    w.exchange("all", "fanout");
    w.queue("in", &[("x-dead-letter-exchange", Value::text("all"))]);
    for queue in QUEUES {
        w.queue(queue, &[]);
        w.bind("all", queue, "");
    }
    w
}

/// A message with a fairness key and every other optional record field.
fn keyed(msg: &Msg<'_>, key: &str) -> PublishBatch {
    let mut batch = publish_batch(msg);
    let item = &mut batch.items[0];
    item.fairness_key = Span {
        start: u32::try_from(batch.data.len()).unwrap(),
        len: u32::try_from(key.len()).unwrap(),
    };
    (item.weight, item.delay_ms, item.ttl_ms) = (2, 1, Some(60_000));
    batch.data = [&batch.data[..], key.as_bytes()].concat().into();
    batch
}

fn to_all() -> Msg<'static> {
    Msg {
        exchange: "all",
        ..Msg::to("", "body")
    }
}

/// Whether the request was accepted. Panics on any rejection other than "too large".
fn is_accepted(w: &mut World, request: impl FnOnce(ReplyTo) -> Request) -> bool {
    let token = w.h.token();
    let out = w.h.handle(request(ReplyTo { conn: CONN, token }));
    match &out[0].event {
        Event::Queue(_, QueueEvent::Published(results)) => !results.contains(&TOO_LARGE),
        Event::Queue(_, QueueEvent::Committed(published, _)) => !published.contains(&TOO_LARGE),
        other => panic!("{other:?}"),
    }
}

fn commits(w: &mut World, publish: PublishBatch, settle: SettleBatch) -> bool {
    is_accepted(w, |reply| {
        Request::Queue(reply, QueueRequest::Transaction(publish, settle))
    })
}

fn assert_kept(w: &mut World, depth: u64) {
    let longest = w.h.journal.records.iter().map(|it| it.1.len()).max();
    assert!(longest <= Some(RECORD_BYTES_MAX), "{longest:?}");
    w.h.restart(0);
    assert_eq!(w.depths(QUEUES), [depth; 4]);
}

#[test]
fn the_message_size_limit_applies_to_the_body() {
    let mut w = fanned_out();
    let body = "x".repeat(BODY_BYTES_MAX as usize);
    w.send(&Msg::to("a", &body));
    assert_eq!(w.publish(&Msg::to("a", &(body + "x"))).0, TOO_LARGE);
}

#[test]
fn a_key_that_is_too_long_is_cut_between_characters() {
    let mut w = World::new();
    w.queue("a", &[]);
    for shift in 0..4 {
        let key = "x".repeat(shift) + &"\u{1F600}".repeat(20_000);
        let batch = keyed(&Msg::to("a", "body"), &key);
        assert!(is_accepted(&mut w, |reply| Request::Queue(
            reply,
            QueueRequest::Publish(batch)
        )));
    }
    w.h.restart(0);
    assert_eq!(w.depths(["a"]), [4]);
}

#[test]
fn a_message_whose_keys_fill_a_record_is_in_all_queues_or_none() {
    let mut w = fanned_out();
    let mut taken = 0;
    for key_bytes in (1_500..2_500).step_by(20) {
        let batch = keyed(&to_all(), &"k".repeat(key_bytes));
        taken += u64::from(is_accepted(&mut w, |reply| {
            Request::Queue(reply, QueueRequest::Publish(batch))
        }));
    }
    assert!((1..50).contains(&taken), "{taken}");
    assert_kept(&mut w, taken);
}

#[test]
fn a_transaction_is_as_large_as_its_messages_times_their_queues() {
    let mut w = fanned_out();
    let mut taken = 0;
    for count in 1..40 {
        let mut publish = keyed(&to_all(), "k");
        publish.items = vec![publish.items.remove(0); count];
        if commits(&mut w, publish, SettleBatch::default()) {
            taken += count as u64;
        }
    }
    assert!((10..200).contains(&taken), "{taken}");
    assert_kept(&mut w, taken);
}

#[test]
fn dead_letters_that_do_not_fit_their_transaction_follow_it() {
    let mut w = fanned_out();
    w.consume("in");
    let mut settle = SettleBatch::default();
    for name in ["1", "2", "3", "4", "5"].map(|it| it.repeat(2_500)) {
        w.send(&Msg::to("in", &name));
        settle
            .items
            .extend(settle_batch(w.newest(&name), REJECT).items);
    }
    assert!(commits(&mut w, PublishBatch::default(), settle));
    w.advance(5_000);
    assert_kept(&mut w, 5);
    assert_eq!(w.depths(["in"]), [0]);
}

#[test]
fn the_cost_of_a_batch_depends_on_its_widest_route() {
    let mut w = fanned_out();
    // A copy is 16 steps, and the default exchange is not charged.
    for (msg, items) in [(to_all(), 25), (Msg::to("a", "body"), 1_000)] {
        let mut batch = publish_batch(&msg);
        batch.items = vec![batch.items.remove(0); 1_000];
        assert_eq!(w.h.engine.items_within(&batch, &batch.items, 1_650), items);
    }
}

#[test]
fn a_dead_letter_too_large_for_the_disk_does_not_block_smaller_ones() {
    let mut w = World::new();
    let mut args = crate::dead_letters::world::dead_to("dead");
    args.push(("x-message-ttl", Value::I32(100)));
    w.queue("q", &args);
    w.queue("dead", &[]);
    w.send(&Msg::to("q", &"large".repeat(400)));
    w.send(&Msg::to("q", "small"));
    w.h.journal.room_bytes = Some(1_000);
    w.advance(2_000);
    assert_eq!(w.all_names(&["dead"])["dead"], ["small"]);
    w.h.journal.room_bytes = None;
    w.advance(1_000);
    assert_eq!(w.counts("dead").depth, 2);
}
