//! Which message a key delivers as the trial after a cooldown.

use tanda_model::{EngineConfig, LeaseMode, Settlement};

use super::cooldowns::postpone;
use super::costs::{KEYS, after, costing};
use crate::harness::{Harness, Msg, build};
use crate::scenarios::broker::{Broker, NACK, job, jobs};
use crate::scenarios::throttles::{by_header, by_key, per};

const RETRIES: &str = "max-attempts=99 retry-backoff=none";
const RULE: &str = "cooldown-after=1 cooldown-max=100";

fn with_jobs(settings: &str, messages: &[Msg]) -> Broker {
    let mut b = Broker::with_settings(format!("{RETRIES} {RULE} {settings}").trim_end());
    b.send(messages);
    b
}

/// Ends `count` deliveries in this way, and returns their names.
fn trials(b: &mut Broker, count: usize, settlement: Settlement) -> String {
    let taken = (0..count + 5).filter_map(|_| {
        b.advance(100);
        b.take("jobs", settlement)
    });
    taken.take(count).collect::<Vec<_>>().join(" ")
}

#[test]
fn untried_jobs_go_first_and_the_others_take_turns_however_a_trial_ends() {
    for settings in ["", "fairness=time", "throttles=1000", "durability=fast"] {
        for end in [
            NACK,
            Settlement::Requeue,
            Settlement::Release,
            postpone(0, false),
            postpone(50, true),
        ] {
            let mut b = with_jobs(settings, &jobs(["a", "b", "c"]));
            b.take("jobs", NACK);
            assert_eq!(trials(&mut b, 3, end), "b c a", "{settings} {end:?}");
            b.send(&[job("d")]);
            assert_eq!(trials(&mut b, 4, end), "d b c a", "{settings} {end:?}");
            b.advance(100);
            assert_eq!(b.take_all("jobs"), "b a c d");
        }
    }
}

#[test]
fn a_delayed_job_is_the_next_trial_once_it_is_due() {
    let mut b = with_jobs("", &[job("a"), job("late").delay(350), job("b"), job("c")]);
    assert_eq!(trials(&mut b, 5, NACK), "a b c late a");
}

#[test]
fn trials_reach_every_priority() {
    for scope in ["queue", "key"] {
        let settings = format!("max-priority=9 priority-header=p priority-scope={scope}");
        let messages = ["1", "5", "9"].map(|it| job(it).header("p", it));
        let mut b = with_jobs(&settings, &messages);
        assert_eq!(trials(&mut b, 7, NACK), "9 5 1 9 5 1 9");
    }
}

#[test]
fn an_ordering_group_offers_only_its_head() {
    let messages = ["a1", "a2", "b1", "b2"].map(|it| job(it).header("g", &it[..1]));
    let mut b = with_jobs("ordering-key=g", &messages);
    assert_eq!(trials(&mut b, 4, NACK), "a1 b1 a1 b1");
}

#[test]
fn a_job_that_kills_its_worker_takes_one_trial_and_no_other_turn() {
    let mut b = with_jobs("", &jobs(["bad", "killer", "good"]));
    b.take("jobs", NACK);
    b.advance(100);
    b.send(&[job("other").key("b")]);
    for expected in ["killer", "other", "good"] {
        let worker = b.worker_as("w", "jobs", Some(1), LeaseMode::Connection);
        assert_eq!(b.order(), [expected]);
        b.disconnect(worker);
    }
}

#[test]
fn trials_pass_any_number_of_tried_jobs_in_any_kind_of_page() {
    for (tried, has_ttl) in [(1, false), (1, true), (270, false), (270, true)] {
        let mut b = Broker::over(Harness::with_config(EngineConfig {
            page_messages: 4,
            lane_hot: 8,
            queue_hot: 4,
            ..EngineConfig::default()
        }));
        b.declare_jobs(&format!("{RETRIES} {RULE}")).unwrap();
        let names: Vec<_> = (0..tried + 24).map(|it| it.to_string()).collect();
        let message = |name: &String| match has_ttl {
            true => job(name).ttl(3_600_000),
            false => job(name),
        };
        b.send(&names.iter().map(message).collect::<Vec<_>>());
        b.worker("w", "jobs", u32::try_from(tried).ok());
        let nacks: Vec<_> = names[..tried].iter().map(|it| (&**it, NACK)).collect();
        b.settle("jobs", &nacks);
        for name in names[tried..].iter().chain(&names[..12]) {
            assert_eq!(trials(&mut b, 1, NACK), *name, "{tried} {has_ttl}");
        }
    }
}

#[test]
fn trials_reach_the_jobs_that_wait_for_a_throttle() {
    for throttle in [by_key(per("t", 1, 300)), by_header(per("t", 1, 300), "h")] {
        let mut b = with_jobs(
            "",
            &["a", "b", "c"].map(|it| job(it).key("k").header("h", "1")),
        );
        let conn = b.connect(build::conn_limits(1 << 30, 8));
        b.h.subscribe_with(
            conn,
            build::subscribe_spec("jobs", Some(0), LeaseMode::Timed, vec![throttle]),
        );
        assert_eq!(trials(&mut b, 3, NACK), "a b c");
    }
}

#[test]
fn a_cheap_bad_job_is_no_trial_while_an_untried_one_waits_for_its_cost() {
    for key in KEYS {
        let rules = "cooldown-after=3 cooldown-max=100 cost-header=cost";
        let mut b = Broker::with_settings(&format!("{RETRIES} {rules} throttles=api:10/1000{key}"));
        let jobs = [("bad", 1), ("worse", 4), ("worst", 4), ("good", 10)];
        b.send(&jobs.map(|(name, cost)| costing(name, cost)));
        b.worker("w", "jobs", None);
        assert_eq!(b.order(), ["bad", "worse", "worst"]);
        b.nack("jobs", "worse");
        b.nack("jobs", "worst");
        b.nack("jobs", "bad");
        assert_eq!(after(&mut b, 1_000), "good", "{key}");
    }
}

#[test]
fn a_bad_job_gives_its_ticket_to_an_untried_one_for_the_trial() {
    for (key, cost) in KEYS.into_iter().flat_map(|it| [(it, 1), (it, 10)]) {
        let rules = "cooldown-after=3 cooldown-max=100 cost-header=cost";
        let mut b = Broker::with_settings(&format!("{RETRIES} {rules} throttles=api:10/1000{key}"));
        b.worker("w", "jobs", None);
        b.send(&[costing("worse", 1), costing("worst", 1)]);
        assert_eq!(after(&mut b, 1_000), "worse worst");
        b.send(&[costing("bad", 10)]);
        assert_eq!(b.order(), ["bad"]);
        b.nack("jobs", "bad");
        b.send(&[costing("good", cost)]);
        b.nack("jobs", "worse");
        b.nack("jobs", "worst");
        assert_eq!(after(&mut b, 1_000), "good", "{key} {cost}");
    }
}
