//! Throttles that count cost, in the group that owns them and between groups.

use tanda_model::manage::controls::{ControlChange, SetControl};
use tanda_model::manage::settings::ChangeSettings;
use tanda_model::settings::Changes;
use tanda_model::{AdminCall, LeaseMode, QueueRequest, Request, SubId, SubRequest, VhostId};

use super::network::Network;
use super::throttles::{SUB, measure, network};
use crate::harness::{CONN, Msg, batch, build};
use crate::scenarios::settings::table;

const QUEUES: [&str; 4] = ["", "a", "b", "c"];

/// Gives each group these throttles, a backlog of jobs with this cost, and a consumer.
fn start(groups: &[(&str, u64)]) -> Network {
    let mut net = network();
    for (group, (throttles, cost)) in (1..).zip(groups) {
        declare(&mut net, group, throttles);
        publish(&mut net, group, "", &[*cost; 300]);
    }
    net.advance(500);
    (1..=groups.len()).for_each(|it| subscribe(&mut net, it));
    net
}

fn declare(net: &mut Network, group: usize, throttles: &str) {
    declare_on(net, QUEUES[group], throttles);
}

fn declare_on(net: &mut Network, queue: &str, throttles: &str) {
    let settings = table("", &format!("cost-header=cost throttles={throttles}"));
    let change = ChangeSettings {
        vhost: VhostId::DEFAULT,
        name: queue.to_owned(),
        changes: Changes::parse(&settings).unwrap(),
    };
    net.begin(net.home(queue), change.into_request());
}

fn publish(net: &mut Network, group: usize, tenant: &str, costs: &[u64]) {
    publish_to(net, QUEUES[group], tenant, costs);
}

fn publish_to(net: &mut Network, queue: &str, tenant: &str, costs: &[u64]) {
    let group = net.home(queue);
    let job = Msg::to(queue).key(tenant).header("to", "x");
    let jobs = (costs.iter()).map(|it| job.clone().header("cost", &it.to_string()));
    let request = QueueRequest::Publish(batch(&Vec::from_iter(jobs)));
    net.handle(group, Request::Queue(build::reply_to(CONN, 0), request));
}

fn subscribe(net: &mut Network, group: usize) {
    let spec = build::subscribe_spec(QUEUES[group], None, LeaseMode::Connection, Vec::new());
    net.handle(group, Request::Sub(SUB, SubRequest::Subscribe(spec)));
}

/// Checks every window, and returns the cost that each group has delivered.
fn check(net: &Network, costs: &[u64], max: u64, window_ms: u64) -> Vec<u64> {
    let mut sums = vec![0; costs.len()];
    for first in &net.deliveries {
        let window = first.sent_at..first.sent_at.after_ms(window_ms);
        let inside = net
            .deliveries
            .iter()
            .filter(|it| window.contains(&it.sent_at));
        let sum: u64 = inside.map(|it| costs[it.group - 1].min(max)).sum();
        assert!(sum <= max, "{sum} from {first:?}");
        sums[first.group - 1] += costs[first.group - 1].min(max);
    }
    sums
}

#[test]
fn groups_share_the_cost_and_use_nine_tenths_of_the_limit() {
    for costs in [&[7_000][..], &[3_000, 9_000], &[2_000, 5_000, 11_000]] {
        let mut net = start(&Vec::from_iter(
            costs.iter().map(|it| ("api:100000/5000", *it)),
        ));
        net.advance(50_000);
        let sums = check(&net, costs, 100_000, 5_000);
        let all: u64 = sums.iter().sum();
        let is_fair = sums
            .iter()
            .all(|it| it * costs.len() as u64 * 10 >= all * 7);
        assert!(all >= 900_000 && is_fair, "{sums:?}");
    }
}

#[test]
fn costly_jobs_keep_their_turns_and_the_limit_holds_across_failovers() {
    // The third group does not know the limit that its jobs exceed.
    let mut net = start(&[
        ("api:100/1000", 10),
        ("api:100/1000", 95),
        ("api:900/1000", 300),
    ]);
    for group in [0, 1, 2, 3, 0] {
        let sent = measure(&mut net, 12_345);
        assert!(
            (1..=3).all(|group| sent.iter().any(|it| it.group == group)),
            "{sent:?}"
        );
        net.restart(group);
        if group > 0 {
            subscribe(&mut net, group);
        }
    }
    check(&net, &[10, 95, 300], 100, 1_000);
}

/// Only the meta group knows that the other tenant uses the bucket, so each refusal takes a turn.
#[test]
fn refused_jobs_above_the_limit_hold_back_neither_their_own_tenant_nor_another() {
    for throttle in ["api:100/300", "api:100/300:to"] {
        let mut net = network();
        (1..=2).for_each(|group| declare(&mut net, group, throttle));
        publish(&mut net, 1, "user", &[15; 1_000]);
        publish(&mut net, 2, "user", &[150; 100]);
        net.advance(500);
        (1..=2).for_each(|group| subscribe(&mut net, group));
        net.advance(2_000);
        publish(&mut net, 2, "refused", &[150; 8]);
        let mut served = |ms, tenant| {
            let sent = measure(&mut net, ms);
            sent.iter()
                .filter(|it| (it.group, it.tenant) == (2, Some(tenant)))
                .count()
        };
        assert!(served(10_000, 'u') >= 3, "{throttle}");
        assert_eq!(served(3_000, 'r'), 0, "{throttle}");
        publish(
            &mut net,
            2,
            "refused",
            &[[150; 8].as_slice(), &[1]].concat(),
        );
        let sent = measure(&mut net, 10_000);
        assert!(sent.iter().any(|it| it.tenant == Some('r')), "{throttle}");
    }
}

#[test]
fn a_busy_worker_reaches_the_job_behind_refused_ones() {
    for throttle in ["api:100/300", "api:100/300:to"] {
        let mut net = network();
        (1..=2).for_each(|group| declare(&mut net, group, throttle));
        publish(&mut net, 1, "user", &[15; 2_000]);
        publish(&mut net, 2, "refused", &[150, 150, 150, 150, 1]);
        let other = Msg::to(QUEUES[2]).key("other").weight(3).header("to", "y");
        let request = QueueRequest::Publish(batch(&vec![other; 100]));
        net.handle(2, Request::Queue(build::reply_to(CONN, 0), request));
        net.advance(500);
        subscribe(&mut net, 1);
        net.advance(1_000);
        let spec = build::subscribe_spec(QUEUES[2], Some(1), LeaseMode::Connection, Vec::new());
        net.handle(2, Request::Sub(SUB, SubRequest::Subscribe(spec)));
        for _ in 0..30 {
            net.advance(2_000);
            net.handle(2, Request::Sub(SUB, SubRequest::Grant(1)));
        }
        assert!(
            net.deliveries.iter().any(|it| it.tenant == Some('r')),
            "{throttle}"
        );
    }
}

#[test]
fn a_group_without_consumers_gives_up_its_turn() {
    let mut net = start(&[("api:100/60000", 1), ("api:100/60000", 100)]);
    net.advance(5_000);
    assert_eq!(check(&net, &[1, 100], 100, 60_000), [1, 0]);
    let leave = SubRequest::Unsubscribe(tanda_model::Held::Requeue);
    net.handle(2, Request::Sub(SUB, leave));
    net.advance(4_000);
    assert_eq!(check(&net, &[1, 100], 100, 60_000), [100, 0]);
}

#[test]
fn two_buckets_that_other_groups_keep_busy_do_not_starve_a_job() {
    let mut net = start(&[
        ("x:100/2000", 20),
        ("y:100/1300", 20),
        ("x:100/2000+y:100/1300", 90),
    ]);
    net.advance(40_000);
    let sums = check(&net, &[20, 0, 90], 100, 2_000);
    check(&net, &[0, 20, 90], 100, 1_300);
    assert!(sums[0] >= 270 && sums[2] >= 270, "{sums:?}");
}

/// The group's allotment has one token, which `x` reserves while another group has its account.
#[test]
fn no_job_takes_the_only_allotted_token_from_a_job_that_has_reserved_it() {
    for (common_ms, own_ms) in [(1_000, 900), (1_000, 700), (2_000, 1_500)] {
        let common = format!("calls1:2/{common_ms}");
        let own = format!("calls2:1/{own_ms}:to");
        let mut net = start(&[(&format!("{common}+{own}"), 1), (&common, 1), (&own, 1)]);
        let other = Msg::to(QUEUES[1]).key("y").header("to", "y");
        let request = QueueRequest::Publish(batch(&vec![other; 300]));
        net.handle(1, Request::Queue(build::reply_to(CONN, 0), request));
        net.advance(10 * common_ms);
        let sent = measure(&mut net, 40 * common_ms);
        let of = |tenant| {
            sent.iter()
                .filter(|it| (it.group, it.tenant) == (1, tenant))
                .count()
        };
        let counts = [of(None), of(Some('y'))];
        assert!(counts[0] >= counts[1] * 3 / 4, "{own}: {counts:?}");
    }
}

#[test]
fn a_job_above_the_limit_waits_for_a_refused_group_that_asks_again_late() {
    for late_ms in [1_000, 2_000] {
        let mut net = network();
        for (group, tenant, cost) in [(1, "user", 100), (3, "large", 100), (2, "large", 150)] {
            declare(&mut net, group, "api:100/300");
            publish(&mut net, group, tenant, &[cost; 100]);
            subscribe(&mut net, group);
            net.advance(1_000);
        }
        for group in [1, 3] {
            while net.deliveries.last().is_none_or(|it| it.group != group) {
                net.advance(10);
            }
        }
        net.advance(100);
        net.extra_commit_ms[1] = late_ms;
        let sent = measure(&mut net, late_ms + 500);
        assert!(sent.iter().all(|it| it.group != 2), "{late_ms}: {sent:?}");
    }
}

#[test]
fn a_job_above_the_limit_does_not_wait_for_a_group_that_cannot_deliver() {
    for (is_paused, ms) in [true, false]
        .into_iter()
        .flat_map(|it| [(it, 2_100), (it, 3_100)])
    {
        let mut net = network();
        for (group, tenant, cost) in [(1, "user", 100), (3, "large", 10), (2, "large", 150)] {
            declare(&mut net, group, "api:100/1000");
            publish(&mut net, group, tenant, &[cost; 300]);
            subscribe(&mut net, group);
            net.advance(1_000);
        }
        net.advance(ms);
        if is_paused {
            let pause = SetControl {
                vhost: VhostId::DEFAULT,
                name: QUEUES[1].to_owned(),
                key: None,
                changes: vec![ControlChange::Pause(None)],
            };
            net.begin(1, pause.into_request());
        } else {
            let leave = SubRequest::Unsubscribe(tanda_model::Held::Requeue);
            net.handle(1, Request::Sub(SUB, leave));
        }
        let sent = measure(&mut net, 10_000);
        assert!(sent.iter().any(|it| it.group == 2), "{is_paused}, {ms}");
    }
}

/// A group whose own deliveries have filled the window asks again just as that window ends.
#[test]
fn a_bucket_remembers_the_tenant_of_a_group_after_its_window_has_emptied() {
    let mut net = network();
    (1..=2).for_each(|group| declare(&mut net, group, "api:100/4000"));
    publish(&mut net, 1, "user", &[100]);
    net.advance(500);
    (1..=2).for_each(|group| subscribe(&mut net, group));
    while measure(&mut net, 10).is_empty() {}
    net.advance(5_000);
    publish(&mut net, 2, "large", &[150]);
    assert_eq!(measure(&mut net, 2_500).len(), 0);
    assert_eq!(measure(&mut net, 3_000).len(), 1);
}

/// The open charges of its former leader keep the group from asking until they expire.
#[test]
fn a_job_above_the_limit_takes_no_window_of_a_group_with_a_new_leader() {
    for restarted in [&[1][..], &[0, 1]] {
        let mut net = network();
        for (group, tenant, cost) in [(1, "user", 100), (2, "large", 150)] {
            declare(&mut net, group, "api:100/300");
            publish(&mut net, group, tenant, &[cost; 100]);
        }
        net.advance(500);
        subscribe(&mut net, 1);
        net.advance(1_000);
        subscribe(&mut net, 2);
        net.advance(1_000);
        while measure(&mut net, 1).is_empty() {}
        restarted.iter().for_each(|it| net.restart(*it));
        subscribe(&mut net, 1);
        let sent = measure(&mut net, 6_000);
        assert!(
            sent.len() > 5 && sent.iter().all(|it| it.group == 1),
            "{restarted:?}: {sent:?}"
        );
    }
}

/// A group whose own delivery has filled the window asks again only after that window.
#[test]
fn a_job_above_the_limit_takes_no_window_after_such_a_job_of_a_tenant_that_uses_the_bucket() {
    let mut net = network();
    (1..=2).for_each(|group| declare(&mut net, group, "api:100/4000"));
    publish(&mut net, 1, "user", &[100, 150, 100]);
    publish(&mut net, 2, "large", &[150]);
    net.advance(500);
    subscribe(&mut net, 1);
    net.advance(1_000);
    subscribe(&mut net, 2);
    while net.deliveries.len() < 2 {
        net.advance(10);
    }
    net.advance(3_900);
    net.extra_commit_ms[1] = 100;
    net.advance(14_000);
    let groups = Vec::from_iter(net.deliveries.iter().map(|it| it.group));
    assert_eq!(groups, [1, 1, 1, 2]);
}

#[test]
fn a_job_above_the_limit_takes_no_window_of_a_tenant_that_waits_behind_such_jobs_of_its_own() {
    let mut net = network();
    let names = (0..12).map(|it| format!("q{it}"));
    let names = Vec::from_iter(names.filter(|it| net.create(it) == 1));
    for ((token, name), cost) in (100..).zip(&names).zip([100, 150, 150, 150]) {
        declare_on(&mut net, name, "api:100/2000");
        publish_to(&mut net, name, "user", &[cost; 20]);
        net.advance(500);
        let spec = build::subscribe_spec(name, None, LeaseMode::Connection, Vec::new());
        let sub = SubId { token, ..SUB };
        net.handle(1, Request::Sub(sub, SubRequest::Subscribe(spec)));
    }
    declare(&mut net, 2, "api:100/2000");
    publish(&mut net, 2, "large", &[150]);
    net.advance(500);
    subscribe(&mut net, 2);
    let sent = measure(&mut net, 40_000);
    assert!(sent.iter().any(|it| it.token == 103), "{sent:?}");
    assert!(sent.iter().all(|it| it.group == 1), "{sent:?}");
}
