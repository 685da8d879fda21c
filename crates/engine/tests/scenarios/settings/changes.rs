//! Refusals, sources, redeclarations and older clusters.

use tanda_engine::Engine;
use tanda_model::settings::{Setting, Source};
use tanda_model::{ApplyTo, Lsn, PolicyKind};

use super::scripted;
use crate::scenarios::broker::{Broker, job};

const ALL: (PolicyKind, ApplyTo) = (PolicyKind::Regular, ApplyTo::All);
const FILA: (PolicyKind, ApplyTo) = (PolicyKind::Regular, ApplyTo::FilaQueues);

fn number(b: &mut Broker, queue: &str, setting: Setting) -> (Option<i64>, Source) {
    let (_, value, source) = b
        .settings(queue)
        .into_iter()
        .find(|it| it.0 == setting)
        .unwrap();
    (value.and_then(|it| it.as_integer()), source)
}

#[test]
fn an_impossible_combination_names_both_settings_and_changes_nothing() {
    for pairs in [
        "dead-letter-queue=q dead-letter-exchange=x",
        "ordering=queue ordering-key=k",
        "retry-initial-ms=9 retry-max-ms=1",
        "delayed-retry-min=9 delayed-retry-max=1",
        "dead-letter-queue=true auto-delete=true",
        "queue-type=quorum durable=false",
    ] {
        let mut b = scripted();
        let mut errors = vec![b.define_queue("jobs", pairs)];
        let names = || pairs.split(' ').map(|it| it.split('=').next().unwrap());
        if names().all(|it| !Setting::from_name(it).unwrap().spec().is_fixed) {
            errors.push(b.declare_jobs(pairs));
            b.h.create_plain("jobs");
            let before = b.settings("jobs");
            errors.extend([
                b.change("jobs", &format!("max-length=1 {pairs}")),
                b.apply_policy(FILA, "", pairs),
            ]);
            assert_eq!(b.settings("jobs"), before);
        }
        for error in errors.into_iter().map(Result::unwrap_err) {
            assert!(names().all(|it| error.contains(it)), "{error}");
        }
    }
}

#[test]
fn other_refusals_say_what_to_do() {
    let mut b = scripted();
    assert!(
        b.declare_jobs("on-enqueue=syntax")
            .unwrap_err()
            .contains("line 1")
    );
    b.declare_jobs("priority-header=p ttl-header=t").unwrap();
    for (pairs, advice) in [
        ("durable=false", "create another queue"),
        ("max_length=1", "use 'max-length'"),
        ("max-attempts=0", "-1 for no limit"),
        ("dead-letter-queue=true", "name a queue"),
        ("ordering-key=[payload]", "header:NAME"),
        ("on-failure=syntax", "line 1"),
    ] {
        let error = b.change("jobs", pairs).unwrap_err();
        assert!(error.contains(advice), "{error}");
    }
    for (name, value) in [("p", "256"), ("p", "high"), ("t", "-1"), ("t", "")] {
        assert_eq!(b.offer(job("a").header(name, value)), "InvalidHeader");
    }
}

#[test]
fn a_redeclaration_may_repeat_any_value_that_the_queue_has_had() {
    for name in ["message-ttl", "max-attempts"] {
        for is_declared in [true, false] {
            let (mut b, with) = (scripted(), |value: &str| format!("{name}={value}"));
            if is_declared {
                b.declare_jobs(&with("5"))
            } else {
                b.define_queue("jobs", &with("5"))
            }
            .unwrap();
            b.change("jobs", &with("6")).unwrap();
            b.change("jobs", &with("7 max-length=1")).unwrap();
            b.restart(0);
            let results = ["5", "6", "7", "8"].map(|it| b.declare_jobs(&with(it)).is_ok());
            assert_eq!(results, [true, true, true, false]);
            assert_eq!(
                number(&mut b, "jobs", Setting::from_name(name).unwrap()),
                (Some(7), Source::Queue)
            );
        }
    }
}

#[test]
fn a_ttl_reaches_the_type_fila_only_from_a_policy_for_it() {
    let mut b = scripted();
    b.h.create_plain("jobs");
    b.define_queue("classic", "queue-type=classic").unwrap();
    let ttls = |b: &mut Broker| {
        ["jobs", "jobs.dlq", "classic"].map(|it| number(b, it, Setting::MessageTtl))
    };
    b.apply_policy((PolicyKind::Operator, ApplyTo::Queues), "", "message-ttl=1")
        .unwrap();
    b.apply_policy(ALL, "", "message-ttl=2").unwrap();
    let (none, capped) = ((None, Source::Default), (Some(1), Source::OperatorPolicy));
    assert_eq!(ttls(&mut b), [none, none, capped]);
    b.apply_policy(FILA, "", "message-ttl=9").unwrap();
    b.change("jobs", "message-ttl=5").unwrap();
    assert_eq!(ttls(&mut b), [(Some(5), Source::Queue), none, capped]);
    b.change("jobs", "message-ttl=null").unwrap();
    assert_eq!(ttls(&mut b), [(Some(9), Source::Policy), none, capped]);
}

#[test]
fn after_the_removal_of_a_ttl_a_message_stays_or_is_dead_lettered_by_its_own() {
    for (name, value, queue) in [
        ("message-ttl", "100", "jobs"),
        ("ttl-header", "t", "jobs.dlq"),
    ] {
        for other_updates in [0, 40] {
            let mut b = scripted();
            let update = |b: &mut Broker, from| {
                for ms in from..from + other_updates {
                    b.change("jobs", &format!("dedup-window={ms}")).unwrap();
                }
            };
            b.h.create_plain("jobs");
            update(&mut b, 1);
            b.change("jobs", &format!("{name}={value}")).unwrap();
            b.offer(job("a").header("t", "100").delay(50));
            b.change("jobs", &format!("{name}=null")).unwrap();
            update(&mut b, 100);
            b.restart(0);
            b.advance(1_000);
            assert_eq!(b.take_all(queue), "a", "{name}");
        }
    }
}

#[test]
fn a_retry_setting_that_a_policys_other_key_changes_has_the_policy_as_its_source() {
    for (own, policy, setting, expected) in [
        (
            "retry-backoff=none",
            "retry-initial-ms=5",
            Setting::RetryBackoff,
            Source::Policy,
        ),
        (
            "retry-backoff=fixed",
            "retry-initial-ms=5",
            Setting::RetryBackoff,
            Source::Queue,
        ),
        (
            "retry-initial-ms=9",
            "retry-max-ms=5",
            Setting::RetryInitial,
            Source::Policy,
        ),
        (
            "retry-max-ms=2000",
            "retry-initial-ms=3000",
            Setting::RetryMax,
            Source::Policy,
        ),
    ] {
        let mut b = scripted();
        b.define_queue("jobs", own).unwrap();
        b.apply_policy(FILA, "", policy).unwrap();
        assert_eq!(number(&mut b, "jobs", setting).1, expected, "{own}");
    }
}

#[test]
fn a_follower_keeps_deduplication_keys_for_the_window_of_a_policy() {
    for (pattern, remembered) in [("^jobs$", 1), ("^other$", 0)] {
        let mut b = scripted();
        b.declare_jobs("").unwrap();
        b.apply_policy(ALL, pattern, "dedup-window=7200000")
            .unwrap();
        b.send(&[job("a").idempotency("k")]);
        b.take_all("jobs");
        b.advance(3_600_000);
        b.send(&[job("b")]);
        let mut follower = b.h.replica(Lsn::ZERO, &[], true);
        while follower.sweep() {}
        b.h.engine = Engine::start(follower, b.h.now, &mut b.h.journal).unwrap();
        b.h.connect(crate::scenarios::broker::CLIENT);
        assert_eq!(b.counts("jobs").remembered_keys, remembered);
    }
}

#[test]
fn a_queue_remembers_its_first_and_its_latest_replaced_script() {
    use tanda_model::manage::settings::ShowSettings;
    let mut b = scripted();
    b.define_queue("jobs", "on-enqueue=v1").unwrap();
    for script in ["strict", "v2", "null"] {
        b.change("jobs", &format!("on-enqueue={script}")).unwrap();
    }
    b.restart(0);
    let (vhost, name) = (super::VHOST, "jobs".to_owned());
    let replaced = b
        .call(ShowSettings { vhost, name })
        .unwrap()
        .definition
        .replaced;
    let scripts: Vec<_> = replaced.iter().map(|it| it.1.as_text().unwrap()).collect();
    assert_eq!(scripts, ["v1", "v2"]);
}
