//! Settings of an automatic dead-letter queue.

use tanda_model::{ApplyTo, PolicyKind, Settlement};

use super::scripted;
use crate::scenarios::broker::{Broker, CLIENT, job, jobs};
use crate::scenarios::declared::REJECT;

fn pair(source: &str, dead_letters: &str) -> Broker {
    let mut b = scripted();
    b.define_queue("jobs", source).unwrap();
    b.change("jobs.dlq", dead_letters).unwrap();
    b
}

fn reject(b: &mut Broker, names: &str) {
    for name in names.split(' ') {
        b.offer(job(name));
        b.take("jobs", REJECT).unwrap();
    }
}

#[test]
fn a_full_one_drops_its_oldest_or_lets_dead_letters_wait() {
    for limit in ["max-length=2", "max-length-bytes=2"] {
        for (overflow, expected) in [
            ("drop-head", ["c d", ""]),
            ("reject-publish", ["a b", "c d"]),
        ] {
            let mut b = pair("", &format!("{limit} overflow={overflow}"));
            reject(&mut b, "a b c");
            b.restart(0);
            reject(&mut b, "d");
            for names in expected {
                b.advance(2_000);
                assert_eq!(b.take_all("jobs.dlq"), names, "{limit} {overflow}");
            }
            assert_eq!(b.take_all("jobs"), "");
        }
    }
}

#[test]
fn a_ttl_starts_again_with_each_move() {
    let mut b = pair("message-ttl=100", "message-ttl=50");
    let after = |b: &mut Broker, ms| {
        b.restart(0);
        b.advance(ms);
        ["jobs", "jobs.dlq"].map(|it| b.counts(it).depth)
    };
    b.offer(job("a"));
    assert_eq!(after(&mut b, 149), [0, 1]);
    assert_eq!(b.redrive("jobs.dlq", 0), 1);
    assert_eq!(
        [99, 1, 49, 1].map(|ms| after(&mut b, ms)),
        [[1, 0], [0, 1], [0, 1], [0, 0]]
    );
}

#[test]
fn overflow_reaches_it() {
    for (overflow, dead) in [("drop-head", "a"), ("reject-publish-dlx", "b")] {
        let mut b = pair(&format!("max-length=1 overflow={overflow}"), "");
        b.offer(job("a"));
        b.offer(job("b"));
        b.advance(100);
        b.restart(0);
        assert_eq!(b.take_all("jobs.dlq"), dead);
    }
}

#[test]
fn a_route_back_to_the_source_ends_without_a_consumer() {
    for script in [
        "max-length=0",
        "max-length=0 on-enqueue=v1",
        "on-enqueue=strict script-failure=park park-dead-letter-after=1",
    ] {
        let mut b = pair(
            &format!("overflow-check=always {script}"),
            "max-length=0 dead-letter-queue=jobs",
        );
        b.offer(job("a").header("fails", "strict"));
        assert_eq!(b.counts("jobs").dead_letters_waiting, 1);
    }
}

#[test]
fn dead_letters_keep_an_unused_queue_from_expiring() {
    let mut b = pair("expires=100", "");
    reject(&mut b, "a");
    b.advance(5_000);
    assert_eq!(b.take_all("jobs.dlq"), "a");
    b.advance(5_000);
    assert!(!b.exists(CLIENT, "jobs"));
}

#[test]
fn a_redrive_does_not_overfill_a_byte_limit() {
    let mut b = pair("max-length-bytes=2 dead-letter-on=failure", "");
    reject(&mut b, "a b c");
    assert_eq!(b.redrive("jobs.dlq", 0), 2);
    assert_eq!([b.take_all("jobs"), b.take_all("jobs.dlq")], ["a b", "c"]);
}

#[test]
fn a_job_queue_keeps_what_any_policy_makes_it_lose() {
    for apply_to in [ApplyTo::All, ApplyTo::Queues, ApplyTo::FilaQueues] {
        for kind in [PolicyKind::Regular, PolicyKind::Operator] {
            let mut b = pair("", "");
            b.apply_policy((kind, apply_to), "^jobs", "max-length=1")
                .unwrap();
            b.send(&jobs(["a", "b", "c"]));
            b.run();
            assert_eq!([b.take_all("jobs.dlq"), b.take_all("jobs")], ["a b", "c"]);
        }
    }
}

#[test]
fn a_job_that_expires_by_its_own_ttl_is_dropped_only_by_an_explicit_setting() {
    for (settings, kept) in [
        ("", "a"),
        ("expect-drops=true", "a"),
        ("dead-letter-on=failure", ""),
    ] {
        let mut b = pair(settings, "");
        b.send(&[job("a").ttl(5)]);
        b.advance(10);
        assert_eq!(b.take_all("jobs.dlq"), kept, "{settings}");
    }
}

#[test]
fn a_job_queue_keeps_a_dead_letter_that_its_exchange_cannot_route() {
    for (strategy, waiting) in [("", 1), (" dead-letter-strategy=at-most-once", 0)] {
        let mut b = Broker::with_settings(&format!(
            "queue-type=fila dead-letter-exchange=later{strategy}"
        ));
        reject(&mut b, "a");
        assert_eq!(b.counts("jobs").dead_letters_waiting, waiting);
    }
}

#[test]
fn only_a_pattern_that_spares_the_source_lets_a_policy_delete_dead_letters() {
    for limit in ["message-ttl=100", "max-length=0", "max-length-bytes=0"] {
        for (pattern, kept) in [("", "a"), ("^jobs", "a"), (r"\.dlq$", "")] {
            let mut b = pair("", "");
            reject(&mut b, "a");
            b.apply_policy((PolicyKind::Regular, ApplyTo::FilaQueues), pattern, limit)
                .unwrap();
            b.advance(1_000);
            b.restart(0);
            assert_eq!(b.take_all("jobs.dlq"), kept, "{pattern}: {limit}");
        }
    }
}

#[test]
fn a_queue_with_dead_letters_is_not_empty() {
    let mut b = pair("", "");
    reject(&mut b, "a");
    let client = b.client();
    let (_, text) = b.remove(client, "jobs", (false, true)).unwrap_err();
    assert!(
        text.contains("'jobs.dlq'") && text.ends_with("not empty"),
        "{text}"
    );
    b.take("jobs.dlq", Settlement::Ack);
    assert_eq!(b.remove(client, "jobs", (false, true)), Ok(0));
}
