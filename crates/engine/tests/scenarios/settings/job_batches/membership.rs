//! Which batch a message joins.

use tanda_model::manage::import::ImportMessages;
use tanda_model::manage::job_batches::{
    FINAL_JOB_HEADERS, JobBatchError, JobBatchRef, JobBatchState, ListJobBatches, NAME_BYTES_MAX,
};
use tanda_model::{QueueRequest, Request, SettleBatch};
use tanda_wire::amqp::Value;

use super::super::{VHOST, queue_restore, restored_pages};
use super::{Step, batched, closing_empty, member, member_of, named, paged};
use crate::harness::{Msg, batch, build};
use crate::scenarios::broker::{Broker, CLIENT, job};
use crate::scenarios::declared::{ACK, REJECT, args};

fn of_tenant(key: &str) -> JobBatchRef {
    JobBatchRef {
        fairness_key: key.to_owned(),
        ..named("doc")
    }
}

/// Reads all pages, each with one batch.
fn list(b: &mut Broker, key: Option<&str>, state: Option<JobBatchState>) -> String {
    let mut names = Vec::new();
    let mut after = None;
    loop {
        let page = b.call(ListJobBatches {
            vhost: VHOST,
            queue: "jobs".to_owned(),
            fairness_key: key.map(str::to_owned),
            state,
            after,
            limit: 1,
        });
        let page = page.unwrap();
        names.extend(
            page.batches
                .iter()
                .map(|it| format!("{}/{}", it.fairness_key, it.name)),
        );
        after = page.next;
        if after.is_none() {
            return names.join(" ");
        }
    }
}

fn run_schedule(b: &mut Broker, name: Value<'_>) {
    let mut spec = build::every(10_000);
    spec.message.fairness_key = "acme".to_owned();
    spec.message.headers = args(&[("upload", name)]);
    b.call(build::set_schedule("jobs", "s", spec)).unwrap();
    b.advance(10_000);
    b.h.run_scripts();
}

fn send_as_dead_letter(b: &mut Broker, message: Msg) {
    b.define_queue("first", "dead-letter-queue=jobs").unwrap();
    b.offer(Msg {
        queue: "first".to_owned(),
        ..message
    });
    b.take("first", REJECT);
}

#[test]
fn a_batch_belongs_to_one_fairness_key() {
    let mut b = batched("");
    b.send(&[member("a"), member("b").key("acme2"), member("c").key("")]);
    b.send(&[member_of("other", "d"), job("outside").key("acme")]);
    b.close_batch();
    b.assert_lasting_progress("closed pending=1");
    assert_eq!(
        list(&mut b, None, None),
        "/doc acme/doc acme/other acme2/doc"
    );
    assert_eq!(list(&mut b, Some("acme"), None), "acme/doc acme/other");
    assert_eq!(list(&mut b, Some(""), None), "/doc");
    assert_eq!(list(&mut b, None, Some(JobBatchState::Closed)), "acme/doc");
}

#[test]
fn the_fairness_key_is_the_one_after_classification() {
    for settings in ["on-enqueue=v1", "fairness-key=tenant"] {
        let mut b = batched(settings);
        b.offer(member("a").key("").header("tenant", "acme"));
        assert_eq!(list(&mut b, None, None), "acme/doc");
    }
}

#[test]
fn a_job_stays_in_its_batch_when_its_fairness_key_changes() {
    let mut b = batched("dead-letter-queue=true");
    b.offer(member("a").header("tenant", "new"));
    b.take("jobs", REJECT);
    b.change("jobs", "on-enqueue=v1").unwrap();
    b.move_oldest("jobs.dlq", None);
    assert_eq!(b.messages_in("jobs")[0].fairness_key, "new");
    b.assert_lasting_progress("open pending=1");
    assert_eq!(b.progress_of(of_tenant("new")), "NotFound");
    b.cancel_batch().unwrap();
    b.assert_lasting_progress("cancelled removed=1");
}

#[test]
fn a_message_joins_a_closed_batch_on_every_path() {
    let paths: [Step; 5] = [
        |b| drop(b.offer(member("b"))),
        |b| {
            let reply = build::reply_to(CLIENT, b.h.token());
            let commit = QueueRequest::Transaction(batch(&[member("b")]), SettleBatch::default());
            b.complete(Request::Queue(reply, commit));
        },
        |b| {
            _ = b.call_scripted(ImportMessages {
                name: "jobs".to_owned(),
                batch: batch(&[member("b")]),
            })
        },
        |b| run_schedule(b, Value::text("doc")),
        |b| send_as_dead_letter(b, member("b")),
    ];
    for script in ["", "on-enqueue=v1"] {
        for (number, path) in paths.iter().enumerate() {
            println!("path {number} {script}");
            let mut b = batched(script);
            b.offer(member("a"));
            b.close_batch();
            path(&mut b);
            b.take("jobs", ACK);
            b.assert_lasting_progress("closed pending=1 completed=1");
            b.take("jobs", ACK);
            assert_eq!(b.final_jobs(), "doc 2 0 0");
        }
    }
}

#[test]
fn a_transaction_can_replace_the_last_job() {
    let mut b = batched("");
    b.offer(member("a"));
    b.close_batch();
    b.get(CLIENT, "jobs");
    let acks = crate::harness::settle_batch("jobs", &[(b.id("a"), ACK)]);
    let reply = build::reply_to(CLIENT, b.h.token());
    b.complete(Request::Queue(
        reply,
        QueueRequest::Transaction(batch(&[member("b")]), acks),
    ));
    b.assert_lasting_progress("closed pending=1 completed=1");
}

#[test]
fn a_message_for_an_ended_batch_starts_an_open_one() {
    let ends: [(Step, &str); 2] = [
        (|b| drop(b.take_all("jobs")), "doc 1 0 0"),
        (|b| _ = b.cancel_batch(), ""),
    ];
    for (end, final_jobs) in ends {
        let mut b = batched("");
        b.offer(member("a"));
        b.close_batch();
        end(&mut b);
        b.offer(member("b"));
        b.take("jobs", REJECT);
        b.assert_lasting_progress("open failed=1");
        assert_eq!(b.final_jobs(), final_jobs);
        b.take_all("done");
        assert!(b.close_batch());
        assert_eq!(b.final_jobs(), "doc 0 1 0");
    }
}

#[test]
fn stored_jobs_stay_in_their_batches_when_the_header_changes() {
    for header in ["file", "null"] {
        let mut b = batched("");
        b.send(&[
            job("outside").key("acme").header("file", "doc"),
            member("a").header("file", "x"),
        ]);
        b.change("jobs", &format!("batch-header={header}")).unwrap();
        b.offer(member("late"));
        b.close_batch();
        b.take("jobs", ACK);
        b.assert_lasting_progress("closed pending=1");
        b.take("jobs", ACK);
        assert_eq!(b.final_jobs(), "doc 1 0 0");
    }
}

#[test]
fn an_invalid_name_refuses_a_publish_but_no_dead_letter() {
    for name in ["", ".", "..", &"n".repeat(NAME_BYTES_MAX + 1)] {
        let mut b = batched("");
        assert!(b.offer(member_of(name, "a")).starts_with("InvalidHeader"));
        let refusal = b.call(closing_empty(name, "done"));
        assert!(matches!(refusal, Err(JobBatchError::Invalid(_))));
        send_as_dead_letter(&mut b, member_of(name, "letter"));
        assert_eq!(b.take_all("jobs"), "letter");
        assert_eq!(list(&mut b, None, None), "");
    }
}

#[test]
fn a_name_can_be_long_or_an_integer() {
    let mut b = batched("");
    let longest = "n".repeat(NAME_BYTES_MAX);
    b.offer(member_of(&longest, "a"));
    run_schedule(&mut b, Value::I64(-7));
    b.restart(0);
    assert_eq!(list(&mut b, None, None), format!("acme/-7 acme/{longest}"));
}

#[test]
fn settings_without_a_simple_meaning_are_refused() {
    let mut b = batched("dead-letter-queue=true on-enqueue=v1");
    let headers = FINAL_JOB_HEADERS.map(|it| format!("batch-header={it}"));
    let parking = "batch-header=upload on-enqueue=v1 script-failure=park";
    for settings in headers.iter().map(String::as_str).chain([parking]) {
        assert!(
            b.define_queue("new", settings)
                .unwrap_err()
                .contains("batch-header")
        );
        assert!(b.change("jobs", settings).is_err());
    }
    assert!(b.change("jobs", "script-failure=park").is_err());
    assert!(b.change("jobs.dlq", "batch-header=upload").is_err());
    assert!(b.change("jobs.dlq", "batch-retention=1000").is_err());
}

#[test]
fn a_batch_needs_a_header() {
    let mut b = Broker::with_settings("");
    let request = closing_empty("doc", "jobs");
    assert_eq!(b.call(request), Err(JobBatchError::NoJobBatchHeader));
}

#[test]
fn a_backup_has_the_batches_and_their_jobs() {
    let mut original = paged("dead-letter-queue=true");
    original.send(&vec![member("a"); 40]);
    original.close_batch();
    original.take("jobs", ACK);
    original.take("jobs", REJECT);
    let (mut b, _) = restored_pages::restore(&mut original, 8);
    assert_eq!(b.progress(), "closed pending=38 completed=1 failed=1");
    assert_eq!(b.redrive("jobs.dlq", 1), 1);
    b.take_all("jobs");
    assert_eq!(b.final_jobs(), "doc 40 0 0");
}

#[test]
fn a_job_from_the_restore_of_a_queue_runs_outside_any_batch() {
    let mut b = batched("");
    b.offer(member("a"));
    let saved = queue_restore::save(&mut b, "jobs");
    b.admin(build::purge_queue("jobs"));
    b.call(saved).unwrap();
    assert_eq!(b.take_all("jobs"), "a");
    b.assert_lasting_progress("open removed=1");
}
