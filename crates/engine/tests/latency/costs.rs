//! Throttles that count cost, in the group that owns them and between groups.

use tanda_model::manage::settings::ChangeSettings;
use tanda_model::settings::{Changes, Values};
use tanda_model::{AdminCall, LeaseMode, QueueRequest, Request, SubRequest, VhostId};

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
        changes: Changes::parse(&settings)
            .unwrap()
            .stored(&Values::default())
            .unwrap(),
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
    // The third group does not know the lower limit.
    let mut net = start(&[
        ("api:100/1000", 10),
        ("api:100/1000", 95),
        ("api:900/1000", 60),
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
    check(&net, &[10, 95, 60], 100, 1_000);
}

/// Only the meta group knows the limit that they exceed.
#[test]
fn refused_jobs_above_the_limit_hold_back_neither_their_own_tenant_nor_another() {
    for throttle in ["api:100/300", "api:100/300:to"] {
        let mut net = network();
        declare(&mut net, 1, throttle);
        declare(&mut net, 2, &throttle.replace("100", "200"));
        publish(&mut net, 1, "user", &[15; 1_000]);
        publish(&mut net, 2, "user", &[150, 15].repeat(100));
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
        declare(&mut net, 1, throttle);
        declare(&mut net, 2, &throttle.replace("100", "200"));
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

/// One job reserves the group's token while another group has its account.
#[test]
fn no_job_takes_the_only_token_from_a_job_that_has_reserved_it() {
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
fn a_job_waits_for_the_limit_of_another_group_until_that_is_raised() {
    for (key, strict) in [("", "b"), (":to", "b"), ("", "meta")] {
        // The change arrives before, during or after the job's ask.
        for raised_ms in (0..300).step_by(10).chain([10_000]) {
            let mut net = network();
            net.create_in_meta_group("meta");
            declare_on(&mut net, strict, &format!("api:100/1000{key}"));
            declare(&mut net, 1, &format!("api:900/1000{key}"));
            net.advance(500);
            publish(&mut net, 1, "large", &[300]);
            subscribe(&mut net, 1);
            assert_eq!(measure(&mut net, raised_ms).len(), 0);
            declare_on(&mut net, strict, &format!("api:300/1000{key}"));
            let sent = measure(&mut net, 2_000);
            assert_eq!(sent.len(), 1, "{key} {strict} {raised_ms}");
        }
    }
}

#[test]
fn a_job_goes_alone_if_another_group_has_a_lower_limit_for_its_tenant() {
    let mut net = network();
    declare(&mut net, 1, "api:900/1000:fairness-key");
    declare(&mut net, 2, "api:100/1000:fairness-key");
    net.advance(500);
    publish(&mut net, 1, "large", &[300; 10]);
    subscribe(&mut net, 1);
    assert_eq!(measure(&mut net, 15_000).len(), 10);
    check(&net, &[300], 100, 1_000);
}
