//! The key part `fairness-key` is a message's tenant, wherever that comes from.

use tanda_model::admin::admin_call::CreateQueue;
use tanda_model::manage::settings::ImportQueue;
use tanda_model::{CLUSTER_VERSION_MIN, EngineConfig, KeyPart, QueueSpec};

use super::scripted;
use crate::harness::Harness;
use crate::scenarios::broker::{Broker, job, queue};

/// Sends three messages of one tenant and one of another, and returns how many stay.
fn kept(mut b: Broker) -> u64 {
    b.change("jobs", "fairness-key=tenant").unwrap();
    b.offer(job("a1").header("tenant", "a").header("doc", "7"));
    b.restart(0);
    for message in [
        job("a2").header("tenant", "a"),
        job("a3").key("a"),
        job("b1").header("tenant", "a").key("b"),
    ] {
        b.offer(message.header("doc", "7"));
    }
    b.counts("jobs").depth
}

#[test]
fn a_declared_key_sees_the_header() {
    for key in [
        "[fairness-key]",
        "[fairness-key,header:doc]",
        "header:doc,fairness-key",
    ] {
        for setting in ["dedup-key", "debounce=100 ordering-key"] {
            let mut b = scripted();
            for _ in 0..2 {
                b.declare_jobs(&format!("{setting}={key}")).unwrap();
            }
            assert_eq!(kept(b), 2, "{setting}={key}");
        }
    }
}

#[test]
fn a_key_of_a_fila_client_sees_the_header() {
    let mut b = scripted();
    let spec = QueueSpec {
        name: "jobs".to_owned(),
        dedup_key: Some(vec![KeyPart::parse("fairness-key").unwrap()]),
        ..QueueSpec::default()
    };
    b.call_scripted(CreateQueue { spec }).unwrap();
    b.restart(0);
    assert_eq!(kept(b), 2);
}

#[test]
fn a_key_that_an_earlier_release_stored_ignores_the_header() {
    let mut b = scripted();
    b.define_queue("jobs", "dedup-key=[fairness-key]").unwrap();
    assert_eq!(kept(b), 4);
}

/// Sends one idempotency key twice for each of two tenants and for none, and returns what stays.
fn kept_of_one_key(b: &mut Broker) -> String {
    for round in 1..=2 {
        for tenant in ["a", "b", ""] {
            b.offer(
                job(&format!("{tenant}{round}"))
                    .key(tenant)
                    .idempotency("k"),
            );
        }
        b.restart(0);
    }
    b.take_all("jobs")
}

#[test]
fn an_idempotency_key_belongs_to_its_tenant() {
    let mut defined = scripted();
    defined.define_queue("jobs", "").unwrap();
    let mut declared = scripted();
    declared.declare_jobs("").unwrap();
    let mut imported = scripted();
    imported
        .call_scripted(ImportQueue::of(queue("jobs")))
        .unwrap();
    for mut b in [defined, declared, imported] {
        b.change("jobs", "max-length=9").unwrap();
        assert_eq!(kept_of_one_key(&mut b), "a1 b1 1");
    }
}

#[test]
fn the_tenant_of_an_idempotency_key_can_come_from_a_header() {
    let mut b = Broker::with_settings("fairness-key=tenant");
    b.offer(job("a1").header("tenant", "a").idempotency("k"));
    b.offer(job("b1").header("tenant", "b").idempotency("k"));
    b.offer(job("a2").key("a").idempotency("k"));
    assert_eq!(b.take_all("jobs"), "a1 b1");
}

#[test]
fn tenants_share_the_idempotency_keys_of_a_fila_client_until_the_key_is_unset() {
    let mut b = Broker::with(queue("jobs"));
    b.change("jobs", "max-length=9").unwrap();
    assert_eq!(kept_of_one_key(&mut b), "a1");
    b.change("jobs", "dedup-key=null").unwrap();
    assert_eq!(kept_of_one_key(&mut b), "a1 b1");
}

#[test]
fn tenants_share_idempotency_keys_on_request_and_before_the_cluster_is_finalized() {
    let mut b = Broker::with_settings("dedup-key=[idempotency-key]");
    assert_eq!(kept_of_one_key(&mut b), "a1");
    let mut b = Broker::over(Harness::with_config(EngineConfig {
        cluster_version: CLUSTER_VERSION_MIN,
        ..EngineConfig::default()
    }));
    b.define_queue("jobs", "").unwrap();
    assert_eq!(kept_of_one_key(&mut b), "a1");
}
