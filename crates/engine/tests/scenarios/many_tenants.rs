//! With plenty of memory, a backlog of many keys costs by its keys: in memory, at a restart and in
//! the pages that a drain reads.

use tanda_engine::{Journal, Replica, expand_state};
use tanda_model::{EngineConfig, QueueSpec};

use crate::harness::{Harness, Msg};
use crate::scenarios::broker::{Broker, job, queue};
use crate::scenarios::mixed_pages::{HOUR_MS, name, ordered, scattered_ms};

const MESSAGES: usize = 8_000;
const KEYS: usize = 60;
const PAGE_MESSAGES: u32 = 128;

const fn in_bursts(n: usize) -> usize {
    n * KEYS / MESSAGES
}

const fn at_random(n: usize) -> usize {
    (n * n * 2_654_435_761 / 1024 + n / 7) % KEYS
}

const fn unequal(n: usize) -> usize {
    at_random(n).pow(3) / KEYS / KEYS
}

struct Backlog {
    name: &'static str,
    spec: QueueSpec,
    key: fn(usize) -> usize,
    finish: fn(Msg, usize) -> Msg,
}

fn backlogs() -> [Backlog; 8] {
    let backlog = |name, spec, key, finish| Backlog {
        name,
        spec,
        key,
        finish,
    };
    let plain: fn(Msg, usize) -> Msg = |message, _| message;
    [
        backlog(
            "bursts",
            queue("jobs"),
            in_bursts as fn(usize) -> usize,
            plain,
        ),
        backlog("random", queue("jobs"), at_random, plain),
        backlog("unequal", queue("jobs"), unequal, plain),
        backlog("groups in bursts", ordered(), in_bursts, plain),
        backlog("groups at random", ordered(), at_random, plain),
        backlog("own TTL", queue("jobs"), at_random, |message, _| {
            message.ttl(9 * HOUR_MS)
        }),
        backlog("weights", queue("jobs"), at_random, |message, n| {
            message.weight(1 + u32::try_from(at_random(n) % 3).unwrap())
        }),
        backlog("delayed", queue("jobs"), at_random, |message, n| {
            message.delay(scattered_ms(n))
        }),
    ]
}

impl Backlog {
    fn store(&self) -> Broker {
        let mut b = Broker::over(Harness::with_config(EngineConfig {
            page_messages: PAGE_MESSAGES,
            queue_hot: 256,
            ..EngineConfig::default()
        }));
        b.h.create(self.spec.clone());
        b.fill(0..MESSAGES, |n| {
            let key = (self.key)(n).to_string();
            (self.finish)(job(&name(n)).key(&key).header("account", &key), n)
        });
        b
    }
}

#[test]
fn a_restart_reads_no_page_and_a_drain_reads_each_about_once() {
    for backlog in backlogs() {
        let (mut b, name) = (backlog.store(), backlog.name);
        let full_pages = MESSAGES / PAGE_MESSAGES as usize;
        let pages = b.h.engine.status().page_slots().count();
        assert!(
            (full_pages * 6 / 10..full_pages * 12 / 10).contains(&pages),
            "{name}: {pages} pages"
        );

        let counts = b.counts("jobs");
        b.h.take_snapshot();
        let blank = vec![Some(Vec::new()); b.h.journal.pages.len()];
        let stored = core::mem::replace(&mut b.h.journal.pages, blank);
        let (from, snapshot) = b.h.snapshot.clone().unwrap();
        b.h.restart_from_snapshot(from, &snapshot, 0);
        b.h.journal.pages.splice(..stored.len(), stored);
        assert_eq!(b.h.engine.status().page_errors().wrong, 0, "{name}");
        assert_eq!(b.counts("jobs"), counts, "{name}");

        b.advance(2 * HOUR_MS);
        let before = b.h.journal.pages_freed.len();
        let mut order = b.drain();
        let reads = b.h.journal.pages_freed.len() - before;
        assert!(
            (full_pages / 2..full_pages * 3 / 2).contains(&reads),
            "{name}: {reads} reads"
        );
        assert_eq!(order.len(), MESSAGES, "{name}");
        order.sort_by_key(|n| (backlog.key)(*n));
        assert!(
            order.is_sorted_by_key(|n| ((backlog.key)(*n), *n)),
            "{name}"
        );
    }
}

#[test]
fn verification_and_backups_notice_an_unreadable_mixed_page() {
    for backlog in backlogs()
        .into_iter()
        .filter(|it| ["random", "groups at random", "delayed"].contains(&it.name))
    {
        let mut h = backlog.store().h;
        h.take_snapshot();
        let damaged = h.engine.status().page_slots().last().unwrap();
        let read =
            &mut |slot, into: &mut Vec<u8>| slot != damaged && h.journal.read_page(slot, into);
        let (from, snapshot) = h.snapshot.clone().unwrap();
        let (mut replica, mut lost, mut refused) = (Replica::new(h.config.clone()), 0, Vec::new());
        for record in &snapshot {
            lost += replica.replay_lenient(from, record, read).unwrap();
            if expand_state(record, read, &mut Vec::new()).is_err() {
                refused.push(tanda_engine::record_kind(record));
            }
        }
        assert!(lost > 0, "{}", backlog.name);
        assert_eq!(refused, ["MixedPages"], "{}", backlog.name);
    }
}

#[test]
fn a_new_leader_visits_its_paged_groups_in_slices() {
    const GROUPS: usize = 400;
    let passes = [2, 1024].map(|slice_messages| {
        let mut b = Broker::over(Harness::with_config(EngineConfig {
            page_messages: 64,
            hot_bytes: 0,
            pageable_hot: 512,
            slice_messages,
            ..EngineConfig::default()
        }));
        b.h.create(ordered());
        b.fill(0..GROUPS * 6, |n| {
            job(&name(n)).header("account", &(n % GROUPS).to_string())
        });
        b.h.take_snapshot();
        let (from, snapshot) = b.h.snapshot.clone().unwrap();
        b.h.restart_from_snapshot(from, &snapshot, 0);
        let passes = (0..GROUPS).take_while(|_| b.pass()).count();
        assert_eq!(b.drain().len(), GROUPS * 6);
        passes
    });
    assert!(passes[0] > passes[1] + 2, "{passes:?}");
}
