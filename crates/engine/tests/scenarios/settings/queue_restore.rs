//! Restoring one queue's messages from a backup.

use std::collections::BTreeMap;

use tanda_engine::{QueueFinder, SavedItem, SavedMessageBatch};
use tanda_model::manage::browse::BrowseError;
use tanda_model::manage::import::{FindMessages, RestoreError, RestoreMessages, RestoreOutcome};
use tanda_model::{AdminCall, DeclareQueue, Reclassify, Request, Settlement, WallOffset};

use super::restored_pages::back_up;
use super::{VHOST, admin_call, durable, scripted};
use crate::harness::late_reads::ReadMode;
use crate::harness::replica::saving_memory;
use crate::harness::{Harness, Msg, build};
use crate::scenarios::broker::{Broker, CLIENT, fail, job, jobs};

fn filled(settings: &str, messages: impl IntoIterator<Item = Msg>) -> Broker {
    let mut b = scripted();
    b.define_queue("jobs", settings).unwrap();
    messages.into_iter().for_each(|it| _ = b.offer(it));
    b
}

pub(super) fn save(b: &mut Broker, name: &str) -> RestoreMessages {
    save_from(&mut b.h, name)
}

pub(crate) fn save_from(h: &mut Harness, name: &str) -> RestoreMessages {
    let records = back_up(h);
    let mut finder = QueueFinder::new("/", name);
    let queue = records.iter().find_map(|it| finder.push(it).unwrap());
    let mut images = BTreeMap::new();
    let mut keys = BTreeMap::new();
    for record in &records {
        for item in queue.unwrap().items(record).unwrap() {
            match item {
                SavedItem::Message {
                    position, image, ..
                } => _ = images.insert(position, &record[image]),
                SavedItem::DedupKey(id, key) => _ = keys.insert(id, key),
            }
        }
    }
    let mut batch = SavedMessageBatch::new(h.config.wall_offset);
    for image in images.values() {
        batch.push(image, |id| keys.get(&id).copied()).unwrap();
    }
    RestoreMessages {
        vhost: VHOST,
        name: name.to_owned(),
        batch: batch.into_bytes().into(),
        found: Vec::new(),
        dry_run: false,
    }
}

/// Returns how many messages were stored, present and expired.
fn restore(b: &mut Broker, request: &RestoreMessages) -> [u64; 3] {
    let outcome = b.call(request.clone()).unwrap();
    assert_eq!(outcome.import.refusal, None);
    b.h.assert_replicated();
    [outcome.import.stored, outcome.present, outcome.expired]
}

fn start(b: &mut Broker, request: &RestoreMessages) -> u32 {
    let reply = build::reply_to(CLIENT, b.h.token());
    let request = request.clone().into_request();
    b.handle(Request::Admin { reply, request });
    reply.token
}

fn outcome(b: &mut Broker, token: u32) -> RestoreOutcome {
    RestoreMessages::from_reply(b.answer(token))
        .unwrap()
        .unwrap()
}

#[test]
fn jobs_return_with_their_tenants_priorities_and_due_times() {
    let urgent = Msg {
        priority: 9,
        ..job("urgent")
    };
    let all = [
        job("late").delay(5_000),
        job("a1").key("a"),
        job("a2").key("a"),
        job("b1").key("b"),
        urgent,
    ];
    let mut b = filled("", all);
    let saved = save(&mut b, "jobs");
    b.admin(build::purge_queue("jobs"));
    b.advance(2_000);
    let end = b.h.journal.end;
    let dry_run = RestoreMessages {
        dry_run: true,
        ..saved.clone()
    };
    assert_eq!(restore(&mut b, &dry_run), [5, 0, 0]);
    assert_eq!(b.h.journal.end, end);
    assert_eq!(restore(&mut b, &saved), [5, 0, 0]);
    assert_eq!(b.after, b.h.journal.end, "the reply waits for the disk");
    b.restart(2_999);
    assert_eq!(restore(&mut b, &saved), [0, 5, 0]);
    assert_eq!(b.take_all("jobs"), "urgent a1 b1 a2");
    b.advance(1);
    assert_eq!(b.take_all("jobs"), "late");
}

#[test]
fn only_finished_jobs_are_stored_again() {
    let mut b = filled("max-attempts=1", jobs(["done", "dead", "leased", "ready"]));
    let saved = save(&mut b, "jobs");
    b.take("jobs", Settlement::Ack);
    b.take("jobs", fail(None));
    b.worker("w", "jobs", Some(1));
    b.run();
    assert_eq!(restore(&mut b, &saved), [1, 3, 0]);
    let with_lease = save(&mut b, "jobs");
    b.ack("jobs", ["leased"]);
    assert_eq!(restore(&mut b, &with_lease), [1, 2, 0]);
    assert_eq!(b.take_all("jobs"), "ready done leased");

    let letters = save(&mut b, "jobs.dlq");
    b.admin(build::purge_queue("jobs.dlq"));
    assert_eq!(restore(&mut b, &letters), [1, 0, 0]);
    assert_eq!(b.redrive("jobs.dlq", 0), 1);
    assert_eq!(restore(&mut b, &letters), [0, 1, 0]);
}

#[test]
fn a_named_dead_letter_queue_has_only_the_jobs_that_are_still_there() {
    let mut b = Broker::over(Harness::with_config(build::paging_config(4, 4)));
    b.define_queue("failed", "max-attempts=1").unwrap();
    for name in ["jobs", "other"] {
        b.define_queue(name, "max-attempts=1 dead-letter-queue=failed")
            .unwrap();
        b.send(&vec![Msg::to(name).payload("same"); 50]);
    }
    let mut saved = save(&mut b, "jobs");
    let ids = SavedMessageBatch::ids(&saved.batch).unwrap();
    for (name, count) in [("jobs", 40), ("other", 50)] {
        b.advance(10);
        (0..count).for_each(|_| _ = b.take(name, fail(None)).unwrap());
    }
    b.take("jobs", Settlement::Ack).unwrap();
    b.take("failed", Settlement::Ack).unwrap();
    b.take("failed", fail(None)).unwrap();
    b.restart(0);
    let find = |name: &str, as_dead_letters| FindMessages {
        vhost: VHOST,
        name: name.to_owned(),
        ids: ids.clone(),
        as_dead_letters,
    };
    assert_eq!(b.call(find("jobs", false)).unwrap(), ids[41..]);
    assert_eq!(b.call(find("none", true)), Err(BrowseError::NotFound));
    saved.found = b.call(find("failed", true)).unwrap();
    assert_eq!(saved.found, ids[1..40]);
    assert_eq!(restore(&mut b, &saved), [2, 48, 0]);
}

#[test]
fn concurrent_restores_find_jobs_that_move_between_pages_and_queues() {
    for seed in 0..16 {
        let config = saving_memory(seed, build::paging_config(4, 4));
        let mut b = Broker::over(Harness::with_config(config));
        b.define_queue("jobs", "max-attempts=1").unwrap();
        let new = |n: u64| {
            job(&n.to_string())
                .key(&(n % 2).to_string())
                .delay(n / 100 * (500 - n))
        };
        b.send(&(0..150).map(new).collect::<Vec<_>>());
        b.run();
        let saved = save(&mut b, "jobs");
        (0..7).for_each(|_| _ = b.take("jobs", Settlement::Ack).unwrap());
        (0..60).for_each(|_| _ = b.take("jobs", fail(None)).unwrap());
        b.run();
        b.h.journal.reads.mode = ReadMode::Late.for_seed(seed);
        let tokens = [start(&mut b, &saved), start(&mut b, &saved)];
        for _ in 0..20 {
            let reply = build::reply_to(CLIENT, b.h.token());
            let request = build::redrive("jobs.dlq", 3, Reclassify::All);
            b.handle(Request::Admin { reply, request });
            b.h.now = b.h.now.after_ms(50);
            for _ in 0..=seed / 2 {
                b.pass();
                b.h.complete_read();
            }
        }
        b.run();
        let [first, second] = tokens.map(|it| outcome(&mut b, it).import.stored);
        assert_eq!(first + second, 7, "seed {seed}");
        b.restart(0);
        assert_eq!(b.held("jobs").0 + b.held("jobs.dlq").0, 150);
    }
}

#[test]
fn a_restore_reads_only_pages_of_its_time_and_fails_if_it_cannot() {
    let mut b = Broker::over(Harness::with_config(build::paging_config(4, 4)));
    b.define_queue("jobs", "").unwrap();
    b.offer(job("old"));
    let old = save(&mut b, "jobs");
    b.take_all("jobs");
    b.advance(1);
    b.send(&vec![job("new"); 50]);
    b.run();
    let new = save(&mut b, "jobs");
    b.h.journal.pages_unreadable = true;
    assert_eq!(
        b.call(new),
        Err(RestoreError::Queue(BrowseError::Unreadable))
    );
    assert_eq!(b.call(old).unwrap().import.stored, 1);
}

#[test]
fn a_restore_ends_at_a_limit_evicts_nothing_and_continues_in_order() {
    let saved = save(&mut filled("", jobs(["a", "b", "c"])), "jobs");
    for overflow in ["drop-head", "drop-largest", "reject-publish-dlx"] {
        for limit in ["max-length", "max-length-bytes", "max-length-per-key"] {
            let mut b = filled(&format!("{limit}=2 overflow={overflow}"), []);
            b.advance(1);
            b.offer(job("x"));
            let first = b.call(saved.clone()).unwrap().import;
            assert!(first.stored == 1 && first.refusal.is_some(), "{first:?}");
            b.change("jobs", &format!("{limit}=4")).unwrap();
            assert_eq!(restore(&mut b, &saved), [2, 1, 0]);
            assert_eq!(
                [b.take_all("jobs"), b.take_all("jobs.dlq")],
                ["x a b c", ""]
            );
        }
    }
}

#[test]
fn a_job_expires_when_it_would_have_without_the_restore() {
    let mut b = filled(
        "message-ttl=1000",
        [job("gone").ttl(100), job("old"), job("late").delay(300)],
    );
    let saved = save(&mut b, "jobs");
    b.admin(build::purge_queue("jobs"));
    b.advance(500);
    b.offer(job("new"));
    assert_eq!(restore(&mut b, &saved), [2, 0, 1]);
    for (ms, expired) in [(499, ""), (1, "old"), (300, "late"), (200, "new")] {
        b.advance(ms);
        assert_eq!(b.take_all("jobs.dlq"), expired);
    }
    assert_eq!(restore(&mut b, &saved), [0, 0, 3]);
}

#[test]
fn a_job_is_never_a_duplicate_and_takes_its_key_if_that_is_free() {
    let keyed = |name, key| job(name).idempotency(key);
    let mut b = filled("dedup-window=100", [keyed("a", "1"), keyed("b", "2")]);
    let saved = save(&mut b, "jobs");
    b.admin(build::purge_queue("jobs"));
    b.advance(200);
    b.offer(keyed("other", "2"));
    assert_eq!(restore(&mut b, &saved), [2, 0, 0]);
    b.take("jobs", Settlement::Ack);
    b.restart(200);
    b.offer(keyed("duplicate", "1"));
    b.offer(keyed("c", "2"));
    assert_eq!(b.take_all("jobs"), "a b c");
    assert_eq!(restore(&mut b, &saved), [2, 0, 0]);
}

#[test]
fn jobs_follow_the_present_ordering_and_replace_nothing() {
    let grouped = |name| job(name).header("account", "1");
    let saved = save(
        &mut filled("", [grouped("a"), grouped("b"), job("c")]),
        "jobs",
    );
    let mut b = filled("ordering-key=account debounce=100", []);
    b.advance(1);
    b.offer(grouped("new"));
    let refusal = b.call(saved).unwrap().import.refusal;
    assert_eq!(refusal, Some(tanda_model::PublishError::OrderingKeyMissing));
    assert_eq!(b.take_all("jobs"), "");
    b.restart(100);
    assert_eq!(b.take_all("jobs"), "new a b");
}

#[test]
fn a_tenant_keeps_its_present_weight() {
    let saved = save(&mut filled("", [job("old").key("a").weight(9)]), "jobs");
    let mut b = filled("", []);
    b.advance(1);
    b.send(&["a", "a", "b", "b"].map(|it| job(it).key(it)));
    restore(&mut b, &saved);
    assert_eq!(b.take_all("jobs"), "a b a b old");
}

#[test]
fn a_script_runs_only_for_a_job_that_was_parked() {
    let all = [
        job("classified").header("fails", "v2"),
        job("parked").header("fails", "v1"),
    ];
    let saved = save(
        &mut filled("on-enqueue=v1 script-failure=park", all),
        "jobs",
    );
    for (script, name, delivered) in [
        ("on-enqueue=v1", "jobs", "classified"),
        ("on-enqueue=v2", "jobs", "classified parked"),
        ("", "jobs", "classified parked"),
        ("on-enqueue=v1", "jobs.dlq", "classified parked"),
    ] {
        let mut b = filled(script, []);
        let request = RestoreMessages {
            name: name.to_owned(),
            ..saved.clone()
        };
        assert_eq!(restore(&mut b, &request), [2, 0, 0]);
        b.advance(1_000);
        b.h.run_scripts();
        assert_eq!(b.take_all(name), delivered, "{script}");
    }
}

#[test]
fn a_parked_job_needs_no_ordering_key_while_a_script_can_supply_it() {
    let settings = "on-enqueue=v1 script-failure=park ordering-key=attribute:account";
    let parked = job("parked").header("fails", "v1");
    let mut saved = save(
        &mut filled("on-enqueue=v1 script-failure=park", [parked]),
        "jobs",
    );
    let mut b = filled(settings, []);
    assert_eq!(restore(&mut b, &saved), [1, 0, 0]);
    b.restart(0);
    assert_eq!(b.counts("jobs").unclassified, 1);

    let mut b = filled("ordering-key=account", []);
    let refusal = b.call(saved.clone()).unwrap().import.refusal;
    assert_eq!(refusal, Some(tanda_model::PublishError::OrderingKeyMissing));
    saved.name = "jobs.dlq".to_owned();
    assert_eq!(restore(&mut b, &saved), [1, 0, 0]);
    assert_eq!(b.take_all("jobs.dlq"), "parked");
}

#[test]
fn a_due_time_keeps_its_wall_time_and_no_id_advances_the_clock() {
    let mut source = filled("", []);
    source.advance(300);
    source.offer(job("a").delay(1_000));
    source.h.config.wall_offset = WallOffset(5_000);
    let saved = save(&mut source, "jobs");
    let mut b = filled("", []);
    assert_eq!(
        b.call(saved.clone()),
        Err(RestoreError::Future { ahead_ms: 300 })
    );
    b.advance(6_299);
    restore(&mut b, &saved);
    assert_eq!(b.take_all("jobs"), "");
    b.advance(1);
    assert_eq!(b.take_all("jobs"), "a");
}

#[test]
fn a_full_disk_and_a_transient_queue_refuse_a_restore() {
    let mut saved = save(&mut filled("", [job("a")]), "jobs");
    let mut b = filled("", []);
    let spec = DeclareQueue {
        durable: false,
        ..durable("transient")
    };
    b.call(admin_call::DeclareQueue { spec }).unwrap();
    b.h.journal.room_bytes = Some(0);
    let refusal = b.call(saved.clone()).unwrap().import.refusal;
    assert_eq!(refusal, Some(tanda_model::PublishError::Storage));
    saved.name = "transient".to_owned();
    assert_eq!(b.call(saved), Err(RestoreError::NotDurable));
}

#[test]
fn an_oversized_batch_is_refused() {
    let mut b = filled("", [job(&"x".repeat(10_000))]);
    let mut saved = save(&mut b, "jobs");
    let (clock, message) = saved.batch.split_at(8);
    let messages = message.repeat(SavedMessageBatch::FULL_BYTES / message.len() + 2);
    saved.batch = [clock, &messages].concat().into();
    assert!(b.call(saved).is_err());
}

#[test]
fn a_damaged_batch_is_refused_or_leaves_a_valid_queue() {
    let message = job("a")
        .key("k")
        .weight(2)
        .delay(9)
        .ttl(99)
        .idempotency("i");
    let saved = save(&mut filled("", [message]), "jobs");
    for at in 0..saved.batch.len() {
        let mut b = filled("message-ttl=500", []);
        let mut request = RestoreMessages {
            batch: saved.batch.slice(..at),
            ..saved.clone()
        };
        assert_eq!(b.call(request.clone()).is_ok(), [0, 8].contains(&at));
        for byte in [0, 0x7f, 0xff] {
            let mut batch = saved.batch.to_vec();
            batch[at] = byte;
            request.batch = batch.into();
            let stored = b.call(request.clone()).map_or(0, |it| it.import.stored);
            b.restart(0);
            assert_eq!(b.held("jobs"), (stored, 0));
            b.admin(build::purge_queue("jobs"));
        }
    }
}
