//! The job that `tanda-on-dead-letter` names.

use tanda_model::Settlement;
use tanda_model::report::{NAME_HEADER, ON_DEAD_LETTER_HEADER};
use tanda_wire::amqp::Value;

use super::{abandonment, failure, with_settings};
use crate::harness::{Msg, build};
use crate::scenarios::broker::{Broker, job};
use crate::scenarios::declared::args;

const TARGETS: [&str; 3] = ["", "dead-letter-queue=dead", "dead-letter-queue=false"];

fn notifying(args: &str) -> Msg {
    job(args)
        .header(NAME_HEADER, "resize")
        .header(ON_DEAD_LETTER_HEADER, "notify")
}

fn notice(error: &str) -> String {
    format!(r#"{{"name":"resize","args":[1],"error":"{error}"}}"#)
}

#[test]
fn a_crash_after_any_record_leaves_the_job_or_one_notice() {
    for target in TARGETS {
        for kept in 0.. {
            let mut b = with_settings(&format!("visibility-timeout=100 {target}"));
            b.offer(notifying("[1]"));
            let end = b.h.journal.records.len() + kept;
            b.settle_next("boom", abandonment);
            let Some(records) = b.h.journal.records.get(..end) else {
                assert!(kept > 3);
                break;
            };
            b.h.restart_from(records.to_vec(), 0);
            b.advance(600_000);
            let found = b.take_all("jobs");
            assert!(
                found == "[1]" || found == notice("boom"),
                "{target} {kept}: {found}"
            );
        }
    }
}

#[test]
fn every_final_failure_but_an_overflow_sends_a_notice() {
    let cases: [(_, fn(&mut Broker), _); 5] = [
        (
            "max-attempts=1",
            |b| b.settle_next("boom", failure),
            notice("boom"),
        ),
        (
            "on-failure=dlq",
            |b| b.settle_next("boom", failure),
            notice("boom"),
        ),
        (
            "max-attempts=1 visibility-timeout=50",
            |b| _ = b.lease_next(),
            notice("lease_expired"),
        ),
        ("message-ttl=80", |_| (), notice("expired")),
        ("max-length=1", |b| _ = b.offer(job("b")), "b".to_owned()),
    ];
    for target in TARGETS {
        for (settings, end, expected) in &cases {
            let mut b = with_settings(&format!("{settings} {target}"));
            b.offer(notifying("[1]"));
            end(&mut b);
            b.advance(100);
            b.restart(0);
            assert_eq!(&b.take_all("jobs"), expected, "{settings} {target}");
        }
    }
}

#[test]
fn a_notice_waits_for_room_and_has_no_notice_itself() {
    let mut b = with_settings("overflow=reject-publish");
    b.offer(notifying("[1]"));
    let id = b.lease_next();
    b.change("jobs", "max-length=0").unwrap();
    assert!(b.settle_with(id, "boom", abandonment));
    b.snapshot();
    b.restart(0);
    assert_eq!(b.held("jobs"), (0, 0));
    b.change("jobs", "max-length=null").unwrap();
    b.advance(2_000);
    assert_eq!(b.take("jobs", Settlement::Reject), Some(notice("boom")));
    b.advance(2_000);
    assert_eq!(b.held("jobs"), (0, 0));
}

#[test]
fn the_job_of_a_schedule_has_a_notice() {
    let mut b = with_settings("");
    let mut request = build::set_schedule("jobs", "s", build::every(60_000));
    let headers = [(NAME_HEADER, "resize"), (ON_DEAD_LETTER_HEADER, "notify")];
    request.spec.message.headers = args(&headers.map(|it| (it.0, Value::text(it.1))));
    request.spec.message.payload = "[1]".into();
    b.call(request).unwrap();
    b.advance(60_000);
    b.settle_next("boom", abandonment);
    assert_eq!(b.take_all("jobs"), notice("boom"));
}
