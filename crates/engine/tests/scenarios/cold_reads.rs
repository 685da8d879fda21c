//! What a queue and its clients do while a background read is in progress.

use tanda_model::{
    ConnId, ConnRequest, Event, GetError, GetSpec, LeaseMode, MessageId, Output, QueueEvent,
    QueueRequest, Request, SubRequest, Take,
};

use crate::harness::late_reads::{Data, ReadMode};
use crate::harness::{CONN, Harness, Msg, build, delivered_ids, deliveries};
use crate::scenarios::throttles::per;

pub(super) const HELD: Take = Take::Held {
    ack_timeout_ms: None,
};

pub(super) const fn pop(wait_ms: u64) -> Take {
    Take::Leased {
        max: 1,
        lease_ms: None,
        wait_ms,
    }
}

/// Queue `cold` with its messages, of which the first is in a page. Reads are paused.
fn cold_queue() -> (Harness, Vec<MessageId>) {
    let mut h = Harness::with_config(build::paging_config(4, 1));
    h.create_plain("cold");
    let mut ids = h.publish_ids(&vec![Msg::to("cold"); 40]);
    assert_eq!(answers(get(&mut h, CONN, Take::NoAck)), [Ok(ids.remove(0))]);
    h.journal.reads.mode = ReadMode::LateOnly;
    h.journal.reads.is_paused = true;
    (h, ids)
}

fn get(h: &mut Harness, conn: ConnId, take: Take) -> Vec<Output> {
    let reply = build::reply_to(conn, h.token());
    let spec = GetSpec {
        take,
        ..build::get_spec("cold")
    };
    let mut out = h.handle(Request::Queue(reply, QueueRequest::Get(spec)));
    out.extend(h.run());
    out
}

/// The first message of each answer, in the order of the requests.
fn answers(out: Vec<Output>) -> Vec<Result<MessageId, GetError>> {
    let mut answers = std::collections::BTreeMap::new();
    for output in out {
        if let Event::Queue(token, QueueEvent::Got(got)) = output.event {
            answers.insert(
                token,
                got.map(|it| it.batch.expect("a message").items[0].id),
            );
        }
    }
    answers.into_values().collect()
}

fn complete_reads(h: &mut Harness) -> Vec<Output> {
    h.journal.reads.is_paused = false;
    h.run()
}

#[test]
fn other_queues_deliver_while_one_waits() {
    let (mut h, cold) = cold_queue();
    h.create_plain("warm");
    h.subscribe(CONN, "cold", None);
    h.subscribe(CONN, "warm", None);
    let warm = h.publish_ids(&[Msg::to("warm")]);
    assert_eq!(delivered_ids(&h.run()), warm);
    assert!(h.engine.next_deadline().is_none_or(|at| at > h.now));
    assert_eq!(delivered_ids(&complete_reads(&mut h)), cold);
}

#[test]
fn gets_wait_and_are_answered_in_order() {
    for take in [Take::NoAck, HELD, pop(0), pop(1)] {
        let (mut h, ids) = cold_queue();
        for _ in 0..10 {
            assert_eq!(answers(get(&mut h, CONN, take)), [], "{take:?}");
        }
        assert_eq!(answers(h.advance(10)), [], "{take:?}");
        let expected: Vec<_> = ids.into_iter().take(10).map(Ok).collect();
        assert_eq!(answers(complete_reads(&mut h)), expected, "{take:?}");
    }
}

#[test]
fn consumers_do_not_starve_a_waiting_get_or_peek() {
    for take in [HELD, Take::Oldest, Take::PeekNext { max: 2 }] {
        let (mut h, ids) = cold_queue();
        h.subscribe(CONN, "cold", None);
        assert_eq!(answers(get(&mut h, CONN, take)), [], "{take:?}");
        assert_eq!(answers(complete_reads(&mut h)), [Ok(ids[0])], "{take:?}");
    }
}

#[test]
fn the_get_of_a_closed_connection_takes_nothing() {
    for end in [ConnRequest::Disconnect, ConnRequest::Detach] {
        let (mut h, ids) = cold_queue();
        h.connect(ConnId(7));
        get(&mut h, ConnId(7), Take::NoAck);
        get(&mut h, CONN, Take::NoAck);
        h.handle(Request::Conn(ConnId(7), end));
        assert_eq!(answers(complete_reads(&mut h)), [Ok(ids[0])]);
    }
}

#[test]
fn a_get_is_refused_if_its_queue_is_deleted_meanwhile() {
    let (mut h, _) = cold_queue();
    get(&mut h, CONN, HELD);
    assert_eq!(h.engine.waiting_replies().count(), 1);
    h.admin(build::delete_queue("cold"));
    h.create_plain("other");
    h.publish(&[Msg::to("other")]);
    assert_eq!(answers(complete_reads(&mut h)), [Err(GetError::NotFound)]);
}

#[test]
fn a_ttl_of_zero_outlasts_the_read_if_a_consumer_is_ready() {
    let (mut h, mut ids) = cold_queue();
    h.subscribe(CONN, "cold", None);
    ids.extend(h.publish_ids(&[Msg::to("cold").ttl(0)]));
    assert_eq!(delivered_ids(&h.advance(5)), []);
    assert_eq!(delivered_ids(&complete_reads(&mut h)), ids);
}

#[test]
fn the_engine_is_idle_while_a_throttled_queue_waits_for_a_read() {
    for message in [
        Msg::to("cold"),
        Msg::to("cold").ttl(0),
        Msg::to("cold").ttl(1),
    ] {
        let (mut h, _) = cold_queue();
        let spec = build::subscribe_spec("cold", None, LeaseMode::Timed, vec![per("t", 100, 1)]);
        h.subscribe_with(CONN, spec);
        h.publish(&[message]);
        for _ in 0..3 {
            let is_busy = |_| h.engine.run(h.now, &mut h.journal, &mut Vec::new());
            assert!(!(0..20).all(is_busy));
            h.now = h.now.after_ms(1);
        }
    }
}

#[test]
fn a_failed_read_is_retried() {
    let (mut h, ids) = cold_queue();
    h.subscribe(CONN, "cold", None);
    h.journal.pages_unreadable = true;
    assert_eq!(delivered_ids(&complete_reads(&mut h)), []);
    h.journal.pages_unreadable = false;
    assert_eq!(delivered_ids(&h.advance(1_000)), ids);
}

#[test]
fn several_pages_of_a_lane_are_read_at_once() {
    let (mut h, _) = cold_queue();
    get(&mut h, CONN, HELD);
    let hinted = h.journal.reads.hinted.iter();
    assert!(hinted.filter(|it| matches!(it, Data::Page(_))).count() >= 4);
}

#[test]
fn a_worker_with_one_credit_finds_its_contents_prefetched() {
    for keys in [1, 3, 40] {
        let mut h = Harness::new();
        h.journal.reads.mode = ReadMode::LateOnly;
        h.create_plain("cold");
        for key in 0..keys {
            h.publish(&vec![Msg::to("cold").key(&key.to_string()); 120 / keys]);
        }
        let sub = h.subscribe(CONN, "cold", Some(1));
        h.run();
        for _ in 1..120 {
            let hinted = core::mem::take(&mut h.journal.reads.hinted);
            h.handle(Request::Sub(sub, SubRequest::Grant(1)));
            let at = deliveries(&h.run())[0].1.items[0].at;
            assert!(hinted.contains(&Data::Content(at)), "{keys} keys");
        }
    }
}
