//! Messages that exceed some consumers' frame size. Those consumers skip them; others receive them
//! immediately and in order.

use tanda_model::{
    AdminRequest, ConnId, FrameLimit, GetSpec, LeaseMode, MessageId, MessageStatus,
    QueueExplanation, QueueSpec, SettleResult, Settlement, SubId, SubscribeSpec, Take, VhostId,
};
use tanda_wire::amqp::Value;

use crate::harness::{Msg, build};
use crate::scenarios::broker::{Broker, NOT_LEASED, OK, job, jobs, queue};
use crate::scenarios::declared::{ACK, REQUEUE, broker, consume, durable, with_args};

const SMALL: FrameLimit = FrameLimit::Amqp(4096);
const LARGE: FrameLimit = FrameLimit::Amqp(131_072);
const FIRE: FrameLimit = FrameLimit::Fire(65_536);
const NOTHING: [&str; 0] = [];

fn with_frames(limit: FrameLimit, credit: Option<u32>) -> SubscribeSpec {
    SubscribeSpec {
        frame_limit: limit,
        ..consume("jobs", credit)
    }
}

fn worker(b: &mut Broker, name: &str, spec: SubscribeSpec) -> SubId {
    let conn = b.client();
    b.consumer(conn, name, spec)
}

/// A broker with a queue and these messages.
fn holding(messages: &[Msg]) -> Broker {
    let mut b = broker();
    let c = b.client();
    b.declared(c, durable("jobs"));
    b.send(messages);
    b
}

fn oversized_of(consumer: u64, deliveries: u32, frame_limit: FrameLimit) -> Settlement {
    Settlement::Oversized {
        consumer,
        deliveries,
        redrives: 0,
        frame_limit,
    }
}

/// Returns a just-delivered message as oversized, which refunds the consumer's credit.
fn refuse(b: &mut Broker, limit: FrameLimit, name: &str) -> SettleResult {
    let id = b.id(name);
    let batches = b.batches();
    let found = batches.iter().find_map(|batch| {
        let item = batch.items.iter().find(|item| item.id == id)?;
        Some((batch.consumer, *item))
    });
    let (consumer, item) = found.unwrap_or_else(|| panic!("{name} was not delivered"));
    let oversized = oversized_of(consumer, item.deliveries, limit);
    b.settle("jobs", &[(name, oversized)])[0]
}

fn explain(b: &mut Broker, message: Option<MessageId>) -> QueueExplanation {
    let request = build::explain("jobs", message);
    match b.admin(request) {
        tanda_model::AdminReply::Explained(Ok(it)) => it,
        other => panic!("{other:?}"),
    }
}

fn oversized(b: &mut Broker) -> (u64, Option<MessageId>) {
    let it = explain(b, None);
    (it.oversized, it.first_oversized)
}

#[test]
fn a_message_goes_at_once_to_a_consumer_with_larger_frames() {
    let mut b = holding(&jobs(["a", "b"]));
    worker(&mut b, "small", with_frames(SMALL, Some(1)));
    assert_eq!(refuse(&mut b, SMALL, "a"), OK);
    assert_eq!(b.consumer_events(), NOTHING);
    worker(&mut b, "large", with_frames(LARGE, Some(1)));
    // The message keeps its position and is not marked redelivered.
    assert_eq!(b.consumer_events(), ["large: a"]);
    assert_eq!(b.settle("jobs", &[("a", REQUEUE)]), [OK]);
    assert_eq!(b.consumer_events(), NOTHING);
    worker(&mut b, "largest", with_frames(LARGE, Some(2)));
    assert_eq!(b.consumer_events(), ["largest: a* b"]);
}

#[test]
fn a_consumer_with_small_frames_skips_an_oversized_message() {
    let mut b = holding(&jobs(["a", "b", "c"]));
    let small = worker(&mut b, "small", with_frames(SMALL, Some(1)));
    assert_eq!(refuse(&mut b, SMALL, "a"), OK);
    b.grant(small, 2);
    assert_eq!(b.consumer_events(), ["small: b c"]);
    // No consumer can take it, and the scheduler does not spin.
    b.grant(small, 5);
    assert!(!b.pass());
    assert_eq!(b.consumer_events(), NOTHING);
    b.send(&jobs(["d"]));
    assert_eq!(b.consumer_events(), ["small: d"]);
    assert_eq!(b.held("jobs"), (1, 3));
}

#[test]
fn an_ended_lease_cannot_be_returned_as_oversized() {
    let mut b = holding(&jobs(["a"]));
    worker(&mut b, "small", with_frames(SMALL, Some(1)));
    let batch = b.batches().remove(0);
    let oversized = oversized_of(batch.consumer, 1, SMALL);
    assert_eq!(b.settle("jobs", &[("a", oversized)]), [OK]);
    assert_eq!(b.settle("jobs", &[("a", oversized)]), [NOT_LEASED]);
    worker(&mut b, "large", with_frames(LARGE, Some(1)));
    assert_eq!(b.consumer_events(), ["large: a"]);
    assert_eq!(b.settle("jobs", &[("a", oversized)]), [NOT_LEASED]);
}

#[test]
fn each_protocol_has_its_own_frames() {
    let mut b = holding(&jobs(["a"]));
    let small = worker(&mut b, "small", with_frames(SMALL, Some(1)));
    assert_eq!(refuse(&mut b, SMALL, "a"), OK);
    let fire = worker(&mut b, "fire", with_frames(FIRE, Some(1)));
    assert_eq!(refuse(&mut b, FIRE, "a"), OK);
    for sub in [small, fire] {
        b.grant(sub, 1);
    }
    assert_eq!(b.consumer_events(), NOTHING);
    worker(
        &mut b,
        "smaller",
        with_frames(FrameLimit::Fire(100), Some(1)),
    );
    assert_eq!(b.consumer_events(), NOTHING);
    worker(&mut b, "fila", with_frames(FrameLimit::None, Some(1)));
    assert_eq!(b.consumer_events(), ["fila: a"]);
}

#[test]
fn a_get_is_answered_with_the_next_one_that_fits() {
    for take in [Take::default(), Take::NoAck] {
        let mut b = holding(&[job("a").payload(&"a".repeat(5_000)), job("b")]);
        let c = b.client();
        let get = |limit| GetSpec {
            queue: "jobs".to_owned(),
            frame_limit: limit,
            take,
            ..GetSpec::default()
        };
        let got = b.get_with(c, get(SMALL)).unwrap().batch.unwrap();
        assert!(got.items[0].is_leased, "it may be too large");
        let oversized = oversized_of(got.consumer, 1, SMALL);
        let name = "a".repeat(5_000);
        assert_eq!(b.settle("jobs", &[(&name, oversized)]), [OK]);
        assert_eq!(b.get_as(c, get(SMALL)), ("b".to_owned(), 1));
        assert_eq!(b.get_as(c, get(SMALL)), (String::new(), 1));
        assert_eq!(b.get_as(c, get(LARGE)), (name, 0));
    }
}

/// A removed message cannot be requeued, so one that may be oversized stays leased until sent.
#[test]
fn a_possibly_oversized_no_ack_delivery_is_held_until_sent() {
    let name = "a".repeat(5_000);
    let mut b = holding(&[job(&name), job("b")]);
    let spec = SubscribeSpec {
        lease: LeaseMode::NoAck,
        ..with_frames(SMALL, None)
    };
    let sub = worker(&mut b, "w", spec);
    let batch = b.batches().remove(0);
    let leased: Vec<_> = batch.items.iter().map(|item| item.is_leased).collect();
    assert_eq!(leased, [true, false]);
    assert_eq!(b.held("jobs"), (0, 1));
    assert_eq!(b.settle("jobs", &[(&name, ACK)]), [OK]);
    assert_eq!(b.held("jobs"), (0, 0));
    b.send(&[job("c").payload(&"c".repeat(5_000))]);
    assert_eq!(refuse(&mut b, SMALL, &"c".repeat(5_000)), OK);
    assert_eq!(b.held("jobs"), (1, 0));
    // A message still unsent when the connection closes is requeued.
    b.send(&[job("d").payload(&"d".repeat(5_000))]);
    assert_eq!(b.held("jobs"), (1, 1));
    b.disconnect(sub);
    assert_eq!(b.held("jobs"), (2, 0));
}

#[test]
fn oversized_messages_keep_fairness_between_keys() {
    let keyed = |name: &str| job(name).key(&name[..1]);
    let names = ["a1", "a2", "a3", "b1", "b2"];
    let mut b = holding(&names.map(keyed));
    let small = worker(&mut b, "small", with_frames(SMALL, None));
    let batch = b.batches().remove(0);
    for (item, name) in batch.items.iter().zip(["a1", "b1", "a2", "b2", "a3"]) {
        assert_eq!(b.name_of(item.id), name);
        if name.starts_with('a') {
            let oversized = oversized_of(batch.consumer, item.deliveries, SMALL);
            assert_eq!(b.settle("jobs", &[(name, oversized)]), [OK]);
        }
    }
    b.disconnect(small);
    b.batches();
    worker(&mut b, "large", with_frames(LARGE, Some(5)));
    // Neither key waits for all of the other.
    assert_eq!(b.consumer_events(), ["large: b1* a1 b2* a2 a3"]);
}

#[test]
fn an_oversized_backlog_costs_nothing_once_classified() {
    const MANY: usize = 5_000;
    let names: Vec<String> = (0..MANY).map(|n| format!("m{n}")).collect();
    let messages: Vec<_> = names.iter().map(|name| job(name)).collect();
    let mut b = holding(&messages);
    let small = worker(&mut b, "small", with_frames(SMALL, None));
    let mut tried = 0;
    while tried < MANY {
        let batches = b.batches();
        assert!(!batches.is_empty(), "{tried}");
        let mut settled = Vec::new();
        for batch in &batches {
            for item in &batch.items {
                let oversized = oversized_of(batch.consumer, item.deliveries, SMALL);
                settled.push((b.name_of(item.id).to_owned(), oversized));
            }
        }
        tried += settled.len();
        let settled: Vec<_> = settled.iter().map(|(n, s)| (n.as_str(), *s)).collect();
        let results = b.settle("jobs", &settled);
        assert!(results.iter().all(|it| *it == OK));
    }
    b.send(&jobs(["last"]));
    assert_eq!(b.consumer_events(), ["small: last"]);
    assert_eq!(oversized(&mut b), (MANY as u64, Some(b.id("m0"))));
    // A purge removes them too.
    let name = "jobs".to_owned();
    let vhost = VhostId::DEFAULT;
    let purged = b.admin(AdminRequest::PurgeQueue { vhost, name });
    let all = tanda_model::AdminReply::Purged(Ok(MANY as u64));
    assert_eq!(purged, all);
    assert_eq!(oversized(&mut b), (0, None));
    b.disconnect(small);
}

#[test]
fn explain_reports_messages_that_fit_no_consumer() {
    let mut b = holding(&jobs(["a", "b"]));
    assert_eq!(oversized(&mut b), (0, None));
    let small = worker(&mut b, "small", with_frames(SMALL, Some(1)));
    assert_eq!(refuse(&mut b, SMALL, "a"), OK);
    let id = b.id("a");
    assert_eq!(oversized(&mut b), (1, Some(id)));
    let place = |b: &mut Broker, id| match explain(b, Some(id)).message {
        Some(MessageStatus::Ready { is_oversized, .. }) => is_oversized,
        other => panic!("{other:?}"),
    };
    let other = b.id("b");
    assert!(place(&mut b, id) && !place(&mut b, other));
    // This consumer has no credit, but its frames are large enough.
    let large = worker(&mut b, "large", with_frames(LARGE, Some(0)));
    assert_eq!(oversized(&mut b), (0, None));
    assert!(!place(&mut b, id));
    b.disconnect(large);
    assert_eq!(oversized(&mut b), (1, Some(id)));
    b.disconnect(small);
    // Without consumers, no message counts as oversized.
    assert_eq!(oversized(&mut b), (0, None));
    b.restart(0);
    assert_eq!(b.held("jobs"), (2, 0));
}

#[test]
fn an_oversized_delivery_is_not_counted_in_any_durability_mode() {
    use tanda_model::DeliveryDurability::{Committed, Fast};
    for durability in [Fast, Committed] {
        let mut b = Broker::with(QueueSpec {
            durability,
            ..queue("jobs")
        });
        b.send(&jobs(["a"]));
        worker(&mut b, "small", with_frames(SMALL, Some(1)));
        assert_eq!(refuse(&mut b, SMALL, "a"), OK);
        b.worker("v", "jobs", None);
        assert_eq!(b.got(), ["v: a"], "{durability:?}");
        b.restart(0);
        let (waiting, leased) = b.held("jobs");
        assert_eq!(waiting + leased, 1, "{durability:?}");
    }
}

#[test]
fn size_classes_differ_by_an_eighth() {
    assert_eq!(FrameLimit::amqp(4096), FrameLimit::Amqp(4096));
    assert_eq!(FrameLimit::amqp(4607), FrameLimit::Amqp(4096));
    assert_eq!(FrameLimit::amqp(4608), FrameLimit::Amqp(4608));
    assert_eq!(FrameLimit::fire(u32::MAX), FrameLimit::Fire(0xF000_0000));
    assert_eq!(FrameLimit::fire(7), FrameLimit::Fire(7));
}

#[test]
fn a_single_active_consumer_gets_the_messages_that_fit() {
    let mut b = broker();
    let c: ConnId = b.client();
    let single = [("x-single-active-consumer", Value::Bool(true))];
    b.declared(c, with_args("jobs", &single));
    b.send(&jobs(["a", "b"]));
    let small = worker(&mut b, "small", with_frames(SMALL, Some(1)));
    worker(&mut b, "large", with_frames(LARGE, Some(5)));
    assert_eq!(refuse(&mut b, SMALL, "a"), OK);
    b.grant(small, 1);
    assert_eq!(b.consumer_events(), ["small: b"]);
    b.disconnect(small);
    assert_eq!(b.consumer_events(), ["large: a b*"]);
}

#[test]
fn the_limit_of_a_key_counts_its_leases_of_all_sizes() {
    let mut b = broker();
    b.define_queue("jobs", "max-in-flight-per-key=2").unwrap();
    b.send(&["a", "b", "c"].map(|it| job(it).key("k")));
    worker(&mut b, "small", with_frames(SMALL, Some(1)));
    assert_eq!(refuse(&mut b, SMALL, "a"), OK);
    worker(&mut b, "large", with_frames(LARGE, Some(9)));
    assert_eq!(b.consumer_events(), ["large: a b"]);
    assert_eq!(b.settle("jobs", &[("a", ACK)]), [OK]);
    assert_eq!(b.consumer_events(), ["large: c"]);
}
