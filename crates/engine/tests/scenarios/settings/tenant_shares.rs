//! `priority-scope`, `drop-largest` and `due-header`: what one tenant can take from another.

use tanda_model::{EngineConfig, WallOffset};

use crate::harness::{Harness, Msg, build};
use crate::scenarios::broker::{Broker, NACK, job};
use crate::scenarios::throttles::{by_header, per};

fn urgent(name: &str, priority: u8) -> Msg {
    Msg {
        priority,
        ..job(name).key(&name[..1])
    }
}

#[test]
fn priorities_by_key_order_a_tenant_and_take_no_turns_from_others() {
    let mut b = Broker::with_settings("max-priority=9 priority-scope=key");
    let a = [("a1", 0), ("a2", 9), ("a3", 5), ("a4", 9)];
    let all = a.into_iter().chain([("b1", 0), ("b2", 0), ("b3", 1)]);
    b.send(&all.map(|it| urgent(it.0, it.1)).collect::<Vec<_>>());
    let order = b.take_all("jobs");
    let of = |key| Vec::from_iter(order.split(' ').filter(|it| it.starts_with(key)));
    assert_eq!(of('a'), ["a2", "a4", "a3", "a1"]);
    assert_eq!(of('b'), ["b3", "b1", "b2"]);
    let keys: Vec<_> = order.split(' ').map(|it| &it[..1]).take(6).collect();
    assert!(keys.windows(2).all(|it| it[0] != it[1]), "{order}");
}

#[test]
fn a_flood_drops_only_its_own_messages_wherever_they_wait() {
    type Shape = fn(Msg) -> Msg;
    let shapes: [(&str, Shape); 4] = [
        ("", |it| it),
        ("", |it| it.delay(1_000)),
        ("", |it| it.ttl(1 << 30)),
        ("ordering-key=g", |it| it.header("g", "flood")),
    ];
    for (settings, shape) in shapes {
        for hot_bytes in [0, 1 << 30] {
            let mut b = Broker::over(Harness::with_config(EngineConfig {
                hot_bytes,
                pageable_hot: hot_bytes as u64 + 4,
                ..build::paging_config(8, 4)
            }));
            let limit = "max-length=60 overflow=drop-largest missing-ordering-key=unordered";
            (b.define_queue("jobs", &format!("{limit} {settings}"))).unwrap();
            b.send(&Vec::from_iter(
                (0..9).map(|n| job(&format!("b{n}")).key("b")),
            ));
            for burst in 0..12 {
                let name = |n| format!("a{burst}.{n}");
                b.send(&Vec::from_iter(
                    (0..25).map(|n| shape(job(&name(n)).key("a"))),
                ));
                b.send(&[job(&format!("c{burst}")).key("c")]);
            }
            b.advance(1_000);
            let left = b.take_all("jobs");
            let counts = ['a', 'b', 'c'].map(|key| left.matches(key).count());
            assert_eq!(counts, [39, 9, 12], "{settings} {hot_bytes}");
        }
    }
}

#[test]
fn a_due_header_delays_by_the_wall_clock() {
    let mut b = Broker::with_settings("due-header=eta max-attempts=1 dead-letter-queue=true");
    // The wall clock reads 2027-01-15T08:00:00Z.
    let offset = WallOffset(1_800_000_000_000 - b.now().0.cast_signed());
    b.h.engine.conditions().set_wall_offset(offset);
    let eta = |name, value| job(name).header("eta", value);
    b.send(&[
        eta("iso", "2027-01-15T09:00:01.0001+01:00"),
        eta("ms", "1800000002000"),
        eta("delayed", "1800000001500").delay(3_000),
        eta("past", "2020-01-01T00:00:00Z"),
        eta("empty", ""),
        eta("local", "2027-01-15T08:00:02"),
        eta("seconds", "1800000002"),
    ]);
    assert_eq!(b.offer(eta("words", "tomorrow")), "Ignored(DueTime)");
    b.offer_unconfirmed(eta("words", "tomorrow"));
    assert_eq!(b.take_all("jobs"), "past empty words");
    assert_eq!(b.work().stats.invalid_due_headers, 1);
    b.restart(1_000);
    for (ms, expected) in [
        (0, ""),
        (1, "iso"),
        (999, "ms local seconds"),
        (1_000, "delayed"),
    ] {
        b.advance(ms);
        assert_eq!(b.take_all("jobs"), expected);
    }
    // A dead letter is ready at once, although its header is still in the future.
    b.send(&[eta("later", "2099-01-01T00:00:00Z")]);
    b.act("later", tanda_model::manage::messages::Action::Release)
        .unwrap();
    b.take("jobs", NACK);
    assert_eq!(b.redrive("jobs.dlq", 0), 1);
    assert_eq!(b.take_all("jobs"), "later");
}

#[test]
fn a_few_large_messages_do_not_push_out_many_small_ones() {
    for limits in ["", "max-length=1000"] {
        let settings = format!("max-length-bytes=10000 overflow=drop-largest {limits}");
        let mut b = Broker::with_settings(&settings);
        b.send(&Vec::from_iter(
            (0..200).map(|n| job(&format!("b{n}")).key("b")),
        ));
        for burst in 0..6 {
            let large = |n| job(&format!("a{burst}{n}{}", "x".repeat(1_000))).key("a");
            b.send(&Vec::from_iter((0..5).map(large)));
            if burst == 3 {
                b.restart(0);
            }
        }
        let left = b.take_all("jobs");
        assert_eq!(['a', 'b'].map(|key| left.matches(key).count()), [9, 200]);
    }
}

#[test]
fn messages_count_with_their_sizes_whenever_they_were_stored() {
    const LIMIT: &str = "max-length-bytes=30000 overflow=drop-largest";
    type Arrival = fn(&mut Broker, &[Msg]);
    let before_the_limit: Arrival = |b, messages| {
        b.send(messages);
        b.change("jobs", LIMIT).unwrap();
    };
    let by_redrive: Arrival = |b, messages| {
        b.change("jobs", LIMIT).unwrap();
        b.send(messages);
        let worker = b.worker("w", "jobs", None);
        for name in b.order() {
            b.nack("jobs", &name);
        }
        b.unsubscribe(worker);
        assert_eq!(b.redrive("jobs.dlq", 0), 29);
    };
    let under_the_limit: Arrival = |b, messages| {
        b.change("jobs", LIMIT).unwrap();
        b.send(messages);
    };
    let before_the_overflow: Arrival = |b, messages| {
        b.change("jobs", "max-length-bytes=30000").unwrap();
        b.send(messages);
        b.advance(1_000);
        b.change("jobs", LIMIT).unwrap();
    };
    let arrivals = [
        before_the_limit,
        by_redrive,
        under_the_limit,
        before_the_overflow,
    ];
    for (case, arrive) in arrivals.into_iter().enumerate() {
        for (hot_bytes, restarts) in [(1 << 30, 0), (1 << 30, 1), (0, 0), (0, 1), (0, 2)] {
            let mut b = Broker::over(Harness::with_config(EngineConfig {
                hot_bytes,
                pageable_hot: hot_bytes as u64 + 4,
                ..build::paging_config(8, 4)
            }));
            b.define_queue("jobs", "max-attempts=1").unwrap();
            let large = |n| job(&format!("a{n:02}{}", "x".repeat(997))).key("a");
            arrive(&mut b, &Vec::from_iter((0..29).map(large)));
            for _ in 0..restarts {
                b.restart(0);
                b.advance(1_000);
                b.snapshot();
            }
            b.advance(1_000);
            b.fill(0..400, |n| job(&format!("b{n:03}")).key("b"));
            let left = b.take_all("jobs");
            let counts = ['a', 'b'].map(|key| left.matches(key).count());
            assert_eq!(counts, [28, 400], "{case} {hot_bytes} {restarts}");
        }
    }
}

#[test]
fn the_sizes_of_paged_messages_are_known_after_a_restart() {
    let mut b = Broker::over(Harness::with_config(EngineConfig {
        hot_bytes: 0,
        pageable_hot: 4,
        ..build::paging_config(8, 4)
    }));
    let settings = "max-length-bytes=100000 overflow=drop-largest";
    b.define_queue("jobs", settings).unwrap();
    // The messages at both ends stay in memory, and say nothing about the others.
    let len = |n| if (40..136).contains(&n) { 996 } else { 0 };
    b.fill(0..176, |n| {
        job(&format!("a{n:03}{}", "x".repeat(len(n)))).key("a")
    });
    b.advance(1_000);
    b.snapshot();
    b.restart(0);
    b.advance(1_000);
    b.fill(0..200, |n| {
        job(&format!("b{n:03}{}", "y".repeat(96))).key("b")
    });
    assert_eq!(b.take_all("jobs").matches('b').count(), 200);
}

#[test]
fn equal_backlogs_lose_their_oldest_message_whichever_key_came_first() {
    for keys in ["abcd", "dcba"] {
        let mut b = Broker::with_settings("max-length=3 overflow=drop-largest");
        for (n, key) in keys.chars().cycle().take(9).enumerate() {
            b.send(&[job(&n.to_string()).key(&key.to_string())]);
        }
        assert_eq!(b.take_all("jobs"), "6 7 8", "{keys}");
    }
}

#[test]
fn a_key_without_ready_messages_loses_its_oldest_wherever_it_is_stored() {
    for restarts in [false, true] {
        let mut b = Broker::with_settings("max-length=60 overflow=drop-largest");
        for burst in 0..10 {
            // The later messages are due first, and reuse the slots of dropped ones.
            let delayed = |n: u64| job(&format!("m{n}")).key("a").delay(2_000 - n);
            b.send(&Vec::from_iter((burst * 10..(burst + 1) * 10).map(delayed)));
            if restarts {
                b.restart(0);
            }
        }
        b.advance(2_000);
        let left = b.take_all("jobs");
        let mut left = Vec::from_iter(left.split(' '));
        left.sort_unstable();
        assert_eq!(left, Vec::from_iter((40..100).map(|n| format!("m{n}"))));
    }
}

#[test]
fn an_ordered_queue_drops_the_same_messages_from_a_batch_as_one_by_one() {
    let messages = Vec::from_iter((0..30).map(|n: usize| {
        let key = ["a", "b", "a", "c", "b"][n % 5];
        (job(&format!("{key}{n}")).key(key)).header("g", ["x", "y", "z"][n % 3])
    }));
    let fates = [1, 30].map(|batch| {
        let settings = "max-length=4 overflow=drop-largest ordering-key=g dead-letter-queue=dead";
        let mut b = Broker::with_settings(settings);
        b.define_queue("dead", "").unwrap();
        messages.chunks(batch).for_each(|it| b.send(it));
        b.take_all("dead")
    });
    assert_eq!(fates[0].split(' ').count(), 26);
    assert_eq!(fates[0], fates[1]);
}

#[test]
fn a_key_whose_messages_a_throttle_cannot_read_loses_its_own() {
    let mut b = Broker::with_settings("max-length=4 overflow=drop-largest");
    b.send(&[job("b0").key("b").delay(5_000)]);
    let worker = b.throttled("w", "jobs", None, &[by_header(per("api", 9, 1_000), "to")]);
    b.h.journal.contents_unreadable = true;
    b.send(&["a0", "a1", "a2"].map(|it| job(it).key("a").header("to", "x")));
    b.send(&[job("c0").key("c").delay(6_000)]);
    b.h.journal.contents_unreadable = false;
    b.unsubscribe(worker);
    b.advance(6_000);
    let left = b.take_all("jobs");
    assert_eq!(
        ['a', 'b', 'c'].map(|key| left.matches(key).count()),
        [2, 1, 1]
    );
}
