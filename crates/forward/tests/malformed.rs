//! Packets with arbitrary bytes must not make the gateway or the engine panic.

use tanda_model::{
    ConnRequest, Event, Held, KvInput, KvOp, PoolChange, PublishBatch, PublishTarget, QueueEvent,
    QueueRequest, Request, SettleBatch, Settlement, Span, SubRequest, Take, WatchRequest,
    WatchSpec,
};

use crate::cluster::{Client, Cluster, Dice};
use crate::requests::{batch_of, consumer, held, message, pop, push, queue};
use crate::sessions::{leased, with_queue};

const SEEDS: u64 = 600;

/// Requests of every family that refer to the engine's state.
fn requests(it: &mut Cluster, c: Client) -> Vec<Request> {
    it.fill("q", &["a", "b", "c"]);
    it.call(c, c.subscribe(1, consumer("q", Some(1))));
    it.call(c, c.kv(2, push("x")));
    let Event::Kv { vhost, result, .. } = it.call(c, c.kv(2, pop(0))).remove(0) else {
        panic!("not a list item");
    };
    let got = it.call(c, c.fetch(3, "q", leased(0)));
    let batch = batch_of(&got[0]).unwrap();
    let settle = SettleBatch {
        items: vec![held(batch, &batch.items[0], Settlement::Reject)],
        ..SettleBatch::default()
    };
    let mut targeted = message("", "q", "d");
    targeted.routes = vec![batch.queue_id];
    targeted.extra_keys = vec![Span { start: 2, len: 1 }];
    targeted.items[0].extra_keys.len = 1;
    for target in [
        PublishTarget::Queues(Span { start: 0, len: 1 }),
        PublishTarget::Name(Span { start: 2, len: 1 }),
    ] {
        targeted.items.push(tanda_model::PublishItem {
            target,
            ..targeted.items[0]
        });
    }
    let watch = WatchSpec {
        exchange: "t".to_owned(),
        pattern: "#".to_owned(),
        ..WatchSpec::default()
    };
    let (key, ttl_ms, wait_ms) = ("lock".into(), 5, 5);
    vec![
        Request::Watch(c.sub(4), WatchRequest::Start(Box::new(watch))),
        c.publish(5, message("t", "k", "e")),
        c.publish(6, targeted.clone()),
        Request::Queue(c.reply(7), QueueRequest::Transaction(targeted, settle)),
        c.kv(
            8,
            KvOp::Acquire {
                key,
                ttl_ms,
                wait_ms,
            },
        ),
        Request::Kv(
            c.reply(2),
            KvInput::Undelivered(vhost, Box::new(result.unwrap())),
        ),
        Request::Conn(c.conn, ConnRequest::GotUndelivered(Box::new(batch.clone()))),
        Request::Conn(c.conn, ConnRequest::Pool(1, PoolChange::Add(1))),
        c.declare(9, queue("r")),
        c.fetch(10, "q", Take::default()),
        Request::Sub(c.sub(1), SubRequest::Unsubscribe(Held::Keep)),
    ]
}

fn damage(dice: &mut Dice, bytes: &mut [u8]) {
    for _ in 0..=dice.below(3) {
        let byte = &mut bytes[dice.below(bytes.len())];
        *byte = match dice.below(4) {
            0 => u8::try_from(dice.below(256)).unwrap(),
            1 => u8::try_from(dice.below(8)).unwrap(),
            _ => *byte ^ (1 << dice.below(7)),
        };
    }
}

#[test]
fn damaged_packets_leave_the_engine_intact() {
    let run = |seed| {
        let (mut it, c) = with_queue();
        let mut dice = Dice::new(seed);
        let requests = requests(&mut it, c);
        // The first packet of the next session also attaches the connection.
        it.crash();
        it.step();
        for request in requests {
            it.send(c, request);
        }
        it.elect(0);
        it.wait(30);
        let packet = it.network.iter_mut().max_by_key(|it| it.bytes.len());
        let bytes = &mut packet.unwrap().bytes;
        assert!(bytes.len() > 300, "not the packet with the requests");
        damage(&mut dice, bytes);
        it.settle();
        it.fail_over(2);
    };
    for seed in 0..SEEDS {
        assert!(
            std::panic::catch_unwind(|| run(seed)).is_ok(),
            "seed {seed}"
        );
    }
}

#[test]
fn a_publish_cannot_block_another_connection_or_point_outside_its_bytes() {
    let (mut it, c) = with_queue();
    let mut batch = PublishBatch {
        blockable: Some(tanda_model::ConnId(1 << 40 | 77)),
        ..message("", "q", "a")
    };
    it.send(c, c.publish(2, batch.clone()));
    it.step();
    let packet = it.network.iter().position(|it| it.from == 1).unwrap();
    let packet = it.network.remove(packet);
    it.receive(&packet);
    let request = it.lead.as_mut().unwrap().gateway.next_request().unwrap();
    let Request::Queue(reply, QueueRequest::Publish(admitted)) = request else {
        panic!("{request:?}");
    };
    assert_eq!(admitted.blockable, Some(reply.conn));

    batch.items[0].content.len += 1;
    let events = it.call(c, c.publish(3, batch));
    assert!(
        !events
            .iter()
            .any(|it| matches!(it, Event::Queue(_, QueueEvent::Published(_))))
    );
    assert_eq!(it.probe("q"), "0 ready");
}
