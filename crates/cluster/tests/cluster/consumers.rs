//! A consumer's throttles and timeouts outlast its queue's leader.

use tanda_cluster::TrafficClass;
use tanda_model::manage::messages::{Action, OnMessage, Selector};
use tanda_model::{
    AdminCall, ConnId, ConnRequest, Event, GetSpec, LeaseMode, MissingThrottleKey, QueueEvent,
    QueueRequest, ReplyTo, Request, SettleBatch, SettleItem, SettleQueue, Settlement, SubId,
    SubRequest, SubscribeSpec, SubscriptionEnd, Take, ThrottleLimit, ThrottleSpec, VhostId,
};

use crate::client::QUEUE;
use crate::net::Net;
use crate::settings::with_queue;

/// A move, a failover, and a session that only times out.
const INTERRUPTIONS: [fn(&mut Net); 3] =
    [|net| net.move_queue(QUEUE, 0), |net| net.crash(1), |_| {}];

/// The consumers on host 2 are the last to reach the leader again.
fn interrupt(net: &mut Net, interruption: fn(&mut Net)) {
    net.drops = Box::new(|from, _, it| from == 2 && it.class == TrafficClass::Forwarding);
    interruption(net);
    net.pass(2_500);
    net.drops = Box::new(|_, _, _| false);
    net.pass(1_500);
}

fn subscribe(net: &mut Net, host: usize, spec: SubscribeSpec) -> ConnId {
    let spec = SubscribeSpec {
        queue: QUEUE.to_owned(),
        credit: spec.credit.or(Some(100)),
        lease: LeaseMode::Connection,
        ..spec
    };
    let conn = net.send(host, |ReplyTo { conn, token }| {
        Request::Sub(SubId { conn, token }, SubRequest::Subscribe(spec))
    });
    assert!(matches!(
        net.next_event(host, conn),
        Event::Queue(_, QueueEvent::Subscribed(..))
    ));
    conn
}

fn delivered(net: &Net) -> usize {
    let events = net.hosts.iter().flat_map(|it| &it.events);
    events
        .map(|(_, event)| match event {
            Event::Queue(_, QueueEvent::Delivery(batch)) => {
                batch.items.iter().filter(|it| it.deliveries <= 1).count()
            }
            _ => 0,
        })
        .sum()
}

fn three_deliveries() -> Vec<ThrottleSpec> {
    vec![ThrottleSpec {
        name: "api".to_owned(),
        limits: vec![ThrottleLimit {
            window_ms: 600_000,
            max_deliveries: 3,
        }],
        key: Vec::new(),
        missing: MissingThrottleKey::SharedBucket,
        counts: tanda_model::ThrottleUnit::Deliveries,
    }]
}

/// Returns the consumer on host 2, which has limited the queue to 3 of its 20 messages.
fn throttled(net: &mut Net) -> ConnId {
    let throttles = three_deliveries();
    subscribe(net, 0, SubscribeSpec::default());
    let conn = subscribe(
        net,
        2,
        SubscribeSpec {
            throttles,
            ..SubscribeSpec::default()
        },
    );
    net.publish(0, 0..20);
    net.until(|net| delivered(net) == 3);
    conn
}

#[test]
fn a_throttle_lasts_exactly_as_long_as_its_consumer() {
    for (interruption, wait_ms) in INTERRUPTIONS
        .into_iter()
        .flat_map(|it| [(it, 0), (it, 8_000)])
    {
        let mut net = with_queue();
        let conn = throttled(&mut net);
        interrupt(&mut net, interruption);
        net.pass(wait_ms);
        assert_eq!(delivered(&net), 3);
        let now = net.now;
        net.member(2)
            .on_request(now, Request::Conn(conn, ConnRequest::Disconnect));
        net.pass(500);
        assert_eq!(delivered(&net), 20);
    }
}

#[test]
fn a_client_that_polls_slowly_gets_all_that_the_throttle_allows() {
    for take in [
        Take::NoAck,
        Take::Leased {
            max: 1,
            lease_ms: Some(60_000),
            wait_ms: 0,
        },
    ] {
        let mut net = with_queue();
        let spec = SubscribeSpec {
            throttles: three_deliveries(),
            credit: Some(0),
            ..SubscribeSpec::default()
        };
        subscribe(&mut net, 2, spec);
        net.publish(0, 0..20);
        for poll in 0..4 {
            net.pass(1_500);
            let get = QueueRequest::Get(GetSpec {
                queue: QUEUE.to_owned(),
                take,
                ..GetSpec::default()
            });
            let conn = net.send(0, |reply| Request::Queue(reply, get));
            let Event::Queue(_, QueueEvent::Got(got)) = net.answer(0, conn) else {
                panic!("the get has no answer");
            };
            assert_eq!(got.unwrap().batch.is_some(), poll < 3, "poll {poll}");
        }
    }
}

#[test]
fn the_throttle_of_a_lost_consumer_ends_with_its_grace() {
    let mut net = with_queue();
    throttled(&mut net);
    net.hosts.iter_mut().for_each(|it| it.events.clear());
    net.crash(2);
    net.move_queue(QUEUE, 0);
    let waited_ms = net.until(|net| delivered(net) == 17);
    assert!((4_000..8_000).contains(&waited_ms), "{waited_ms}");
}

#[test]
fn a_cancelled_delivery_times_out_unless_it_is_settled() {
    for (interruption, settles) in INTERRUPTIONS
        .into_iter()
        .flat_map(|it| [(it, false), (it, true)])
    {
        let mut net = with_queue();
        net.publish(0, 0..1);
        let conn = subscribe(
            &mut net,
            2,
            SubscribeSpec {
                own_ack_timeout_ms: Some(8_000),
                ..SubscribeSpec::default()
            },
        );
        let Event::Queue(_, QueueEvent::Delivery(batch)) = net.next_event(2, conn) else {
            panic!("no delivery")
        };
        let id = batch.items[0].id;
        let cancel = OnMessage {
            vhost: VhostId::DEFAULT,
            name: QUEUE.to_owned(),
            selector: Selector::Id(id),
            action: Action::Cancel { force: true },
        };
        OnMessage::from_reply(net.admin(0, cancel.into_request()))
            .unwrap()
            .unwrap();
        interrupt(&mut net, interruption);
        if settles {
            let queue = SettleQueue::Held {
                queue: batch.queue_id,
                holder: batch.holder(),
            };
            let items = vec![SettleItem {
                queue,
                id,
                settlement: Settlement::Ack,
            }];
            let (now, ack) = (
                net.now,
                QueueRequest::Settle(SettleBatch {
                    items,
                    ..SettleBatch::default()
                }),
            );
            net.member(2)
                .on_request(now, Request::Queue(ReplyTo { conn, token: 2 }, ack));
        }
        net.pass(9_000);
        let has_timed_out = net.hosts[2].events.iter().any(|(_, event)| {
            matches!(
                event,
                Event::Queue(
                    _,
                    QueueEvent::SubscriptionEnded(SubscriptionEnd::AckTimedOut { .. })
                )
            )
        });
        assert_eq!(has_timed_out, !settles);
    }
}
