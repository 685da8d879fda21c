//! Cancelling, releasing and removing messages, wherever they wait.

use tanda_model::manage::browse::{BrowseError, Filter, MessageState as State, OpenRedrive};
use tanda_model::manage::messages::{
    Action, ForcedStep, MessageError, MessageReport, OnMessage, RemovalStep, Selector,
};
use tanda_model::{
    EngineConfig, LeaseMode, MessageId, QueueRequest, Request, SettleError, SettleQueue, Settlement,
};

use super::{VHOST, scripted};
use crate::harness::{Harness, Msg, build, settle_batch};
use crate::scenarios::broker::{Broker, NACK, job};
use crate::scenarios::throttles::{by_header, per};

pub(super) const SHOW: Action = Action::Show {
    payload_bytes_max: 100,
};
pub(super) const CANCEL: Action = Action::Cancel { force: false };
pub(super) const FORCE: Action = Action::Cancel { force: true };

impl Broker {
    pub(super) fn select(
        &mut self,
        queue: &str,
        selector: Selector,
        action: Action,
    ) -> Result<MessageReport, MessageError> {
        self.call_scripted(OnMessage {
            vhost: VHOST,
            name: queue.to_owned(),
            selector,
            action,
        })
    }

    /// Returns the state that the message had.
    pub(super) fn act(
        &mut self,
        name: &str,
        action: Action,
    ) -> Result<Option<State>, MessageError> {
        let report = self.select("jobs", Selector::Id(self.id(name)), action)?;
        Ok(report.message.map(|it| it.state))
    }

    /// Returns how many messages were removed, and how many were in use.
    pub(super) fn remove_matching(&mut self, filter: &Filter, dry_run: bool) -> (u64, u64) {
        let source = self
            .call(OpenRedrive {
                vhost: VHOST,
                name: "jobs".to_owned(),
            })
            .unwrap();
        let (mut next, mut totals) = (0, (0, 0));
        while next < source.end {
            let step = RemovalStep {
                queue: source.queue,
                positions: next..source.end,
                filter: filter.clone(),
                count: 7,
                dry_run,
            };
            let done = self.call_scripted(step).unwrap();
            assert!(done.removed <= 7);
            (next, totals) = (done.next, (totals.0 + done.removed, totals.1 + done.in_use));
        }
        totals
    }
}

type Backlog = (State, &'static str, fn(Msg) -> Msg);

const BACKLOGS: [Backlog; 5] = [
    (State::Ready, "", |it| it),
    (State::Ready, "", |it| it.ttl(1 << 30)),
    (State::Delayed, "", |it| it.delay(60_000)),
    (State::Behind, "ordering=queue", |it| it),
    (State::Behind, "ordering=queue", |it| it.delay(60_000)),
];

/// Sixty messages with the header `odd`, one millisecond apart.
fn with_backlog((_, settings, shape): Backlog, hot_bytes: usize) -> Broker {
    let mut b = Broker::over(Harness::with_config(EngineConfig {
        hot_bytes,
        pageable_hot: hot_bytes as u64 + 4,
        ..build::paging_config(8, 4)
    }));
    b.define_queue("jobs", &format!("durability=committed {settings}"))
        .unwrap();
    for n in 0..60 {
        b.send(&[shape(
            job(&n.to_string()).header("odd", &(n % 2).to_string()),
        )]);
        b.advance(1);
    }
    b
}

fn names(numbers: impl Iterator<Item = u32>) -> String {
    numbers
        .map(|it| it.to_string())
        .collect::<Vec<_>>()
        .join(" ")
}

fn odd() -> Filter {
    Filter {
        headers: vec![("odd".to_owned(), "1".to_owned())],
        ..Filter::default()
    }
}

#[test]
fn only_the_cancelled_and_removed_messages_leave() {
    for backlog in BACKLOGS {
        for (hot_bytes, restarts) in [(0, false), (0, true), (1 << 30, false), (1 << 30, true)] {
            let mut b = with_backlog(backlog, hot_bytes);
            for name in ["30", "58", "2"] {
                assert_eq!(b.act(name, CANCEL), Ok(Some(backlog.0)));
                assert_eq!(b.act(name, CANCEL), Err(MessageError::NotFound));
                assert_eq!(b.act(name, SHOW), Ok(None));
            }
            b.act("0", CANCEL).unwrap();
            for dry_run in [true, false] {
                assert_eq!(b.remove_matching(&odd(), dry_run), (30, 0));
            }
            if restarts {
                b.restart(0);
            }
            b.advance(61_000);
            assert_eq!(
                b.take_all("jobs"),
                names((4..58).step_by(2).filter(|it| *it != 30))
            );
            assert_eq!(b.take_all("jobs.dlq"), "");
        }
    }
}

#[test]
fn a_release_ends_one_delay_and_keeps_the_order() {
    for (hot_bytes, restarts) in [(0, false), (0, true), (1 << 30, false)] {
        let mut b = with_backlog(BACKLOGS[2], hot_bytes);
        b.act("30", Action::Release).unwrap();
        assert_eq!(
            b.act("30", Action::Release),
            Err(MessageError::State(State::Ready))
        );
        if restarts {
            b.restart(0);
        }
        assert_eq!(b.take("jobs", NACK).unwrap(), "30");
        assert_eq!(b.act("30", Action::Release), Ok(Some(State::Delayed)));
        assert_eq!(b.take_all("jobs"), "30");

        let mut b = with_backlog(BACKLOGS[4], hot_bytes);
        for n in 1..20 {
            b.act(&n.to_string(), Action::Release).unwrap();
        }
        if restarts {
            b.restart(0);
        }
        assert_eq!(b.take_all("jobs"), "");
        b.act("0", Action::Release).unwrap();
        assert_eq!(b.take_all("jobs"), names(0..20));
    }
}

#[test]
fn a_search_reads_only_pages_that_may_hold_the_id_also_after_a_snapshot() {
    for backlog in BACKLOGS {
        let mut b = with_backlog(backlog, 0);
        b.snapshot();
        b.restart(0);
        assert_eq!(b.act("30", SHOW), Ok(Some(backlog.0)));
        b.h.journal.pages_unreadable = true;
        assert_eq!(
            b.select("jobs", Selector::Id(MessageId(1)), CANCEL),
            Err(MessageError::NotFound)
        );
        let shown: Vec<_> = (0..60).map(|n| b.act(&n.to_string(), SHOW)).collect();
        assert!(!shown.contains(&Ok(None)));
        assert!(
            shown.contains(&Err(MessageError::Queue(BrowseError::Unreadable))),
            "{backlog:?}"
        );
    }
}

#[test]
fn only_force_cancels_a_leased_message_and_that_frees_its_slot_and_group() {
    for settings in [
        "ordering=queue",
        "max-in-flight=1",
        "max-in-flight-per-key=1 fairness=time",
    ] {
        for lease in [LeaseMode::Timed, LeaseMode::Connection] {
            let mut b = scripted();
            b.define_queue("jobs", settings).unwrap();
            b.send(&[job("a").header("odd", "1"), job("b")]);
            let worker = b.worker_as("w", "jobs", None, lease);
            assert_eq!(b.order(), ["a"]);
            assert_eq!(b.act("a", CANCEL), Err(MessageError::State(State::Leased)));
            assert_eq!(b.remove_matching(&odd(), false), (0, 1));
            assert_eq!(b.act("a", FORCE), Ok(Some(State::Leased)));
            assert_eq!(b.order(), ["b"]);
            for late in [Settlement::Extend { by_ms: 1 }, NACK, Settlement::Ack] {
                assert_eq!(
                    b.settle("jobs", &[("a", late)]),
                    [Err(SettleError::MessageNotFound)]
                );
            }
            b.ack("jobs", ["b"]);
            b.disconnect(worker);
            assert_eq!(b.held("jobs"), (0, 0));
        }
    }
}

#[test]
fn a_forced_removal_takes_the_matching_leases_and_frees_their_slots_and_groups() {
    for (settings, leased, next) in [
        ("", "a b c", ""),
        ("ordering=queue", "a", "c"),
        ("max-in-flight=2", "a b", "c"),
        ("max-in-flight-per-key=1 fairness=time", "a", "c"),
    ] {
        for (lease, forgets_keys) in [(LeaseMode::Timed, false), (LeaseMode::Connection, true)] {
            let mut b = scripted();
            b.define_queue("jobs", settings).unwrap();
            let matching = |name| job(name).header("odd", "1").idempotency(name);
            b.send(&[matching("a"), matching("b"), job("c")]);
            let worker = b.worker_as("w", "jobs", None, lease);
            assert_eq!(b.order().join(" "), leased);
            let name = "jobs".to_owned();
            let source = b.call(OpenRedrive { vhost: VHOST, name }).unwrap();
            for dry_run in [true, false] {
                let step = RemovalStep {
                    queue: source.queue,
                    positions: 0..source.end,
                    filter: odd(),
                    count: 7,
                    dry_run,
                };
                let done = b.call_scripted(ForcedStep { step, forgets_keys }).unwrap();
                assert_eq!((done.removed, done.in_use), (2, 0));
            }
            assert_eq!(b.order().join(" "), next);
            assert_eq!(
                b.settle("jobs", &[("a", NACK)]),
                [Err(SettleError::MessageNotFound)]
            );
            b.ack("jobs", ["c"]);
            b.disconnect(worker);
            b.restart(0);
            assert_eq!(b.held("jobs"), (0, 0));
            assert_eq!(b.offer(job("d").idempotency("a")) == "d", forgets_keys);
        }
    }
}

#[test]
fn a_message_leaves_the_middle_of_a_throttles_wait_list() {
    for hot_bytes in [0, 1 << 30] {
        let mut b = with_backlog(BACKLOGS[0], hot_bytes);
        let throttle = by_header(per("api", 1, 1_000), "odd");
        b.throttled("w", "jobs", None, &[throttle]);
        assert_eq!(b.order(), ["0", "1"]);
        assert_eq!(b.act("4", CANCEL), Ok(Some(State::Throttled)));
        assert_eq!(b.remove_matching(&odd(), false), (29, 1));
        b.advance(3_500);
        assert_eq!(b.order(), ["2", "6", "8"]);
        assert_eq!(b.act("40", CANCEL), Ok(Some(State::Throttled)));
    }
}

#[test]
fn an_idempotency_key_selects_a_message_and_stays_in_use_for_its_window() {
    let mut b = scripted();
    b.define_queue("jobs", "dedup-window=1000").unwrap();
    b.send(&[job("a").idempotency("k")]);
    let key = || Selector::IdempotencyKey("k".to_owned());
    b.take("jobs", Settlement::Reject);
    assert_eq!(b.select("jobs", key(), CANCEL), Err(MessageError::NotFound));
    assert_eq!(b.select("jobs.dlq", key(), CANCEL).unwrap().id, b.id("a"));
    assert_ne!(b.offer(job("b").idempotency("k")), "b");
    b.advance(1_001);
    assert_eq!(b.select("jobs", key(), SHOW), Err(MessageError::NotFound));
    b.change("jobs", "dedup-key=[idempotency-key]").unwrap();
    b.send(&[job("c").idempotency("k")]);
    assert_eq!(b.select("jobs", key(), SHOW).unwrap().id, b.id("c"));
    b.change("jobs", "dedup-key=[payload]").unwrap();
    assert_eq!(
        b.select("jobs", key(), SHOW),
        Err(MessageError::KeysNotIndexed)
    );
}

#[test]
fn a_consumer_that_never_settles_a_cancelled_message_still_times_out() {
    for settles in [false, true] {
        let mut b = scripted();
        b.declare_jobs("consumer-timeout=100").unwrap();
        b.send(&[job("a")]);
        let worker = b.worker_as("w", "jobs", Some(1), LeaseMode::Connection);
        let delivery = b.batches().remove(0);
        b.act("a", FORCE).unwrap();
        if settles {
            let mut ack = settle_batch("jobs", &[(b.id("a"), Settlement::Ack)]);
            ack.items[0].queue = SettleQueue::Held {
                queue: delivery.queue_id,
                holder: delivery.holder(),
            };
            b.handle(Request::Queue(
                build::reply_to(worker.conn, 99),
                QueueRequest::Settle(ack),
            ));
        }
        b.advance(200);
        assert_eq!(b.counts("jobs").active_consumers, u32::from(settles));
    }
}
