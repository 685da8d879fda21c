//! Backlogs that lane pages cannot hold stay within a fixed amount of memory, before and after a
//! restart: transient, delayed, ordered and expiring messages, and those of many keys.

use tanda_model::{
    AdminReply, AdminRequest, EngineConfig, KeyKind, KeyPart, Lsn, MessageStatus,
    MissingOrderingKey, Ordering, Overflow, QueueSpec, Settlement, VhostId,
};

use crate::harness::{Harness, Msg, build};
use crate::scenarios::broker::{Broker, job, queue, transient};

pub(super) const HOUR_MS: u64 = 3_600_000;

fn broker(spec: QueueSpec) -> Broker {
    let mut b = Broker::over(Harness::with_config(EngineConfig {
        segment_shift: 16,
        page_messages: 64,
        hot_bytes: 0,
        pageable_hot: 256,
        ..EngineConfig::default()
    }));
    b.h.create(spec);
    b
}

pub(super) fn ordered() -> QueueSpec {
    let (kind, name) = (KeyKind::Header, "account".to_owned());
    let (key, missing) = (vec![KeyPart { kind, name }], MissingOrderingKey::Reject);
    QueueSpec {
        ordering: Ordering::Key { key, missing },
        ..queue("jobs")
    }
}

pub(super) fn name(n: usize) -> String {
    format!("m{n}")
}

fn number(name: &str) -> usize {
    name[1..].parse().unwrap()
}

fn of_account(n: usize, accounts: usize) -> Msg {
    job(&name(n)).header("account", &(n % accounts).to_string())
}

/// A delay of one to two hours that does not follow `n`.
pub(super) const fn scattered_ms(n: usize) -> u64 {
    HOUR_MS + (n as u64 * 2_654_435_761) % HOUR_MS
}

impl Broker {
    pub(super) fn fill(
        &mut self,
        numbers: core::ops::Range<usize>,
        message: impl Fn(usize) -> Msg,
    ) {
        let messages: Vec<_> = numbers.map(message).collect();
        messages.chunks(200).for_each(|batch| self.send(batch));
    }

    /// Acknowledges deliveries until there are no more, and returns their numbers.
    pub(super) fn drain(&mut self) -> Vec<usize> {
        let (worker, mut all) = (self.worker("w", "jobs", Some(200)), Vec::new());
        loop {
            let names = self.order();
            if names.is_empty() {
                self.disconnect(worker);
                return all;
            }
            let acks: Vec<_> = names
                .iter()
                .map(|it| (it.as_str(), Settlement::Ack))
                .collect();
            self.settle("jobs", &acks);
            self.grant(worker, u32::try_from(names.len()).unwrap());
            all.extend(names.iter().map(|it| number(it)));
        }
    }

    fn status(&mut self, n: usize) -> MessageStatus {
        let (name, message) = ("jobs".to_owned(), Some(self.id(&name(n))));
        match self.admin(build::explain(name, message)) {
            AdminReply::Explained(Ok(explained)) => explained.message.unwrap(),
            other => panic!("not {other:?}"),
        }
    }
}

type Kind = (&'static str, QueueSpec, fn(usize) -> Msg);

fn kinds() -> [Kind; 7] {
    [
        ("transient", queue("jobs"), |n| transient(&name(n))),
        ("delayed", queue("jobs"), |n| job(&name(n)).delay(HOUR_MS)),
        ("scattered delays", queue("jobs"), |n| {
            job(&name(n)).delay(scattered_ms(n))
        }),
        ("own TTL", queue("jobs"), |n| {
            job(&name(n)).ttl(10 * HOUR_MS)
        }),
        ("many keys", queue("jobs"), |n| {
            job(&name(n)).key(&(n % 40).to_string())
        }),
        ("one group", ordered(), |n| of_account(n, 1)),
        ("many groups", ordered(), |n| of_account(n, 40)),
    ]
}

#[test]
fn a_message_costs_a_fraction_of_its_entry_also_after_a_restart() {
    for (kind, spec, message) in kinds() {
        let mut b = broker(spec);
        b.fill(0..2_000, message);
        let small = b.h.engine.memory_bytes();
        b.h.take_snapshot();
        b.fill(2_000..8_000, message);
        let large = b.h.engine.memory_bytes();
        assert!(large < small + 6_000 * 24, "{kind}: {small}, {large}");
        let counts = b.counts("jobs");
        b.restart(0);
        let restarted = b.h.engine.memory_bytes();
        assert!(
            restarted < large + large / 10,
            "{kind}: {large}, {restarted}"
        );
        match kind {
            "transient" => assert_eq!(b.held("jobs"), (0, 0)),
            _ => assert_eq!(b.counts("jobs"), counts, "{kind}"),
        }
    }
}

#[test]
fn every_message_is_delivered_once_and_in_the_order_of_its_key_or_group() {
    for (kind, spec, message) in kinds() {
        let mut b = broker(spec);
        b.fill(0..900, message);
        let before = b.h.engine.memory_bytes();
        b.advance(2 * HOUR_MS);
        let due = b.h.engine.memory_bytes();
        assert!(
            due < before + 900 * 40,
            "{kind}: {before}, {due} once all are due"
        );
        let mut order = b.drain();
        order.sort_by_key(|n| n % 40);
        assert!(
            order.is_sorted_by(|a, b| (a % 40, a) < (b % 40, b)),
            "{kind}"
        );
        assert_eq!(
            (order.len(), b.h.engine.status().page_slots().count()),
            (900, 0),
            "{kind}"
        );
    }
}

#[test]
fn a_purge_and_a_deletion_free_all_pages_and_segments() {
    for (kind, spec, message) in kinds() {
        let mut b = broker(spec);
        let (vhost, name) = (VhostId::DEFAULT, "jobs".to_owned());
        b.fill(0..900, message);
        let purged = b.admin(AdminRequest::PurgeQueue {
            vhost,
            name: name.clone(),
        });
        assert_eq!(purged, AdminReply::Purged(Ok(900)), "{kind}");
        b.fill(0..900, message);
        b.admin(AdminRequest::DeleteQueue { vhost, name });
        let pages = b.h.journal.pages.iter().flatten().count();
        assert_eq!((pages, b.segments()), (0, Vec::new()), "{kind}");
    }
}

#[test]
fn paged_messages_become_due_and_expire_on_time() {
    let mut delayed = broker(queue("jobs"));
    delayed.fill(0..900, |n| job(&name(n)).delay(scattered_ms(n)));
    let mut expiring = broker(queue("jobs"));
    expiring.fill(0..900, |n| job(&name(n)).ttl(HOUR_MS + n as u64 * 4_000));
    delayed.advance(HOUR_MS);
    expiring.advance(HOUR_MS - 1);
    for step in 1..=10 {
        delayed.advance(HOUR_MS / 10);
        let due = (0..900).filter(|n| scattered_ms(*n) <= HOUR_MS + step * HOUR_MS / 10);
        assert_eq!(delayed.counts("jobs").ready, due.count() as u64);
        expiring.advance(HOUR_MS / 10);
        assert_eq!(expiring.counts("jobs").expired, step * 90);
    }
}

#[test]
fn a_stuck_group_does_not_hold_back_the_groups_that_share_its_pages() {
    let mut b = broker(ordered());
    b.fill(0..900, |n| of_account(n, 30));
    b.worker("stuck", "jobs", Some(1));
    assert_eq!(b.order(), ["m0"]);
    assert_eq!(b.drain().len(), 870);
    assert!(matches!(b.status(300), MessageStatus::Behind { head, .. } if head == b.id("m0")));
    b.ack("jobs", ["m0"]);
    assert_eq!(b.drain(), (1..30).map(|n| n * 30).collect::<Vec<_>>());
}

#[test]
fn an_unreadable_page_is_retried_and_never_skipped() {
    for (kind, spec, message) in kinds() {
        let mut b = broker(spec);
        b.fill(0..900, message);
        b.h.journal.pages_unreadable = true;
        b.advance(2 * HOUR_MS);
        let mut order = b.drain();
        assert!(
            order.len() < 900 && b.h.engine.status().page_errors().unreadable > 0,
            "{kind}"
        );
        assert_eq!(b.held("jobs"), (900 - order.len() as u64, 0), "{kind}");
        b.h.journal.pages_unreadable = false;
        b.advance(1_000);
        order.extend(b.drain());
        assert_eq!(order.len(), 900, "{kind}");
        // A message that is due does not wait for other delayed ones.
        order.sort_by_key(|n| n % 40);
        assert!(
            kind.contains("delay") || order.is_sorted_by_key(|n| (n % 40, *n)),
            "{kind}"
        );
    }
}

#[test]
fn a_restart_removes_spilled_messages_from_among_persistent_ones() {
    let mut b = broker(queue("jobs"));
    b.fill(0..900, |n| Msg {
        transient: n % 3 != 0,
        ..job(&name(n))
    });
    b.h.take_snapshot();
    b.restart(0);
    b.restart(0);
    assert_eq!(b.drain(), (0..900).step_by(3).collect::<Vec<_>>());
}

#[test]
fn the_confirm_of_a_spilled_message_waits_for_no_sync() {
    let mut b = broker(queue("jobs"));
    let created: Lsn = b.h.journal.end;
    b.send(&[transient("a")]);
    assert!(b.h.journal.end > created && b.after <= created);
    b.send(&[transient("b"), job("c")]);
    assert_eq!(b.after, b.h.journal.end);
}

#[test]
fn messages_acknowledged_after_a_replay_without_pages_stay_gone() {
    let mut b = broker(queue("jobs"));
    b.fill(0..900, |n| job(&name(n)).ttl(HOUR_MS));
    (b.h.replay_writes_pages, b.h.journal.pages_full) = (false, true);
    b.restart(0);
    assert_eq!(b.drain().len(), 900);
    (b.h.replay_writes_pages, b.h.journal.pages_full) = (true, false);
    b.restart(0);
    assert_eq!(b.held("jobs"), (0, 0));
}

#[test]
fn drop_head_keeps_the_newest_messages_of_every_kind_of_backlog() {
    let max_length = Some(build::max_length(3_000, Overflow::DropHead));
    for (kind, spec, message) in kinds() {
        let mut b = broker(QueueSpec { max_length, ..spec });
        b.fill(0..3_000, message);
        b.send(&(3_000..5_900).map(message).collect::<Vec<_>>());
        assert_eq!(b.held("jobs"), (3_000, 0), "{kind}");
        assert_eq!(b.held("jobs.dlq"), (2_900, 0), "{kind}");
        for (n, is_kept) in [(2_899, false), (2_900, true), (5_899, true)] {
            assert_eq!(
                !matches!(b.status(n), MessageStatus::DeadLettered { .. }),
                is_kept,
                "{kind}: {n}"
            );
        }
    }
}

#[test]
fn a_backlog_with_a_very_long_key_is_paged_too() {
    let mut b = Broker::over(Harness::with_config(EngineConfig {
        page_messages: 4,
        lane_hot: 8,
        hot_bytes: 0,
        ..EngineConfig::default()
    }));
    b.h.create(queue("jobs"));
    b.fill(0..100, |n| job(&name(n)).key(&"k".repeat(2_000)));
    assert!(b.h.engine.status().page_slots().count() > 20);
}
