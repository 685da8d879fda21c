//! How the queue of a final job takes it.

use tanda_model::admin::admin_call::RemoveQueue;
use tanda_model::manage::job_batches::CheckFinalJob;

use super::{VHOST, batched, closing, closing_empty, header_of, member, named};
use crate::harness::{Msg, build};
use crate::scenarios::broker::Broker;
use crate::scenarios::declared::ACK;

fn other(payload: &str, key: &str) -> Msg {
    Msg::to("done").payload(payload).key(key)
}

fn check(b: &mut Broker) -> Option<String> {
    let job = closing("doc", "done").then.unwrap();
    let batch = named("doc");
    b.call(CheckFinalJob { batch, job })
}

fn delete_if_empty(b: &mut Broker, name: &str) -> bool {
    let request = RemoveQueue {
        vhost: VHOST,
        name: name.to_owned(),
        if_unused: false,
        if_empty: true,
    };
    b.call(request).is_ok()
}

#[test]
fn a_final_job_has_the_header_that_names_the_tenant_when_it_arrives() {
    for (settings, header) in [
        ("max-length=9", "x-fairness-key"),
        ("fairness-key=tenant ordering-key=tenant", "tenant"),
        ("fairness-key=tenant dedup-key=tenant", "tenant"),
    ] {
        let mut b = batched("");
        b.offer(member("a"));
        b.close_batch();
        b.change("done", settings).unwrap();
        assert_eq!(check(&mut b), None);
        b.take("jobs", ACK);
        b.call(closing_empty("second", "done")).unwrap();
        let jobs = b.messages_in("done");
        assert_eq!(jobs.len(), 2, "{settings}");
        assert!(jobs.iter().all(|it| header_of(it, header) == "acme"));
    }
}

#[test]
fn a_final_job_displaces_other_jobs_but_never_itself() {
    for overflow in ["drop-head", "drop-largest"] {
        for limit in ["max-length=2", "max-length-bytes=6"] {
            for key in ["acme", "other"] {
                let mut b = batched("");
                let settings = format!("{limit} overflow={overflow}");
                b.change("done", &settings).unwrap();
                b.send(&[other("x", key).delay(50), other("y", "z").delay(50)]);
                b.call(closing_empty("doc", "done")).unwrap();
                b.restart(50);
                let left = b.take_all("done");
                assert!(
                    left.contains("final") && left.len() == 7,
                    "{settings}: {left}"
                );
            }
        }
    }
}

#[test]
fn waiting_final_jobs_take_the_next_free_places() {
    for limit in [
        "max-length=3",
        "max-length-bytes=15",
        "max-length-per-key=3",
    ] {
        let mut b = batched("");
        b.change("done", &format!("{limit} overflow=reject-publish"))
            .unwrap();
        let flood = vec![other("flood", "acme"); 3];
        b.send(&flood);
        for name in ["one", "two"] {
            b.call(closing_empty(name, "done")).unwrap();
        }
        b.advance(10_000);
        assert_eq!(b.take_all("done"), "flood flood flood");
        b.publish(&flood);
        b.advance(1_000);
        assert_eq!(b.take_all("done"), "flood final final", "{limit}");
        b.send(&flood);

        b.call(closing_empty("doc", "done")).unwrap();
        assert_eq!(b.final_jobs_waiting(), 1);
        b.cancel_batch().unwrap();
        b.take_all("done");
        b.advance(3_000);
        b.send(&flood);
    }
}

impl Broker {
    fn final_jobs_waiting(&mut self) -> u64 {
        self.run();
        self.batch_problems().unwrap().counts.waiting_final_jobs
    }
}

#[test]
fn the_check_names_what_an_empty_queue_would_refuse() {
    for (settings, text) in [
        ("ordering-key=absent", Some("ordering-key")),
        ("priority-header=task", Some("priority-header")),
        ("ttl-header=task", Some("ttl-header")),
        ("max-length-bytes=4", Some("max-length-bytes (4)")),
        ("max-length=0", Some("limit is 0")),
        ("max-length=1 overflow=reject-publish", None),
        ("max-length-bytes=5 ordering-key=x-batch", None),
    ] {
        let mut b = batched("");
        b.offer(other("x", "acme").header("absent", "1"));
        b.take_all("done");
        b.change("done", settings).unwrap();
        b.offer(other("x", "acme").header("x-batch", "1"));
        let cause = check(&mut b);
        assert_eq!(cause.is_some(), text.is_some(), "{settings}: {cause:?}");
        assert!(cause.unwrap_or_default().contains(text.unwrap_or("")));
    }
}

#[test]
fn a_deletion_if_empty_spares_both_queues_of_a_final_job() {
    let mut b = batched("");
    b.offer(member("a"));
    b.close_batch();
    b.worker("w", "jobs", None);
    b.run();
    assert!(!delete_if_empty(&mut b, "jobs") && !delete_if_empty(&mut b, "done"));
    assert!(delete_if_empty(&mut b, "dead"));
    b.admin(build::remove_queue("done"));
    b.restart(0);
    b.take("jobs", ACK);
    b.run();
    assert!(!delete_if_empty(&mut b, "jobs"));
    b.cancel_batch().unwrap();
    assert!(delete_if_empty(&mut b, "jobs"));
}
