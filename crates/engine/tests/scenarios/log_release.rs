//! Unneeded log segments are released, and the rest suffices for a restart.

use tanda_model::{AdminReply, AdminRequest, Backoff, EngineConfig, Lsn, QueueSpec, Rebalancing};

use crate::harness::{CONN, Harness, Msg, build};
use crate::scenarios::broker::{Broker, job, jobs, queue};

const SHIFT: u32 = 12;

fn broker() -> Broker {
    let config = EngineConfig {
        segment_shift: SHIFT,
        ..EngineConfig::default()
    };
    let mut b = Broker::over(Harness::with_config(config));
    b.h.create(QueueSpec {
        dedup_window_ms: 10_000,
        max_attempts: 1,
        backoff: Some(Backoff::None),
        ..queue("jobs")
    });
    b
}

const fn segment(at: Lsn) -> u64 {
    at.0 >> SHIFT
}

/// Fills segments with messages that are acked immediately.
fn churn(b: &mut Broker, segments: u64) {
    let start = segment(b.h.journal.end);
    let w = b.worker("churner", "jobs", None);
    let mut round = 0;
    while segment(b.h.journal.end) < start + segments {
        round += 1;
        let name = format!("{}-{round}-{}", "churn".repeat(20), b.h.journal.end.0);
        b.send(&[job(&name)]);
        b.ack("jobs", [&name]);
    }
    b.unsubscribe(w);
    b.got();
}

#[test]
fn nothing_of_the_log_is_needed_when_nothing_is_stored() {
    let mut b = broker();
    churn(&mut b, 5);
    b.snapshot();
    assert_eq!(b.segments(), [0_u64; 0]);
    assert!(b.h.journal.records.is_empty());
    b.restart(0);
    assert_eq!(b.held("jobs"), (0, 0));
    b.send(&jobs(["a"]));
}

#[test]
fn a_message_holds_its_segment_and_no_other() {
    let mut b = broker();
    churn(&mut b, 2);
    b.send(&jobs(["keep"]));
    let keep = segment(b.h.journal.end);
    b.worker("w", "jobs", Some(1));
    b.got();
    churn(&mut b, 4);
    b.snapshot();
    assert_eq!(b.segments(), [keep]);
    b.restart(0);
    assert_eq!(b.held("jobs"), (0, 1));
    assert_eq!(b.segments(), [keep]);
    b.ack("jobs", ["keep"]);
    let mut free = Vec::new();
    b.h.engine.pickup().take_unreferenced(&mut free);
    assert_eq!((b.segments(), free), (vec![], vec![keep]));
    b.restart(0);
    assert_eq!(b.held("jobs"), (0, 0));
}

#[test]
fn a_remembered_key_holds_no_segment() {
    let mut b = broker();
    churn(&mut b, 1);
    let w = b.worker("w", "jobs", Some(1));
    b.send(&[job("a").idempotency("1")]);
    b.ack("jobs", ["a"]);
    b.unsubscribe(w);
    churn(&mut b, 3);
    b.snapshot();
    assert_eq!(b.segments(), [0_u64; 0]);
    b.restart(0);
    assert_eq!(b.publish(&[job("b").idempotency("1")]), ["=a"]);
    b.advance(10_000);
    b.snapshot();
    b.restart(0);
    assert_eq!(b.publish(&[job("c").idempotency("1")]), ["c"]);
}

#[test]
fn dead_letters_and_their_counters_survive() {
    let mut b = broker();
    let w = b.worker("w", "jobs", Some(3));
    b.send(&jobs(["a", "b", "c"]));
    let keep = segment(b.h.journal.end);
    b.nack("jobs", "a");
    b.nack("jobs", "b");
    b.unsubscribe(w);
    assert_eq!(b.redrive("jobs.dlq", 1), 1);
    churn(&mut b, 3);
    // The churner was given the redriven message as well.
    b.snapshot();
    assert_eq!(b.segments(), [keep]);
    b.restart(60_000);
    b.advance(60_000);
    assert_eq!(b.held("jobs.dlq"), (3, 0));
    b.got();
    b.worker("dead", "jobs.dlq", None);
    let mut got = b.order();
    got.sort();
    assert_eq!(got, ["a", "b", "c"]);
}

#[test]
fn queues_configuration_and_switches_are_in_the_snapshot() {
    let mut b = broker();
    let set = |key: &str, value: &str| AdminRequest::SetConfig {
        key: key.to_owned(),
        value: value.to_owned(),
    };
    b.admin(set("a", "old"));
    b.admin(set("a", "1"));
    b.admin(set("b", ""));
    b.admin(AdminRequest::SetRebalancing(Rebalancing::Disabled));
    for name in ["gone", "other"] {
        b.h.create(queue(name));
    }
    let name = "gone".to_owned();
    b.admin(build::delete_queue(name));
    let inspect = |b: &mut Broker, name: &str| match b.admin(build::inspect_queue(name)) {
        AdminReply::Inspected(Ok(details)) => (details.id, details.config),
        other => panic!("not {other:?}"),
    };
    let before = (inspect(&mut b, "jobs"), inspect(&mut b, "other"));
    for _ in 0..3 {
        churn(&mut b, 3);
        b.snapshot();
        assert!(b.h.journal.records.is_empty());
        b.restart(0);
        assert_eq!((inspect(&mut b, "jobs"), inspect(&mut b, "other")), before);
        let prefix = String::new();
        let config = [("a", "1"), ("b", "")].map(|(k, v)| (k.to_owned(), v.to_owned()));
        let reply = b.admin(AdminRequest::ListConfig { prefix });
        assert_eq!(reply, AdminReply::ConfigList(config.to_vec()));
        let AdminReply::ClusterStatus(status) = b.admin(AdminRequest::ClusterStatus) else {
            panic!("a status");
        };
        assert_eq!(
            (status.rebalancing, status.queues),
            (Rebalancing::Disabled, vec![2])
        );
    }
    // Queue ids are never reused, even after their records are released.
    b.h.create(queue("new"));
    let (id, _) = inspect(&mut b, "new");
    assert_eq!(id, "q7");
}

#[test]
fn positions_continue_after_a_snapshot() {
    let mut b = broker();
    churn(&mut b, 3);
    b.snapshot();
    b.restart(0);
    let w = b.worker("w", "jobs", Some(2));
    b.send(&jobs(["a", "b"]));
    b.settle("jobs", &[("b", tanda_model::Settlement::Ack)]);
    b.unsubscribe(w);
    b.restart(0);
    assert_eq!(b.held("jobs"), (0, 1));
    b.ack("jobs", ["a"]);
}

#[test]
fn a_snapshot_between_all_steps_changes_nothing() {
    let mut b = broker();
    let mut expected = Vec::new();
    for round in 0..40 {
        let name = format!("m{round}");
        b.send(&[Msg {
            weight: 2,
            ..job(&name).key(["x", "y"][round % 2]).payload(&name)
        }]);
        if round % 3 == 0 {
            expected.push(name);
        } else {
            let w = b.worker("w", "jobs", None);
            b.h.settle("jobs", &[(b.id(&name), tanda_model::Settlement::Ack)]);
            // Its other delivery failed and was dead-lettered.
            b.unsubscribe(w);
        }
        churn(&mut b, 1);
        let before = (b.counts("jobs").bytes, b.counts("jobs.dlq").bytes);
        b.snapshot();
        b.restart(0);
        assert_eq!((b.counts("jobs").bytes, b.counts("jobs.dlq").bytes), before);
    }
    let bytes = b.counts("jobs").bytes + b.counts("jobs.dlq").bytes;
    assert_eq!(
        bytes,
        expected
            .iter()
            .map(|name| name.len() as u64 + 6)
            .sum::<u64>()
    );
    b.advance(60_000);
    b.got();
    b.worker("dead", "jobs.dlq", None);
    let batches = b.batches();
    for batch in &batches {
        for item in &batch.items {
            assert!(expected.contains(&b.payload(batch, item)));
        }
    }
}

#[test]
fn configuration_values_count_as_memory_until_removed() {
    let mut b = broker();
    let mut memory_with = |len| {
        let (key, value) = ("k".to_owned(), "v".repeat(len));
        b.admin(AdminRequest::SetConfig { key, value });
        b.h.engine.memory_bytes()
    };
    assert_eq!(memory_with(60_000) - memory_with(0), 60_000);
}

#[test]
fn drained_fairness_keys_stop_counting_as_memory_while_a_message_stays() {
    let memory_after = |keys: usize| {
        let mut h = Harness::new();
        h.create_plain("q");
        h.publish(&[Msg::to("q").key("stays").delay(1_000_000)]);
        let messages = (0..1_000).map(|n| Msg::to("q").key(&(n % keys).to_string()));
        let ids = h.publish_ids(&messages.collect::<Vec<_>>());
        h.subscribe(CONN, "q", None);
        h.run();
        h.ack("q", &ids);
        h.engine.memory_bytes()
    };
    // The statistics of the busiest 200 keys stay.
    let (many, counted) = (memory_after(1_000), memory_after(200));
    assert!(
        many < counted + 4_000,
        "{many} bytes after many keys, {counted} after 200"
    );
}
