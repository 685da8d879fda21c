//! A remembered key says how its job ended, and whose job that was.

use tanda_model::manage::messages::{ForgetTenant, Forgotten, KeyOutcome, Selector, ShowOutcome};
use tanda_model::{DepartureReason as Reason, Settlement};

use super::VHOST;
use super::messages::CANCEL;
use crate::harness::{Msg, build};
use crate::scenarios::broker::{Broker, NACK, job};

impl Broker {
    fn key_outcome(&mut self, tenant: &str, key: &str) -> Option<KeyOutcome> {
        self.call(ShowOutcome {
            vhost: VHOST,
            name: "jobs".to_owned(),
            selector: Selector::Keys {
                fairness_key: tenant.to_owned(),
                idempotency_key: key.to_owned(),
            },
        })
    }

    /// Returns the histories, the keys and the unattributed keys.
    fn forget_tenant(&mut self, queue: &str, key: &str, dry_run: bool) -> [u64; 3] {
        let request = ForgetTenant {
            vhost: VHOST,
            name: queue.to_owned(),
            fairness_key: key.to_owned(),
            dry_run,
        };
        let Forgotten {
            histories,
            keys,
            unattributed_keys,
            ..
        } = self.call(request).unwrap();
        [histories, keys, unattributed_keys]
    }
}

fn keyed(name: &str, tenant: &str) -> Msg {
    job(name).key(tenant).idempotency(name)
}

#[test]
fn every_outcome_survives_a_restart_and_a_snapshot() {
    type Act = fn(&mut Broker);
    let ack: Act = |b| _ = b.take("jobs", Settlement::Ack);
    let fail: Act = |b| _ = b.take("jobs", NACK);
    let wait: Act = |b| b.advance(200);
    let send: Act = |b| b.send(&[keyed("b", "acme")]);
    let purge: Act = |b| _ = b.admin(build::purge_queue("jobs"));
    let cancel: Act = |b| _ = b.act("a", CANCEL);
    let redrive: Act = |b| _ = b.redrive("jobs.dlq", 0);
    let ack_letter: Act = |b| _ = b.take("jobs.dlq", Settlement::Ack);
    #[rustfmt::skip]
    let cases: [(&str, &[Act], Reason, bool); 12] = [
        ("", &[ack], Reason::Acknowledged, false),
        ("", &[purge], Reason::Purged, false),
        ("", &[cancel], Reason::Cancelled, false),
        ("dead-letter-queue=false", &[fail], Reason::DroppedRejected, false),
        ("dead-letter-queue=false message-ttl=100", &[wait], Reason::DroppedExpired, false),
        ("dead-letter-queue=false max-length=1", &[send], Reason::DroppedOverflow, false),
        ("ordering-key=[fairness-key] debounce=100", &[send], Reason::Replaced, false),
        ("dead-letter-queue=dead", &[fail], Reason::DeadLetteredRejected, false),
        ("dead-letter-queue=dead message-ttl=100", &[wait], Reason::DeadLetteredExpired, false),
        ("dedup-dead-letters=false", &[fail, ack_letter], Reason::DeadLetteredRejected, false),
        ("", &[fail, ack_letter], Reason::Acknowledged, true),
        ("", &[fail, redrive, ack], Reason::Acknowledged, false),
    ];
    for (settings, acts, reason, from_dead_letter_queue) in cases {
        let mut b = super::scripted();
        b.h.create_plain("dead");
        let settings = format!("max-attempts=1 overflow=drop-head {settings}");
        b.define_queue("jobs", &settings).unwrap();
        b.send(&[keyed("a", "acme")]);
        assert_eq!(b.key_outcome("acme", "a"), None);
        acts.iter().for_each(|act| act(&mut b));
        let found = b.key_outcome("acme", "a").unwrap();
        assert_eq!(
            (found.id, found.reason(), found.from_dead_letter_queue),
            (b.id("a"), Some(reason), from_dead_letter_queue),
            "{settings}"
        );
        for _ in 0..2 {
            b.restart(0);
            assert_eq!(b.key_outcome("acme", "a"), Some(found), "{settings}");
            b.snapshot();
        }
        assert_eq!(
            b.forget_tenant("jobs", "acme", false),
            [0, 1, 0],
            "{settings}"
        );
        assert_eq!(b.key_outcome("acme", "a"), None);
    }
}

#[test]
fn an_outcome_ends_with_the_window_and_does_not_pass_to_the_next_job() {
    let mut b = Broker::with_settings("dedup-window=100");
    b.send(&[keyed("a", "")]);
    b.take_all("jobs");
    b.advance(99);
    assert!(b.key_outcome("", "a").is_some());
    b.advance(1);
    assert_eq!(b.key_outcome("", "a"), None);
    assert_eq!(b.publish(&[job("b").idempotency("a")]), ["b"]);
    assert_eq!(b.key_outcome("", "a"), None);
}

#[test]
fn forgetting_a_tenant_spares_other_tenants_and_the_keys_of_queued_jobs() {
    let mut b = Broker::with_settings("history=all dead-letter-queue=true");
    // These take several slices.
    b.h.publish(&Vec::from_iter(
        (0..2_500).map(|it| keyed(&it.to_string(), "acme")),
    ));
    b.send(&[keyed("done", "acme"), keyed("other", "acme2")]);
    b.admin(build::purge_queue("jobs"));
    b.send(&[keyed("queued", "acme")]);
    assert_eq!(b.forget_tenant("jobs.dlq", "acme", false), [0; 3]);
    for dry_run in [true, false] {
        assert_eq!(b.forget_tenant("jobs", "acme", dry_run), [2_502, 2_501, 0]);
    }
    assert_eq!(b.forget_tenant("jobs", "acme", false), [0; 3]);
    assert_eq!([b.events("done"), b.events("other")], ["", "published"]);
    b.restart(0);
    let again = [("acme", "done"), ("acme2", "other"), ("acme", "queued")]
        .map(|(tenant, key)| job("new").key(tenant).idempotency(key));
    assert_eq!(b.publish(&again), ["new", "=other", "=queued"]);
}
