//! Routing cost, in steps, and its limits.

use tanda_model::{
    AdminReply, AdminRequest, Event, ExchangeSpec, PublishBatch, PublishError, PublishResult,
    QueueEvent, QueueRequest, Request, SettleBatch, TopologyCode, WatchEvent, WatchRequest,
};
use tanda_wire::amqp::Value;

use crate::topology::watches;
use crate::topology::world::{Msg, World, batch_of, binding, durable, table};

const TOO_COSTLY: PublishResult = PublishResult::Refused(PublishError::RouteTooCostly);

impl World {
    /// Skips the invariant check, which reads all bindings.
    fn ask_unchecked(&mut self, request: AdminRequest) {
        let (reply, mut out) = (self.reply(), Vec::new());
        let h = &mut self.h;
        let request = Request::Admin { reply, request };
        h.engine.handle(h.now, &mut h.journal, request, &mut out);
        let Event::Admin { reply, .. } = &out[0].event else {
            panic!("{out:?}")
        };
        let (AdminReply::Bound(result) | AdminReply::ExchangeDeclared(result)) = &**reply else {
            panic!("{reply:?}")
        };
        assert_eq!(*result, Ok(()));
    }

    fn bind_unchecked(&mut self, from: &str, to: &str, key: &str, args: &[(&str, Value<'_>)]) {
        self.ask_unchecked(AdminRequest::Bind(binding(from, to, key, args)));
    }

    /// The message's target queues and routing steps.
    fn cost(&mut self, msg: &Msg<'_>) -> (Vec<usize>, u64) {
        let before = self.h.engine.status().routing_steps();
        let queues = self.route(msg);
        (queues, self.h.engine.status().routing_steps() - before)
    }

    fn commit(&mut self, publish: PublishBatch) -> Vec<PublishResult> {
        let (reply, settle) = (self.reply(), SettleBatch::default());
        let request = Request::Queue(reply, QueueRequest::Transaction(publish, settle));
        match self.h.handle(request).pop().unwrap().event {
            Event::Queue(_, QueueEvent::Committed(published, _)) => published,
            other => panic!("{other:?}"),
        }
    }
}

fn to<'a>(exchange: &'a str, key: &'a str) -> Msg<'a> {
    Msg {
        exchange,
        key,
        ..Msg::default()
    }
}

/// A direct exchange on which the key "k" has 256 bindings, one of them to `q1`.
fn wide() -> World {
    let mut w = World::new();
    for n in 1..256 {
        let name = format!("x{n}");
        let spec = Box::new(durable(&name, "fanout"));
        w.ask_unchecked(AdminRequest::DeclareExchange(spec));
        w.bind_unchecked("amq.direct", &name, "k", &[]);
    }
    w.bind("amq.direct", "q1", "k");
    w
}

#[test]
fn headers_bindings_that_cannot_match_cost_nothing() {
    for mode in ["all", "any"] {
        let mut w = World::new();
        let shared = if mode == "all" { "order" } else { "other" };
        for n in 0..10_000 {
            let args = [
                ("x-match", Value::text(mode)),
                ("kind", Value::text(shared)),
                ("tenant", Value::I32(n)),
            ];
            w.bind_unchecked("amq.headers", if n == 7 { "q1" } else { "q2" }, "", &args);
        }
        let headers = &[("kind", Value::text("order")), ("tenant", Value::I64(7))];
        let batch = batch_of(&[Msg {
            headers,
            ..to("amq.headers", "")
        }]);
        // Enough for the search and one copy, but not for two copies.
        assert_eq!(w.h.engine.items_within(&batch, &batch.items, 48), 1);
        assert!(matches!(w.commit(batch)[..], [PublishResult::Stored(_)]));
    }
}

#[test]
fn the_first_of_duplicate_headers_counts() {
    let mut w = World::new();
    for (queue, n) in [("q1", 1), ("q2", 2)] {
        w.bind_unchecked("amq.headers", queue, "", &[("n", Value::I32(n))]);
    }
    let msg = Msg {
        headers: &[("n", Value::I32(2)), ("n", Value::I32(1))],
        ..to("amq.headers", "")
    };
    assert_eq!(w.route(&msg), [2]);
}

#[test]
fn patterns_that_differ_only_in_their_wildcards_cost_little() {
    let mut w = World::new();
    for n in 0..256 {
        let bits = (0..8).map(|bit| if n >> bit & 1 == 0 { "#." } else { "*." });
        let pattern = format!("{}{}a", bits.collect::<String>(), "*.".repeat(100));
        w.bind_unchecked("amq.topic", "q1", &pattern, &[]);
    }
    let (queues, steps) = w.cost(&to("amq.topic", &["a"; 127].join(".")));
    assert_eq!(queues, [1]);
    assert!(steps < 1_000, "{steps}");
}

#[test]
fn a_ring_of_exchanges_and_alternates_is_charged_by_its_length() {
    let mut w = World::new();
    let name = |n: usize| format!("x{}", n % 200);
    for n in 0..200 {
        let spec = ExchangeSpec {
            args: table(&[("alternate-exchange", Value::text(&name(n + 1)))]).into(),
            ..durable(&name(n), "fanout")
        };
        w.ask_unchecked(AdminRequest::DeclareExchange(Box::new(spec)));
    }
    for n in (0..200).step_by(2) {
        w.bind_unchecked(&name(n), &name(n + 1), "", &[]);
        w.bind_unchecked(&name(n), &name(n / 2), "", &[]);
    }
    w.bind("x198", "q1", "");
    let (queues, steps) = w.cost(&to("x0", ""));
    assert_eq!(queues, [1]);
    assert!((200..2_000).contains(&steps), "{steps}");
}

#[test]
fn absurd_new_bindings_and_watches_are_refused() {
    let mut w = World::new();
    let pattern = |hashes| "#.a.".repeat(hashes);
    w.bind("amq.topic", "q1", &pattern(8));
    // `#` is a wildcard only on topic exchanges.
    w.bind("amq.direct", "q1", &pattern(9));
    let (code, text) = w.try_bind("amq.topic", "q1", &pattern(9), &[]).unwrap_err();
    assert_eq!(code, TopologyCode::PreconditionFailed);
    assert!(text.starts_with("a topic pattern has at most 8 '#' wildcards, not 9"));
    let (sub, spec) = (watches::sub(1), watches::spec("amq.topic", &pattern(9), 1));
    let out = w.h.handle(Request::Watch(sub, WatchRequest::Start(spec)));
    let Event::Watch(_, WatchEvent::Started(result)) = &out[0].event else {
        panic!("{out:?}")
    };
    assert_eq!(result.as_ref().unwrap_err().text, text);
    let names: Vec<_> = (0..257).map(|n| n.to_string()).collect();
    let args: Vec<_> = names.iter().map(|it| (&**it, Value::Void)).collect();
    assert_eq!(w.try_bind("amq.headers", "q1", "", &args[1..]), Ok(()));
    let (_, text) = w.try_bind("amq.headers", "q1", "", &args).unwrap_err();
    assert!(text.contains("at most 256 arguments, not 257"), "{text}");
}

#[test]
fn a_stored_pattern_over_the_limit_is_routed_bound_again_and_unbound() {
    let mut w = World::new();
    let (allowed, absurd) = ("*.".repeat(20) + "z", "#.".repeat(20) + "z");
    w.bind("amq.topic", "q1", &allowed);
    w.rewrite_log(allowed.as_bytes(), absurd.as_bytes());
    assert_eq!(w.to("amq.topic", "a.z"), [1]);
    w.bind("amq.topic", "q1", &absurd);
    assert_eq!(w.unbind("amq.topic", "q1", &absurd, &[]), Ok(()));
    assert!(w.bindings().is_empty());
}

#[test]
fn a_message_over_the_routing_limit_is_rejected() {
    let mut w = wide();
    let msg = Msg {
        extra: &vec!["k"; 6_000],
        ..to("amq.direct", "k")
    };
    assert_eq!(w.publish(&msg).0, TOO_COSTLY);
    assert!(w.h.engine.status().routing_steps() <= 4 << 20);
    assert_eq!(w.depths(), [0; 4]);
    assert_eq!(w.to("amq.direct", "k"), [1]);
}

#[test]
fn a_transaction_over_the_limit_is_refused_whole() {
    let mut w = wide();
    let msg = Msg {
        extra: &["k"; 1_000],
        ..to("amq.direct", "k")
    };
    assert_eq!(w.commit(batch_of(&[msg; 100])).last(), Some(&TOO_COSTLY));
    assert!(w.h.engine.status().routing_steps() < 10 << 20);
    assert_eq!(w.depths(), [0; 4]);
    // One route serves all messages with the same exchange and key.
    w.commit(batch_of(&vec![to("amq.direct", "k"); 6_000]));
    assert_eq!(w.depths(), [6_000, 0, 0, 0]);
}

#[test]
fn a_plan_stops_at_its_budget_and_its_routes_are_not_searched_again() {
    let mut w = wide();
    w.bind("amq.direct", "q2", "other");
    let (costly, other) = (to("amq.direct", "k"), to("amq.direct", "other"));
    let messages = [
        costly,
        to("", "q3"),
        costly,
        costly,
        other,
        to("no", ""),
        costly,
    ];
    let batch = batch_of(&messages);
    let (_, one) = w.cost(&costly);
    let budget = usize::try_from(one).unwrap();
    for (steps, items) in [
        (budget / 2, 0),
        (budget, 2),
        (budget * 5 / 2, 6),
        (budget * 4, 7),
    ] {
        let before = w.h.engine.status().routing_steps();
        assert_eq!(w.h.engine.items_within(&batch, &batch.items, steps), items);
        assert!(w.h.engine.status().routing_steps() - before <= steps as u64);
    }
    let (before, reply) = (w.h.engine.status().routing_steps(), w.reply());
    w.h.handle(Request::Queue(reply, QueueRequest::Publish(batch)));
    assert!(w.h.engine.status().routing_steps() - before < 200);
    assert_eq!(w.depths(), [5, 1, 1, 0]);
}

#[test]
fn a_plan_does_not_outlive_a_change_of_the_bindings() {
    let mut w = World::new();
    w.bind("amq.direct", "q1", "k");
    let batch = batch_of(&[to("amq.direct", "k")]);
    assert_eq!(w.h.engine.items_within(&batch, &batch.items, 1_000), 1);
    w.bind("amq.direct", "q2", "k");
    let reply = w.reply();
    w.h.handle(Request::Queue(reply, QueueRequest::Publish(batch)));
    assert_eq!(w.depths(), [1, 1, 0, 0]);
}
