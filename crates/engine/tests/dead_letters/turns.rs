//! Delivery order and starvation freedom on declared queues.

use tanda_model::{
    ConnRequest, Event, FrameLimit, GetSpec, LeaseMode, PoolChange, QueueEvent, QueueRequest,
    ReplyTo, Request, Settlement, SubId, SubRequest, SubscribeSpec, Take, VhostId,
};
use tanda_wire::amqp::Value;

use crate::dead_letters::world::{Msg, World, dead_to, publish_batch};
use crate::harness::{CONN, build};

const REPLY: ReplyTo = build::reply_to(CONN, 1);

/// Handles the requests without a scheduler pass between them. Returns whether a `get` returned a
/// message.
fn in_one_read(w: &mut World, requests: impl IntoIterator<Item = Request>) -> bool {
    let (h, mut out) = (&mut w.h, Vec::new());
    for request in requests {
        h.engine.handle(h.now, &mut h.journal, request, &mut out);
    }
    let is_got = |event: &Event| {
        matches!(event, Event::Queue(_, QueueEvent::Got(Ok(got)))
            if got.batch.is_some())
    };
    let got = out.iter().any(|it| is_got(&it.event));
    w.take(out);
    w.run();
    got
}

fn publish(msg: &Msg<'_>) -> Request {
    let (reply, batch) = (REPLY, publish_batch(msg));
    Request::Queue(reply, QueueRequest::Publish(batch))
}

fn get() -> Request {
    let spec = GetSpec {
        vhost: VhostId::DEFAULT,
        queue: "q".to_owned(),
        frame_limit: FrameLimit::None,
        take: Take::NoAck,
    };
    Request::Queue(REPLY, QueueRequest::Get(spec))
}

fn names(w: &World) -> String {
    w.held.iter().map(|it| it.name.as_str()).collect()
}

#[test]
fn a_waiting_consumer_has_a_message_before_the_next_request_can_take_it() {
    let request = build::remove_queue("q");
    for next in [
        get(),
        Request::Admin {
            reply: REPLY,
            request,
        },
    ] {
        let mut w = World::new();
        w.queue("q", &[]);
        w.consume("q");
        assert!(!in_one_read(&mut w, [publish(&Msg::to("q", "a")), next]));
        assert_eq!(names(&w), "a");
    }
}

#[test]
fn an_immediately_deliverable_message_is_not_rejected() {
    let mut w = World::new();
    let refuses = ("x-overflow", Value::text("reject-publish"));
    w.queue("q", &[("x-max-length", Value::I32(1)), refuses]);
    w.consume("q");
    in_one_read(&mut w, ["a", "b", "c"].map(|it| publish(&Msg::to("q", it))));
    assert_eq!(names(&w), "abc");
}

#[test]
fn get_skips_any_number_of_expired_messages() {
    for count in [1, 3_000] {
        let mut w = World::new();
        w.queue("q", &[("x-message-ttl", Value::I32(10))]);
        in_one_read(&mut w, (0..count).map(|_| publish(&Msg::to("q", "a"))));
        w.h.now = w.h.now.after_ms(10);
        assert!(!in_one_read(&mut w, [get()]), "{count}");
    }
}

#[test]
fn consumers_that_share_a_limit_take_turns() {
    let mut w = World::new();
    let pool = |change| Request::Conn(CONN, ConnRequest::Pool(1, change));
    in_one_read(&mut w, [pool(PoolChange::Set { limit: 1, left: 0 })]);
    for (token, queue) in (1..).zip(["a", "b", "c"]) {
        w.queue(queue, &[]);
        in_one_read(&mut w, (0..3).map(|_| publish(&Msg::to(queue, queue))));
        let spec = SubscribeSpec {
            queue: queue.to_owned(),
            pool: Some(1),
            ..SubscribeSpec::default()
        };
        let sub = SubId { conn: CONN, token };
        in_one_read(&mut w, [Request::Sub(sub, SubRequest::Subscribe(spec))]);
    }
    for _ in 0..9 {
        in_one_read(&mut w, [pool(PoolChange::Add(1))]);
    }
    assert_eq!(names(&w), "abcabcabc");
}

#[test]
fn the_next_single_active_consumer_waits_for_leases_that_outlive_the_one_before() {
    for (is_acked, then) in [(true, "b"), (false, "aab")] {
        let mut w = World::new();
        w.queue("q", &[("x-single-active-consumer", Value::Bool(true))]);
        let first = w.consume_with("q", LeaseMode::Timed);
        w.consume("q");
        w.send(&Msg::to("q", "a"));
        w.disconnect(first);
        w.send(&Msg::to("q", "b"));
        assert_eq!(names(&w), "a");
        if is_acked {
            w.settle("a", Settlement::Ack);
        } else {
            w.advance(30_000);
        }
        assert_eq!(names(&w), then);
    }
}

#[test]
fn a_quorum_queue_has_two_priorities() {
    let mut w = World::new();
    w.queue("q", &[("x-queue-type", Value::text("quorum"))]);
    for (name, priority) in [("c", 0), ("d", 4), ("a", 5), ("b", 9)] {
        w.send(&Msg {
            priority,
            ..Msg::to("q", name)
        });
    }
    w.consume("q");
    assert_eq!(names(&w), "abcd");
}

#[test]
fn multiplying_dead_letters_do_not_starve_other_queues() {
    for overflow in ["drop-head", "reject-publish-dlx"] {
        let mut w = World::new();
        w.exchange("all", "fanout");
        let none = ("x-max-length", Value::I32(0));
        let to_all = ("x-dead-letter-exchange", Value::text("all"));
        for name in (0..10).map(|n| n.to_string()) {
            w.queue(
                &name,
                &[none, to_all, ("x-overflow", Value::text(overflow))],
            );
            w.bind("all", &name, "");
        }
        w.queue("q", &[dead_to("dead"), vec![none]].concat());
        w.queue("dead", &[]);
        for queue in ["0", "q"] {
            let (h, request) = (&mut w.h, publish(&Msg::to(queue, "a")));
            h.engine
                .handle(h.now, &mut h.journal, request, &mut Vec::new());
        }
        // Each call runs one engine step.
        assert!(
            (0..12).any(|_| w.counts_now("dead").depth == 1),
            "{overflow}"
        );
    }
}
