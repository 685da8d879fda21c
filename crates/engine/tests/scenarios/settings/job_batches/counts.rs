//! How each event changes the counts of a batch.

use tanda_model::manage::browse::Filter;
use tanda_model::{EngineConfig, GetSpec, LeaseMode, Settlement, Span, Take};

use super::super::messages::{CANCEL, FORCE};
use super::{FULL, RETRY_MS, Step, batched, member, member_of, named, paged, with_queues};
use crate::harness::{Harness, Msg, build};
use crate::scenarios::broker::{Broker, CLIENT, NACK, fail, job};
use crate::scenarios::declared::{ACK, REJECT, REQUEUE};

/// Each setting of a dead-letter target, with the target's name.
const TARGETS: [(&str, &str); 3] = [
    ("dead-letter-queue=true", "jobs.dlq"),
    ("dead-letter-queue=dead", "dead"),
    ("dead-letter-exchange= dead-letter-routing-key=dead", "dead"),
];

/// Lets `step` end the only job of a closed batch, with and without a restart before it.
#[track_caller]
fn assert_ends_as(settings: &str, step: Step, count: &str, final_job: &str) {
    for restarts in [false, true] {
        eprintln!("{settings}, restarts: {restarts}");
        let mut b = batched(settings);
        b.offer(member("a"));
        b.close_batch();
        if restarts {
            b.assert_lasting_progress("closed pending=1");
        }
        assert_eq!(b.final_jobs(), "");
        step(&mut b);
        b.assert_lasting_progress(&format!("finished {count}=1"));
        assert_eq!(b.final_jobs(), final_job);
    }
}

#[test]
fn an_acknowledgement_or_a_delivery_that_needs_none_completes_a_job() {
    let steps: [Step; 3] = [
        |b| drop(b.take_all("jobs")),
        |b| _ = b.worker_as("w", "jobs", None, LeaseMode::NoAck),
        |b| {
            _ = b.get_as(
                CLIENT,
                GetSpec {
                    take: Take::NoAck,
                    ..build::get_spec("jobs")
                },
            )
        },
    ];
    for settings in ["durability=fast", "durability=committed", "on-enqueue=v1"] {
        for step in steps {
            assert_ends_as(settings, step, "completed", "doc 1 0 0");
        }
    }
}

#[test]
fn a_dead_letter_or_a_drop_fails_a_job() {
    let causes: [(&str, Step); 7] = [
        ("", |b| drop(b.take("jobs", REJECT))),
        ("max-attempts=1", |b| drop(b.take("jobs", NACK))),
        ("on-failure=dlq", |b| drop(b.take("jobs", NACK))),
        ("delivery-limit=0", |b| {
            drop(b.take("jobs", Settlement::Requeue))
        }),
        ("message-ttl=10", |b| b.advance(20)),
        ("message-ttl=10", |b| b.restart(20)),
        ("max-length=1", |b| b.send(&[job("newer")])),
    ];
    let drops = ["", "dead-letter-exchange=missing"];
    for (cause, step) in causes {
        for target in TARGETS.iter().map(|it| it.0).chain(drops) {
            assert_ends_as(&format!("{cause} {target}"), step, "failed", "doc 0 1 0");
        }
    }
}

#[test]
fn an_operator_or_a_replacement_removes_a_job() {
    let cases: [(&str, Step); 6] = [
        ("", |b| _ = b.act("a", CANCEL).unwrap()),
        ("", |b| {
            b.worker("w", "jobs", None);
            b.act("a", FORCE).unwrap();
        }),
        ("", |b| _ = b.remove_matching(&Filter::default(), false)),
        ("", |b| drop(b.admin(build::purge_queue("jobs")))),
        ("", |b| b.move_oldest("jobs", Some("dead"))),
        ("ordering=queue debounce=1000", |b| {
            b.send(&[job("newer").key("acme")])
        }),
    ];
    for (settings, step) in cases {
        assert_ends_as(settings, step, "removed", "doc 0 0 1");
    }
}

#[test]
fn a_duplicate_or_a_refused_publish_changes_nothing() {
    for overflow in ["reject-publish", "reject-publish-dlx"] {
        let mut b = batched(&format!(
            "max-length=1 overflow={overflow} dead-letter-queue=true"
        ));
        b.offer(member("a").idempotency("k"));
        for batch in ["doc", "other"] {
            assert_eq!(b.offer(member_of(batch, "again").idempotency("k")), "=a");
            assert_ne!(b.offer(member_of(batch, "excess")), "excess");
        }
        b.assert_lasting_progress("open pending=1");
        assert_eq!(b.progress_of(named("other")), "NotFound");
    }
}

#[test]
fn a_retry_or_a_postponement_changes_nothing() {
    let mut b = batched("");
    b.offer(member("a"));
    b.close_batch();
    let postpone = Settlement::Postpone {
        error: Span::default(),
        delay_ms: 10,
        cools_key: false,
    };
    for settlement in [REQUEUE, fail(Some(10)), postpone] {
        b.take("jobs", settlement).unwrap();
        b.assert_lasting_progress("closed pending=1");
        b.advance(10);
    }
    b.take("jobs", ACK);
    assert_eq!(b.final_jobs(), "doc 1 0 0");
}

#[test]
fn a_job_that_displaces_the_last_one_joins_before_the_batch_can_finish() {
    for (settings, count) in [
        ("ordering=queue debounce=1000", "removed"),
        ("max-length=1", "failed"),
        ("max-length=1 overflow=drop-largest", "failed"),
    ] {
        let mut b = batched(settings);
        b.offer(member("a"));
        b.close_batch();
        b.offer(member("b"));
        b.assert_lasting_progress(&format!("closed pending=1 {count}=1"));
    }
}

#[test]
fn a_dead_letter_is_pending_until_it_leaves_its_queue() {
    let mut b = batched("dead-letter-queue=dead dead-letter-strategy=at-least-once");
    b.change("dead", FULL).unwrap();
    b.offer(member("a"));
    b.take("jobs", REJECT);
    b.assert_lasting_progress("open pending=1");
    b.change("dead", "max-length=null").unwrap();
    b.advance(RETRY_MS);
    b.assert_lasting_progress("open failed=1");
}

#[test]
fn the_end_of_a_dead_letter_changes_nothing() {
    for (setting, target) in TARGETS {
        let mut b = batched(setting);
        b.send(&["a", "b", "c"].map(member));
        while b.take("jobs", REJECT).is_some() {}
        b.take(target, ACK).unwrap();
        b.move_oldest(target, Some("done"));
        b.admin(build::purge_queue(target));
        b.assert_lasting_progress("open failed=3");
    }
}

#[test]
fn a_redriven_job_is_pending_again() {
    let routed = "dead-letter-queue=null dead-letter-exchange= dead-letter-routing-key=jobs.dlq";
    let cases = TARGETS
        .map(|it| (it, ""))
        .into_iter()
        .chain([(TARGETS[0], routed)]);
    for ((setting, target), change) in cases {
        for script in ["", "on-enqueue=v1"] {
            println!("{setting} {script} {change}");
            let mut b = batched(&format!("{setting} {script}"));
            b.change("jobs", change).unwrap();
            b.offer(member("a"));
            b.offer(member("b").delay(1_000));
            b.close_batch();
            for to in [None, Some("jobs")] {
                b.take("jobs", REJECT);
                b.assert_lasting_progress("closed pending=1 failed=1");
                b.move_oldest(target, to);
                b.assert_lasting_progress("closed pending=2");
            }
            b.advance(1_000);
            b.take_all("jobs");
            assert_eq!(b.final_jobs(), "doc 2 0 0");
        }
    }
}

#[test]
fn a_redriven_job_of_an_ended_batch_runs_outside_any_batch() {
    let ends: [(Step, &str); 2] = [
        (|b| _ = b.close_batch(), "finished failed=1"),
        (|b| b.advance(2_000), "NotFound"),
    ];
    for (setting, target) in TARGETS {
        for (end, ended) in ends {
            for (has_successor, expected) in [(false, ended), (true, "open failed=1")] {
                println!("{setting} {ended} {has_successor}");
                let mut b = batched(&format!("{setting} batch-retention=1000"));
                b.offer(member("a"));
                b.take("jobs", REJECT);
                end(&mut b);
                b.assert_lasting_progress(ended);
                if has_successor {
                    b.offer(member("b"));
                    b.take("jobs", REJECT);
                }
                b.move_oldest(target, None);
                assert_eq!(b.take_all("jobs"), "a");
                b.assert_lasting_progress(expected);
            }
        }
    }
}

#[test]
fn a_transient_job_that_a_restart_loses_has_failed() {
    let saves: [Step; 2] = [|_| (), Broker::snapshot];
    // Without memory for them, transient messages go to the log.
    for hot_bytes in [0, EngineConfig::default().hot_bytes] {
        for save in saves {
            let config = EngineConfig {
                hot_bytes,
                ..EngineConfig::default()
            };
            let mut b = with_queues(Broker::over(Harness::with_config(config)), "");
            b.send(&["a", "b"].map(|it| Msg {
                transient: true,
                ..member(it)
            }));
            b.send(&[member("c")]);
            b.close_batch();
            b.take("jobs", ACK);
            save(&mut b);
            b.restart(0);
            b.assert_lasting_progress("closed pending=1 completed=1 failed=1");
            assert_eq!(b.take_all("jobs"), "c");
            assert_eq!(b.final_jobs(), "doc 2 1 0");
        }
    }
}

#[test]
fn jobs_in_pages_are_counted_once() {
    let cases: [(&str, Step); 4] = [
        ("completed", |b| {
            _ = b.worker_as("w", "jobs", None, LeaseMode::NoAck)
        }),
        ("failed", |b| b.advance(2_000)),
        ("removed", |b| drop(b.admin(build::purge_queue("jobs")))),
        ("removed", |b| {
            _ = b.remove_matching(&Filter::default(), false)
        }),
    ];
    for (count, step) in cases {
        let mut b = paged("message-ttl=1000");
        for _ in 0..20 {
            b.send(&[member("a"), member_of("other", "b"), job("c").key("acme")]);
        }
        assert!(b.h.journal.pages.len() > 10);
        b.close_batch();
        b.assert_lasting_progress("closed pending=20");
        step(&mut b);
        b.assert_lasting_progress(&format!("finished {count}=20"));
        assert_eq!(b.progress_of(named("other")), format!("open {count}=20"));
    }
}

#[test]
fn a_snapshot_has_the_batches_of_its_position_whatever_happens_meanwhile() {
    let mut b = batched("dead-letter-queue=true");
    let mut closed = 0;
    for _ in 0..2 {
        let from = b.h.engine.begin_snapshot(b.h.now, &b.h.journal);
        let mut records = Vec::new();
        while !b.h.engine.snapshot_slice(3, &mut records) {
            b.take("jobs", REJECT);
            b.send(&["a", "b"].map(member));
            closed += u64::from(b.close_batch());
            b.take("jobs", ACK);
        }
        b.h.restart_from_snapshot(from, &records, 0);
        assert_eq!(b.progress(), "closed pending=1 completed=1");
        assert_eq!(b.counts("done").depth, closed - 1);
    }
}
