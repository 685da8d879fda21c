//! The effect of each setting, on each type of queue, by each way of setting it.

use tanda_model::manage::job_batches::SummarizeJobBatches;
use tanda_model::settings::{QueueType, Reach, Setting as S};
use tanda_model::{ApplyTo, LeaseMode, PolicyKind, Settlement};

use super::reports::tracked;
use super::scripted;
use crate::scenarios::broker::{Broker, CLIENT, NACK, job, transient};
use crate::scenarios::declared::{REQUEUE, consume};

/// A setting, other settings, two values with what the probe then observes, and the probe.
pub(super) type Case = (
    S,
    &'static str,
    [(&'static str, &'static str); 2],
    fn(&mut Broker) -> String,
);

pub(super) const CASES: &[Case] = &[
    (
        S::Expires,
        "",
        [("100", "gone"), ("5000", "exists")],
        lifetime,
    ),
    (
        S::MessageTtl,
        "on-enqueue=v1",
        [("100", ""), ("5000", "a b c")],
        later,
    ),
    (S::TtlHeader, "", [("n", "a b"), ("other", "a b c")], later),
    (S::MaxLength, "", [("1", "c"), ("2", "b c")], later),
    (S::MaxLengthBytes, "", [("1", "c"), ("2", "b c")], later),
    (
        S::MaxLengthPerKey,
        "fairness-key=t",
        [("1", "a c"), ("2", "a c b")],
        later,
    ),
    (
        S::Overflow,
        "max-length=1",
        [("drop-head", "c"), ("reject-publish", "a")],
        later,
    ),
    (
        S::OverflowCheck,
        "max-length=1 requeue-backoff=false",
        [("publish", "a b"), ("always", "b")],
        requeued,
    ),
    (
        S::MaxPriority,
        "priority-header=n",
        [("0", "a b c"), ("1", "c a b")],
        later,
    ),
    (
        S::DefaultPriority,
        "max-priority=9 priority-header=n",
        [("6", "c a b"), ("8", "a b c")],
        later,
    ),
    (
        S::PriorityHeader,
        "max-priority=9",
        [("n", "c a b"), ("other", "a b c")],
        later,
    ),
    (
        S::PriorityScope,
        "max-priority=9 priority-header=n fairness-key=t",
        [("queue", "a b c"), ("key", "a c b")],
        urgent_key,
    ),
    (S::DueHeader, "", [("at", "b"), ("other", "a b")], due),
    (
        S::SingleActiveConsumer,
        "",
        [("true", "a"), ("false", "a b")],
        two_workers,
    ),
    (S::TypeHeader, "", [("t", "x"), ("other", "")], job_type),
    (
        S::VisibilityTimeout,
        "retry-backoff=none",
        [("100", "0"), ("5000", "1")],
        timed_lease,
    ),
    (
        S::ConsumerTimeout,
        "",
        [("100", "0"), ("5000", "1")],
        connection_lease,
    ),
    (
        S::DefaultConsumerTimeout,
        "",
        [("true", "0"), ("false", "1")],
        default_timeout,
    ),
    (
        S::DeliveryCountHeader,
        "",
        [("true", "true"), ("false", "false")],
        count_header,
    ),
    (S::MaxInFlight, "", [("1", "a"), ("2", "a b")], two_workers),
    (
        S::MaxInFlightPerKey,
        "fairness-key=t",
        [("1", "a c"), ("2", "a b")],
        two_workers,
    ),
    (S::Throttles, "", [("1", "a"), ("2", "a b")], two_workers),
    (
        S::CostHeader,
        "fairness=cost",
        [("t", "b"), ("other", "e")],
        last_of_two_tenants,
    ),
    (
        S::Durability,
        "reclaim-grace=0",
        [("committed", "b c"), ("fast", "a b c")],
        crash,
    ),
    (
        S::ReclaimGrace,
        "durability=fast",
        [("5000", ""), ("0", "a b c")],
        crash,
    ),
    (
        S::PersistAll,
        "",
        [("true", "1"), ("false", "0")],
        transient_restart,
    ),
    (
        S::MaxAttempts,
        "retry-backoff=none",
        [("1", "0"), ("2", "0 0")],
        nacks,
    ),
    (
        S::DeliveryLimit,
        "retry-backoff=none",
        [("0", "0"), ("1", "0 0")],
        failures,
    ),
    (
        S::DeliveryLimitCounts,
        "delivery-limit=1 retry-backoff=none",
        [("requeues", "0"), ("failures", "1")],
        timeouts,
    ),
    (
        S::RetryBackoff,
        "retry-initial-ms=10",
        [("fixed", "0 10 10"), ("exponential", "0 10 20")],
        failures,
    ),
    (
        S::RetryInitial,
        "",
        [("10", "0 10 20"), ("20", "0 20 40")],
        failures,
    ),
    (
        S::RetryMax,
        "retry-initial-ms=20",
        [("20", "0 20 20"), ("30", "0 20 30")],
        failures,
    ),
    (
        S::RetryJitter,
        "retry-backoff=fixed retry-initial-ms=40 retry-max-ms=90 max-attempts=9",
        [("0", "0 40 40"), ("100", "0 40 70")],
        failures,
    ),
    (
        S::RequeueBackoff,
        "retry-initial-ms=10",
        [("true", "0 10 20"), ("false", "0 0 0")],
        nacks,
    ),
    (
        S::DelayedRetryType,
        "delayed-retry-min=10",
        [("returned", "0 10 10"), ("failed", "0 0 0")],
        nacks,
    ),
    (
        S::DelayedRetryMin,
        "delayed-retry-type=all",
        [("10", "0 10 10"), ("20", "0 20 20")],
        failures,
    ),
    (
        S::DelayedRetryMax,
        "delayed-retry-type=all delayed-retry-min=20",
        [("30", "0 20 30"), ("90", "0 20 40")],
        failures,
    ),
    (
        S::CooldownAfter,
        "max-attempts=9 retry-backoff=none fairness-key=t",
        [("1", "c"), ("2", "a b c")],
        after_failure,
    ),
    (
        S::CooldownInitial,
        "max-attempts=9 retry-backoff=none cooldown-after=1",
        [("10", "0 10 20"), ("30", "0 30 60")],
        failures,
    ),
    (
        S::CooldownMax,
        "max-attempts=9 retry-backoff=none cooldown-after=1 cooldown-initial=20",
        [("20", "0 20 20"), ("30", "0 20 30")],
        failures,
    ),
    (
        S::History,
        "",
        [("all", "published delivered nacked"), ("off", "")],
        history,
    ),
    (
        S::DeadLetterQueue,
        "max-attempts=1",
        [("dead", "a"), ("false", "")],
        dead,
    ),
    (
        S::DeadLetterExchange,
        "max-attempts=1 dead-letter-routing-key=dead",
        [("", "a"), ("absent", "")],
        dead,
    ),
    (
        S::DeadLetterRoutingKey,
        "max-attempts=1 dead-letter-exchange=",
        [("dead", "a"), ("absent", "")],
        dead,
    ),
    (
        S::DeadLetterStrategy,
        "max-attempts=1 dead-letter-queue=dead",
        [("at-least-once", "a"), ("at-most-once", "")],
        dead_later,
    ),
    (
        S::DeadLetterOn,
        "max-length=2 dead-letter-queue=dead",
        [("all", "a"), ("failure", "")],
        dead,
    ),
    (
        S::Fairness,
        "fairness-key=t",
        [("deliveries", "c b d"), ("time", "c d b")],
        beside_a_lease,
    ),
    (
        S::FairnessKey,
        "",
        [("t", "a c b"), ("other", "a b c")],
        later,
    ),
    (
        S::Ordering,
        "",
        [("queue", "a"), ("none", "a b")],
        two_workers,
    ),
    (
        S::OrderingKey,
        "",
        [("[header:t]", "a c"), ("id", "a b")],
        two_workers,
    ),
    (
        S::MissingOrderingKey,
        "ordering-key=n",
        [("reject", "c"), ("unordered", "a b c")],
        later,
    ),
    (
        S::Debounce,
        "ordering-key=t",
        [("100", "b c"), ("5000", "")],
        later_sorted,
    ),
    (
        S::DebounceMax,
        "ordering-key=t debounce=100",
        [("100", "b"), ("900", "")],
        burst,
    ),
    (
        S::DedupKey,
        "",
        [("t", "a c"), ("[payload]", "a b c")],
        later,
    ),
    (S::DedupWindow, "", [("100", "b"), ("5000", "=a")], repeated),
    (
        S::DedupDeadLetters,
        "max-attempts=1 dedup-window=100",
        [("true", "=a"), ("false", "b")],
        repeated_dead_letter,
    ),
    (
        S::BatchHeader,
        "",
        [("t", "1"), ("other", "0")],
        open_batches,
    ),
    (
        S::BatchRetention,
        "batch-header=t",
        [("100", "0"), ("5000", "1")],
        open_batches,
    ),
    (
        S::ResultRetention,
        "",
        [("100", ""), ("5000", "a b c")],
        results,
    ),
    (S::MaxResults, "", [("1", "c"), ("2", "b c")], results),
    (S::MaxResultsBytes, "", [("1", "c"), ("2", "b c")], results),
    (
        S::OnEnqueue,
        "",
        [("strict", "a c"), ("v1", "a b c")],
        later,
    ),
    (
        S::OnFailure,
        "dead-letter-queue=dead",
        [("dlq", "a"), ("retry", "")],
        dead,
    ),
    (
        S::ScriptFailure,
        "on-enqueue=strict",
        [("park", "3"), ("reject", "2")],
        depth,
    ),
    (
        S::ParkDeadLetterAfter,
        "on-enqueue=strict script-failure=park dead-letter-queue=dead",
        [("1", "b"), ("0", "")],
        dead,
    ),
];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Way {
    Creation,
    Declaration,
    Update,
    Policy,
}

#[test]
fn every_setting_has_its_effect_on_every_queue() {
    let changeable = S::ALL.iter().copied().filter(|it| !it.spec().is_fixed);
    // Only the attention list reads these; `tests/queues/test_attention.py` has their cases.
    let expectations = [S::NeedsConsumer, S::MaxWait, S::ExpectDrops];
    let changeable = changeable.filter(|it| !expectations.contains(it));
    assert!(
        changeable.eq(CASES.iter().map(|it| it.0)),
        "a case is missing"
    );
    let mut wrong = Vec::new();
    for (setting, others, values, probe) in CASES {
        for (value, expected) in values {
            let pairs = format!("{others} {}={value}", setting.name());
            for queue_type in QueueType::ALL {
                for way in [Way::Creation, Way::Declaration, Way::Update, Way::Policy] {
                    // Stored policies rely on these keys having no effect there.
                    if (way, queue_type, setting.spec().reach)
                        == (Way::Policy, QueueType::Classic, Reach::Quorum)
                    {
                        continue;
                    }
                    // Only a new queue can get an automatic dead-letter queue.
                    if *setting == S::DedupDeadLetters && queue_type != QueueType::Fila {
                        continue;
                    }
                    for restarts in [false, true] {
                        let mut b = with_queue(way, queue_type, &pairs);
                        if restarts {
                            b.restart(0);
                        }
                        let seen = probe(&mut b);
                        if seen != *expected {
                            wrong.push(format!("{way:?} {queue_type:?} {pairs}: {seen:?}"));
                        }
                    }
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn every_type_but_quorum_can_be_temporary() {
    for queue_type in ["classic", "fila"] {
        let mut b = scripted();
        for name in ["durable=false", "auto-delete=true"] {
            b.define_queue(
                name,
                &format!("queue-type={queue_type} dead-letter-queue=false {name}"),
            )
            .unwrap();
        }
        b.restart(0);
        let worker = b.worker("w", "auto-delete=true", None);
        b.unsubscribe(worker);
        assert!(!b.exists(CLIENT, "durable=false") && !b.exists(CLIENT, "auto-delete=true"));
    }
}

fn job_type(b: &mut Broker) -> String {
    b.send(&[job("a").header("t", "x")]);
    b.worker("w", "jobs", Some(1));
    super::times::times(b).types.remove(0).name
}

fn with_queue(way: Way, queue_type: QueueType, pairs: &str) -> Broker {
    let (mut b, of_type) = (scripted(), format!("queue-type={}", queue_type.name()));
    let is_fila = queue_type == QueueType::Fila;
    match way {
        Way::Creation => b
            .define_queue("jobs", &format!("{of_type} {pairs}"))
            .unwrap(),
        Way::Declaration => b.declare_jobs(&format!("{of_type} {pairs}")).unwrap(),
        _ if is_fila => b.h.create_plain("jobs"),
        _ => b.declare_jobs(&of_type).unwrap(),
    }
    let apply_to = if is_fila {
        ApplyTo::FilaQueues
    } else {
        ApplyTo::Queues
    };
    match way {
        Way::Update => b.change("jobs", pairs).unwrap(),
        Way::Policy => b
            .apply_policy((PolicyKind::Regular, apply_to), "^jobs$", pairs)
            .unwrap(),
        _ => {}
    }
    b
}

fn three(b: &mut Broker) {
    b.offer(job("a").header("id", "a").header("t", "x"));
    b.offer(
        job("b")
            .header("id", "b")
            .header("t", "x")
            .header("fails", "strict"),
    );
    b.offer(job("c").header("id", "c").header("t", "y").header("n", "7"));
}

fn lifetime(b: &mut Broker) -> String {
    b.advance(200);
    if b.exists(CLIENT, "jobs") {
        "exists"
    } else {
        "gone"
    }
    .to_owned()
}

fn later(b: &mut Broker) -> String {
    three(b);
    b.advance(200);
    b.take_all("jobs")
}

fn beside_a_lease(b: &mut Broker) -> String {
    three(b);
    b.offer(job("d").header("t", "y"));
    b.get(CLIENT, "jobs");
    b.advance(10);
    b.take_all("jobs")
}

fn depth(b: &mut Broker) -> String {
    three(b);
    b.counts("jobs").depth.to_string()
}

fn requeued(b: &mut Broker) -> String {
    b.offer(job("a"));
    b.get(CLIENT, "jobs");
    b.offer(job("b"));
    b.settle("jobs", &[("a", REQUEUE)]);
    b.take_all("jobs")
}

fn two_workers(b: &mut Broker) -> String {
    b.worker("1", "jobs", Some(1));
    b.worker("2", "jobs", Some(1));
    three(b);
    b.order().join(" ")
}

fn in_flight_later(b: &mut Broker, lease: LeaseMode) -> String {
    b.offer(job("a"));
    b.worker_as("w", "jobs", Some(1), lease);
    b.advance(200);
    b.counts("jobs").in_flight.to_string()
}

fn timed_lease(b: &mut Broker) -> String {
    in_flight_later(b, LeaseMode::Timed)
}

fn connection_lease(b: &mut Broker) -> String {
    in_flight_later(b, LeaseMode::Connection)
}

fn outlast_default_timeout(b: &mut Broker) {
    let mut spec = consume("jobs", None);
    spec.ack_timeout_ms = Some(100);
    b.consumer(CLIENT, "w", spec);
    b.advance(200);
}

fn default_timeout(b: &mut Broker) -> String {
    b.offer(job("a"));
    outlast_default_timeout(b);
    b.counts("jobs").in_flight.to_string()
}

fn timeouts(b: &mut Broker) -> String {
    default_timeout(b);
    outlast_default_timeout(b);
    b.counts("jobs").depth.to_string()
}

fn count_header(b: &mut Broker) -> String {
    timed_lease(b);
    (b.batches()[0].delivery_count == tanda_model::DeliveryCount::Requeues).to_string()
}

fn crash(b: &mut Broker) -> String {
    three(b);
    b.worker("w", "jobs", Some(1));
    b.snapshot();
    b.h.restart_unchecked(0);
    b.take_all("jobs")
}

fn transient_restart(b: &mut Broker) -> String {
    b.offer(transient("a"));
    b.restart(0);
    b.counts("jobs").depth.to_string()
}

/// The wait before each of the first three deliveries.
fn waits(b: &mut Broker, settlement: Settlement) -> String {
    b.offer(job("a"));
    let mut wait = || {
        (0..100).step_by(10).find(|_| {
            b.take("jobs", settlement).is_some() || {
                b.advance(10);
                false
            }
        })
    };
    (0..3)
        .map_while(|_| wait())
        .map(|ms| ms.to_string())
        .collect::<Vec<_>>()
        .join(" ")
}

fn nacks(b: &mut Broker) -> String {
    waits(b, REQUEUE)
}

fn failures(b: &mut Broker) -> String {
    waits(b, NACK)
}

fn dead(b: &mut Broker) -> String {
    b.h.create_plain("dead");
    three(b);
    b.take("jobs", NACK);
    b.take_all("dead")
}

fn dead_later(b: &mut Broker) -> String {
    three(b);
    b.take("jobs", NACK);
    b.h.create_plain("dead");
    b.advance(2_000);
    b.take_all("dead")
}

fn repeated(b: &mut Broker) -> String {
    b.offer(job("a").idempotency("k"));
    b.take_all("jobs");
    b.advance(200);
    b.offer(job("b").idempotency("k"))
}

fn last_of_two_tenants(b: &mut Broker) -> String {
    for (name, cost) in [("a", "9"), ("b", "9"), ("c", "1"), ("d", "1"), ("e", "1")] {
        b.offer(job(name).key(cost).header("t", cost));
    }
    b.take_all("jobs").rsplit(' ').take(1).collect()
}

fn open_batches(b: &mut Broker) -> String {
    b.offer(job("a").header("t", "doc"));
    b.take_all("jobs");
    b.advance(200);
    let summary = b.call(SummarizeJobBatches {
        vhost: super::VHOST,
        queue: "jobs".to_owned(),
    });
    summary.unwrap().counts.open.to_string()
}

fn results(b: &mut Broker) -> String {
    for name in ["a", "b", "c"] {
        b.offer(tracked(name));
        b.complete_next(name);
        b.advance(200);
    }
    b.results(["a", "b", "c"])
}

fn history(b: &mut Broker) -> String {
    b.offer(job("a"));
    b.take("jobs", NACK);
    b.events("a")
}

fn due(b: &mut Broker) -> String {
    b.offer(job("a").header("at", "2000000"));
    b.offer(job("b"));
    b.take_all("jobs")
}

fn sorted(names: &str) -> String {
    let mut names: Vec<_> = names.split(' ').collect();
    names.sort_unstable();
    names.join(" ")
}

fn later_sorted(b: &mut Broker) -> String {
    sorted(&later(b))
}

fn after_failure(b: &mut Broker) -> String {
    three(b);
    b.take("jobs", NACK);
    sorted(&b.take_all("jobs"))
}

fn burst(b: &mut Broker) -> String {
    for name in ["a", "b"] {
        b.offer(job(name).header("t", "x"));
        b.advance(60);
    }
    b.take_all("jobs")
}

fn repeated_dead_letter(b: &mut Broker) -> String {
    b.offer(job("a").idempotency("k"));
    b.take("jobs", NACK);
    b.advance(200);
    b.offer(job("b").idempotency("k"))
}

fn urgent_key(b: &mut Broker) -> String {
    for (name, key, priority) in [("a", "x", "7"), ("b", "x", "7"), ("c", "y", "0")] {
        b.offer(job(name).header("t", key).header("n", priority));
    }
    b.take_all("jobs")
}
