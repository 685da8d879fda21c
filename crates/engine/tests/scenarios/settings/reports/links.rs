//! The links of continuations. The parent, the parts and the final job share one queue.

use tanda_model::manage::browse::{Filter, OpenRedrive, Peek, RedriveStep};
use tanda_model::manage::job_batches::{CloseJobBatch, FinalJob};
use tanda_model::manage::messages::ForgetTenant;
use tanda_model::manage::reports::{
    LeasedJob, MarkCancelled, PinParts, ReleaseLink, ReportError, StoreLink, TakeDueLinks,
};
use tanda_model::report::{
    CONTINUED_HEADER, DEPTH_HEADER, Link, ReportKey, TRACK_HEADER, batch_name, final_key,
};
use tanda_model::{Content, DepartureReason, MessageId, Reclassify};

use super::super::VHOST;
use super::{abandonment, completion, failure, queue_name, tracked, with_settings};
use crate::harness::Msg;
use crate::scenarios::broker::{Broker, job};

fn store(b: &mut Broker, id: MessageId, delivery: u32, parts: u32) -> Result<Link, ReportError> {
    let queue = queue_name("jobs");
    let report = b.call(StoreLink {
        job: LeasedJob {
            queue,
            id,
            delivery,
        },
        parts_queue: "jobs".to_owned(),
        final_queue: "jobs".to_owned(),
        parts,
    })?;
    Ok(*report.link.unwrap())
}

/// Stores both links of a new parent, and acknowledges it.
fn begin(b: &mut Broker, parent: Msg, parts: u32) -> Result<Link, ReportError> {
    b.offer(parent);
    let id = b.lease_next();
    let link = store(b, id, 1, parts)?;
    b.call(PinParts {
        queue: queue_name("jobs"),
        link: link.clone(),
    })?;
    b.h.ack("jobs", &[id]);
    Ok(link)
}

fn key_of(link: &Link, index: u32) -> String {
    format!("{}:{index}", batch_name(link.parent))
}

fn part(link: &Link, index: u32) -> Msg {
    let key = key_of(link, index);
    tracked(&key)
        .idempotency(&key)
        .key(&link.tenant)
        .header("batch", &batch_name(link.parent))
}

fn release(b: &mut Broker, link: &Link) {
    for key in [ReportKey::of_batch(link.parent), link.parent_key] {
        let (mut next, parent) = (Some(0), link.parent);
        while let Some(from) = next {
            let queue = queue_name("jobs");
            next = b
                .call(ReleaseLink {
                    queue,
                    key,
                    parent,
                    from,
                })
                .unwrap();
        }
    }
}

#[test]
fn the_results_of_the_parts_outlast_the_retention_until_their_release() {
    for parent in [tracked("p"), job("p"), job("p").idempotency("p")] {
        let mut b = with_settings("result-retention=1000 dedup-window=1 batch-header=batch");
        let link = begin(&mut b, parent, 2).unwrap();
        let [first, second, last] = [key_of(&link, 0), key_of(&link, 1), final_key(link.parent)];
        b.run_job(part(&link, 0), "0");
        b.run_job(part(&link, 1), "1");
        let then = FinalJob {
            queue: "jobs".to_owned(),
            headers: vec![(TRACK_HEADER.to_owned(), last.clone())],
            ..FinalJob::default()
        };
        let (batch, then) = (link.batch(VHOST), Some(Box::new(then)));
        b.call(CloseJobBatch {
            batch,
            then,
            allow_empty: false,
        })
        .unwrap();
        b.restart(60_000);
        assert_eq!(b.offer(part(&link, 0)), format!("={first}"));
        b.complete_next("sum");
        assert_eq!(b.results([&first, &second, &last]), "0 1 sum");
        assert_eq!(b.call(TakeDueLinks { from: 0 }).part.len(), 2);
        assert!(b.call(TakeDueLinks { from: 0 }).part.is_empty());
        release(&mut b, &link);
        b.restart(900);
        assert_eq!(b.results([&first, &second]), "0 1");
        assert!(b.call(TakeDueLinks { from: 0 }).part.is_empty());
        b.advance(2_000);
        assert!(b.segments().is_empty());
    }
}

#[test]
fn only_the_holder_stores_a_link_and_the_next_attempt_finds_it() {
    let mut b = with_settings("");
    b.offer(tracked("p"));
    let id = b.lease_next();
    let link = store(&mut b, id, 1, 2).unwrap();
    assert!(b.settle_with(id, "lost", failure));
    assert_eq!(store(&mut b, id, 1, 2), Err(ReportError::LeaseLost));
    b.restart(0);
    let page = b.call(Peek {
        vhost: VHOST,
        name: "jobs".to_owned(),
        from: 0,
        limit: 1,
        filter: Filter::default(),
        payload_bytes_max: 0,
    });
    let parent = page.unwrap().messages.remove(0);
    let content = Content::new(parent.form, parent.content.as_ref().unwrap());
    assert!(content.header(CONTINUED_HEADER.as_bytes()).is_some());
    b.lease_next();
    assert_eq!(store(&mut b, id, 1, 2), Err(ReportError::LeaseLost));
    assert_eq!(store(&mut b, id, 2, 3), Ok(link));
    // This attempt returns a result instead.
    assert!(b.settle_with(id, "1", completion));
    b.restart(0);
    let report = b.report_of("p").unwrap();
    assert!(report.link.is_none() && !report.is_pinned);
}

#[test]
fn a_cancelled_continuation_is_recorded_in_its_parent() {
    let mut b = with_settings("");
    let link = begin(&mut b, tracked("p"), 1).unwrap();
    let (queue, key, parent) = (queue_name("jobs"), link.parent_key, link.parent);
    b.call(MarkCancelled { queue, key, parent }).unwrap();
    b.restart(0);
    let reason = b.report_of("p").unwrap().reason();
    assert_eq!(reason, Some(DepartureReason::Cancelled));
}

#[test]
fn a_continuation_is_refused_beyond_the_limits() {
    let refusal = |b: &mut Broker, parent, parts| format!("{:?}", begin(b, parent, parts));
    let mut b = with_settings("max-results=6");
    assert!(refusal(&mut b, tracked("a").header(DEPTH_HEADER, "17"), 1).contains("16 times"));
    assert!(refusal(&mut b, tracked("b"), 6).contains("must be fewer"));
    let link = begin(&mut b, tracked("c"), 2).unwrap();
    assert!(refusal(&mut b, part(&link, 0), 1).contains("a part cannot continue"));
    assert!(refusal(&mut b, tracked("d"), 1).contains("NoRoom"));
    release(&mut b, &link);
    begin(&mut b, tracked("e"), 1).unwrap();
}

#[test]
fn a_part_that_outlasts_the_erasure_of_its_tenant_has_a_retention() {
    let mut b = with_settings("result-retention=1000");
    let link = begin(&mut b, tracked("p").key("acme"), 1).unwrap();
    b.offer(part(&link, 0));
    b.call(ForgetTenant {
        vhost: VHOST,
        name: "jobs".to_owned(),
        fairness_key: "acme".to_owned(),
        dry_run: false,
    })
    .unwrap();
    b.complete_next("1");
    b.restart(0);
    b.advance(2_000);
    assert!(b.segments().is_empty());
}

#[test]
fn a_part_that_returns_from_a_named_dead_letter_queue_stores_its_result() {
    let mut b = with_settings("dead-letter-queue=dead");
    let link = begin(&mut b, tracked("p"), 1).unwrap();
    b.offer(part(&link, 0));
    b.settle_next("boom", abandonment);
    let (vhost, name) = (VHOST, "dead".to_owned());
    let from = b.call(OpenRedrive { vhost, name }).unwrap();
    b.call(RedriveStep {
        queue: from.queue,
        positions: 0..from.end,
        filter: Filter::default(),
        to: None,
        count: 1,
        permitted: [("jobs".to_owned(), true)].into(),
        reclassify: Reclassify::All,
        dry_run: None,
    })
    .unwrap();
    b.complete_next("1");
    assert_eq!(b.results([&key_of(&link, 0)]), "1");
}
