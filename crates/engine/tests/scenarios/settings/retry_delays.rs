//! A first retry delay is capped only by a maximum that is given with it or after it.

use tanda_model::settings::Setting;
use tanda_model::{QueueSpec, admin::admin_call};

use super::{Broker, scripted};

const LONG: &str = "retry-initial-ms=300000";

fn max_ms(b: &mut Broker, queue: &str) -> Option<i64> {
    let mut all = b.settings(queue).into_iter();
    all.find(|it| it.0 == Setting::RetryMax)?.1?.as_integer()
}

#[test]
fn the_default_maximum_follows_the_first_delay_of_a_new_queue() {
    let mut b = scripted();
    b.define_queue("defined", LONG).unwrap();
    b.declare_jobs(&format!("queue-type=fila {LONG}")).unwrap();
    let spec = QueueSpec {
        name: "created".to_owned(),
        backoff_initial_ms: 300_000,
        ..QueueSpec::default()
    };
    b.call(admin_call::CreateQueue { spec }).unwrap();
    for queue in ["defined", "defined.dlq", "jobs", "created"] {
        assert_eq!(max_ms(&mut b, queue), Some(300_000), "{queue}");
    }
}

#[test]
fn an_update_raises_a_maximum_that_it_does_not_give() {
    for (first, queue) in [
        ("", "jobs"),
        ("", "jobs.dlq"),
        ("queue-type=classic retry-max-ms=2000", "jobs"),
    ] {
        let mut b = scripted();
        b.define_queue("jobs", first).unwrap();
        for (change, expected) in [
            (LONG, 300_000),
            ("retry-max-ms=5000", 5_000),
            ("max-length=9", 5_000),
            ("retry-max-ms=null", 300_000),
        ] {
            b.change(queue, change).unwrap();
            assert_eq!(max_ms(&mut b, queue), Some(expected), "{queue}: {change}");
        }
    }
}
