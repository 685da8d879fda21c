//! A fast queue marks redeliveries, even if the process was killed before the delivery record was
//! durable.

use std::io;

use tanda_model::{
    AdminRequest, ConnId, DeclareQueue, Event, GetSpec, LeaseMode, QueueEvent, QueueRequest,
    ReplyTo, Request, SubRequest, SubscribeSpec, Take, VhostId,
};
use tanda_node::{Node, OpenError};
use tanda_wal::DiskCall;
use tanda_wal::mem_disk::{Fault, MemDisk};

use crate::support::{CONSUMER, OTHER, START, World, config, sub};

/// The number in each payload with how often it was delivered.
type Seen = Vec<(u8, u32)>;

impl World {
    fn declare(&mut self, name: &str) {
        self.admin(AdminRequest::DeclareQueue(Box::new(DeclareQueue {
            name: name.to_owned(),
            durable: true,
            ..DeclareQueue::default()
        })));
        self.run_until_idle();
    }

    /// Stores messages with these numbers.
    fn store(&mut self, queue: &str, numbers: std::ops::Range<u8>) {
        let payloads: Vec<Vec<u8>> = numbers.map(|number| vec![number; 30]).collect();
        self.publish(queue, &payloads);
        self.run_until_idle();
    }

    fn consume(&mut self, conn: ConnId, queue: &str, lease: LeaseMode, credit: u32) {
        let spec = SubscribeSpec {
            queue: queue.to_owned(),
            credit: Some(credit),
            lease,
            ..SubscribeSpec::default()
        };
        let sub = sub(conn, 9);
        self.handle(Request::Sub(sub, SubRequest::Subscribe(spec)));
        self.run();
    }

    fn get(&mut self, queue: &str, take: Take) {
        let spec = GetSpec {
            queue: queue.to_owned(),
            take,
            ..GetSpec::default()
        };
        let reply = ReplyTo {
            conn: OTHER,
            token: 7,
        };
        self.handle(Request::Queue(reply, QueueRequest::Get(spec)));
    }

    /// Returns the released deliveries, without flushing.
    fn seen(&mut self) -> Seen {
        let mut seen = Seen::new();
        for (_, event) in self.take() {
            let batch = match event {
                Event::Queue(_, QueueEvent::Delivery(batch)) => batch,
                Event::Queue(_, QueueEvent::Got(result)) => {
                    result.unwrap().batch.unwrap_or_default()
                }
                _ => continue,
            };
            let items = batch.items.iter();
            seen.extend(items.map(|it| (*batch.content(it).last().unwrap(), it.deliveries)));
        }
        seen
    }

    /// The process is killed and started again.
    fn killed(self) -> Self {
        let (disk, now) = (self.disk.kill(), self.now.after_ms(1_000));
        drop(self);
        Self::reopened(disk, now, config())
    }

    /// Consumes all messages of a queue.
    fn drained(&mut self, queue: &str) -> Seen {
        self.consume(CONSUMER, queue, LeaseMode::Connection, 1_000);
        self.run_until_idle();
        let mut seen = self.seen();
        seen.sort_unstable();
        seen
    }
}

const HELD: Take = Take::Held {
    ack_timeout_ms: None,
};

#[test]
fn deliveries_before_a_kill_are_marked_as_redelivered() {
    type Deliver = fn(&mut World);
    let ways: [Deliver; 4] = [
        |world| world.consume(CONSUMER, "jobs", LeaseMode::Connection, 2),
        |world| world.consume(CONSUMER, "jobs", LeaseMode::NoAck, 2),
        |world| (0..2).for_each(|_| world.get("jobs", HELD)),
        |world| (0..2).for_each(|_| world.get("jobs", Take::NoAck)),
    ];
    for deliver in ways {
        let mut world = World::new();
        world.declare("jobs");
        world.store("jobs", 0..4);
        world.take();
        deliver(&mut world);
        assert_eq!(world.seen(), [(0, 1), (1, 1)]);
        let world = world.killed();
        // Check both before and after the journal's entries are durable in the log.
        let mut world = world.killed();
        world.run_until_idle();
        let mut world = world.killed();
        assert_eq!(world.drained("jobs"), [(0, 2), (1, 2), (2, 1), (3, 1)]);
    }
}

#[test]
fn a_delivery_in_both_log_and_journal_counts_once() {
    let mut world = World::new();
    world.declare("jobs");
    world.store("jobs", 0..3);
    world.take();
    world.consume(CONSUMER, "jobs", LeaseMode::Connection, 2);
    assert_eq!(world.seen(), [(0, 1), (1, 1)]);
    assert!(world.flush());
    let mut world = world.killed();
    assert_eq!(world.drained("jobs"), [(0, 2), (1, 2), (2, 1)]);
}

#[test]
fn a_message_at_the_position_of_a_lost_one_is_not_redelivered() {
    let mut world = World::new();
    world.declare("jobs");
    world.consume(CONSUMER, "jobs", LeaseMode::Connection, 10);
    // Delivered and journaled at once, but the kill loses all their log records.
    world.publish("jobs", &[vec![1; 30], vec![2; 30], vec![3; 30]]);
    world.run();
    let mut world = world.killed();
    world.run_until_idle();
    world.store("jobs", 7..8);
    world.take();
    let mut world = world.killed();
    assert_eq!(world.drained("jobs"), [(7, 1)]);
}

#[test]
fn journal_entries_of_deleted_queues_are_ignored() {
    let mut world = World::new();
    world.declare("jobs");
    world.declare("other");
    world.store("jobs", 0..2);
    world.store("other", 5..7);
    world.take();
    world.consume(CONSUMER, "jobs", LeaseMode::Connection, 1);
    world.consume(OTHER, "other", LeaseMode::Connection, 1);
    assert_eq!(world.seen(), [(0, 1), (5, 1)]);
    world.admin(AdminRequest::RemoveQueue {
        vhost: VhostId::DEFAULT,
        name: "jobs".to_owned(),
        if_unused: false,
        if_empty: false,
    });
    assert!(world.flush());
    let mut world = world.killed();
    world.declare("jobs");
    world.store("jobs", 8..9);
    world.take();
    assert_eq!(world.drained("jobs"), [(8, 1)]);
    let mut world = world.killed();
    assert_eq!(world.drained("other"), [(5, 2), (6, 1)]);
}

#[test]
fn a_delivery_that_cannot_be_journaled_waits_for_the_log() {
    let mut world = World::new();
    world.declare("jobs");
    world.store("jobs", 0..2);
    world.take();
    world
        .disk
        .inject(DiskCall::Create, 1, Fault::Fail(io::ErrorKind::Other));
    world.consume(CONSUMER, "jobs", LeaseMode::Connection, 1);
    assert_eq!(world.seen(), []);
    assert!(world.flush());
    assert_eq!(world.seen(), [(0, 1)]);
    let stats = world.node.stats();
    assert_eq!(stats.note_errors, 1);
    assert!(stats.last_note_error.unwrap().contains("deliveries.notes"));
    let mut world = world.killed();
    assert_eq!(world.drained("jobs"), [(0, 2), (1, 1)]);
}

#[test]
fn an_unreadable_journal_fails_recovery() {
    let mut world = World::new();
    world.declare("jobs");
    world.store("jobs", 0..2);
    world.consume(CONSUMER, "jobs", LeaseMode::Connection, 1);
    let disk: MemDisk = world.disk.kill();
    drop(world);
    let mut refused = Vec::new();
    for nth in 1.. {
        disk.inject(DiskCall::Open, nth, Fault::Fail(io::ErrorKind::Other));
        match Node::open(disk.clone().into(), config(), START) {
            Ok(_) => break,
            Err(error) => {
                assert!(matches!(error, OpenError::Log(_)), "open {nth}: {error}");
                refused.push(error.to_string());
            }
        }
    }
    assert!(
        refused
            .iter()
            .any(|it| it.contains("open deliveries.notes")),
        "{refused:?}"
    );
}
