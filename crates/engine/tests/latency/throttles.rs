//! Throttles come close to their limits over long links, and never exceed them.

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::SeedableRng;
use tanda_model::cluster::call::CallKind;
use tanda_model::cluster::throttle::{GrantRequest, TokenRequest};
use tanda_model::{
    AdminReply, Call, EngineConfig, GroupId, GroupRequest, LeaseMode, Millis, NodeId, QueueRequest,
    Request, SubId, SubRequest, ThrottleSpec, VhostId,
};

use super::network::{Delivery, Network};
use crate::harness::random::Random;
use crate::harness::{CONN, Msg, batch, build};
use crate::scenarios::throttles::{and, by_header, per};

const QUEUES: [&str; 3] = ["a", "b", "c"];
pub(super) const SUB: SubId = SubId {
    conn: CONN,
    token: 7,
};

/// The data groups have one queue each.
pub(super) fn network() -> Network {
    let mut net = Network::new(40, &EngineConfig::default());
    assert_eq!(QUEUES.map(|it| net.create(it)), [1, 2, 3]);
    net
}

pub(super) fn publish(net: &mut Network, group: usize, count: u64) {
    let messages = vec![Msg::to(QUEUES[group - 1]); count.try_into().unwrap()];
    let request = QueueRequest::Publish(batch(&messages));
    net.handle(group, Request::Queue(build::reply_to(CONN, 0), request));
}

pub(super) fn subscribe(net: &mut Network, group: usize, throttle: &ThrottleSpec) {
    let throttles = vec![throttle.clone()];
    let spec = build::subscribe_spec(QUEUES[group - 1], None, LeaseMode::Timed, throttles);
    net.handle(group, Request::Sub(SUB, SubRequest::Subscribe(spec)));
}

/// Checks the times at which the messages were leased, and those at which they were sent.
pub(super) fn assert_within_limits(deliveries: &[Delivery], throttle: &ThrottleSpec) {
    let clocks: [fn(&Delivery) -> Millis; 2] = [|it| it.leased_at, |it| it.sent_at];
    for clock in clocks {
        let mut times: Vec<_> = deliveries.iter().map(clock).collect();
        times.sort_unstable();
        for limit in &throttle.limits {
            let max = usize::try_from(limit.max_deliveries).unwrap();
            for it in times.windows(max + 1) {
                assert!(it[0].until(it[max]) >= limit.window_ms, "{limit:?}: {it:?}");
            }
        }
    }
}

/// The deliveries of the next `ms`.
pub(super) fn measure(net: &mut Network, ms: u64) -> Vec<Delivery> {
    let start = net.deliveries.len();
    net.advance(ms);
    net.deliveries[start..].to_vec()
}

#[test]
fn a_throttle_reaches_nine_tenths_of_its_limit() {
    let cases = [
        (10, 100, 1, 3_000, 40),
        (2, 4_000, 1, 80_000, 40),
        (1, 1_000, 2, 20_000, 2),
        (5, 1_000, 2, 20_000, 2),
        (100, 1_000, 3, 10_000, 2),
    ];
    for (max, window_ms, groups, ms, round_trip_ms) in cases {
        let (mut net, throttle) = (network(), per("api", max, window_ms));
        net.round_trip_ms = round_trip_ms;
        let (allowed, warm_up_ms) = (max * ms / window_ms, 2_000 + 2 * window_ms);
        for group in 1..=groups {
            publish(&mut net, group, allowed + max * warm_up_ms / window_ms);
            subscribe(&mut net, group, &throttle);
        }
        net.advance(warm_up_ms);
        let sent = measure(&mut net, ms);
        let case = format!("{} of {allowed} in {groups} groups ", sent.len());
        println!("{case}");
        assert!(sent.len() as u64 * 10 >= allowed * 9, "{case}");
        for group in 1..=groups {
            let own = sent.iter().filter(|it| it.group == group).count();
            assert!(own * 2 * groups >= sent.len(), "{own} in {group}, {case}");
        }
        assert_within_limits(&net.deliveries, &throttle);
    }
}

#[test]
fn a_throttle_holds_across_failovers_and_changing_commit_times() {
    for seed in 0..8 {
        println!("seed {seed}");
        let mut random = Random(SplitMix64::seed_from_u64(seed));
        let throttle = per(
            "api",
            random.pick(&[1, 3, 10]),
            random.pick(&[30, 100, 700]),
        );
        let mut net = network();
        (1..=3).for_each(|it| subscribe(&mut net, it, &throttle));
        for _ in 0..100 {
            let (group, data_group) = (random.index(4), 1 + random.index(3));
            match random.below(40) {
                0 => {
                    net.restart(group);
                    if group > 0 {
                        subscribe(&mut net, group, &throttle);
                    }
                }
                1..4 => net.unreachable = random.chance(20).then_some(0),
                4..20 => net.extra_commit_ms[group] = random.pick(&[0, 0, 20, 150]),
                _ => publish(&mut net, data_group, random.below(30)),
            }
            net.advance(random.below(300));
        }
        net.unreachable = None;
        publish(&mut net, 1, 1);
        assert!(!measure(&mut net, 5_000).is_empty());
        assert_within_limits(&net.deliveries, &throttle);
    }
}

#[test]
fn slow_commits_and_reads_do_not_stop_a_throttled_queue() {
    for (commit_ms, read_ms) in [
        ([1_200; 4], 0),
        ([5_000; 4], 0),
        ([1_500, 0, 0, 0], 0),
        ([0, 3_000, 0, 0], 0),
        ([0; 4], 1_200),
        ([0; 4], 7_000),
    ] {
        for throttle in [per("api", 2, 1_000), per("api", 1, 20_000)] {
            let mut net = network();
            for group in [1, 2] {
                publish(&mut net, group, 200);
                subscribe(&mut net, group, &throttle);
            }
            net.advance(3_000);
            net.extra_commit_ms = commit_ms;
            net.read_ms = read_ms;
            net.advance(30_000);
            let sent = measure(&mut net, 180_000);
            for group in [1, 2] {
                let count = sent.iter().filter(|it| it.group == group).count();
                assert!(
                    count >= 2,
                    "{count} in {group}: {commit_ms:?} {read_ms} {throttle:?}"
                );
            }
            assert_within_limits(&net.deliveries, &throttle);
        }
    }
}

#[test]
fn a_message_with_several_throttles_gets_all_its_tokens_despite_slow_commits() {
    let mut net = network();
    net.extra_commit_ms = [1_200; 4];
    publish(&mut net, 1, 5);
    let throttles = ["w", "x", "y", "z"].map(|it| per(it, 10, 1_000)).into();
    let spec = build::subscribe_spec("a", None, LeaseMode::Connection, throttles);
    // An owner would need no tokens.
    let idle = build::subscribe_spec("b", None, LeaseMode::Connection, spec.throttles.clone());
    net.handle(2, Request::Sub(SUB, SubRequest::Subscribe(idle)));
    net.handle(1, Request::Sub(SUB, SubRequest::Subscribe(spec)));
    assert_eq!(measure(&mut net, 120_000).len(), 5);
}

#[test]
fn a_new_grantor_counts_open_tokens_for_their_whole_term() {
    for offset_ms in (0..12_000).step_by(1_500) {
        let mut net = network();
        let throttle = per("api", 1, 1_000);
        net.extra_commit_ms[1] = 5_000;
        for group in [1, 2] {
            publish(&mut net, group, 50);
            subscribe(&mut net, group, &throttle);
        }
        net.advance(20_000 + offset_ms);
        net.restart(0);
        assert!(!measure(&mut net, 60_000).is_empty());
        assert_within_limits(&net.deliveries, &throttle);
    }
}

#[test]
fn a_delivery_waits_if_its_commit_is_faster_than_the_earlier_ones() {
    let (mut net, throttle) = (network(), per("api", 2, 400));
    net.extra_commit_ms[1] = 150;
    publish(&mut net, 1, 100);
    subscribe(&mut net, 1, &throttle);
    net.advance(5_000);
    net.extra_commit_ms[1] = 0;
    assert_eq!(measure(&mut net, 2_000).len(), 10);
    assert_within_limits(&net.deliveries, &throttle);
}

#[test]
fn a_second_limit_applies_to_other_groups() {
    let (mut net, short) = (network(), per("api", 10, 100));
    publish(&mut net, 1, 400);
    [1, 3]
        .into_iter()
        .for_each(|it| subscribe(&mut net, it, &short));
    net.advance(2_000);
    let both = and(short, 15, 2_000);
    subscribe(&mut net, 2, &both);
    net.advance(1_000);
    let sent = measure(&mut net, 6_000);
    assert!(sent.len() >= 30, "{}", sent.len());
    assert_within_limits(&sent, &both);
}

#[test]
fn messages_that_wait_for_a_consumer_ask_for_tokens_once_a_second() {
    let mut net = network();
    let messages = vec![Msg::to("a").header("site", "x"); 20];
    let request = QueueRequest::Publish(batch(&messages));
    net.handle(1, Request::Queue(build::reply_to(CONN, 0), request));
    let throttles = vec![by_header(per("api", 100, 5_000), "site")];
    subscribe(&mut net, 2, &throttles[0]);
    net.advance(200);
    let spec = build::subscribe_spec("a", Some(1), LeaseMode::Timed, throttles);
    net.handle(1, Request::Sub(SUB, SubRequest::Subscribe(spec)));
    net.advance(2_000);
    let asks = |net: &Network| {
        let calls = net.calls.iter().map(|(_, it)| &it.0);
        calls
            .filter(|it| matches!(it, CallKind::TenantGrants(it, _) if !it.tokens.asks.is_empty()))
            .count()
    };
    let before = asks(&net);
    net.advance(10_000);
    assert_eq!(net.deliveries.len(), 1);
    assert!(asks(&net) - before <= 10, "{}", asks(&net) - before);
    // A consumer does not wait for that second.
    for _ in 0..5 {
        net.handle(1, Request::Sub(SUB, SubRequest::Grant(1)));
        assert_eq!(measure(&mut net, 300).len(), 1);
    }
}

#[test]
fn a_group_declares_its_throttles_again_after_a_late_request_has_replaced_them() {
    let mut net = network();
    (1..=2).for_each(|it| subscribe(&mut net, it, &per("api", 10, 5_000)));
    net.advance(200);
    publish(&mut net, 1, 1);
    assert_eq!(measure(&mut net, 10_000).len(), 1);
    // The group's former leader had no throttles.
    let late = TokenRequest {
        group: GroupId(1),
        declared: Some(Vec::new()),
        ..TokenRequest::default()
    };
    let late = CallKind::of_grant_request(GrantRequest {
        tokens: late,
        ..GrantRequest::default()
    });
    net.admin(0, GroupRequest::Call(Call(late)));
    publish(&mut net, 1, 1);
    assert_eq!(measure(&mut net, 10_000).len(), 1);
}

#[test]
fn queues_in_different_groups_take_turns() {
    for (max, window_ms, round_trip_ms) in [
        (1, 1_000, 40),
        (1, 200, 2),
        (1, 5_000, 40),
        (2, 1_000, 40),
        (8, 1_000, 40),
    ] {
        // The queues `a`, `d` and `g` share a group.
        for names in [&["a", "b", "c"][..], &["a", "d", "g", "b"]] {
            let mut net = network();
            assert_eq!(["d", "e", "f", "g"].map(|it| net.create(it)), [1, 2, 3, 1]);
            net.round_trip_ms = round_trip_ms;
            let throttle = per("api", max, window_ms);
            for (token, name) in (0..).zip(names) {
                let group = net.home(name);
                let request = QueueRequest::Publish(batch(&vec![Msg::to(name); 150]));
                net.handle(group, Request::Queue(build::reply_to(CONN, 0), request));
                let spec = build::subscribe_spec(
                    *name,
                    None,
                    LeaseMode::Connection,
                    vec![throttle.clone()],
                );
                net.handle(
                    group,
                    Request::Sub(SubId { conn: CONN, token }, SubRequest::Subscribe(spec)),
                );
            }
            net.advance(5 * window_ms);
            let sent = measure(&mut net, 36 * window_ms);
            let order: Vec<_> = sent.iter().map(|it| it.token).collect();
            let case = format!("{max} in {window_ms} ms: {order:?}");
            assert!(order.len() as u64 >= 27 * max, "{case}");
            for (token, _) in (0..).zip(names) {
                let gaps: Vec<_> = order.split(|it| *it == token).map(<[_]>::len).collect();
                let round = max * names.len() as u64;
                assert!(gaps.iter().all(|it| *it as u64 <= round + max), "{case}");
                assert!(gaps.len() * names.len() * 10 >= order.len() * 9, "{case}");
            }
            assert_within_limits(&net.deliveries, &throttle);
        }
    }
}

#[test]
fn a_data_group_gets_its_part_beside_a_busy_queue_of_the_meta_group() {
    for (max, window_ms, round_trip_ms) in [(4, 2_000, 40), (40, 1_000, 40), (10, 300, 2)] {
        let mut net = network();
        net.round_trip_ms = round_trip_ms;
        net.create_in_meta_group("meta");
        let throttle = per("api", max, window_ms);
        let messages = vec![Msg::to("meta"); 30 * usize::try_from(max).unwrap()];
        let request = QueueRequest::Publish(batch(&messages));
        net.handle(0, Request::Queue(build::reply_to(CONN, 0), request));
        let spec = build::subscribe_spec("meta", None, LeaseMode::Timed, vec![throttle.clone()]);
        net.handle(0, Request::Sub(SUB, SubRequest::Subscribe(spec)));
        publish(&mut net, 1, 30 * max);
        subscribe(&mut net, 1, &throttle);
        net.advance(8 * window_ms);
        let sent = measure(&mut net, 20 * window_ms);
        for group in 0..2 {
            let own = sent.iter().filter(|it| it.group == group).count() as u64;
            assert!(
                own >= 8 * max,
                "{own} in group {group}, at {max} in {window_ms} ms"
            );
        }
        assert_within_limits(&net.deliveries, &throttle);
    }
}

/// A group that fills the window asks again only at its end, when the meta group has forgotten it.
/// On a link that has become faster, that request precedes the free token.
#[test]
fn a_queue_of_the_meta_group_keeps_its_turn_for_a_whole_window() {
    for window_ms in [5_000, 60_000] {
        let mut net = network();
        net.create_in_meta_group("meta");
        let throttle = per("api", 1, window_ms);
        let spec = build::subscribe_spec("meta", None, LeaseMode::Timed, vec![throttle.clone()]);
        net.handle(0, Request::Sub(SUB, SubRequest::Subscribe(spec)));
        publish(&mut net, 1, 9);
        subscribe(&mut net, 1, &throttle);
        net.advance(1_000);
        let request = QueueRequest::Publish(batch(&[Msg::to("meta")]));
        net.handle(0, Request::Queue(build::reply_to(CONN, 0), request));
        net.round_trip_ms = 0;
        net.advance(window_ms);
        assert_eq!(
            Vec::from_iter(net.deliveries.iter().map(|it| it.group)),
            [1, 0],
            "{window_ms}"
        );
    }
}

/// The third group could use a gap between the source's withdrawal and the target's declaration.
#[test]
fn a_move_waits_until_the_meta_group_has_the_targets_declarations() {
    for offset_ms in (0..200).step_by(20) {
        let mut net = network();
        net.create_in_meta_group("low");
        net.announce();
        let low = vec![per("api", 1, 60_000)];
        let spec = build::subscribe_spec("low", None, LeaseMode::Timed, low);
        net.handle(0, Request::Sub(SUB, SubRequest::Subscribe(spec)));
        subscribe(&mut net, 3, &per("api", 1_000, 60_000));
        publish(&mut net, 3, 10);
        net.advance(2_000);
        net.unreachable = Some(0);
        net.advance(1_000 + offset_ms);
        let (vhost, name, to) = (VhostId::DEFAULT, "low".to_owned(), NodeId(2));
        let token = net.begin(0, GroupRequest::Move { vhost, name, to });
        net.advance(1_000);
        net.unreachable = None;
        assert_eq!(net.reply(token), AdminReply::ClusterChanged(Ok(())));
        net.advance(1_000);
        assert_eq!(
            (net.home("low"), net.deliveries.len()),
            (2, 1),
            "{offset_ms}"
        );
    }
}
