//! Sending a job again after its deduplication key was forgotten.

use tanda_model::Settlement;
use tanda_model::manage::browse::{Filter, OpenRedrive};
use tanda_model::manage::messages::{
    Action, ForgettingPurge, ForgettingStep, MessageError, RemovalStep, Selector,
};

use super::VHOST;
use super::messages::{CANCEL, SHOW};
use crate::scenarios::broker::{Broker, NACK, job};

const FORGET: Action = Action::CancelAndForget { force: false };

fn by_key() -> Selector {
    Selector::IdempotencyKey("k".to_owned())
}

#[test]
fn every_removal_can_forget_the_key_of_a_job_or_its_dead_letter() {
    let removals: [fn(&mut Broker, &str); 4] = [
        |b, queue| _ = b.select(queue, by_key(), FORGET).unwrap(),
        |b, queue| _ = b.select(queue, Selector::Id(b.id("a")), FORGET).unwrap(),
        |b, queue| {
            let (vhost, name) = (VHOST, queue.to_owned());
            assert_eq!(b.call(ForgettingPurge { vhost, name }), Ok(1));
        },
        |b, queue| {
            let (vhost, name) = (VHOST, queue.to_owned());
            let source = b.call(OpenRedrive { vhost, name }).unwrap();
            let step = RemovalStep {
                queue: source.queue,
                positions: 0..source.end,
                filter: Filter::default(),
                count: 9,
                dry_run: false,
            };
            assert_eq!(b.call(ForgettingStep { step }).unwrap().removed, 1);
        },
    ];
    for remove in removals {
        for (queue, restarts) in [("jobs", false), ("jobs", true), ("jobs.dlq", true)] {
            let mut b = Broker::with_settings("max-attempts=1 dead-letter-queue=true");
            b.send(&[job("a").idempotency("k")]);
            if queue == "jobs.dlq" {
                b.take("jobs", NACK);
            }
            remove(&mut b, queue);
            if restarts {
                b.restart(0);
            }
            let again = [job("b").idempotency("k"), job("c").idempotency("k")];
            assert_eq!(b.publish(&again), ["b", "=b"]);
            b.restart(0);
            assert_eq!(b.publish(&[job("d").idempotency("k")]), ["=b"]);
        }
    }
}

#[test]
fn a_key_can_be_forgotten_after_its_job_has_left() {
    let mut b = Broker::with_settings("");
    b.send(&[job("a").idempotency("k")]);
    b.select("jobs", by_key(), CANCEL).unwrap();
    assert_eq!(b.publish(&[job("b").idempotency("k")]), ["=a"]);
    b.select("jobs", by_key(), FORGET).unwrap();
    assert_eq!(b.publish(&[job("c").idempotency("k")]), ["c"]);
}

#[test]
fn a_redrive_does_not_take_the_key_of_a_job_that_was_sent_again() {
    let mut b = Broker::with_settings(
        "max-attempts=1 dead-letter-queue=true dedup-window=100 dedup-dead-letters=false",
    );
    b.send(&[job("a").idempotency("k")]);
    b.take("jobs", NACK);
    assert_eq!(b.publish(&[job("b").idempotency("k")]), ["=a"]);
    b.restart(101);
    b.send(&[job("c").idempotency("k")]);
    assert_eq!(b.redrive("jobs.dlq", 0), 1);
    b.restart(0);
    assert_eq!(b.publish(&[job("d").idempotency("k")]), ["=c"]);
    assert_eq!(b.take_all("jobs"), "c a");
}

#[test]
fn a_job_is_found_by_its_fairness_and_idempotency_keys() {
    let mut b = Broker::with_settings("dedup-key=[fairness-key,idempotency-key]");
    b.send(&["a", "b"].map(|it| job(it).key(it).idempotency("k")));
    let both = Selector::Keys {
        fairness_key: "b".to_owned(),
        idempotency_key: "k".to_owned(),
    };
    assert_eq!(b.select("jobs", both, SHOW).unwrap().id, b.id("b"));
    let found = b.select("jobs", by_key(), SHOW);
    assert_eq!(found, Err(MessageError::KeysNotIndexed));
}

/// A backup is a snapshot without the log that follows it.
#[test]
fn a_backup_has_the_keys_of_its_messages_wherever_a_change_meets_its_walk() {
    let keyed = |name: &str, key: &str| job(name).idempotency(key);
    for slices in 0.. {
        let mut b = Broker::with_settings("dedup-window=1000");
        b.send(&["done", "expired", "reused", "forgotten", "kept"].map(|it| keyed(it, it)));
        b.take("jobs", Settlement::Ack);
        b.advance(900);
        let from = b.h.engine.begin_snapshot(b.h.now, &b.h.journal);
        let mut snapshot = Vec::new();
        if (0..slices).any(|_| b.h.engine.snapshot_slice(1, &mut snapshot)) {
            return assert!(slices > 10, "{slices}");
        }
        b.take("jobs", Settlement::Ack);
        b.take("jobs", Settlement::Ack);
        (b.select("jobs", Selector::Id(b.id("forgotten")), FORGET)).unwrap();
        b.advance(1_000);
        b.send(&[keyed("reused2", "reused"), keyed("new", "new")]);
        while !b.h.engine.snapshot_slice(2, &mut snapshot) {}
        let mut replica = b.h.replica(from, &snapshot, false);
        b.h.assert_replicated_by(&mut replica);

        b.h.journal.records.retain(|(at, _)| *at < from);
        b.h.restart_from_snapshot(from, &snapshot, 5_000);
        let keys = ["done", "expired", "reused", "forgotten", "kept", "new"];
        let results = b.publish(&keys.map(|it| keyed(&format!("{it}3"), it)));
        let expected = "done3 =expired =reused =forgotten =kept new3";
        assert_eq!(results.join(" "), expected, "after {slices} slices");
    }
}
