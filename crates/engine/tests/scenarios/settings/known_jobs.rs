//! What a queue knows about the jobs of a backup.

use tanda_model::manage::import::{FindKnownJobs, KnownJob};

use super::queue_restore::save;
use super::{VHOST, scripted};
use crate::harness::build;
use crate::scenarios::broker::{Broker, fail, job};
use crate::scenarios::declared::ACK;

type Step = fn(&mut Broker);

fn purge(b: &mut Broker) {
    b.admin(build::purge_queue("jobs"));
}

/// Sends the same payload once the queue has forgotten the first job.
fn send_again(b: &mut Broker, tenant: &str) {
    purge(b);
    b.advance(2_000);
    b.offer(job("pay").key(tenant));
}

#[test]
fn a_job_is_known_only_if_it_is_queued_completed_or_sent_again() {
    let cases: [(Step, _); 9] = [
        (|_| {}, Some(KnownJob::Present)),
        (|b| _ = b.take("jobs", ACK), Some(KnownJob::Completed)),
        (purge, None),
        (|b| _ = (b.take("jobs", ACK), b.advance(2_000)), None),
        (
            |b| _ = (b.take("jobs", fail(None)), b.take("jobs.dlq", ACK)),
            None,
        ),
        (|b| send_again(b, "acme"), Some(KnownJob::SentAgain)),
        (
            |b| _ = (send_again(b, "acme"), b.take("jobs", ACK)),
            Some(KnownJob::SentAgain),
        ),
        (|b| _ = (send_again(b, "acme"), purge(b)), None),
        (|b| send_again(b, "other"), None),
    ];
    for (number, (step, expected)) in cases.into_iter().enumerate() {
        let mut b = scripted();
        let settings = "max-attempts=1 dedup-window=1000 dedup-key=[fairness-key,payload]";
        b.define_queue("jobs", settings).unwrap();
        b.offer(job("pay").key("acme"));
        let saved = save(&mut b, "jobs");
        step(&mut b);
        b.restart(0);
        let request = FindKnownJobs {
            vhost: VHOST,
            name: saved.name,
            batch: saved.batch,
        };
        let known = b.call(request).unwrap().pop().map(|it| it.1);
        assert_eq!(known, expected, "case {number}");
    }
}
