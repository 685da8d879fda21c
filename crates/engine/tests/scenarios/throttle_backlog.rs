//! A backlog that waits for a throttle on a header moves to pages, and stops no other message.

use std::ops::Range;

use tanda_model::{
    AdminReply, EngineConfig, Event, GetError, GetSpec, MessageId, MessageStatus, Overflow,
    QueueEvent, QueueRequest, QueueSpec, Request, Take, ThrottleSpec,
};

use crate::harness::late_reads::ReadMode;
use crate::harness::{CONN, Harness, Msg, build};
use crate::scenarios::broker::{Broker, job};
use crate::scenarios::cold_reads::{HELD, pop};
use crate::scenarios::throttles::{by_header, by_key, or_free, patient, per};

const PAGE: u32 = 16;

fn broker_with(spec: QueueSpec) -> Broker {
    let mut b = Broker::over(Harness::with_config(EngineConfig {
        segment_shift: 16,
        page_messages: PAGE,
        lane_hot: 16,
        hot_bytes: 0,
        pageable_hot: 32,
        throttled_hot: 32,
        quantum: 1,
        slice_messages: 64,
        ..EngineConfig::default()
    }));
    b.h.journal.reads.mode = ReadMode::LateOnly;
    b.h.create(spec);
    b
}

fn broker() -> Broker {
    broker_with(patient("jobs"))
}

fn per_site(rate: u64) -> ThrottleSpec {
    or_free(by_header(per("sites", rate, 1_000), "site"))
}

fn message(n: usize, site: usize) -> Msg {
    job(&n.to_string()).header("site", &site.to_string())
}

fn send(b: &mut Broker, numbers: Range<usize>, message: impl Fn(usize) -> Msg) {
    let messages: Vec<_> = numbers.map(message).collect();
    messages.chunks(200).for_each(|batch| b.send(batch));
}

fn delivered(b: &mut Broker) -> Vec<usize> {
    b.order().iter().map(|name| name.parse().unwrap()).collect()
}

fn next_window(b: &mut Broker) -> Vec<usize> {
    b.advance(1_000);
    delivered(b)
}

fn pages(b: &Broker) -> usize {
    b.h.journal.pages.iter().flatten().count()
}

#[test]
fn other_messages_pass_and_each_bucket_keeps_its_order_and_rate() {
    let kinds: [fn(usize, Msg) -> Msg; 4] = [
        |_, it| it,
        |site, it| it.key(&site.to_string()),
        |_, it| it.ttl(1 << 30),
        |_, it| Msg {
            transient: true,
            ..it
        },
    ];
    for (kind, sites) in kinds.into_iter().flat_map(|it| [(it, 1), (it, 20)]) {
        let mut b = broker();
        send(&mut b, 0..600, |n| kind(n % sites, message(n, n % sites)));
        b.throttled("w", "jobs", None, &[per_site(60 / sites as u64)]);
        assert_eq!(delivered(&mut b).len(), 60);
        assert_eq!(b.counts("jobs").throttled, 540);
        assert!(pages(&b) >= 400 / PAGE as usize, "{}", pages(&b));
        b.send(&[message(600, 99), job("601")]);
        assert_eq!(delivered(&mut b), [600, 601]);
        b.h.assert_replicated();
        for first in (60..600).step_by(60) {
            let mut both = [next_window(&mut b), (first..first + 60).collect()];
            both.iter_mut().for_each(|it| it.sort_by_key(|n| n % sites));
            assert_eq!(both[0], both[1]);
        }
        assert_eq!(pages(&b), 0);
    }
}

#[test]
fn other_keys_are_served_while_a_backlog_is_sorted_without_credit() {
    let mut b = broker();
    send(&mut b, 0..300, |n| message(n, 0).key("big").weight(10));
    b.send(&[job("300").key("big").weight(10), job("301").key("small")]);
    let worker = b.throttled("w", "jobs", Some(2), &[per_site(1)]);
    assert_eq!(delivered(&mut b), [0, 301]);
    assert_eq!(
        (b.counts("jobs").throttled, b.counts("jobs").ready),
        (299, 1)
    );
    b.grant(worker, 1);
    assert_eq!(delivered(&mut b), [300]);
}

#[test]
fn a_new_leader_sorts_the_pages_again() {
    for has_snapshot in [false, true] {
        let mut b = broker();
        b.throttled("w", "jobs", None, &[per_site(2)]);
        send(&mut b, 0..400, |n| message(n, n % 2));
        assert_eq!(delivered(&mut b), [0, 1, 2, 3]);
        if has_snapshot {
            b.snapshot();
        }
        b.restart(0);
        b.send(&[job("400")]);
        b.throttled("w", "jobs", None, &[per_site(2)]);
        assert_eq!(delivered(&mut b), [400]);
        let mut next = next_window(&mut b);
        next.sort_by_key(|n| n % 2);
        assert_eq!(next, [4, 6, 5, 7]);
    }
}

#[test]
fn paged_lists_of_one_bucket_keep_their_priorities_and_weights() {
    let mut b = broker();
    b.throttled("w", "jobs", None, &[per_site(100)]);
    send(&mut b, 0..400, |n| message(n, 0).key("light"));
    send(&mut b, 400..700, |n| message(n, 0).key("heavy").weight(3));
    send(&mut b, 700..800, |n| Msg {
        priority: 1,
        ..message(n, 0)
    });
    assert_eq!(delivered(&mut b).len(), 100);
    assert_eq!(next_window(&mut b), Vec::from_iter(700..800));
    let mut next = next_window(&mut b);
    next.sort_by_key(|n| *n >= 400);
    assert_eq!(next, Vec::from_iter((100..125).chain(400..475)));
}

#[test]
fn a_backlog_stays_in_its_pages_while_a_second_throttle_holds_it() {
    let slow = || per("slow", 6, 4_000);
    for second in [by_key(slow()), by_header(slow(), "site")] {
        let mut b = broker();
        b.throttled("w", "jobs", None, &[per_site(4), second]);
        send(&mut b, 0..1_000, |n| message(n, 0).key("a"));
        let records = b.h.journal.records.len();
        b.advance(15_000);
        assert_eq!(delivered(&mut b), Vec::from_iter(0..24));
        let added = b.h.journal.records.len() - records;
        // Moving the backlog even once would load and write each page.
        assert!(added < 2 * pages(&b), "{added} records");
    }
}

#[test]
fn a_withdrawn_throttle_releases_its_pages_in_order() {
    let mut b = broker();
    let first = b.throttled("v", "jobs", Some(2), &[per_site(1)]);
    send(&mut b, 0..300, |n| message(n, 0));
    assert_eq!(next_window(&mut b), [0, 1]);
    send(&mut b, 300..400, |n| message(n, 0));
    // The lists are still paged when the next consumer arrives.
    b.h.journal.pages_unreadable = true;
    b.unsubscribe(first);
    b.got();
    b.worker("w", "jobs", None);
    b.h.journal.pages_unreadable = false;
    assert_eq!(next_window(&mut b), Vec::from_iter(2..400));
}

#[test]
fn woken_messages_outlast_their_throttle() {
    for count in [3, 4, 40] {
        let mut b = broker();
        let first = b.throttled("v", "jobs", Some(3), &[per_site(2)]);
        send(&mut b, 0..count, |n| message(n, 0));
        assert_eq!(next_window(&mut b), [0, 1, 2]);
        b.unsubscribe(first);
        b.got();
        b.worker("w", "jobs", None);
        assert_eq!(next_window(&mut b), Vec::from_iter(3..count));
    }
}

#[test]
fn an_unreadable_page_stops_only_its_own_list() {
    let mut b = broker();
    b.throttled("w", "jobs", None, &[per_site(100)]);
    send(&mut b, 0..200, |n| message(n, 0));
    assert_eq!(delivered(&mut b).len(), 100);
    b.h.journal.pages_unreadable = true;
    let mut all = next_window(&mut b);
    assert!(all.len() < 100);
    b.send(&[message(200, 0).key("other")]);
    assert_eq!(delivered(&mut b), [200]);
    b.h.journal.pages_unreadable = false;
    all.extend(next_window(&mut b));
    assert_eq!(all, Vec::from_iter(100..200));
}

#[test]
fn paged_messages_are_explained_expired_dropped_and_purged() {
    let mut b = broker_with(QueueSpec {
        max_length: Some(build::max_length(300, Overflow::DropHead)),
        ..patient("jobs")
    });
    b.throttled("w", "jobs", None, &[per_site(1)]);
    send(&mut b, 0..300, |n| Msg {
        ttl_ms: (n >= 200).then_some(500),
        ..message(n, 0)
    });
    assert_eq!(delivered(&mut b), [0]);
    b.h.journal.reads.mode = ReadMode::Late;
    for name in ["1", "150", "299"] {
        let AdminReply::Explained(Ok(it)) = b.admin(build::explain("jobs", Some(b.id(name))))
        else {
            panic!("the queue exists");
        };
        assert!(
            matches!(it.message, Some(MessageStatus::Throttled { .. })),
            "{it:?}"
        );
    }
    b.advance(600);
    assert_eq!(b.counts("jobs").throttled, 199);
    send(&mut b, 300..450, |n| message(n, 0));
    assert_eq!(next_window(&mut b), [50]);
    assert_eq!(
        b.admin(build::purge_queue("jobs")),
        AdminReply::Purged(Ok(299))
    );
    assert_eq!(b.counts("jobs").depth, 0);
}

#[test]
fn a_later_ttl_of_the_queue_expires_paged_messages() {
    let mut b = broker();
    b.throttled("w", "jobs", None, &[per_site(1)]);
    send(&mut b, 0..200, |n| message(n, 0));
    assert_eq!(delivered(&mut b), [0]);
    b.change("jobs", "message-ttl=500").unwrap();
    b.advance(600);
    assert_eq!(b.counts("jobs").expired, 199);
}

fn request_get(b: &mut Broker, take: Take) {
    let reply = build::reply_to(CONN, b.h.token());
    let spec = GetSpec {
        take,
        ..build::get_spec("jobs")
    };
    b.handle(Request::Queue(reply, QueueRequest::Get(spec)));
}

fn answers(b: &mut Broker) -> Vec<Result<Option<MessageId>, GetError>> {
    b.run();
    let answers = b.out.drain(..).filter_map(|output| {
        let Event::Queue(_, QueueEvent::Got(got)) = output.event else {
            return None;
        };
        Some(got.map(|it| it.batch.map(|batch| batch.items[0].id)))
    });
    answers.collect()
}

#[test]
fn a_get_waits_until_the_throttled_messages_before_a_free_one_are_sorted() {
    let cases = [
        (ReadMode::LateOnly, 100, 1),
        (ReadMode::Immediate, 1_500, 1),
        (ReadMode::Immediate, 1_100, 1_100),
    ];
    for (mode, count, keys) in cases {
        for take in [Take::NoAck, HELD, pop(0)] {
            let mut b = broker();
            b.h.journal.reads.mode = mode;
            b.throttled("w", "jobs", Some(1), &[per_site(1)]);
            send(&mut b, 0..count, |n| {
                message(n, usize::from(n == count - 1)).key(&(n % keys).to_string())
            });
            (0..2).for_each(|_| request_get(&mut b, take));
            let free = b.id(&(count - 1).to_string());
            assert_eq!(
                answers(&mut b),
                [Ok(Some(free)), Ok(None)],
                "{count} {take:?}"
            );
        }
    }
}

#[test]
fn a_get_waits_for_the_page_of_a_wait_list_unless_that_is_unreadable() {
    for take in [Take::NoAck, HELD, pop(0)] {
        for is_unreadable in [false, true] {
            let mut b = broker();
            b.throttled("w", "jobs", Some(100), &[per_site(100)]);
            send(&mut b, 0..250, |n| message(n, 0));
            request_get(&mut b, take);
            assert_eq!(answers(&mut b), [Ok(None)]);
            b.h.journal.pages_unreadable = is_unreadable;
            b.advance(1_000);
            (0..=100).for_each(|_| request_get(&mut b, take));
            let all = answers(&mut b);
            let end = 100 + all.iter().flatten().flatten().count();
            assert_eq!(end == 200, !is_unreadable, "{end} {take:?}");
            let expected = (100..=200).map(|n| Ok((n < end).then(|| b.id(&n.to_string()))));
            assert_eq!(all, Vec::from_iter(expected), "{take:?}");
        }
    }
}

#[test]
fn a_get_that_waits_for_sorting_is_refused_if_its_queue_is_deleted() {
    let mut b = broker();
    b.h.journal.reads.mode = ReadMode::Immediate;
    b.throttled("w", "jobs", Some(1), &[per_site(1)]);
    send(&mut b, 0..100, |n| message(n, 0));
    request_get(&mut b, HELD);
    let (reply, request) = (
        build::reply_to(CONN, b.h.token()),
        build::delete_queue("jobs"),
    );
    b.handle(Request::Admin { reply, request });
    assert_eq!(answers(&mut b), [Err(GetError::NotFound)]);
}
