//! Results, errors and progress, and the list of changed reports.

use tanda_model::manage::reports::{AWAIT_MS, AwaitReports, ValueKind};
use tanda_model::report::{RESULT_BYTES_MAX, ReportKey, TEXT_BYTES_MAX, TRACK_HEADER};
use tanda_model::{AdminCall, DepartureReason, Request, Settlement};

use super::{abandonment, failure, queue_name, tracked, with_settings};
use crate::harness::build;
use crate::scenarios::broker::{Broker, CLIENT, job};

fn value_of(b: &mut Broker, name: &str) -> (ValueKind, String) {
    let (kind, bytes) = b.report_of(name).unwrap().value.unwrap();
    (kind, String::from_utf8(bytes.into()).unwrap())
}

#[test]
fn a_crash_after_any_record_keeps_either_the_job_or_its_result() {
    for kept in 0.. {
        let mut b = with_settings("");
        b.offer(tracked("a"));
        let end = b.h.journal.records.len() + kept;
        b.complete_next("1");
        let Some(records) = b.h.journal.records.get(..end) else {
            return assert!(kept > 1);
        };
        b.h.restart_from(records.to_vec(), 0);
        let (depth, leased) = b.held("jobs");
        assert_eq!(b.results(["a"]), ["1", ""][usize::from(depth + leased > 0)]);
    }
}

#[test]
fn a_job_completes_although_its_result_cannot_be_stored() {
    let mut b = with_settings("");
    b.run_job(tracked("largest"), &"1".repeat(RESULT_BYTES_MAX));
    assert_eq!(value_of(&mut b, "largest").0, ValueKind::Result);
    b.run_job(tracked("large"), &"1".repeat(RESULT_BYTES_MAX + 1));
    b.offer(tracked("late"));
    b.h.journal.room_bytes = Some(1_000);
    b.complete_next(&"1".repeat(2_000));
    for (name, reason) in [("large", "65537 bytes"), ("late", "disk was full")] {
        let (kind, text) = value_of(&mut b, name);
        assert!(
            kind == ValueKind::NoResult && text.contains(reason),
            "{text}"
        );
    }
    assert_eq!(b.held("jobs"), (0, 0));
}

#[test]
fn a_failed_job_has_its_last_error() {
    for settings in ["", "on-failure=nil", "dead-letter-queue=dead"] {
        let mut b = with_settings(&format!("max-attempts=2 retry-backoff=none {settings}"));
        b.offer(tracked("a"));
        b.settle_next("first", failure);
        b.settle_next(&format!("x{}", "é".repeat(TEXT_BYTES_MAX)), failure);
        b.restart(0);
        let expected = format!("x{}", "é".repeat(TEXT_BYTES_MAX / 2 - 1));
        assert_eq!(value_of(&mut b, "a"), (ValueKind::Error, expected));
        assert!(b.report_of("a").unwrap().reason().is_some(), "{settings}");
    }
}

#[test]
fn the_retention_of_a_failed_job_starts_when_its_dead_letter_goes() {
    let mut b = with_settings("result-retention=1000");
    b.offer(tracked("a"));
    b.settle_next("error", abandonment);
    b.advance(5_000);
    b.admin(build::purge_queue("jobs.dlq"));
    b.restart(900);
    let reason = b.report_of("a").unwrap().reason();
    assert_eq!(reason, Some(DepartureReason::DeadLetteredRejected));
    assert_eq!(b.results(["a"]), "error");
    b.advance(100);
    assert_eq!(b.report_of("a"), None);
}

#[test]
fn a_later_job_with_the_key_replaces_the_report() {
    let mut b = with_settings("");
    b.offer(tracked("a"));
    b.offer(job("b").header(TRACK_HEADER, "a"));
    b.complete_next("earlier");
    assert!(b.report_of("a").unwrap().is_held);
    b.complete_next("later");
    b.restart(0);
    assert_eq!(b.results(["a"]), "later");
}

#[test]
fn progress_lasts_for_one_attempt() {
    let mut b = with_settings("");
    b.offer(tracked("a"));
    let id = b.lease_next();
    assert!(b.settle_with(id, "50", |value| Settlement::Progress {
        by_ms: 1_000,
        value
    }));
    assert_eq!(b.report_of("a").unwrap().progress.unwrap(), "50");
    assert!(b.settle_with(id, "", failure));
    b.lease_next();
    let report = b.report_of("a").unwrap();
    assert!(report.is_leased && report.progress.is_none());
}

#[test]
fn a_waiting_node_learns_of_each_change_and_of_a_new_leader() {
    let mut b = with_settings("");
    let request = |cursor| AwaitReports {
        queue: queue_name("jobs"),
        cursor,
    };
    let mut changed = b.call(request(None)).unwrap();
    let key = ReportKey::of(b"a");
    let steps: [(fn(&mut Broker), _); 5] = [
        (|b| _ = b.offer(tracked("a")), Some(vec![key])),
        (|b| _ = b.lease_next(), Some(vec![key])),
        (|b| b.ack("jobs", ["a"]), Some(vec![key])),
        (|b| b.advance(AWAIT_MS), Some(Vec::new())),
        (|b| _ = b.admin(build::delete_queue("jobs")), None),
    ];
    for (step, expected) in steps {
        let reply = build::reply_to(CLIENT, b.h.token());
        let request = request(Some(changed.cursor)).into_request();
        b.handle(Request::Admin { reply, request });
        step(&mut b);
        b.run();
        changed = AwaitReports::from_reply(b.answer(reply.token))
            .unwrap()
            .unwrap();
        changed.keys.iter_mut().for_each(Vec::dedup);
        assert_eq!(changed.keys, expected);
    }
    b.define_queue("jobs", "").unwrap();
    let cursor = b.call(request(None)).unwrap().cursor;
    b.restart(1);
    assert_eq!(b.call(request(Some(cursor))).unwrap().keys, None);
}
