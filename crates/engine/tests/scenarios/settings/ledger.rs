//! The ledger names the fate of every message, and keeps it across restarts.

use tanda_model::manage::import::ImportMessages;
use tanda_model::manage::monitor::{ReadLedger, ReadLedgerTotals};
use tanda_model::{
    DepartureReason, EngineConfig, LeaseMode, PublishTarget, QueueId, QueueLedger, QueueRequest,
    Request, SettleBatch, Settlement, Span,
};

use super::messages::CANCEL;
use super::{VHOST, scripted};
use crate::harness::{Harness, Msg, batch, build};
use crate::scenarios::broker::{Broker, CLIENT, NACK, job, jobs, transient};

/// Counts that have no record of their own reach the log after this time.
const LOG_DELAY_MS: u64 = 5_000;

type Step = fn(&mut Broker);

impl Broker {
    pub(crate) fn with_settings(settings: &str) -> Self {
        let mut b = scripted();
        b.declare_jobs(settings).unwrap();
        b
    }

    pub(super) fn read_ledger(&mut self, name: &str) -> Option<QueueLedger> {
        let name = name.to_owned();
        self.call(ReadLedger { vhost: VHOST, name })
    }

    /// The counts that are not zero.
    pub(super) fn ledger(&mut self, name: &str) -> String {
        let QueueLedger { length, ledger } = self.read_ledger(name).unwrap();
        let mut counts = vec![("arrived", ledger.arrived), ("length", length)];
        counts.extend(
            ledger
                .departures()
                .map(|(reason, count)| (reason.name(), count)),
        );
        counts.extend([
            ("refused", ledger.refused),
            ("duplicates", ledger.duplicates),
        ]);
        counts.retain(|it| it.1 > 0);
        let texts = counts.iter().map(|(name, count)| format!("{name}={count}"));
        texts.collect::<Vec<_>>().join(" ")
    }

    /// Checks the ledger now, after a replay of the log, and after that of a snapshot.
    #[track_caller]
    fn assert_lasting_ledger(&mut self, name: &str, expected: &str) {
        assert_eq!(self.ledger(name), expected);
        self.restart(0);
        assert_eq!(self.ledger(name), expected, "from the log");
        self.snapshot();
        self.restart(0);
        assert_eq!(self.ledger(name), expected, "from a snapshot");
    }

    fn request(&mut self, request: QueueRequest) {
        let reply = build::reply_to(CLIENT, self.h.token());
        self.complete(Request::Queue(reply, request));
    }
}

#[test]
fn a_consumer_or_an_operator_leaves_its_reason() {
    let cases: [(&str, Step); 4] = [
        ("acknowledged", |b| drop(b.take_all("jobs"))),
        ("delivered_no_ack", |b| {
            _ = b.worker_as("w", "jobs", None, LeaseMode::NoAck)
        }),
        ("purged", |b| drop(b.admin(build::purge_queue("jobs")))),
        ("cancelled", |b| _ = b.act("a", CANCEL).unwrap()),
    ];
    for (reason, step) in cases {
        let mut b = Broker::with_settings("");
        b.offer(job("a"));
        step(&mut b);
        b.assert_lasting_ledger("jobs", &format!("arrived=1 {reason}=1"));
    }
}

#[test]
fn a_dead_letter_is_counted_by_its_cause_and_its_fate() {
    let causes: [(&str, &str, Step); 5] = [
        ("rejected", "", |b| drop(b.take("jobs", Settlement::Reject))),
        ("rejected", "max-attempts=1", |b| drop(b.take("jobs", NACK))),
        ("expired", "message-ttl=10", |b| b.advance(20)),
        ("overflow", "max-length=0", |_| ()),
        ("delivery_limit", "delivery-limit=0", |b| {
            drop(b.take("jobs", Settlement::Requeue))
        }),
    ];
    for (cause, setting, step) in causes {
        for (target, reason) in [
            ("", format!("dropped_{cause}")),
            ("dead-letter-queue=true", format!("dead_lettered_{cause}")),
            ("dead-letter-queue=dead", format!("dead_lettered_{cause}")),
            (
                "dead-letter-exchange=missing",
                "dead_letter_dropped".to_owned(),
            ),
        ] {
            println!("{setting} {target}");
            let mut b = scripted();
            b.define_queue("dead", "").unwrap();
            b.declare_jobs(&format!("{setting} {target}")).unwrap();
            b.offer(job("a"));
            step(&mut b);
            b.assert_lasting_ledger("jobs", &format!("arrived=1 {reason}=1"));
        }
    }
}

#[test]
fn a_redriven_message_arrives_again() {
    let mut b = Broker::with_settings("dead-letter-queue=true message-ttl=1000");
    b.offer(job("a"));
    b.take("jobs", Settlement::Reject);
    assert_eq!(b.redrive("jobs.dlq", 1), 1);
    b.assert_lasting_ledger("jobs.dlq", "arrived=1 redriven=1");
    assert_eq!(
        b.ledger("jobs"),
        "arrived=2 length=1 dead_lettered_rejected=1"
    );
}

#[test]
fn messages_in_pages_are_counted_once() {
    let cases: [(&str, Step); 2] = [
        ("purged", |b| drop(b.admin(build::purge_queue("jobs")))),
        ("dropped_expired", |b| b.advance(2_000)),
    ];
    for (reason, step) in cases {
        let mut b = Broker::over(Harness::with_config(build::paging_config(4, 4)));
        b.declare_jobs("message-ttl=1000").unwrap();
        b.h.publish(&vec![job("a"); 100]);
        assert!(!b.h.journal.pages.is_empty());
        b.assert_lasting_ledger("jobs", "arrived=100 length=100");
        step(&mut b);
        b.assert_lasting_ledger("jobs", &format!("arrived=100 {reason}=100"));
    }
}

#[test]
fn refusals_and_duplicates_are_counted_on_every_path() {
    fn publish(message: Msg) -> QueueRequest {
        QueueRequest::Publish(batch(&[message]))
    }
    fn commit(message: Msg) -> QueueRequest {
        QueueRequest::Transaction(batch(&[message]), SettleBatch::default())
    }
    fn fan_out(message: Msg) -> QueueRequest {
        let mut batch = batch(&[message]);
        batch.routes = vec![QueueId(1), QueueId(2)];
        batch.items[0].target = PublishTarget::Queues(Span { start: 0, len: 2 });
        QueueRequest::Publish(batch)
    }
    for script in ["", "on-enqueue=v1"] {
        for path in [publish, commit, fan_out] {
            let mut b =
                Broker::with_settings(&format!("max-length=1 overflow=reject-publish {script}"));
            b.define_queue("other", "").unwrap();
            // A transaction could not wait for a script to find the tenant of another key.
            b.offer(job("a").idempotency("1:j:0::k"));
            b.request(path(job("again").idempotency("1:j:0::k")));
            b.request(path(job("too many")));
            b.h.engine.conditions().set_storage_full(true);
            b.request(path(job("no space")));
            b.h.engine.conditions().set_storage_full(false);
            b.call_scripted(ImportMessages {
                name: "jobs".to_owned(),
                batch: batch(&[job("imported")]),
            });
            b.advance(LOG_DELAY_MS);
            b.assert_lasting_ledger("jobs", "arrived=1 length=1 refused=3 duplicates=1");
        }
    }
}

#[test]
fn a_restart_counts_the_transient_messages_that_it_loses() {
    let saves: [Step; 3] = [
        |b| b.advance(LOG_DELAY_MS),
        Broker::snapshot,
        |b| {
            b.h.engine.conditions().flush_ledgers();
            b.run();
        },
    ];
    // Without memory for them, transient messages go to the log.
    for hot_bytes in [0, EngineConfig::default().hot_bytes] {
        for save in saves {
            let mut b = Broker::over(Harness::with_config(EngineConfig {
                hot_bytes,
                ..EngineConfig::default()
            }));
            b.declare_jobs("").unwrap();
            b.send(&[transient("a"), transient("b"), job("c")]);
            b.take("jobs", Settlement::Ack);
            save(&mut b);
            b.restart(0);
            b.assert_lasting_ledger("jobs", "arrived=3 length=1 acknowledged=1 not_recovered=1");
        }
    }
}

#[test]
fn a_snapshot_has_the_counts_of_its_position_whatever_happens_meanwhile() {
    let mut b = Broker::with_settings("dead-letter-queue=true");
    for _ in 0..3 {
        let (from, mut records) = (b.h.engine.begin_snapshot(b.h.now, &b.h.journal), Vec::new());
        while !b.h.engine.snapshot_slice(3, &mut records) {
            b.h.publish(&jobs(["a", "b"]));
            b.take("jobs", Settlement::Ack);
            b.take("jobs", Settlement::Reject);
            b.take_all("jobs.dlq");
        }
        let before = [b.ledger("jobs"), b.ledger("jobs.dlq")];
        b.h.restart_from_snapshot(from, &records, 0);
        assert_eq!([b.ledger("jobs"), b.ledger("jobs.dlq")], before);
    }
}

#[test]
fn the_totals_count_the_messages_of_a_queue_that_is_gone() {
    let cases: [(_, Step, &[u64]); 2] = [
        (
            DepartureReason::QueueDeleted,
            |b| drop(b.admin(build::remove_queue("jobs"))),
            &[],
        ),
        (DepartureReason::QueueExpired, |b| b.advance(1_000), &[2]),
    ];
    for (reason, step, logged) in cases {
        let mut b = Broker::with_settings("expires=1000");
        b.define_queue("empty", "expires=1000").unwrap();
        b.send(&jobs(["a", "b"]));
        step(&mut b);
        let totals = b.call(ReadLedgerTotals {});
        assert_eq!(totals.departures().collect::<Vec<_>>(), [(reason, 2)]);
        let reports = b.h.engine.pickup().take_dead_letter_reports();
        let counts = reports.expired_queues.listed.iter().map(|it| it.messages);
        assert_eq!(counts.collect::<Vec<_>>(), logged);
    }
}

#[test]
fn an_unwritten_no_ack_delivery_neither_times_out_nor_fails() {
    let mut b = Broker::with_settings("delivery-limit=0 consumer-timeout=500");
    let throttle = crate::scenarios::throttles::per("api", 9, 1_000);
    b.throttled("idle", "jobs", Some(0), &[throttle]);
    let worker = b.worker_as("w", "jobs", None, LeaseMode::NoAck);
    b.send(&[job("a")]);
    assert_eq!(b.got(), ["w: a"]);
    b.advance(5_000);
    assert_eq!(b.counts("jobs").active_consumers, 2);
    b.disconnect(worker);
    let ledger = b.read_ledger("jobs").unwrap().ledger;
    assert!(ledger.departures().all(|(_, count)| count == 0));
    b.worker_as("next", "jobs", None, LeaseMode::NoAck);
    assert_eq!(b.got().len(), 1);
}

#[test]
fn a_throttled_no_ack_delivery_leaves_only_when_it_is_sent() {
    let mut b = Broker::with_settings("delivery-limit=0");
    b.throttled(
        "idle",
        "jobs",
        Some(0),
        &[crate::scenarios::throttles::per("api", 9, 1_000)],
    );
    let worker = b.worker_as("w", "jobs", None, LeaseMode::NoAck);
    b.h.holds_deliveries = true;
    b.send(&[job("a")]);
    b.undelivered(worker);
    b.run();
    assert_eq!(b.got(), ["w: a"]);
    b.ack("jobs", ["a"]);
    let ledger = b.read_ledger("jobs").unwrap().ledger;
    assert_eq!(ledger.departed(DepartureReason::DeliveredNoAck), 1);
}

#[test]
fn unsent_messages_over_the_length_limit_reach_a_free_consumer() {
    let mut b = Broker::with_settings("max-length=1 overflow=drop-head overflow-check=always");
    let first = b.worker_as("first", "jobs", Some(2), LeaseMode::Connection);
    b.send(&[job("a")]);
    b.send(&[job("b")]);
    b.worker_as("free", "jobs", None, LeaseMode::NoAck);
    b.undelivered(first);
    b.disconnect(first);
    assert_eq!(b.got(), ["free: a b"]);
}
