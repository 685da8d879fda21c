//! The bounds of reports, and their snapshots and backups.

use tanda_model::manage::messages::ForgetTenant;
use tanda_model::report::TRACK_HEADER;
use tanda_model::{EngineConfig, Settlement};

use super::super::{VHOST, queue_restore, restored_pages};
use super::{tracked, with_settings};
use crate::harness::{Harness, build};
use crate::scenarios::broker::{Broker, transient};

#[test]
fn the_next_leader_frees_an_expired_result_without_a_request() {
    for has_snapshot in [false, true] {
        let mut b = with_settings("result-retention=5000");
        b.run_job(tracked("a"), "1");
        if has_snapshot {
            b.snapshot();
        }
        b.restart(0);
        assert_eq!(b.segments().len(), 1);
        b.advance(6_000);
        assert!(b.segments().is_empty());
    }
}

#[test]
fn a_deleted_queue_frees_its_results() {
    let mut b = with_settings("");
    b.run_job(tracked("a"), "1");
    b.admin(build::delete_queue("jobs"));
    assert!(b.segments().is_empty());
    b.restart(0);
    assert!(b.segments().is_empty());
}

#[test]
fn the_tenant_with_the_most_gives_up_its_oldest() {
    for settings in ["max-results=3", "max-results-bytes=3"] {
        let mut b = with_settings(settings);
        for (name, tenant) in [
            ("a", "small"),
            ("b", "large"),
            ("c", "large"),
            ("d", "large"),
        ] {
            b.run_job(tracked(name).key(tenant), name);
            b.advance(1);
        }
        b.restart(0);
        assert_eq!(b.results(["a", "b", "c", "d"]), "a c d");
    }
}

#[test]
fn the_queue_with_the_most_reports_makes_room_in_the_memory() {
    let mut b = Broker::over(Harness::with_config(EngineConfig {
        memory_limit_bytes: 440_000,
        ..EngineConfig::default()
    }));
    b.h.create_plain("jobs");
    b.h.create_plain("busy");
    b.run_job(tracked("a"), "1");
    let names = Vec::from_iter((0..1_200).map(|it| it.to_string()));
    b.h.checking_once(|h| {
        for names in names.chunks(50) {
            let mut jobs = Vec::from_iter(names.iter().map(|it| tracked(it)));
            jobs.iter_mut()
                .for_each(|it| "busy".clone_into(&mut it.queue));
            h.publish_ids(&jobs);
            h.admin(build::purge_queue("busy"));
            h.advance(1);
        }
    });
    assert_eq!(b.results(["a"]), "1");
    assert_eq!(b.call(forgetting("busy", "")).unwrap().keys, 999);
}

fn forgetting(queue: &str, tenant: &str) -> ForgetTenant {
    ForgetTenant {
        vhost: VHOST,
        name: queue.to_owned(),
        fairness_key: tenant.to_owned(),
        dry_run: false,
    }
}

#[test]
fn a_snapshot_has_the_reports_of_its_position_whatever_happens_meanwhile() {
    for slices in 0..12 {
        let mut b = with_settings("");
        for name in ["a", "b", "c", "d"] {
            b.run_job(tracked(name).key("gone"), name);
        }
        b.offer(tracked("e").key("gone"));
        let from = b.h.engine.begin_snapshot(b.h.now, &b.h.journal);
        let mut records = Vec::new();
        let mut is_done = (0..slices).any(|_| b.h.engine.snapshot_slice(1, &mut records));
        b.complete_next("e");
        b.call(forgetting("jobs", "gone")).unwrap();
        b.run_job(tracked("a"), "new");
        while !is_done {
            is_done = b.h.engine.snapshot_slice(1, &mut records);
        }
        let later = b.h.journal.records.clone();
        b.h.restart_from_snapshot(from, &records, 0);
        assert_eq!(b.results(["a", "b", "c", "d", "e"]), "new");
        b.h.journal.records = later.into_iter().filter(|it| it.0 < from).collect();
        b.h.restart_from_snapshot(from, &records, 0);
        assert_eq!(b.results(["a", "b", "c", "d", "e"]), "a b c d");
        assert!(b.report_of("e").unwrap().is_held);
    }
}

#[test]
fn a_backup_has_no_report_of_a_job_that_it_omits() {
    let mut original = with_settings("persist-all=false");
    original.run_job(tracked("a"), "1");
    original.offer(transient("b").header(TRACK_HEADER, "b"));
    let (mut b, _) = restored_pages::restore(&mut original, 8);
    assert_eq!(b.results(["a"]), "1");
    assert_eq!(b.report_of("b"), None);
}

#[test]
fn a_job_that_returns_from_a_backup_waits_again() {
    let mut b = with_settings("");
    b.offer(tracked("a").idempotency("a"));
    let saved = queue_restore::save(&mut b, "jobs");
    b.admin(build::purge_queue("jobs"));
    assert_eq!(b.call(saved).unwrap().import.stored, 1);
    b.restart(0);
    assert_eq!(b.report_of("a").unwrap().reason(), None);
    b.complete_next("1");
    assert_eq!(b.results(["a"]), "1");
    assert_eq!(b.take("jobs", Settlement::Ack), None);
}
