//! A job that needs two buckets gets its turn, although a different rival keeps each of them full.

use tanda_model::DeclareQueue;
use tanda_model::admin::admin_call;

use super::costs::after;
use super::table;
use crate::harness::Msg;
use crate::scenarios::broker::{Broker, job};
use crate::scenarios::declared::durable;

const KEYS: [&str; 4] = ["", ":fairness-key", ":to", ":from"];
const BACKLOG: u32 = 50;

/// A backlog with the value `x` for the `shared` keys, and its own value for the others.
fn backlog(queue: &str, name: &str, shared: &[&str]) -> Vec<Msg> {
    let value = |key| if shared.contains(&key) { "x" } else { name };
    let jobs = (0..BACKLOG).map(|n| Msg {
        queue: queue.to_owned(),
        ..job(&format!("{name}{n}"))
            .key(value(":fairness-key"))
            .header("to", value(":to"))
            .header("from", value(":from"))
    });
    jobs.collect()
}

/// Adds a rival that shares one bucket with the job.
fn add_rival(b: &mut Broker, name: &str, throttle: &str, key: &str, has_own_queue: bool) {
    if has_own_queue {
        let spec = DeclareQueue {
            args: table("x-", &format!("throttles={throttle}")),
            ..durable(name)
        };
        b.call(admin_call::DeclareQueue { spec }).unwrap();
        b.worker(name, name, None);
    }
    let queue = if has_own_queue { name } else { "jobs" };
    b.send(&backlog(queue, name, &[key]));
    b.advance(17);
}

#[test]
fn a_tenant_with_two_buckets_gets_a_share_of_both() {
    let mut starved = Vec::new();
    for (x, y) in KEYS.into_iter().flat_map(|x| KEYS.map(|y| (x, y))) {
        // A rival in the job's queue needs other values for both its tenant and the other key.
        let needs_queue = |key, other| key == KEYS[1] || key == other || other == KEYS[0];
        let mut places = vec![(true, true), (needs_queue(x, y), needs_queue(y, x))];
        places.dedup();
        for (places, limit) in places.iter().flat_map(|it| [(it, "3/75"), (it, "1/130")]) {
            let (first, second) = (format!("calls1:2/100{x}"), format!("calls2:{limit}{y}"));
            let mut b = Broker::with_settings(&format!("throttles={first}+{second}"));
            b.worker("w", "jobs", None);
            add_rival(&mut b, "first", &first, x, places.0);
            add_rival(&mut b, "second", &second, y, places.1);
            b.send(&backlog("jobs", "both", &KEYS));
            b.order();
            let order = after(&mut b, 1_300);
            let counts = ["both", "first", "second"].map(|it| order.matches(it).count());
            // An equal share of the slower bucket is at least 5.
            if counts.iter().any(|it| *it < 3) {
                starved.push(format!("{first} and {second}, {places:?}: {counts:?}"));
            }
        }
    }
    assert!(starved.is_empty(), "{starved:#?}");
}
