//! How long the broker remembers a batch, and how many it keeps.

use tanda_model::manage::job_batches::{IDLE_MS, JobBatchError, KEY_JOB_BATCHES_MAX};
use tanda_model::manage::messages::ForgetTenant;

use super::{Step, VHOST, batched, closing_empty, member, member_of, named};
use crate::scenarios::broker::{Broker, job};
use crate::scenarios::declared::ACK;

const DAY_MS: u64 = 86_400_000;

fn memory_bytes(b: &Broker) -> u64 {
    b.h.engine.status().vhost_memory_bytes()
}

#[test]
fn the_retention_counts_from_the_departure_of_the_last_job() {
    let ends: [(Step, &str); 3] = [
        (|_| (), "open"),
        (|b| _ = b.close_batch(), "finished"),
        (|b| _ = b.cancel_batch(), "cancelled"),
    ];
    for (settings, retention_ms) in [("", DAY_MS), ("batch-retention=5000", 5_000)] {
        for (end, state) in ends {
            let mut b = batched(settings);
            b.offer(member("a"));
            b.take("jobs", ACK);
            b.offer(member("b"));
            b.restart(2 * retention_ms);
            b.take("jobs", ACK);
            end(&mut b);
            b.restart(retention_ms - 1);
            b.assert_lasting_progress(&format!("{state} completed=2"));
            b.advance(1_000);
            b.assert_lasting_progress("NotFound");
        }
    }
}

#[test]
fn a_shorter_retention_applies_to_existing_batches() {
    let mut b = batched("");
    b.call(closing_empty("doc", "done")).unwrap();
    b.change("jobs", "batch-retention=1000 batch-header=null")
        .unwrap();
    b.advance(2_000);
    assert!(
        b.cancel_batch()
            .is_err_and(|it| it != JobBatchError::Finished)
    );
}

#[test]
fn an_open_batch_without_a_pending_job_is_reported_after_an_hour() {
    let mut b = batched("");
    b.send(&[member("a"), member_of("busy", "b")]);
    b.call(closing_empty("finished", "done")).unwrap();
    b.take("jobs", ACK);
    b.restart(IDLE_MS - 1);
    assert_eq!(b.batch_problems(), None);
    b.advance(1);
    let problems = b.batch_problems().unwrap();
    assert_eq!(problems.idle, 1);
    assert_eq!(problems.longest_idle.unwrap().name, "doc");
    b.offer(member("c"));
    assert_eq!(b.batch_problems(), None);
}

#[test]
fn forgetting_a_tenant_forgets_its_ended_batches() {
    let mut b = batched("");
    b.send(&[member("a"), member_of("busy", "b")]);
    b.cancel_batch().unwrap();
    for (key, dry_run, count) in [("other", false, 0), ("acme", true, 1), ("acme", false, 1)] {
        let forgotten = b.call(ForgetTenant {
            vhost: VHOST,
            name: "jobs".to_owned(),
            fairness_key: key.to_owned(),
            dry_run,
        });
        assert_eq!(forgotten.unwrap().job_batches, count);
    }
    b.assert_lasting_progress("NotFound");
    assert_eq!(b.progress_of(named("busy")), "open pending=1");
}

#[test]
fn batches_count_as_memory_until_they_are_forgotten() {
    // The queue drops each job at once, so only the batches remain.
    let mut b = batched("max-length=0 batch-retention=1000");
    b.send(&vec![job("a").key("acme"); 1_000]);
    let before = memory_bytes(&b);
    b.send(&Vec::from_iter(
        (0..1_000).map(|it| member_of(&it.to_string(), "a")),
    ));
    let bytes_each = (memory_bytes(&b) - before) / 1_000;
    assert!((50..500).contains(&bytes_each), "{bytes_each}");
    b.advance(2_000);
    assert!(memory_bytes(&b) < before + 10_000);
}

#[test]
fn a_tenant_cannot_use_up_the_batches_of_another() {
    let mut b = batched("max-length=0");
    b.offer(member("a"));
    let all = Vec::from_iter((1..KEY_JOB_BATCHES_MAX).map(|it| member_of(&it.to_string(), "a")));
    b.h.checking_once(|h| {
        all.chunks(1_000).for_each(|it| drop(h.publish_ids(it)));
    });
    let results = b.publish(&[
        member_of("new", "excess"),
        member("joins"),
        member_of("new", "other").key("other"),
    ]);
    assert_ne!(results[0], "excess");
    assert_eq!(results[1..], ["joins", "other"]);
}
