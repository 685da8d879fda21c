//! The key part `fairness-key` is a message's tenant, wherever that comes from.

use tanda_model::admin::admin_call::CreateQueue;
use tanda_model::{KeyPart, QueueSpec};

use super::scripted;
use crate::scenarios::broker::{Broker, job};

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
