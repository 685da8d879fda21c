//! Importing another broker's messages.

use tanda_model::manage::import::{CheckImport, ImportMessages};
use tanda_model::{PublishError, QueueRequest, Request};

use super::{VHOST, scripted};
use crate::harness::{Msg, batch, build};
use crate::scenarios::broker::{Broker, CLIENT, job, jobs};

fn declared(settings: &str) -> Broker {
    let mut b = scripted();
    b.declare_jobs(settings).unwrap();
    b
}

fn import(b: &mut Broker, queue: &str, messages: &[Msg]) -> (u64, Option<PublishError>) {
    let (name, batch) = (queue.to_owned(), batch(messages));
    let outcome = b.call_scripted(ImportMessages { name, batch });
    (outcome.stored, outcome.refusal)
}

#[test]
fn an_import_ends_at_a_limit_and_evicts_nothing() {
    for overflow in ["drop-head", "reject-publish", "reject-publish-dlx"] {
        for limit in ["max-length=2", "max-length-bytes=3"] {
            let mut b = declared(&format!(
                "{limit} overflow={overflow} dead-letter-queue=true"
            ));
            b.offer(job("a"));
            let full = Some(PublishError::QueueFull);
            assert_eq!(import(&mut b, "jobs", &jobs(["b", "cc", "d"])), (1, full));
            let check = CheckImport {
                vhost: VHOST,
                name: "jobs".to_owned(),
                body_bytes: 2,
                content_bytes: 8,
            };
            assert_eq!(b.call_scripted(check).refusal, full);
            b.restart(0);
            assert_eq!([b.take_all("jobs"), b.take_all("jobs.dlq")], ["a b", ""]);
        }
    }
}

#[test]
fn an_import_keeps_duplicates_and_remembers_their_key() {
    for settings in ["", "on-enqueue=v1", "ordering=queue"] {
        let mut b = declared(settings);
        let copies = ["a", "b"].map(|it| job(it).idempotency("k"));
        assert_eq!(import(&mut b, "jobs", &copies), (2, None));
        b.restart(0);
        let (reply, again) = (build::reply_to(CLIENT, b.h.token()), batch(&copies));
        b.complete(Request::Queue(reply, QueueRequest::Publish(again)));
        b.advance(1_000);
        b.out.extend(b.h.run_scripts());
        assert_eq!(b.take_all("jobs"), "a b", "{settings}");
    }
}

#[test]
fn an_import_reaches_an_automatic_dead_letter_queue_and_creates_no_queue() {
    let mut b = declared("dead-letter-queue=true");
    assert_eq!(import(&mut b, "jobs.dlq", &jobs(["a"])), (1, None));
    let missing = Some(PublishError::QueueNotFound);
    assert_eq!(import(&mut b, "other", &jobs(["b"])), (0, missing));
    b.restart(0);
    assert_eq!([b.take_all("jobs"), b.take_all("jobs.dlq")], ["", "a"]);
}
