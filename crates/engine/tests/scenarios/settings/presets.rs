//! Presets of new queues, and the settings that RabbitMQ 4.3 needs.

use tanda_model::settings::{Presets, QueueType, Setting};
use tanda_model::{EngineConfig, Held, Settlement};

use crate::harness::Harness;
use crate::scenarios::broker::{Broker, CLIENT, job, jobs};
use crate::scenarios::declared::{REQUEUE, broker, consume};

const QUORUM: &str = "queue-type=quorum delivery-limit=0";

fn presets() -> Presets {
    Presets(vec![(
        QueueType::Quorum,
        Setting::DeliveryLimitCounts,
        "failures".into(),
    )])
}

fn with_presets() -> Broker {
    Broker::over(Harness::with_config(EngineConfig {
        presets: presets(),
        ..EngineConfig::default()
    }))
}

fn survives_a_nack(b: &mut Broker) -> bool {
    b.send(&[job("a")]);
    b.take("jobs", REQUEUE);
    b.counts("jobs").depth == 1
}

#[test]
fn a_queue_keeps_the_presets_of_its_creation() {
    for (mut b, next, survives) in [
        (with_presets(), Presets::default(), true),
        (broker(), presets(), false),
    ] {
        b.declare_jobs(QUORUM).unwrap();
        b.h.config.presets = next;
        b.restart(0);
        b.declare_jobs(QUORUM).unwrap();
        assert_eq!(survives_a_nack(&mut b), survives);
    }
}

#[test]
fn a_preset_needs_its_type_and_an_open_setting() {
    let explicit = format!("{QUORUM} delivery-limit-counts=requeues");
    for (pairs, survives) in [
        (QUORUM, true),
        (&explicit, false),
        ("queue-type=classic delivery-limit=0", false),
    ] {
        let mut b = with_presets();
        b.define_queue("jobs", pairs).unwrap();
        assert_eq!(survives_a_nack(&mut b), survives, " {pairs}");
    }
}

#[test]
fn rejections_and_closed_channels_count_across_restarts_and_keep_the_order() {
    let mut b = with_presets();
    b.declare_jobs("queue-type=quorum delivery-limit=2")
        .unwrap();
    b.send(&jobs(["a", "b"]));
    for settlement in [REQUEUE, Settlement::RejectAndRequeue, REQUEUE, REQUEUE] {
        b.take("jobs", settlement);
        b.restart(0);
    }
    for failures in [1, 2] {
        let sub = b.consumer(CLIENT, "w", consume("jobs", Some(1)));
        let batch = b.batches().pop().unwrap();
        assert_eq!(batch.returns(&batch.items[0]), failures);
        b.cancel(sub, Held::Requeue);
    }
    assert_eq!(b.take_all("jobs"), "b");
}

#[test]
fn a_running_consumer_loses_the_default_timeout() {
    let mut b = broker();
    b.declare_jobs("").unwrap();
    b.send(&[job("a")]);
    let mut spec = consume("jobs", None);
    spec.ack_timeout_ms = Some(100);
    b.consumer(CLIENT, "w", spec);
    b.change("jobs", "default-consumer-timeout=false").unwrap();
    b.advance(200);
    assert_eq!(b.counts("jobs").in_flight, 1);
}

#[test]
fn the_default_priority_does_not_follow_a_dead_letter() {
    let mut b = broker();
    b.h.create_plain("dead");
    b.declare_jobs("max-priority=9 default-priority=4 dead-letter-queue=dead")
        .unwrap();
    b.send(&[crate::harness::Msg::to("dead").payload("a"), job("b")]);
    b.take("jobs", Settlement::Reject);
    assert_eq!(b.take_all("dead"), "a b");
}
