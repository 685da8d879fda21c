//! A new message replaces the waiting one of its ordering group.

use std::collections::BTreeMap;

use rand_xoshiro::rand_core::SeedableRng;
use tanda_model::manage::settings::ShowSettings;
use tanda_model::{ApplyTo, DepartureReason, PolicyKind, Settlement};

use super::cooldowns::postpone;
use super::{VHOST, scripted};
use crate::harness::random::Random;
use crate::harness::replica::saving_memory;
use crate::harness::{Harness, Msg, build};
use crate::scenarios::broker::{Broker, NACK, fail, job};
use crate::scenarios::transactions::commit;

/// The first letter of the name is the document.
fn edit(name: &str) -> Msg {
    job(name).header("doc", &name[..1])
}

fn debounced(settings: &str) -> Broker {
    let own = "ordering-key=doc durability=committed dead-letter-queue=true";
    Broker::with_settings(&format!("{own} {settings}"))
}

fn replaced(b: &mut Broker) -> u64 {
    let ledger = b.read_ledger("jobs").unwrap().ledger;
    ledger.departed(DepartureReason::Replaced)
}

#[test]
fn the_last_message_of_a_burst_runs_after_the_wait() {
    let mut b = debounced("debounce=100");
    b.send(&["a1", "b1", "a2", "a3"].map(edit));
    b.restart(60);
    commit(&mut b, &["a4", "a5"].map(edit), &[]);
    b.advance(99);
    assert_eq!(b.take_all("jobs"), "b1");
    b.advance(1);
    assert_eq!(b.take_all("jobs"), "a5");
    b.restart(0);
    assert_eq!(replaced(&mut b), 4);
    assert_eq!(b.counts("jobs.dlq").depth, 0);
}

#[test]
fn a_steady_stream_runs_once_in_each_maximum() {
    let (mut b, mut runs) = (debounced("debounce=100 debounce-max=250"), Vec::new());
    for n in 0..16 {
        b.send(&[edit(&format!("a{n}"))]);
        b.advance(50);
        runs.extend(b.take("jobs", Settlement::Ack));
    }
    assert_eq!(runs, ["a4", "a9", "a14"]);
}

#[test]
fn a_message_that_is_ready_or_was_delivered_stays() {
    let holds = [None, Some(fail(Some(50))), Some(postpone(50, false))];
    for hold in holds {
        let mut b = debounced("debounce=0 retry-backoff=none");
        b.send(&[edit("a1")]);
        hold.map(|it| b.take("jobs", it));
        b.send(&["a2", "a3"].map(edit));
        b.advance(50);
        assert_eq!(b.take_all("jobs"), "a1 a3", "{hold:?}");
    }
}

#[test]
fn an_update_during_a_run_causes_one_more_run() {
    let mut b = debounced("debounce=0");
    b.worker("w", "jobs", None);
    for name in ["a1", "a2", "a3"] {
        b.send(&[edit(name)]);
    }
    assert_eq!(b.order(), ["a1"]);
    b.ack("jobs", ["a1"]);
    assert_eq!(b.order(), ["a3"]);
}

#[test]
fn only_a_stored_publish_of_the_same_tenant_and_durability_replaces() {
    let transient = Msg {
        transient: true,
        ..edit("a2")
    };
    for (settings, second, expected) in [
        ("", edit("a2").key("other"), "a1 a2"),
        ("persist-all=false", transient, "a1 a2"),
        ("", edit("a2").idempotency("k"), "a1"),
        (
            "max-length-bytes=2 overflow=reject-publish",
            edit("a22"),
            "a1",
        ),
        (
            "max-length=1 overflow=reject-publish",
            edit("a2").key("other"),
            "a1",
        ),
    ] {
        let mut b = debounced(&format!("debounce=100 {settings}"));
        b.send(&[edit("a1").idempotency("k")]);
        b.publish(&[second]);
        b.advance(100);
        assert_eq!(b.take_all("jobs"), expected, "{settings}");
        assert_eq!(b.counts("jobs.dlq").depth, 0);
    }
    let mut b = debounced("debounce=100 max-attempts=1");
    b.send(&[edit("a1")]);
    b.advance(100);
    b.take("jobs", NACK);
    b.send(&[edit("a2")]);
    b.redrive("jobs.dlq", 0);
    b.advance(100);
    assert_eq!(b.take_all("jobs"), "a2 a1");
}

#[test]
fn a_batch_of_one_key_fits_into_a_short_queue() {
    let mut b = debounced("debounce=100 max-length=2 overflow=reject-publish");
    b.send(&["a1", "a2", "a3", "a4"].map(edit));
    assert_eq!(replaced(&mut b), 3);
}

#[test]
fn a_new_message_moves_a_reminder_in_both_directions() {
    for (delay_ms, later_ms) in [(9_000, 500), (500, 9_000)] {
        let mut b = debounced("debounce=0");
        b.send(&[edit("a1").delay(delay_ms), edit("a2").delay(later_ms)]);
        b.advance(later_ms - 1);
        assert_eq!(b.take_all("jobs"), "");
        b.advance(1);
        assert_eq!(b.take_all("jobs"), "a2");
    }
}

#[test]
fn a_crash_after_any_record_keeps_the_latest_stored_message() {
    let mut b = debounced("debounce=100");
    b.send(&[edit("a1")]);
    let start = b.h.journal.records.len();
    b.send(&[edit("a2")]);
    let records = b.h.journal.records.clone();
    let kept = (start..=records.len()).map(|len| {
        b.h.restart_from(records[..len].to_vec(), 100);
        b.take_all("jobs")
    });
    assert_eq!(kept.collect::<Vec<_>>(), ["a1", "a1 a2", "a2"]);
}

#[test]
fn debounce_without_an_ordering_or_above_its_maximum_is_refused() {
    for (settings, cause) in [
        ("debounce=100", "needs an ordering"),
        ("ordering=queue debounce-max=100", "needs 'debounce'"),
        ("ordering=queue debounce=100 debounce-max=99", "at least"),
    ] {
        let error = scripted().define_queue("jobs", settings).unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
    let error = debounced("debounce=1").change("jobs", "ordering-key=null");
    assert!(error.unwrap_err().contains("needs an ordering"));
}

#[test]
fn the_latest_message_of_each_key_runs_last_whatever_is_paged() {
    for seed in 0..12 {
        let config = saving_memory(seed, build::paging_config(4, 4));
        let mut b = Broker::over(Harness::with_config(config));
        let settings = "ordering-key=doc debounce=30 max-attempts=-1 durability=committed";
        b.define_queue("jobs", settings).unwrap();
        let mut random = Random(SeedableRng::seed_from_u64(seed));
        let (mut sent, mut run) = (BTreeMap::new(), BTreeMap::new());
        let mut note_run = |name: &str| _ = run.insert(name[..1].to_owned(), name.to_owned());
        for n in 0..150 {
            let edits = (0..random.below(5)).map(|at| {
                let doc = random.pick(&["a", "b", "c"]);
                let name = format!("{doc}{n}.{at}");
                sent.insert(doc.to_owned(), name.clone());
                edit(&name).key(random.pick(&["x", "x", "y"]))
            });
            let edits: Vec<_> = edits.collect();
            match random.below(12) {
                0 => _ = commit(&mut b, &edits, &[]),
                _ => b.send(&edits),
            }
            match random.below(20) {
                0 => b.restart(5),
                1..4 => _ = b.take("jobs", random.pick(&[NACK, postpone(20, false)])),
                4..9 => b
                    .take("jobs", Settlement::Ack)
                    .iter()
                    .for_each(|it| note_run(it)),
                _ => b.advance(random.below(25)),
            }
        }
        b.advance(1_000_000);
        b.take_all("jobs").split_whitespace().for_each(note_run);
        assert_eq!(run, sent, "seed {seed}");
        assert!(replaced(&mut b) > 20, "seed {seed}");
    }
}

#[test]
fn a_steady_stream_runs_within_the_maximum_whatever_is_paged() {
    for seed in 0..12 {
        let config = saving_memory(seed, build::paging_config(1, 1));
        let mut b = Broker::over(Harness::with_config(config));
        let settings = "ordering-key=doc debounce=100 debounce-max=200 durability=committed";
        b.define_queue("jobs", settings).unwrap();
        // The second message has another fairness key, so it waits behind the first.
        b.send(&[edit("a0").key("x"), edit("a1").key("y")]);
        let has_run = (2..7).any(|n| {
            b.advance(50);
            b.send(&["x", "y"].map(|key| edit(&format!("a{n}")).key(key)));
            b.advance(0);
            b.take("jobs", Settlement::Ack).is_some()
        });
        assert!(has_run, "seed {seed}");
    }
}

#[test]
fn debounce_waits_for_its_ordering_key() {
    let edits = ["a1", "b1", "b2"].map(|it| edit(it).header("account", "acme"));
    for old in ["ordering-key=account", "ordering-key=account debounce=100"] {
        for is_policy in [false, true] {
            let mut b = Broker::with_settings("queue-type=fila durability=committed");
            let give = |b: &mut Broker, settings| match is_policy {
                true => b.apply_policy(
                    (PolicyKind::Regular, ApplyTo::FilaQueues),
                    "^jobs$",
                    settings,
                ),
                false => b.change("jobs", settings),
            };
            give(&mut b, old).unwrap();
            b.send(&[edit("c1").header("account", "acme")]);
            give(&mut b, "ordering-key=doc debounce=100").unwrap();
            b.restart(0);
            let report = b.call(ShowSettings {
                vhost: VHOST,
                name: "jobs".to_owned(),
            });
            assert_eq!(report.unwrap().policy.pending, ["ordering-key", "debounce"]);
            for expected in ["c1 a1 b1 b2", "a1 b2"] {
                b.send(&edits);
                b.advance(100);
                assert_eq!(b.take_all("jobs"), expected, "{old}, {is_policy}");
            }
        }
    }
}

#[test]
fn a_pending_rule_for_missing_keys_does_not_stop_debounce() {
    let mut b = debounced("debounce=100 missing-ordering-key=reject");
    b.send(&[edit("a1")]);
    b.change("jobs", "missing-ordering-key=unordered").unwrap();
    b.send(&[edit("a2")]);
    assert_eq!(replaced(&mut b), 1);
}

#[test]
fn a_policy_debounces_only_by_the_ordering_that_it_names() {
    for (ordering, count) in [
        ("", 1),
        ("ordering-key=[header:doc]", 1),
        ("ordering-key=page", 0),
        ("ordering=queue", 0),
    ] {
        for apply_to in [ApplyTo::Queues, ApplyTo::FilaQueues] {
            let mut b = debounced("queue-type=fila");
            let policy = format!("{ordering} debounce=100");
            b.apply_policy((PolicyKind::Regular, apply_to), "^jobs$", &policy)
                .unwrap();
            b.send(&["a1", "a2"].map(edit));
            assert_eq!(replaced(&mut b), count, "{policy}");
        }
    }
}

/// Publishes messages one by one, as a batch, and as a transaction.
const WAYS: [fn(&mut Broker, &[Msg]); 3] = [
    |b, all| all.chunks(1).for_each(|it| _ = b.publish(it)),
    |b, all| _ = b.publish(all),
    |b, all| _ = commit(b, all, &[]),
];

#[test]
fn a_full_queue_accepts_a_replacement() {
    for limit in ["max-length=2", "max-length-bytes=4", "max-length-per-key=2"] {
        for overflow in [
            "reject-publish",
            "reject-publish-dlx",
            "drop-head",
            "drop-largest",
        ] {
            for publish in WAYS {
                let mut b = debounced(&format!("debounce=100 {limit} overflow={overflow}"));
                publish(&mut b, &["a1", "b1", "a2"].map(edit));
                publish(&mut b, &["a3", "b2", "b3"].map(edit));
                b.advance(100);
                assert_eq!(b.take_all("jobs"), "a3 b3", "{limit} {overflow}");
                assert_eq!(replaced(&mut b), 4);
            }
        }
    }
}

#[test]
fn replacements_in_a_transaction_share_the_free_bytes() {
    let mut b = debounced("debounce=100 overflow=reject-publish max-length-bytes=6");
    b.send(&["a1", "b1"].map(edit));
    commit(&mut b, &["a222", "b222"].map(edit), &[]);
    assert_eq!(replaced(&mut b), 0);
    commit(&mut b, &["a333", "a4", "b333"].map(edit), &[]);
    b.advance(100);
    assert_eq!(b.take_all("jobs"), "a4 b333");
}

#[test]
fn a_queue_over_its_limits_accepts_only_replacements() {
    let mut b = debounced("debounce=100 overflow=reject-publish max-length-bytes=9");
    b.send(&["a1", "b1"].map(edit));
    b.change(
        "jobs",
        "max-length=1 max-length-bytes=1 max-length-per-key=1",
    )
    .unwrap();
    b.publish(&["b2", "c1"].map(edit));
    b.advance(100);
    assert_eq!(b.take_all("jobs"), "a1 b2");
}

#[test]
fn a_replaced_message_frees_its_content_but_not_its_idempotency_key() {
    for (key, expected) in [
        ("dedup-key=[payload]", "a1"),
        (
            "dedup-key=[payload] max-length=1 overflow=reject-publish",
            "a1",
        ),
        ("dedup-key=[payload,idempotency-key]", "a2"),
        ("", "a2"),
    ] {
        let keyed = |it| match key.contains("[payload]") {
            true => edit(it),
            false => edit(it).idempotency(it),
        };
        let edits = ["a1", "a2", "a1"].map(keyed);
        for publish in WAYS {
            for stored in 1..=edits.len() {
                let mut b = debounced(&format!("debounce=100 {key}"));
                publish(&mut b, &edits[..stored]);
                b.restart(0);
                publish(&mut b, &edits[stored..]);
                b.advance(200);
                assert_eq!(b.take_all("jobs"), expected, "{key}, {stored}");
                // The message that ran keeps its key.
                publish(&mut b, &[keyed(expected)]);
                assert_eq!(b.counts("jobs").depth, 0);
            }
        }
    }
}

#[test]
fn a_message_replaces_a_reminder_whatever_waits_behind_that() {
    let mut b = debounced("debounce=100 max-attempts=1");
    for name in ["a1", "a2"] {
        b.send(&[edit(name)]);
        b.advance(100);
        b.take("jobs", NACK);
    }
    b.send(&[edit("a3").delay(1_000_000)]);
    b.redrive("jobs.dlq", 0);
    b.send(&[edit("a4").key("other"), edit("a5")]);
    b.advance(100);
    assert_eq!(b.take_all("jobs"), "a4 a5");
}
