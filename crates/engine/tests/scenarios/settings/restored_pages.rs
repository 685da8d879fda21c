//! The pages that a restore of a whole backup writes.

use tanda_engine::{Journal, PagePlanner, expand_state, inline_contents};
use tanda_model::{EngineConfig, Settlement};

use crate::harness::replica::saving_memory;
use crate::harness::{Harness, MemJournal, Msg, build};
use crate::scenarios::broker::{Broker, fail, job};

const MESSAGES: u64 = 160;

pub(super) fn back_up(h: &mut Harness) -> Vec<Vec<u8>> {
    let [mut snapshot, mut bare, mut whole] = [const { Vec::new() }; 3];
    h.engine.begin_snapshot(h.now, &h.journal);
    while !h.engine.snapshot_slice(10, &mut snapshot) {}
    let journal = &mut h.journal;
    for record in snapshot {
        expand_state(
            &record,
            &mut |slot, into| journal.read_page(slot, into),
            &mut bare,
        )
        .unwrap();
    }
    for record in bare {
        let read = &mut |at, len, into: &mut Vec<u8>| {
            journal.content(at, len).map(|it| *into = it).is_some()
        };
        inline_contents(&record, read, &mut whole).unwrap();
    }
    whole
}

/// Returns the started broker, and the number of pages that replay has written.
pub(super) fn restore(original: &mut Broker, queue_hot: u64) -> (Broker, usize) {
    let config = original.h.config.clone();
    let mut planner = PagePlanner::new(EngineConfig {
        queue_hot,
        ..config.clone()
    });
    let mut journal = MemJournal::new(config.segment_shift);
    for record in back_up(&mut original.h) {
        journal.append(&record);
        planner
            .push(&record)
            .iter()
            .for_each(|it| _ = journal.append(it));
    }
    let mut h = Harness::over(config, journal, original.now());
    let pages = h
        .replica(Default::default(), &[], true)
        .pages_in_use()
        .len();
    h.restart_unchecked(0);
    (Broker::over(h), pages)
}

/// The deliveries of both queues over time, in each tenant's order.
fn drain(b: &mut Broker) -> Vec<Vec<String>> {
    let mut all = Vec::new();
    for ms in [0, 100, 100, 1_000, 60_000] {
        b.advance(ms);
        for queue in ["jobs", "jobs.dlq"] {
            let next = || {
                b.run();
                b.take(queue, Settlement::Ack)
            };
            let names: &mut Vec<_> = all.push_mut(core::iter::from_fn(next).collect());
            names.sort_by_key(|it| it.chars().next());
        }
    }
    all
}

type Shape = fn(Msg, u64) -> Msg;

const BACKLOGS: [(&str, Shape); 7] = [
    ("", |it, _| it),
    ("", |it, n| it.delay(n / 60 * (1 + n * 37 % 200))),
    ("message-ttl=900000", |it, n| it.ttl(800_000 - n)),
    ("max-length-bytes=9999", |it, n| {
        it.idempotency(&n.to_string())
    }),
    ("ordering-key=[fairness-key]", |it, n| {
        it.delay(n / 100 * 150)
    }),
    ("on-enqueue=v1 script-failure=park", parked),
    (
        "on-enqueue=v1 script-failure=park ordering-key=[fairness-key]",
        parked,
    ),
];

fn parked(message: Msg, n: u64) -> Msg {
    message.header("fails", if n == 140 { "v1" } else { "" })
}

#[test]
fn a_restore_pages_each_kind_of_backlog_and_delivers_the_same_messages() {
    for (settings, shape) in BACKLOGS {
        for seed in 0..4 {
            let config = EngineConfig {
                has_script_host: true,
                ..build::paging_config(8, 8)
            };
            let mut b = Broker::over(Harness::with_config(saving_memory(seed, config)));
            // With reused indexes, a backup can have the dead letters before their queue's record.
            for _ in 0..seed {
                b.define_queue("old", "").unwrap();
                b.admin(build::delete_queue("old"));
            }
            b.define_queue("jobs", &format!("max-attempts=1 {settings}"))
                .unwrap();
            for n in 0..MESSAGES {
                let key = (n % 3).to_string();
                b.offer(shape(job(&format!("{key}-{n}")).key(&key), n));
            }
            (0..50).for_each(|_| _ = b.take("jobs", fail(None)).unwrap());
            b.worker("w", "jobs", Some(1));
            b.run();
            let (mut plain, none) = restore(&mut b, u64::MAX);
            let (mut paged, pages) = restore(&mut b, 0);
            assert!(
                none == 0 && pages >= 14,
                "{settings}, {seed}: {pages} pages"
            );
            assert_eq!(paged.counts("jobs"), plain.counts("jobs"), "{settings}");
            assert_eq!(drain(&mut paged), drain(&mut plain), "{settings}, {seed}");
            paged.restart(0);
        }
    }
}
