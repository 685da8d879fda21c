//! A queue honours an option of a send, or refuses the job.

use tanda_model::admin::admin_call::CreateQueue;
use tanda_model::{KeyPart, QueueSpec};

use super::scripted;
use crate::scenarios::broker::{Broker, job, queue};

#[test]
fn a_fila_queue_reads_the_priority_and_the_ttl() {
    for mut b in [
        Broker::with_settings("queue-type=fila"),
        Broker::with(queue("jobs")),
    ] {
        b.send(&[
            job("plain"),
            job("brief").header("tanda-ttl-ms", "10"),
            job("urgent").header("tanda-priority", "9"),
        ]);
        b.advance(10);
        assert_eq!(b.take_all("jobs"), "urgent plain");
        assert_eq!(b.take_all("jobs.dlq"), "brief");
    }
}

#[test]
fn an_option_that_the_queue_would_ignore_is_refused() {
    let urgent = || job("a").header("tanda-priority", "9");
    let brief = || job("a").header("tanda-ttl-ms", "10");
    for (settings, message, option) in [
        ("queue-type=classic", urgent(), "Priority"),
        ("queue-type=fila max-priority=0", urgent(), "Priority"),
        (
            "queue-type=fila priority-header=other",
            urgent(),
            "Priority",
        ),
        ("queue-type=quorum", brief(), "Ttl"),
        ("queue-type=fila ttl-header=other", brief(), "Ttl"),
        (
            "dedup-key=[payload]",
            job("a").idempotency("k"),
            "IdempotencyKey",
        ),
        ("due-header=at", job("a").header("at", "soon"), "DueTime"),
    ] {
        let mut b = Broker::with_settings(settings);
        assert_eq!(b.offer(message.clone()), format!("Ignored({option})"));
        assert_eq!(b.counts("jobs").depth, 0, "{settings}");
        b.offer_unconfirmed(message);
        assert_eq!(b.counts("jobs").depth, 1, "{settings}");
    }
}

#[test]
fn a_job_that_lacks_a_part_of_the_dedup_key_keeps_its_idempotency_key() {
    let mut b = Broker::with_settings("dedup-key=[header:doc,idempotency-key]");
    b.offer(job("a").idempotency("k"));
    b.offer(job("b").idempotency("k"));
    assert_eq!(b.take_all("jobs"), "a");
}

#[test]
fn the_dedup_key_of_a_fila_client_overrides_an_idempotency_key() {
    let mut b = scripted();
    let spec = QueueSpec {
        dedup_key: Some(vec![KeyPart::parse("payload").unwrap()]),
        ..queue("jobs")
    };
    b.call_scripted(CreateQueue { spec }).unwrap();
    b.offer(job("a").idempotency("k"));
    b.offer(job("b").idempotency("k"));
    assert_eq!(b.take_all("jobs"), "a b");
}
