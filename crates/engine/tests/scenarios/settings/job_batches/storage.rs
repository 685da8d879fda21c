//! The memory of batches and of their jobs, and backups that lack some jobs.

use tanda_model::manage::job_batches::CloseJobBatch;
use tanda_model::{AdminCall, EngineConfig};

use super::super::restored_pages;
use super::{closing_empty, member, member_of, named, paged, with_queues};
use crate::harness::{Harness, Msg, build};
use crate::scenarios::broker::{Broker, transient};

const COUNT: i64 = 5_000;

/// The counted and the allocated bytes that each message adds after the first [`COUNT`].
fn bytes_per_message(settings: &str, message: fn(i64) -> Msg) -> [i64; 2] {
    let [before, after] = [COUNT, 2 * COUNT].map(|count| {
        let config = EngineConfig {
            queue_hot: 512,
            ..EngineConfig::default()
        };
        let mut b = with_queues(Broker::over(Harness::with_config(config)), settings);
        let messages = Vec::from_iter((0..count).map(message));
        b.h.checking_once(|h| {
            messages.chunks(100).for_each(|it| drop(h.publish_ids(it)));
            h.advance(2_000);
        });
        let counted = b.h.engine.memory_bytes().cast_signed();
        [
            counted,
            -allocation_counter::measure(|| drop(b.h.engine)).bytes_current,
        ]
    });
    [0, 1].map(|it| (after[it] - before[it]) / COUNT)
}

#[test]
fn an_open_batch_takes_under_500_bytes_even_with_a_tenant_of_its_own() {
    let [counted, allocated] = bytes_per_message("max-length=0 history=off", |it| {
        member_of(&format!("upload-{it:06}"), "a").key(&format!("tenant-{it:06}"))
    });
    assert!(allocated < 500, "{allocated}");
    assert!(
        (counted - allocated).abs() < allocated / 10,
        "{counted} of {allocated}"
    );
}

/// The queue remembers 1,024 ended batches.
fn with_little_memory() -> Broker {
    let config = EngineConfig {
        memory_limit_bytes: 8 << 20,
        ..EngineConfig::default()
    };
    with_queues(Broker::over(Harness::with_config(config)), "")
}

#[test]
fn a_repeated_close_of_an_empty_batch_has_no_effect_however_many_batches_have_ended() {
    for has_final_jobs in [false, true] {
        let mut b = with_little_memory();
        b.call(closing_empty("doc", "done")).unwrap();
        let later = |number: u32| {
            let mut request = closing_empty(&number.to_string(), "dead");
            request.then.take_if(|_| !has_final_jobs);
            request
        };
        b.h.checking_once(|h| (0..1_100).for_each(|it| drop(h.admin(later(it).into_request()))));
        b.snapshot();
        b.restart(0);
        assert!(!b.call(closing_empty("doc", "done")).unwrap().is_changed);
        assert_eq!(b.final_jobs(), "doc 0 0 0");

        assert_eq!(b.call(later(2_000)).is_err(), has_final_jobs);
        let mut of_other = later(2_000);
        of_other.batch.fairness_key = "other".to_owned();
        b.call(of_other).unwrap();
        b.change("jobs", "batch-retention=1000").unwrap();
        b.advance(2_000);
        b.call(later(2_001)).unwrap();
    }
}

#[test]
fn one_tenants_empty_batches_leave_room_for_others_after_the_free_memory_has_shrunk() {
    let config = EngineConfig {
        memory_limit_bytes: 32 << 20,
        ..EngineConfig::default()
    };
    let mut b = with_queues(Broker::over(Harness::with_config(config)), "");
    let close = |number: u32| closing_empty(&number.to_string(), "dead");
    b.h.checking_once(|h| {
        (0..4_096).for_each(|it| drop(h.admin(close(it).into_request())));
        for number in 0.. {
            h.publish_ids(&[transient("ballast").key(&format!("{number:030000}"))]);
            if h.engine.memory_bytes() > 14 << 20 {
                break;
            }
        }
    });
    assert!(b.call(close(5_000)).is_err());
    let mut of_other = close(5_000);
    of_other.batch.fairness_key = "other".to_owned();
    b.call(of_other).unwrap();
}

#[test]
fn ended_batches_take_a_bounded_part_of_the_memory_at_the_cost_of_the_busiest_tenant() {
    let mut b = with_little_memory();
    b.offer(member("a"));
    b.take_all("jobs");
    b.close_batch();
    let busy = |number: u32| {
        let mut request = CloseJobBatch {
            then: None,
            ..closing_empty(&number.to_string(), "")
        };
        request.batch.fairness_key = "busy".to_owned();
        request
    };
    b.h.checking_once(|h| (0..1_100).for_each(|it| drop(h.admin(busy(it).into_request()))));
    let batches = [named("doc"), busy(0).batch, busy(100).batch];
    assert_eq!(
        batches.map(|it| b.progress_of(it)),
        ["finished completed=1", "NotFound", "finished"]
    );
}

#[test]
fn the_batch_that_ended_first_is_forgotten_first_whenever_it_began() {
    let ends: [fn(&mut Broker); 2] = [|b| _ = b.take_all("jobs"), |b| _ = b.cancel_batch()];
    for end in ends {
        let mut b = with_little_memory();
        let short = |number: u32| CloseJobBatch {
            then: None,
            ..closing_empty(&number.to_string(), "")
        };
        b.send(&[member("a")]);
        b.close_batch();
        b.h.checking_once(|h| (0..1_030).for_each(|it| drop(h.admin(short(it).into_request()))));
        b.advance(10);
        end(&mut b);
        b.run();
        b.call(short(2_000)).unwrap();
        assert_eq!(b.progress_of(named("0")), "NotFound");
        assert_ne!(b.progress(), "NotFound");
    }
}

#[test]
fn the_jobs_of_a_large_batch_stay_paged() {
    // The entry of a message in memory has 64 bytes.
    let bytes = bytes_per_message("", |_| member("a"));
    assert!(bytes.iter().all(|it| *it < 64), "{bytes:?}");
}

#[test]
fn jobs_without_a_ttl_keep_their_batch_in_pages() {
    let mut b = paged("");
    b.send(&vec![member("a"); 60]);
    assert!(b.h.journal.pages.len() > 5);
    b.assert_lasting_progress("open pending=60");
    b.admin(build::purge_queue("jobs"));
    b.assert_lasting_progress("open removed=60");
}

#[test]
fn the_transient_jobs_that_a_backup_omits_have_failed() {
    let mut original = paged("");
    for _ in 0..30 {
        original.send(&[
            member("a"),
            transient("b").key("acme").header("upload", "doc"),
        ]);
    }
    original.close_batch();
    let (mut b, _) = restored_pages::restore(&mut original, 8);
    b.assert_lasting_progress("closed pending=30 failed=30");
    b.take_all("jobs");
    assert_eq!(b.final_jobs(), "doc 30 30 0");
}
