//! A worker that subscribes again names what it has received, and settles only those deliveries.

use tanda_model::manage::messages::{Action, OnMessage, Selector};
use tanda_model::manage::work::{QueueScope, SampleRunning};
use tanda_model::{
    ConnRequest, DeliveryBatch, Event, LeaseMode, LeaseOwner, QueueEvent, ReceivedDelivery,
    Request, Resumption, SettleItem, SettleQueue, SettleResult, Settlement, SubId, SubRequest,
    SubscribeSpec, VhostId,
};

use crate::harness::{build, settle_batch};
use crate::scenarios::broker::{Broker, CLIENT, NOT_LEASED, OK, fail, jobs, queue};

const LEASE_MS: u64 = 30_000;
/// What can happen between two subscriptions of a worker.
const OUTAGES: [fn(&mut Broker, SubId); 4] = [
    |b, former| b.disconnect(former),
    |b, _| b.restart(0),
    |b, _| {
        b.snapshot();
        b.restart(0);
    },
    |b, former| {
        b.settle("jobs", &[("a", Settlement::Extend { by_ms: LEASE_MS })]);
        b.disconnect(former);
        b.restart(0);
    },
];

fn owner(worker: u64, epoch: u32) -> LeaseOwner {
    let worker = worker.try_into().unwrap();
    LeaseOwner { worker, epoch }
}

impl Broker {
    /// `held` has the name, the epoch and the attempt of each delivery.
    fn resume(&mut self, owner: LeaseOwner, credit: u32, held: &[(&str, u32, u32)]) -> SubId {
        let held = held.iter().map(|&(name, epoch, attempt)| ReceivedDelivery {
            id: self.id(name),
            epoch,
            attempt,
        });
        let held = held.collect();
        let spec = SubscribeSpec {
            queue: "jobs".to_owned(),
            credit: Some(credit),
            lease: LeaseMode::Timed,
            tag: format!("w{}.{}", owner.worker, owner.epoch),
            ..SubscribeSpec::default()
        };
        let conn = self.connect(build::conn_limits(1 << 30, 8));
        let token = self.h.token();
        let sub = SubId { conn, token };
        self.name_worker(sub, &spec.tag);
        let resumption = Box::new(Resumption { owner, held });
        self.handle(Request::Sub(sub, SubRequest::Resume(spec, resumption)));
        self.run();
        self.out
            .retain(|it| !matches!(it.event, Event::Queue(_, QueueEvent::Subscribed(..))));
        sub
    }

    /// Settles the message `a`.
    fn settle_named(&mut self, owner: LeaseOwner, attempt: u32, how: Settlement) -> SettleResult {
        let mut batch = settle_batch("jobs", &[(self.id("a"), how)]);
        batch.items[0].queue = SettleQueue::Owned {
            name: batch.items[0].queue.name().unwrap(),
            owner: owner.tag(),
            attempt,
        };
        self.settle_on(CLIENT, batch)
    }

    fn running_workers(&mut self) -> Vec<String> {
        let request = SampleRunning {
            from: 0,
            scope: QueueScope::default(),
            limit: 9,
        };
        let rows = self.call(request).part.remove(0).rows.into_iter();
        let mut tags = Vec::from_iter(rows.filter_map(|it| Some(it.consumer?.tag?.to_string())));
        tags.sort();
        tags
    }
}

#[test]
fn only_the_workers_leases_that_it_has_not_received_return() {
    for outage in OUTAGES {
        let mut b = Broker::with(queue("jobs"));
        b.send(&jobs(["a", "b", "c", "d", "e"]));
        let former = b.resume(owner(1, 1), 3, &[]);
        b.resume(owner(2, 1), 1, &[]);
        b.worker("plain", "jobs", Some(1));
        assert_eq!(b.got(), ["w1.1: a b c", "w2.1: d", "plain: e"]);
        outage(&mut b, former);
        b.resume(owner(1, 2), 9, &[("a", 1, 1)]);
        assert_eq!(b.got(), ["w1.2: b c"]);
        let own = b.running_workers().into_iter().filter(|it| it == "w1.2");
        assert_eq!(own.count(), 3);
        assert_eq!(b.settle_named(owner(1, 1), 1, Settlement::Ack), OK);
    }
}

#[test]
fn a_lost_delivery_counts_against_no_limit() {
    for limit in ["max-attempts=2", "queue-type=quorum delivery-limit=1"] {
        for outage in &OUTAGES[..3] {
            let mut b = Broker::with_settings(&format!("{limit} durability=committed"));
            b.send(&jobs(["a"]));
            for epoch in 1..4 {
                let former = b.resume(owner(1, epoch), 1, &[]);
                outage(&mut b, former);
            }
            b.resume(owner(1, 4), 9, &[]);
            assert_eq!(b.settle_named(owner(1, 4), 1, fail(Some(0))), OK);
            assert_eq!(b.held("jobs"), (0, 1), "{limit}");
        }
    }
}

#[test]
fn a_worker_finds_its_leases_among_many_that_have_ended() {
    let mut b = Broker::with(queue("jobs"));
    for epoch in 1..200 {
        b.send(&jobs([&*format!("m{epoch}")]));
        let former = b.resume(owner(1, epoch), 999, &[]);
        assert_eq!(
            b.order().len(),
            epoch as usize % 7 + 7 * usize::from(epoch % 7 == 0)
        );
        if epoch % 7 == 0 {
            (epoch - 6..=epoch).for_each(|n| b.ack("jobs", [&format!("m{n}")]));
        }
        b.disconnect(former);
    }
}

#[test]
fn a_named_delivery_does_not_keep_a_later_one_of_its_message() {
    for (returned, redelivery) in [
        (fail(Some(0)), "w1.3: a#2"),
        (Settlement::Release, "w1.3: a"),
    ] {
        let mut b = Broker::with(queue("jobs"));
        b.send(&jobs(["a"]));
        b.resume(owner(1, 1), 1, &[]);
        // The reply to this settlement is lost, and so is the next delivery.
        assert_eq!(b.settle_named(owner(1, 1), 1, returned), OK);
        let former = b.resume(owner(1, 2), 1, &[("a", 1, 1)]);
        b.disconnect(former);
        b.out.clear();
        b.resume(owner(1, 3), 1, &[("a", 1, 1)]);
        assert_eq!(b.got(), [redelivery]);
    }
}

#[test]
fn a_repeated_settlement_does_not_settle_the_next_delivery() {
    let postpone = Settlement::Postpone {
        error: tanda_model::Span::default(),
        delay_ms: 1,
        cools_key: false,
    };
    let others = [Settlement::Ack, Settlement::Extend { by_ms: 1 }];
    for (first, attempt) in [(fail(Some(0)), 2), (Settlement::Release, 1), (postpone, 1)] {
        for (next, outage) in [owner(1, 2), owner(2, 1)].into_iter().cycle().zip(OUTAGES) {
            let mut b = Broker::with(queue("jobs"));
            b.send(&jobs(["a"]));
            b.resume(owner(1, 1), 1, &[]);
            assert_eq!(b.settle_named(owner(1, 1), 1, first), OK);
            let holder = b.resume(next, 1, &[]);
            b.advance(1);
            outage(&mut b, holder);
            for late in others.into_iter().chain([first]) {
                assert_eq!(b.settle_named(owner(1, 1), 1, late), NOT_LEASED);
            }
            assert_eq!(b.settle_named(next, attempt, Settlement::Ack), OK);
        }
    }
}

/// The worker stops with a delivery on its way, and the return of that arrives after an outage.
fn assert_return_uses_no_attempt(send_return: fn(&mut Broker, SubId, DeliveryBatch)) {
    for outage in OUTAGES {
        let mut b = Broker::with(queue("jobs"));
        b.send(&jobs(["a"]));
        let stopped = b.resume(owner(1, 1), 1, &[]);
        let batch = b.batches().remove(0);
        outage(&mut b, stopped);
        send_return(&mut b, stopped, batch);
        b.resume(owner(2, 1), 1, &[]);
        assert_eq!(b.got(), ["w2.1: a"]);
    }
}

#[test]
fn a_delivery_to_a_cancelled_subscription_returns_to_the_next_leader() {
    assert_return_uses_no_attempt(|b, _, batch| {
        let unsent = SettleItem::unsent(&batch, &batch.items[0]);
        assert_eq!(b.settle("jobs", &[("a", unsent.settlement)]), [OK]);
    });
}

#[test]
fn a_delivery_to_a_closed_connection_returns_to_the_next_leader() {
    assert_return_uses_no_attempt(|b, stopped, batch| {
        let undo = ConnRequest::GotUndelivered(Box::new(batch));
        b.handle(Request::Conn(stopped.conn, undo));
        b.run();
    });
}

#[test]
fn a_late_return_does_not_end_the_next_delivery_under_a_delivery_limit() {
    let mut b = Broker::with_settings("queue-type=quorum delivery-limit=1 durability=committed");
    b.send(&jobs(["a"]));
    b.resume(owner(1, 1), 1, &[]);
    let batch = b.batches().remove(0);
    let late = SettleItem::unsent(&batch, &batch.items[0]);
    b.resume(owner(1, 2), 1, &[]);
    b.restart(0);
    assert_eq!(b.settle("jobs", &[("a", late.settlement)]), [NOT_LEASED]);
}

#[test]
fn a_late_return_of_an_unsent_delivery_does_not_end_the_next_one() {
    for next in [owner(1, 2), owner(2, 1)] {
        for outage in OUTAGES {
            let mut b = Broker::with(queue("jobs"));
            b.send(&jobs(["a"]));
            b.resume(owner(1, 1), 1, &[]);
            let batch = b.batches().remove(0);
            let late = SettleItem::unsent(&batch, &batch.items[0]);
            let mut holder = b.resume(owner(1, 2), u32::from(next == owner(1, 2)), &[]);
            if next != owner(1, 2) {
                holder = b.resume(next, 1, &[]);
            }
            outage(&mut b, holder);
            assert_eq!(b.settle("jobs", &[("a", late.settlement)]), [NOT_LEASED]);
            assert_eq!(b.settle_named(next, 1, Settlement::Ack), OK);
        }
    }
}

#[test]
fn the_former_consumer_ends_and_an_overtaken_subscription_fails() {
    let mut b = Broker::with(queue("jobs"));
    b.resume(owner(1, 1), 9, &[]);
    let last = b.resume(owner(1, 3), 9, &[]);
    assert_eq!(b.got(), ["w1.1 Interrupted"]);
    b.send(&jobs(["a"]));
    assert_eq!(b.got(), ["w1.3: a"]);
    b.resume(owner(1, 2), 9, &[]);
    assert!(b.got().concat().contains("TokenInUse"));
    // Without the later consumer, the subscription starts, but leaves that consumer's lease.
    b.disconnect(last);
    b.resume(owner(1, 2), 9, &[]);
    assert_eq!(b.held("jobs"), (0, 1));
    assert!(b.got().is_empty());
}

#[test]
fn a_lease_without_an_owner_expires_and_is_settled_by_its_attempt() {
    let mut b = Broker::with(queue("jobs"));
    b.send(&jobs(["a"]));
    b.worker("former", "jobs", Some(1));
    b.out.clear();
    b.resume(owner(1, 2), 1, &[]);
    assert!(b.got().is_empty());
    assert_eq!(b.settle_named(owner(1, 1), 2, fail(Some(0))), NOT_LEASED);
    assert_eq!(b.settle_named(owner(1, 1), 1, fail(Some(0))), OK);
}

#[test]
fn a_worker_hears_of_the_cancellation_of_its_own_deliveries_from_version_7() {
    for (version, expected) in [(6, 0), (7, 1)] {
        let mut b = Broker::with(queue("jobs"));
        b.h.engine.conditions().set_cluster_version(version);
        b.send(&jobs(["a", "b", "c"]));
        let holder = b.resume(owner(1, 1), 1, &[]);
        b.resume(owner(2, 1), 1, &[]);
        for name in ["a", "c"] {
            let request = OnMessage {
                vhost: VhostId::DEFAULT,
                name: "jobs".to_owned(),
                selector: Selector::Id(b.id(name)),
                action: Action::Cancel { force: true },
            };
            b.call(request).unwrap();
        }
        let is_notice = |it: &Event| matches!(it, Event::Queue(_, QueueEvent::Cancelled(_)));
        let notices = Vec::from_iter(b.out.iter().filter(|it| is_notice(&it.event)));
        assert_eq!(notices.len(), expected);
        for it in notices {
            assert!(
                matches!(it.event, Event::Queue(token, QueueEvent::Cancelled(id))
                if (it.conn, token, id) == (holder.conn, holder.token, b.id("a")))
            );
        }
    }
}
