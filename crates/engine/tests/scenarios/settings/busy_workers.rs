//! A queue with busy, slow or hung workers shares a bucket with a queue whose workers are idle.

use tanda_model::manage::controls::ControlChange::Pause;
use tanda_model::manage::work::ShowStarvation;
use tanda_model::throttle::faults::{Starvation, StarvationCause};
use tanda_model::{Millis, SubId};

use super::VHOST;
use super::cost_turns::add_queue;
use super::costs::{KEYS, after, costing, throttled};
use crate::harness::Msg;
use crate::scenarios::broker::{Broker, job};

const WINDOW_MS: u64 = 100;
/// Two windows and a second.
const RESERVED_MS: u64 = 2 * WINDOW_MS + 1_000;

struct Run {
    b: Broker,
    worker: SubId,
    /// The jobs of the busy queue that run, with their ends.
    running: Vec<(Millis, String)>,
    delivered: Vec<(Millis, String)>,
}

impl Run {
    /// Each job of the tenant `k` takes a whole window. With a key, `free` has its own bucket.
    fn start(throttle: &str, concurrency: u32, rivals: u32) -> Self {
        let mut b = throttled(throttle);
        b.change("jobs", "visibility-timeout=3600000").unwrap();
        add_queue(&mut b, "other", throttle);
        b.send(&Vec::from_iter((0..rivals).map(|n| Msg {
            queue: "other".to_owned(),
            ..costing(&format!("rival{n}"), 10)
        })));
        let free = |n| job(&format!("free{n}")).key("free").header("to", "y");
        b.send(&Vec::from_iter((0..60).map(free)));
        let own = |n| costing(&format!("own{n}"), 10);
        b.send(&Vec::from_iter((0..60).map(own)));
        let worker = b.worker("w", "jobs", Some(concurrency));
        Self {
            b,
            worker,
            running: Vec::new(),
            delivered: Vec::new(),
        }
    }

    fn pass(&mut self, ms: u64, job_ms: u64) {
        for _ in 0..ms / 10 {
            let now = self.b.now();
            for name in self.b.order() {
                if !name.starts_with("rival") {
                    self.running.push((now.after_ms(job_ms), name.clone()));
                }
                self.delivered.push((now, name));
            }
            for (_, name) in Vec::from_iter(self.running.extract_if(.., |it| it.0 <= now)) {
                self.b.ack("jobs", [&name]);
                self.b.grant(self.worker, 1);
            }
            self.b.advance(10);
        }
    }

    fn count(&self, prefix: &str) -> usize {
        let names = self.delivered.iter().map(|it| &it.1);
        names.filter(|it| it.starts_with(prefix)).count()
    }

    fn longest_gap_ms(&self, prefix: &str) -> u64 {
        let own = self.delivered.iter().filter(|it| it.1.starts_with(prefix));
        let times = Vec::from_iter(own.map(|it| it.0).chain([self.b.now()]));
        times.windows(2).map(|it| it[0].until(it[1])).max().unwrap()
    }

    fn starvation(&mut self, queue: &str) -> Option<Starvation> {
        let name = queue.to_owned();
        self.b.call(ShowStarvation { vhost: VHOST, name }).unwrap()
    }
}

fn throttles() -> impl Iterator<Item = String> {
    let limits = ["calls:1/100", "api:10/100"].into_iter();
    limits.flat_map(|limit| KEYS.map(|key| format!("{limit}{key}")))
}

#[test]
fn jobs_of_30_windows_neither_starve_nor_stop_the_other_queue() {
    const JOB_MS: u64 = 30 * WINDOW_MS + 30;
    for throttle in throttles() {
        let mut run = Run::start(&throttle, 1, 300);
        run.pass(9 * JOB_MS, JOB_MS);
        let counts = ["own", "free", "rival"].map(|it| run.count(it));
        assert!(counts[0] >= 2 && counts[1] >= 3, "{throttle}: {counts:?}");
        assert!(counts[2] >= 140, "{throttle}: {counts:?}");
        let gap_ms = run.longest_gap_ms("rival");
        assert!(
            gap_ms <= RESERVED_MS + 3 * WINDOW_MS,
            "{throttle}: {gap_ms}"
        );
    }
}

#[test]
fn a_job_runs_although_a_worker_is_free_only_while_the_bucket_is_full() {
    for throttle in throttles() {
        let mut run = Run::start(&throttle, 2, 100);
        run.pass(40 * WINDOW_MS, 370);
        assert!(run.count("own") >= 5, "{throttle}: {:?}", run.delivered);
    }
}

#[test]
fn a_job_above_the_limit_does_not_take_all_turns_of_its_tenant() {
    let mut run = Run::start("api:9/100", 0, 200);
    run.b.send(&[costing("behind", 1)]);
    run.b.grant(run.worker, 1);
    run.pass(12 * 1_230, 1_230);
    assert_eq!(run.count("behind"), 1);
}

#[test]
fn tenants_of_a_slow_queue_take_turns_at_a_bucket() {
    let mut run = Run::start("calls:1/100:to", 0, 300);
    let second = |n| costing(&format!("second{n}"), 1).key("second");
    run.b.send(&Vec::from_iter((0..20).map(second)));
    run.b.grant(run.worker, 1);
    run.pass(13 * 1_630, 1_630);
    let counts = ["own", "second"].map(|it| run.count(it));
    assert!(counts.iter().all(|it| *it >= 2), "{counts:?}");
}

#[test]
fn tenants_whose_jobs_need_two_buckets_take_turns() {
    let mut b = throttled("calls1:2/100:to+calls2:1/90:to");
    b.worker("w", "jobs", None);
    for tenant in ["a", "b"] {
        let of_tenant = |n| costing(&format!("{tenant}{n}"), 1).key(tenant);
        b.send(&Vec::from_iter((0..40).map(of_tenant)));
    }
    let order = after(&mut b, 2_000);
    assert!(
        ["a", "b"].iter().all(|it| order.matches(it).count() >= 7),
        "{order}"
    );
}

#[test]
fn only_one_worker_waits_for_the_job() {
    let mut run = Run::start("calls:1/1000:fairness-key", 0, 100);
    let tenant = |n| job(&format!("tenant{n}")).key(&format!("{}", n % 3));
    run.b.send(&Vec::from_iter((0..20).map(tenant)));
    run.b.grant(run.worker, 4);
    run.pass(10_500, 10_300);
    assert_eq!((run.running.len(), run.count("own")), (3, 0));
    run.pass(600, 10_300);
    assert_eq!((run.running.len(), run.count("own")), (4, 1));
}

#[test]
fn hung_workers_stop_the_other_queue_once_and_are_reported() {
    for throttle in throttles() {
        let mut run = Run::start(&throttle, 2, 400);
        run.pass(29_000, 3_000_000);
        assert_eq!(run.starvation("jobs"), None, "{throttle}");
        run.pass(3_000, 3_000_000);
        assert!(run.count("rival") >= 300, "{throttle}");
        assert_eq!(run.starvation("other"), None, "{throttle}");
        // Without a key, the queue has a ticket only if the bucket has refused its next job.
        if let Some((_, key)) = throttle.split_once("100").filter(|it| !it.1.is_empty()) {
            let found = run.starvation("jobs").expect(&throttle);
            let bucket = if key == ":to" { "x" } else { "k" };
            assert_eq!(found.bucket, [bucket]);
            assert_eq!(found.tenant.as_deref(), Some("k"));
            assert_eq!(found.cause, StarvationCause::BusyWorkers);
        }
        run.b.control("jobs", None, Pause(None)).unwrap();
        assert_eq!(run.starvation("jobs"), None, "{throttle}");
    }
}

#[test]
fn a_tenant_behind_a_higher_priority_is_reported() {
    let mut b = throttled("calls:1/100:to max-priority=2");
    b.worker("w", "jobs", None);
    b.send(&Vec::from_iter((0..400).map(|n| Msg {
        priority: 2,
        ..costing(&format!("urgent{n}"), 1)
    })));
    b.send(&[costing("late", 1).key("late")]);
    b.advance(31_000);
    let name = "jobs".to_owned();
    let found = b.call(ShowStarvation { vhost: VHOST, name });
    let found = found.unwrap().unwrap();
    assert_eq!(found.tenant.as_deref(), Some("late"));
    assert_eq!(found.cause, StarvationCause::Competition);
}
