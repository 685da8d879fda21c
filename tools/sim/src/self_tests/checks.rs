//! The coverage of a run, and the limits of what its checks allow.

use std::collections::BTreeSet;

use tanda_engine::ReplicaDigest;
use tanda_model::settings::{Changes, Setting, Values};
use tanda_model::{DepartureReason, GroupId, MessageId, Millis, QueueId};

use crate::cluster::ClusterCounts;
use crate::coverage::{CheckCounter, Skippable};
use crate::history::jobs::Published;
use crate::history::settings::{FamilyHistory, Unsettled};
use crate::history::{
    Drained, ExtendSend, Grouping, Held, History, Holding, MessageFacts, QueueDraw, QueueFacts,
    Sending, Sent, Settled, ThrottleDraw,
};
use crate::host::Load;
use crate::invariants::bounded_memory::{self, Bounds};
use crate::invariants::recovers::{self, IdleBackup, LetterTarget};
use crate::invariants::replicas_equal::Digests;
use crate::invariants::{dedup, discards, fair_in_windows, late_settlements};
use crate::random::Random;
use crate::settings::{DRAWN_SEPARATELY, Family, Operation};

fn falls_short(performed: usize, skipped: usize) -> bool {
    let counter = CheckCounter::default();
    for at in 0..performed + skipped {
        counter.skips(Skippable::AMQP_DELIVERY, at < skipped);
    }
    let all = counter.finish(true).shortfalls();
    all.iter()
        .any(|it| it.starts_with(Skippable::AMQP_DELIVERY.name))
}

pub fn a_check_needs_both_a_count_and_a_share() {
    assert!(!falls_short(1_000, 10));
    assert!(falls_short(0, 0));
    assert!(falls_short(1_000, 100_000));
}

pub fn only_a_later_message_of_its_group_explains_a_debounced_one() {
    let mut values = Values::default();
    values.set(Setting::Ordering, Some("key".into()));
    values.set(Setting::OrderingKey, Some("group".into()));
    values.set(Setting::Debounce, Some(100.into()));
    let random = &mut Random::stream(0, "test");
    let mut history = loop {
        let (family, mut operations) = Family::draw(random, "q", u64::MAX);
        operations.push(("q".to_owned(), Operation::Update(values.clone().into())));
        let history = FamilyHistory::after(family, operations);
        if !history.may_discard(0) {
            break history;
        }
    };
    for (tag, group) in (0..).zip(["a", "a", "b"]) {
        let published = Published {
            id: Some(MessageId(0)),
            group: Some(group.to_owned()),
            fairness_key: String::new(),
        };
        let unsettled = Unsettled {
            sent_at: 1,
            confirmed_at: Some(2),
        };
        history.jobs.published.insert(tag, published);
        history.unsettled.insert(tag, unsettled);
    }
    let check = |found| discards::when_listed(&history, &CheckCounter::default(), 2, &found);
    assert_eq!(check([1, 2].into()), Ok(()));
    assert!(check([0, 2].into()).is_err());
    assert!(check([2].into()).is_err());
}

pub fn only_separating_the_tenants_keys_excuses_a_key_that_finds_no_job() {
    let unset = || Operation::Update(Changes(vec![(Setting::DedupKey, None)]));
    let define = Operation::Define(Values::default());
    for (operations, expected) in [
        (vec![Operation::Create], [true, true]),
        (vec![define, unset()], [true, true]),
        (vec![Operation::Create, unset()], [false, true]),
    ] {
        let (family, _) = Family::draw(&mut Random::stream(0, "test"), "q", u64::MAX);
        let operations = operations.into_iter().map(|it| ("q".to_owned(), it));
        let history = FamilyHistory::after(family, operations.collect());
        assert_eq!(
            ["job", "1:j:0::job"].map(|it| history.indexes(it)),
            expected
        );
    }
}

pub fn every_changeable_setting_is_drawn_with_valid_values() {
    let (random, mut drawn) = (&mut Random::stream(0, "test"), BTreeSet::new());
    for _ in 0..100 {
        let changes = Family::draw(random, "q", 4).0.changes(random, "q", 2);
        for (setting, value) in changes.values().iter() {
            assert_eq!(setting.parse(&value.to_amqp()).as_ref(), Ok(value));
            drawn.insert(setting);
        }
    }
    let all = Setting::ALL
        .iter()
        .copied()
        .filter(|it| !it.spec().is_fixed && !DRAWN_SEPARATELY.contains(it));
    assert_eq!(drawn, all.collect());
}

pub fn the_order_of_responses_does_not_change_the_end_of_a_lease() {
    let (at, is_main) = (Millis(100), true);
    let holding = Holding {
        leased_at: Millis(50),
        expires_at: Millis(5_000),
        forgotten_at: None,
        redrives: 0,
        is_main,
    };
    let responses = [
        (2_000, Some(Millis(2_110))),
        (900, Some(Millis(1_020))),
        (2_200, None),
    ];
    for order in [
        [0, 1, 2],
        [0, 2, 1],
        [1, 0, 2],
        [1, 2, 0],
        [2, 0, 1],
        [2, 1, 0],
    ] {
        let mut message = MessageFacts::new(0);
        let sends = responses.map(|(by_ms, _)| ExtendSend {
            sent_at: at,
            is_main,
            by_ms,
            answer: None,
        });
        message.extensions.extend(sends);
        for (by_ms, end) in order.map(|it| responses[it]) {
            message.answer_extension(Sending { at, is_main }, by_ms, end);
        }
        assert_eq!(message.released_min(&holding), Millis(1_020), "{order:?}");
    }
}

pub fn replicas_may_differ_only_in_the_dead_letters_of_refused_publishes() {
    for (queue, hash, is_allowed) in [("dlx", 0, true), ("dlx", 1, false), ("other", 0, false)] {
        let mut digests = Digests::default();
        let mut sample =
            |host, digest| digests.on_sample((host, GroupId::META), 1, digest, |it| it == "dlx");
        sample(0, ReplicaDigest::default()).unwrap();
        let key = (
            queue.to_owned(),
            QueueId(1),
            DepartureReason::DeadLetterDropped,
        );
        let departures = [(key, 4)].into();
        let result = sample(1, ReplicaDigest { hash, departures });
        assert_eq!(result.is_ok(), is_allowed, "{queue}, hash {hash}");
    }
}

pub fn each_group_may_exceed_a_connections_budget_by_one_get() {
    let bounds = Bounds {
        outbound_bytes: 100,
        reply_bytes: 0,
        requests: 0,
    };
    for (budget_bytes, is_allowed) in [(300, true), (301, false)] {
        let load = Load {
            budget_bytes,
            got_bytes: 50,
            ..Load::default()
        };
        let result = bounded_memory::of_connection(bounds, load, 0, 2);
        assert_eq!(result.is_ok(), is_allowed, "{budget_bytes} bytes");
    }
}

pub fn a_move_extends_a_deduplication_window_by_its_duration() {
    let draw = QueueDraw {
        is_fast: false,
        dedup_window_ms: 100,
        ..QueueDraw::draw(&mut Random::stream(0, "test"))
    };
    let mut history = History::default();
    history
        .queues
        .insert("q".to_owned(), QueueFacts::new(draw, false));
    history.sent.push(Sent {
        queue: "q".to_owned(),
        is_deduplicated: true,
        ..Sent::default()
    });
    let mut original = MessageFacts::new(0);
    original.ack_ok = Some(Millis(0));
    history.messages.insert(1, original);
    assert!(dedup::on_duplicate(&history, 0, 1, Millis(130)).is_err());
    history.leaders.imports.push((Millis(50), 30));
    dedup::on_duplicate(&history, 0, 1, Millis(130)).unwrap();
    assert!(dedup::on_duplicate(&history, 0, 1, Millis(131)).is_err());
}

/// A history in which the drain of the queue `q` delivers these keys at one instant.
fn drained_in_order(keys: &str, leased_at: Millis) -> History {
    let mut draw = QueueDraw::draw(&mut Random::stream(0, "test"));
    draw.grouping = Grouping::None;
    draw.script.classifies = false;
    let mut history = History::default();
    history
        .queues
        .insert("q".to_owned(), QueueFacts::new(draw, false));
    for (id, key) in (0..).zip(keys.chars()) {
        history
            .messages
            .insert(id, MessageFacts::new(history.sent.len()));
        history.sent.push(Sent {
            fairness_key: Some(key.into()),
            ..Sent::default()
        });
        let queue = "q".to_owned();
        history.drained.push(Drained {
            queue,
            id,
            leased_at,
        });
    }
    history
}

pub fn a_cluster_must_be_fair_only_to_messages_that_are_ready_when_the_drain_begins() {
    let leased_at = Millis(100);
    let mut history = drained_in_order("aaabbb", leased_at);
    history.leaders.exist = true;
    fair_in_windows::when_drained(&history, 1).unwrap();
    history.drain_began = leased_at;
    assert!(fair_in_windows::when_drained(&history, 1).is_err());
}

pub fn a_key_that_was_held_back_catches_up_once_and_by_32_turns_at_most() {
    type Cause = fn(&mut History);
    fn throttle(history: &mut History, by_key: bool, by_header: bool) {
        history.queues.get_mut("q").unwrap().throttle = Some(ThrottleDraw {
            name: "slow".to_owned(),
            deliveries: 1,
            window_ms: 20_000,
            by_key,
            by_header,
        });
    }
    let causes: [(bool, Cause); 5] = [
        (false, |_| {}),
        (false, |it| throttle(it, false, false)),
        (true, |it| throttle(it, true, false)),
        (true, |it| throttle(it, false, true)),
        (true, |it| _ = it.cooled_queues.insert("q".to_owned())),
    ];
    for (earns_credit, cause) in causes {
        let is_fair = |keys: &str| {
            let mut history = drained_in_order(keys, Millis(0));
            cause(&mut history);
            fair_in_windows::when_drained(&history, 1).is_ok()
        };
        assert!(is_fair("ababab"));
        assert_eq!(is_fair("aabab"), earns_credit);
        assert_eq!(is_fair(&("a".repeat(33) + "bab")), earns_credit);
        assert!(!is_fair(&("a".repeat(34) + "bab")));
        // The first delivery of a new key does not wait until others have caught up.
        assert_eq!(is_fair("aabaabab"), earns_credit);
        assert!(!is_fair("aababaab"));
    }
}

pub fn dead_letters_may_wait_only_for_a_restricted_target_with_ready_messages() {
    let check = |target| recovers::on_waiting_letters("q", 1, target).map_err(|it| it.invariant);
    for (is_restricted, ready, expected) in [
        (true, 1, Ok(())),
        (true, 0, Err(recovers::NAME)),
        (false, 1, Err(recovers::NAME)),
    ] {
        let target = LetterTarget {
            is_restricted,
            ready,
        };
        assert_eq!(check(Some(target)), expected, "{target:?}");
    }
    assert_eq!(check(None), Err(recovers::NAME));
}

pub fn an_idle_backup_may_fail_once_if_a_leadership_or_a_replica_moves_meanwhile() {
    // Earlier moves excuse nothing.
    let before = ClusterCounts {
        leaders: 1,
        discards: 1,
        ..ClusterCounts::default()
    };
    for (leaders, discards, is_repeat, expected) in [
        (2, 1, false, Ok(true)),
        (1, 2, false, Ok(true)),
        (1, 1, false, Err(recovers::NAME)),
        (1, 2, true, Err(recovers::NAME)),
    ] {
        let after = ClusterCounts {
            leaders,
            discards,
            ..before
        };
        let backup = IdleBackup {
            is_done: false,
            is_repeat,
            before,
            after,
        };
        let result = backup.needs_repeat().map_err(|it| it.invariant);
        assert_eq!(result, expected, "{after:?}, repeat: {is_repeat}");
    }
}

pub fn only_another_settlement_of_its_millisecond_excuses_a_late_one() {
    let now = Millis(100);
    let held = Held {
        queue: "q".to_owned(),
        id: 1,
    };
    let extended = Settled::Extended(500, now.after_ms(500));
    // The nacks include the late settlement itself, if it is one.
    for (settled, nacks, expected) in [
        (extended, 1, Ok(())),
        (extended, 0, Err(late_settlements::NAME)),
        (Settled::Nack(None), 2, Ok(())),
        (Settled::Nack(None), 1, Err(late_settlements::NAME)),
    ] {
        let mut history = History::default();
        history.messages.insert(held.id, MessageFacts::new(0));
        // The lease of connection 1 has expired, and connection 2 holds the message.
        for (conn, leased_at) in [(1, Millis(0)), (2, Millis(90))] {
            let message = history.messages.get_mut(&held.id).unwrap();
            message.holdings.push(Holding {
                leased_at,
                expires_at: leased_at.after_ms(50),
                forgotten_at: None,
                redrives: 0,
                is_main: true,
            });
            late_settlements::on_delivery(&mut history, leased_at, conn, &held).unwrap();
        }
        for _ in 0..nacks {
            history.on_settle_sent(now, &held, false);
        }
        if settled == extended {
            history.on_extend_sent(now, &held, 500);
        }
        late_settlements::on_accepted(&mut history, now, 1, now, &held, settled).unwrap();
        let result = late_settlements::on_open(&history, 2, now.after_ms(1));
        assert_eq!(
            result.map_err(|it| it.invariant),
            expected,
            "{settled:?}, {nacks} nacks"
        );
    }
}
