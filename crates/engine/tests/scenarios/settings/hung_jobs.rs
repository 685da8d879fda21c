//! With fairness by time, how long a tenant waits under a throttle after its jobs have hung.

use tanda_model::SubId;
use tanda_model::manage::controls::ControlChange::{Pause, Resume};

use super::costs::costing;
use crate::scenarios::broker::Broker;

/// The backlog of the tenant `b`, whose jobs are short.
const SHORT_JOBS: usize = 700;

fn send(b: &mut Broker, key: &str, numbers: core::ops::Range<usize>) {
    b.fill(numbers, |n| costing(&format!("{key}{n}"), 1).key(key));
}

/// Each of these tenants has had a job that hung for five minutes. The worker has no credit.
fn after_hung_jobs(throttle: &str, tenants: &[&str], has_backlog: bool) -> (Broker, SubId) {
    let settings = "fairness=time visibility-timeout=600000 cost-header=cost";
    let mut b = Broker::with_settings(&format!("{settings} throttles={throttle}"));
    send(&mut b, "b", 0..SHORT_JOBS);
    let worker = b.worker("w", "jobs", Some(1));
    b.advance(1);
    assert_eq!(b.order(), ["b0"]);
    b.ack("jobs", ["b0"]);
    b.control("jobs", Some("b"), Pause(None)).unwrap();
    for tenant in tenants {
        send(&mut b, tenant, 0..1);
        b.worker(tenant, "jobs", Some(1));
        b.advance(200);
    }
    b.control("jobs", Some("b"), Resume).unwrap();
    b.advance(300_000);
    let hung = b.order();
    assert_eq!(hung.len(), tenants.len());
    for (tenant, name) in tenants.iter().zip(&hung) {
        // Without a backlog, the tenant leaves the queue and returns with its debt.
        if has_backlog {
            send(&mut b, tenant, 1..2);
        }
        b.ack("jobs", [name]);
        send(&mut b, tenant, 2..3);
    }
    (b, worker)
}

#[test]
fn a_tenant_waits_for_32_short_jobs_at_most_while_a_throttle_leaves_workers_free() {
    for (throttle, tenants, has_backlog) in [
        ("calls:25/100", &["a"][..], true),
        ("calls:25/100", &["a", "c"][..], false),
        ("api:25/100", &["a", "c"][..], true),
    ] {
        let (mut b, worker) = after_hung_jobs(throttle, tenants, has_backlog);
        b.grant(worker, 4);
        let mut order = String::new();
        while !tenants.iter().all(|it| order.contains(it)) {
            let names = b.order();
            b.advance(1);
            for name in names {
                b.ack("jobs", [&name]);
                b.grant(worker, 1);
                order += &name[..1];
            }
        }
        // The limit applies once the first window is used up.
        let short_jobs = order.matches('b').count();
        assert!(
            (30..70).contains(&short_jobs),
            "{throttle}, {tenants:?}: {short_jobs}"
        );
    }
}

#[test]
fn a_tenant_pays_for_all_its_time_while_the_workers_are_busy() {
    let (mut b, worker) = after_hung_jobs("calls:1/100", &["a"], true);
    for n in 1..SHORT_JOBS {
        b.grant(worker, 1);
        let name = format!("b{n}");
        assert_eq!(b.order(), [name.as_str()]);
        b.advance(150);
        b.ack("jobs", [&name]);
    }
}
