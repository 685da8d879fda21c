//! Rare orders of events that the model of AMQP must accept. Each scenario also has a case in which
//! the model must stay strict.

use tanda_model::{
    AdminReply, DeliveryBatch, DeliveryItem, Event, Millis, QueueEvent, TopologyCode, TopologyError,
};

use crate::clients::settings::requests::encode_fila;
use crate::history::amqp::{
    Amqp, AmqpQueue, Arrived, Asked, Change, CopyId, Dead, Holder, Outcome, Presence, Protocol,
    Published, QueueDraw, Settlement,
};
use crate::host::Death;
use crate::invariants::amqp::lives;

const QUEUE: &str = "q";
/// The connection that declares the queue.
const OWNER: u64 = 1;
const OTHER: u64 = 2;

pub fn a_rejection_acts_in_the_queue_of_its_own_delivery() {
    for queues in [["q", "q.dead"], ["q.dead", "q"]] {
        for (rejecter, source) in (0..).zip(queues) {
            let (mut history, id) = (Amqp::default(), (0, "q".to_owned()));
            for (conn, queue) in (0..).zip(queues) {
                let dead_key = (queue == "q").then(|| "q.dead".to_owned());
                let draw = QueueDraw {
                    dead_key,
                    ..QueueDraw::default()
                };
                history
                    .queues
                    .insert(queue.to_owned(), AmqpQueue::new(draw));
                let holder = Holder {
                    conn,
                    delivery_tag: 1,
                    since: Millis(0),
                    is_unsure: false,
                };
                history
                    .copies
                    .entry(id.clone())
                    .or_default()
                    .on_delivered(queue, Some(holder));
            }
            history.on_settle_sent(&id, (rejecter, 1), Settlement::Reject);
            let copy = &history.copies[&id];
            assert_eq!(copy.may_be_gone, source == "q.dead", "{queues:?}");
            assert_eq!(copy.rejects, u64::from(source == "q"), "{queues:?}");
        }
    }
}

pub fn the_last_consumer_may_end_after_a_declaration_that_is_confirmed_later() {
    for (overlaps, expected) in [(true, Presence::Maybe), (false, Presence::Yes)] {
        let mut history = with_last_consumer();
        let cancel = ask(&mut history, OTHER);
        if !overlaps {
            history.on_consumed(QUEUE, "tag", cancel);
        }
        let change = Change::Queue(QUEUE.to_owned());
        let declare = ask(&mut history, OWNER);
        history.on_change_sent(&change, declare);
        if overlaps {
            history.on_consumed(QUEUE, "tag", cancel);
        }
        history.on_changed(&change, declare);
        assert_eq!(history.queues[QUEUE].known.presence, expected);
    }
}

pub fn a_cancellation_without_a_leader_may_leave_an_auto_delete_queue() {
    for (disturbed, expected) in [(OTHER, Presence::Maybe), (OWNER, Presence::No)] {
        let mut history = with_last_consumer();
        history.disturbed.insert(disturbed);
        let cancel = ask(&mut history, OTHER);
        history.on_consumed(QUEUE, "tag", cancel);
        assert_eq!(history.queues[QUEUE].known.presence, expected);
    }
}

pub fn a_refusal_for_lack_of_room_may_requeue_the_messages_of_its_connection() {
    let replies: [fn(TopologyError) -> AdminReply; 3] = [
        |it| AdminReply::QueueDeclared(Err(it)),
        |it| AdminReply::ExchangeDeclared(Err(it)),
        |it| AdminReply::Bound(Err(it)),
    ];
    for code in [TopologyCode::Storage, TopologyCode::NotFound] {
        for reply in replies {
            let mut history = Amqp::default();
            let reply = Box::new(reply(TopologyError::new(code, String::new())));
            history.on_reply(OWNER, &Event::Admin { token: 0, reply });
            let is_unsure = [OWNER, OTHER].map(|conn| {
                history.is_unsure(&Holder {
                    conn,
                    delivery_tag: 1,
                    since: Millis(0),
                    is_unsure: false,
                })
            });
            assert_eq!(is_unsure, [code == TopologyCode::Storage, false]);
        }
    }
}

pub fn an_owners_reply_may_arrive_after_its_queue_was_seen_to_expire() {
    let mut history = declared(QueueDraw {
        exclusive: true,
        expires_ms: Some(1),
        ..QueueDraw::default()
    });
    let bind = ask(&mut history, OWNER);
    history.on_time(Millis(10_000));
    let lookup = ask(&mut history, OTHER);
    history
        .on_refused(QUEUE, lives::NOT_FOUND, lookup, false)
        .unwrap();
    assert_eq!(history.counts.vanished, 1);
    history.on_seen(QUEUE, bind).unwrap();
    assert!(history.on_seen(QUEUE, lookup).is_err());
}

pub fn a_get_may_overtake_the_deletion_of_its_queue() {
    let mut history = with_last_consumer();
    let id = publish(&mut history);
    let change = Change::Delete(QUEUE.to_owned());
    let delete = ask(&mut history, OWNER);
    history.on_change_sent(&change, delete);
    let during = delivery(ask(&mut history, OTHER));
    history.on_changed(&change, delete);
    let after = delivery(ask(&mut history, OTHER));
    lives::on_delivery(&during, &history.copies[&id]).unwrap();
    assert!(lives::on_delivery(&after, &history.copies[&id]).is_err());
}

pub fn a_delivery_before_a_power_loss_may_use_up_the_delivery_limit() {
    let mut history = declared(with_delivery_limit());
    let id = publish(&mut history);
    assert_eq!(history.must_exist(0, QUEUE), Ok(true));
    let copy = history.copies.entry(id.clone()).or_default();
    copy.on_delivered(QUEUE, None);
    copy.delivered.insert((QUEUE.to_owned(), 0), 1);
    history.on_crash(Death::PowerLoss);
    assert!(history.copies[&id].delivered.is_empty());
    assert_eq!(history.must_exist(0, QUEUE), Ok(false));
}

pub fn an_unread_delivery_may_use_up_the_delivery_limit() {
    let mut history = declared(with_delivery_limit());
    publish(&mut history);
    let mut content = Vec::new();
    encode_fila(&mut content, &[("tag", "0".to_owned())], &[]);
    let len = content.len().try_into().unwrap();
    for (deliveries, must_exist) in [(1, true), (2, false)] {
        let batch = DeliveryBatch {
            queue: QUEUE.into(),
            items: vec![DeliveryItem {
                len,
                deliveries,
                ..DeliveryItem::default()
            }],
            chunks: vec![content.clone().into()],
            ..DeliveryBatch::default()
        };
        history.on_released(OTHER, &Event::Queue(0, QueueEvent::Delivery(batch)));
        assert_eq!(history.must_exist(0, QUEUE), Ok(must_exist));
    }
}

pub fn a_delivery_may_be_overtaken_if_its_channel_may_have_closed() {
    let mut history = declared(QueueDraw::default());
    let id = publish(&mut history);
    let copy = history.copies.entry(id.clone()).or_default();
    copy.delivered.insert((QUEUE.to_owned(), 0), 1);
    history.leased_at.insert(id.clone(), Millis(20));
    let mut message = delivery(ask(&mut history, OTHER));
    for (is_unsure, leased_ms, expected) in
        [(true, 10, true), (true, 20, false), (false, 10, false)]
    {
        message.holder = Some(Holder {
            conn: OTHER,
            delivery_tag: 1,
            since: Millis(0),
            is_unsure,
        });
        let found = history.may_be_overtaken(&id, &message, Some(Millis(leased_ms)));
        assert_eq!(found, expected, "{is_unsure}, leased at {leased_ms}");
    }
}

fn ask(history: &mut Amqp, conn: u64) -> Asked {
    Asked {
        conn,
        tick: history.tick(),
        at: history.now,
    }
}

fn declared(draw: QueueDraw) -> Amqp {
    let mut history = Amqp::default();
    history.on_time(Millis(1));
    history
        .queues
        .insert(QUEUE.to_owned(), AmqpQueue::new(draw));
    let change = Change::Queue(QUEUE.to_owned());
    let asked = ask(&mut history, OWNER);
    history.on_change_sent(&change, asked);
    history.on_changed(&change, asked);
    history
}

/// An auto-delete queue with one consumer.
fn with_last_consumer() -> Amqp {
    let mut history = declared(QueueDraw {
        auto_delete: true,
        ..QueueDraw::default()
    });
    let asked = ask(&mut history, OTHER);
    history.on_consume_sent(QUEUE, "tag", asked);
    history.on_consuming(QUEUE, "tag", asked).unwrap();
    history
}

fn with_delivery_limit() -> QueueDraw {
    QueueDraw {
        durable: true,
        delivery_limit: Some(1),
        dead: Some(Dead::Stay),
        dead_key: Some("q.dead".to_owned()),
        dead_may_go: true,
        ..QueueDraw::default()
    }
}

/// Adds a confirmed persistent message with the tag 0.
fn publish(history: &mut Amqp) -> CopyId {
    history.sent.push(Published {
        protocol: Protocol::Amqp,
        exchange: "",
        key: QUEUE.to_owned(),
        cc: Vec::new(),
        properties: Vec::new(),
        body: Vec::new(),
        is_persistent: true,
        is_mandatory: false,
        ttl_ms: None,
        priority: 0,
        stream: 0,
        sent_at: Millis(0),
        epoch: 0,
        tx: None,
        outcome: Outcome::Confirmed(Millis(0)),
        is_returned: false,
        must: [QUEUE.to_owned()].into(),
        may: [QUEUE.to_owned()].into(),
    });
    (0, QUEUE.to_owned())
}

fn delivery(asked: Asked) -> Arrived {
    Arrived {
        protocol: Protocol::Amqp,
        queue: QUEUE.to_owned(),
        tag: 0,
        is_redelivered: false,
        exchange: String::new(),
        key: QUEUE.to_owned(),
        properties: Vec::new(),
        body: Vec::new(),
        deaths: Vec::new(),
        asked: asked.tick,
        holder: None,
        is_stale: false,
    }
}
