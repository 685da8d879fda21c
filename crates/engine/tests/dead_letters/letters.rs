//! Dead letters and redrives have the same results on one node and between groups.

use tanda_model::manage::monitor::ReadLedger;
use tanda_model::{
    AdminCall, AdminReply, AdminRequest, DepartureReason, Event, QueueEvent, QueueRequest, Request,
    VhostId,
};
use tanda_wire::amqp::Value;

use crate::dead_letters::at_least_once::{AT_LEAST_ONCE, NO_TTL, REJECT_PUBLISH, max_length};
use crate::dead_letters::network::Network;
use crate::dead_letters::world::{REJECT, dead_to};
use crate::harness::{Msg, batch, build, settle_batch};

pub(super) const TO_FANOUT: (&str, Value<'_>) =
    ("x-dead-letter-exchange", Value::text("amq.fanout"));
const SHORT_WINDOW: (&str, Value<'_>) = ("x-dedup-window", Value::I32(1));

pub(super) fn numbers(count: usize) -> Vec<String> {
    (0..count).map(|it| format!("{it:03}")).collect()
}

pub(super) fn fill(net: &mut Network, queue: &str, count: usize, shape: impl Fn(Msg) -> Msg) {
    let messages: Vec<_> = numbers(count)
        .iter()
        .map(|it| shape(Msg::to(queue).payload(it)))
        .collect();
    assert_eq!(net.publish(queue, &messages), count);
}

pub(super) fn reject_next(net: &mut Network, queue: &str) {
    let get = QueueRequest::Get(build::get_spec(queue));
    let token = net.request(net.home(queue), |reply| Request::Queue(reply, get));
    let Event::Queue(_, QueueEvent::Got(Ok(got))) = net.reply(token) else {
        panic!("no message");
    };
    let batch = settle_batch(queue, &[(got.batch.unwrap().items[0].id, REJECT)]);
    net.request(net.home(queue), |reply| {
        Request::Queue(reply, QueueRequest::Settle(batch))
    });
}

/// Empties a limited queue until it gets no more, and returns what it has had.
pub(super) fn drain(net: &mut Network, queue: &str) -> Vec<String> {
    let mut all = Vec::new();
    loop {
        net.advance(1_100);
        all.extend(net.payloads(queue));
        if net.purge(queue) == 0 {
            return all;
        }
    }
}

/// Loses, delays and overtakes calls, replaces leaders and moves queues. Then heals the cluster.
fn disturb(net: &mut Network, queues: &[&str], mut work: impl FnMut(&mut Network)) {
    net.timeouts = 30;
    for _ in 0..300 {
        let (group, queue) = (net.random.index(3), net.random.pick(queues));
        match net.random.below(40) {
            0 => net.restart(group),
            1 => net.groups[group].take_snapshot(),
            2 => net.begin_move(queue),
            3 => net.deliver_late_calls(),
            4..8 => work(net),
            8..14 => net.tick(60),
            _ => _ = net.step(),
        }
    }
    net.timeouts = 0;
    net.advance(6_000);
    net.deliver_late_calls();
    net.advance(3_000);
}

#[test]
fn each_target_gets_each_dead_letter_once_under_any_faults() {
    for seed in 0..20 {
        let net = &mut Network::new(3, seed);
        net.queue("source", &[TO_FANOUT, AT_LEAST_ONCE]);
        net.queue("open", &[SHORT_WINDOW]);
        net.queue("small", &[SHORT_WINDOW, max_length(8), REJECT_PUBLISH]);
        net.bind("amq.fanout", "open", &[]);
        net.bind("amq.fanout", "small", &[]);
        for (at, name) in (1..).zip(numbers(20)) {
            net.publish("source", &[Msg::to("source").payload(&name).ttl(at * 100)]);
        }
        disturb(net, &["source", "open", "small"], |_| {});
        assert_eq!(net.payloads("open"), numbers(20), "seed {seed}");
        assert_eq!(drain(net, "small"), numbers(20), "seed {seed}");
        net.advance(2_000);
        assert_eq!(
            (net.counts("open").depth, net.receipts()),
            (20, 0),
            "seed {seed}"
        );
    }
}

#[test]
fn an_interrupted_redrive_leaves_each_message_in_one_queue() {
    for seed in 0..20 {
        let net = &mut Network::new(3, seed);
        let ordered = [("x-ordering-key", Value::text("account"))];
        net.queue("parked", &ordered[..usize::from(seed % 2 == 0)]);
        net.queue("jobs", &[SHORT_WINDOW, max_length(12)]);
        fill(net, "parked", 20, |it| it.header("account", "a"));
        disturb(net, &["parked", "jobs"], |net| {
            let (from, to) =
                net.random
                    .pick(&[("parked", "jobs"), ("parked", "jobs"), ("jobs", "parked")]);
            if let Some(mut step) = net.redrive_step(from, to) {
                step.count = 5;
                net.begin(net.home(from), step.into_request());
            }
        });
        let mut all = [net.payloads("parked"), net.payloads("jobs")].concat();
        all.sort();
        assert_eq!(all, numbers(20), "seed {seed}");
        let depth = net.counts("parked").depth + net.counts("jobs").depth;
        assert_eq!((depth, net.receipts()), (20, 0), "seed {seed}");
    }
}

#[test]
fn a_redrive_whose_call_fails_at_once_and_arrives_much_later_stores_no_copy() {
    // The seed decides whether the failed call arrives late.
    for seed in 0..8 {
        let net = &mut Network::new(3, seed);
        net.queue("parked", &[]);
        net.queue("jobs", &[SHORT_WINDOW]);
        fill(net, "parked", 3, |it| it);
        net.advance(100);
        let step = net.redrive_step("parked", "jobs").unwrap();
        net.begin(net.home("parked"), step.into_request());
        net.timeouts = 100;
        net.step();
        net.timeouts = 0;
        while net.step() {}
        net.advance(6_000);
        net.deliver_late_calls();
        net.advance(1_000);
        // With slow reads, a step takes only the first messages.
        let all = [net.payloads("jobs"), net.payloads("parked")];
        assert!(!all[0].is_empty(), "seed {seed}");
        assert_eq!(all.concat(), numbers(3), "seed {seed}");
    }
}

#[test]
fn the_receipts_for_a_deleted_source_end_with_its_last_letter() {
    for seed in 0..10 {
        let net = &mut Network::new(3, seed);
        net.queue("source", &[dead_to("dead"), vec![NO_TTL]].concat());
        net.queue("dead", &[SHORT_WINDOW]);
        net.timeouts = 70;
        fill(net, "source", 5, |it| it);
        net.advance(200);
        net.begin(net.home("source"), build::remove_queue("source"));
        disturb(net, &["dead"], |_| {});
        assert_eq!(
            (net.payloads("dead"), net.receipts()),
            (numbers(5), 0),
            "seed {seed}"
        );
    }
}

#[test]
fn a_deletion_does_not_change_what_a_full_target_does_with_letters() {
    let overflow = ("x-overflow", Value::text("reject-publish-dlx"));
    for (strategy, passed_on) in [(&[AT_LEAST_ONCE][..], 0), (&[], 3)] {
        for wait_ms in [0, 500] {
            for net in &mut Network::both() {
                net.queue(
                    "source",
                    &[&dead_to("small")[..], &[NO_TTL], strategy].concat(),
                );
                net.queue(
                    "small",
                    &[dead_to("rest"), vec![max_length(2), overflow]].concat(),
                );
                net.queue("rest", &[]);
                fill(net, "source", 5, |it| it);
                net.advance(wait_ms);
                let home = net.home("source");
                net.begin(home, build::remove_queue("source"));
                net.restart(home);
                net.advance(5_000);
                assert_eq!(net.payloads("small"), numbers(2));
                assert_eq!((net.counts("rest").depth, net.receipts()), (passed_on, 0));
            }
        }
    }
}

#[test]
fn a_refused_letter_has_the_same_ledger_entry_when_it_is_repeated() {
    let full = vec![
        max_length(0),
        ("x-overflow", Value::text("reject-publish-dlx")),
    ];
    for (route, dropped) in [(vec![], 3), (dead_to("rest"), 0)] {
        for net in &mut Network::both() {
            net.queue("source", &[dead_to("full"), vec![NO_TTL]].concat());
            net.queue("full", &[&route[..], &full].concat());
            net.queue("rest", &[]);
            net.timeouts = 100;
            fill(net, "source", 3, |it| it);
            net.advance(10_000);
            net.timeouts = 0;
            net.advance(5_000);
            let (vhost, name) = (VhostId::DEFAULT, "source".to_owned());
            let ledger = net
                .ask("source", ReadLedger { vhost, name })
                .unwrap()
                .unwrap()
                .ledger;
            assert_eq!(ledger.departed(DepartureReason::DeadLetterDropped), dropped);
            assert_eq!(net.counts("rest").depth, 3 - dropped);
        }
    }
}

#[test]
fn a_full_target_or_tenant_holds_back_only_its_own_letters() {
    for net in &mut Network::both() {
        net.queue(
            "delay",
            &[
                ("x-dead-letter-exchange", Value::text("amq.headers")),
                AT_LEAST_ONCE,
                NO_TTL,
            ],
        );
        net.queue("stuck", &[max_length(1), REJECT_PUBLISH]);
        net.queue("slow", &[max_length(4), REJECT_PUBLISH]);
        net.queue("shared", &[("x-max-length-per-key", Value::I32(2))]);
        net.queue(
            "narrow",
            &[("x-max-length-bytes", Value::I32(9)), REJECT_PUBLISH],
        );
        for queue in ["stuck", "slow", "shared", "narrow"] {
            net.bind("amq.headers", queue, &[("to", Value::text(queue))]);
        }
        fill(net, "delay", 700, |it| it.header("to", "stuck"));
        fill(net, "delay", 10, |it| it.header("to", "slow"));
        fill(net, "delay", 9, |it| it.header("to", "shared").key("large"));
        fill(net, "delay", 1, |it| it.header("to", "shared").key("small"));
        fill(net, "delay", 1, |it| {
            it.header("to", "narrow").payload("never fits")
        });
        fill(net, "delay", 2, |it| it.header("to", "narrow"));
        net.advance(100);
        assert_eq!(
            ["stuck", "slow", "shared", "narrow"].map(|it| net.counts(it).depth),
            [1, 4, 3, 2]
        );
        net.advance(5_000);
        assert_eq!(drain(net, "slow"), numbers(10));
    }
}

#[test]
fn an_unavailable_target_holds_back_only_its_own_letters() {
    let net = &mut Network::new(3, 0);
    net.queue("source", &[TO_FANOUT, NO_TTL]);
    for queue in ["down", "up"] {
        net.queue(queue, &[]);
        net.bind("amq.fanout", queue, &[]);
    }
    net.set_leaderless(u8::try_from(net.home("down")).ok());
    fill(net, "source", 600, |it| it);
    net.advance(100);
    assert_eq!((net.counts("down").depth, net.counts("up").depth), (0, 600));
    assert_eq!(net.purge("source"), 0);
    net.set_leaderless(None);
    net.advance(1_500);
    assert_eq!(
        (net.counts("down").depth, net.counts("up").depth),
        (600, 600)
    );
}

#[test]
fn a_returning_message_is_no_duplicate_and_keeps_its_key_weight_and_priority() {
    for net in &mut Network::both() {
        let common = [("x-dedup-key", Value::text("job"))];
        let priorities = [
            ("x-max-priority", Value::I32(9)),
            ("x-priority-header", Value::text("rank")),
        ];
        let delay = [
            ("x-message-ttl", Value::I32(500)),
            ("x-max-priority", Value::I32(1)),
        ];
        net.queue(
            "work",
            &[&dead_to("retry")[..], &common, &priorities].concat(),
        );
        net.queue("retry", &[&dead_to("work")[..], &common, &delay].concat());
        let job = [Msg::to("work")
            .header("job", "1")
            .header("rank", "7")
            .key("acme")
            .weight(3)];
        assert_eq!(net.publish("work", &job), 1);
        for is_redriven in [false, false, true, true] {
            reject_next(net, "work");
            net.advance(100);
            if is_redriven {
                net.redrive("retry", "work");
            }
            net.advance(1_000);
            assert_eq!(
                net.publish("work", &job),
                0,
                "a publisher's repeat is stored"
            );
            let messages = net.peek("work");
            let found: Vec<_> = messages
                .iter()
                .map(|it| (&*it.fairness_key, it.weight, it.priority))
                .collect();
            assert_eq!(found, [("acme", 3, 7)]);
        }
        assert_eq!(net.receipts(), 0);
    }
}

#[test]
fn a_purge_leaves_rejected_messages() {
    for net in &mut Network::both() {
        net.queue("work", &[dead_to("dead"), vec![AT_LEAST_ONCE]].concat());
        net.queue("dead", &[max_length(2), REJECT_PUBLISH]);
        fill(net, "work", 6, |it| it);
        (0..5).for_each(|_| reject_next(net, "work"));
        assert_eq!(net.purge("work"), 1);
        net.advance(100);
        assert_eq!(net.purge("work"), 0);
        assert_eq!(drain(net, "dead"), numbers(5));
    }
}

#[test]
fn a_purge_takes_an_expired_backlog_that_waits_for_space() {
    for net in &mut Network::both() {
        net.queue("work", &dead_to("dead"));
        net.queue("dead", &[]);
        fill(net, "work", 3, |it| it.ttl(100));
        let target = net.home("dead");
        net.groups[target]
            .engine
            .conditions()
            .set_storage_full(true);
        net.advance(500);
        assert_eq!(net.purge("work"), 3);
    }
}

#[test]
fn a_queue_is_not_empty_while_a_target_may_refuse_its_letters() {
    for net in &mut Network::both() {
        net.queue(
            "work",
            &[dead_to("missing"), vec![AT_LEAST_ONCE, NO_TTL]].concat(),
        );
        fill(net, "work", 1, |it| it);
        let request = AdminRequest::RemoveQueue {
            vhost: VhostId::DEFAULT,
            name: "work".to_owned(),
            if_unused: false,
            if_empty: true,
        };
        let reply = net.admin(net.home("work"), request);
        assert!(matches!(reply, AdminReply::QueueRemoved(Err(_))));
    }
}

#[test]
fn letters_in_transit_do_not_fill_their_source() {
    for net in &mut Network::both() {
        net.queue(
            "latest",
            &[
                dead_to("dead"),
                vec![
                    AT_LEAST_ONCE,
                    max_length(1),
                    ("x-max-length-per-key", Value::I32(2)),
                ],
            ]
            .concat(),
        );
        net.queue("dead", &[]);
        (0..9).for_each(|_| fill(net, "latest", 1, |it| it));
        net.advance(100);
        assert_eq!(net.counts("dead").depth, 8);
    }
}

#[test]
fn messages_that_expire_together_leave_in_order() {
    let ordered = [
        ("x-ordering-key", Value::text("account")),
        ("x-message-ttl", Value::I32(200)),
    ];
    for settings in [&ordered[..], &[]] {
        for net in &mut Network::both() {
            net.queue("delay", &[&dead_to("work")[..], settings].concat());
            net.queue("work", &[]);
            // The second round reuses the slots of the first.
            for _ in 0..2 {
                fill(net, "delay", 6, |it| it.header("account", "a").ttl(200));
                assert_eq!(drain(net, "work"), numbers(6));
            }
        }
    }
}

#[test]
fn a_redrive_moves_whole_ordering_groups() {
    for net in &mut Network::both() {
        net.queue("parked", &[("x-ordering-key", Value::text("account"))]);
        net.queue("jobs", &[]);
        fill(net, "parked", 5, |it| it.header("account", "a"));
        net.redrive("parked", "jobs");
        assert_eq!(net.payloads("jobs"), numbers(5));
    }
}

#[test]
fn a_backup_has_no_receipt_for_a_message_that_it_lacks() {
    let net = &mut Network::new(1, 0);
    net.queue("source", &[TO_FANOUT, AT_LEAST_ONCE]);
    net.queue("open", &[]);
    net.queue("full", &[max_length(0), REJECT_PUBLISH]);
    net.bind("amq.fanout", "open", &[]);
    net.bind("amq.fanout", "full", &[]);
    fill(net, "source", 2, |it| it.ttl(1_000));
    reject_next(net, "source");
    let (h, mut backup) = (&mut net.groups[0], Vec::new());
    let from = h.engine.begin_snapshot(h.now, &h.journal);
    h.advance(2_000);
    while !h.engine.snapshot_slice(10, &mut backup) {}
    h.journal.records.retain(|(at, _)| *at < from);
    h.restart_from_snapshot(from, &backup, 0);
    net.advance(1_000);
    assert_eq!(net.payloads("open"), numbers(2));
}

#[test]
fn waiting_letters_count_against_the_byte_limit_after_a_move() {
    let [stayed, moved] = [false, true].map(|moves| {
        let net = &mut Network::new(3, 0);
        let limit = ("x-max-length-bytes", Value::I32(30));
        net.queue("source", &[TO_FANOUT, AT_LEAST_ONCE, limit, REJECT_PUBLISH]);
        fill(net, "source", 2, |it| it);
        reject_next(net, "source");
        reject_next(net, "source");
        net.advance(1_000);
        let home = net.home("source");
        if moves {
            net.begin_move("source");
        }
        net.advance(5_000);
        assert_eq!(net.home("source") != home, moves);
        assert_eq!(net.counts("source").dead_letters_waiting, 2);
        let mut publish = batch(&[Msg::to("source").payload("new")]);
        // A moved queue stores only the publishes of a node that has looked it up.
        publish.as_of = Some(u64::MAX);
        for _ in 0..10 {
            let request = QueueRequest::Publish(publish.clone());
            net.request(net.home("source"), |reply| Request::Queue(reply, request));
        }
        net.counts("source").ready
    });
    assert_eq!([stayed, moved], [8, 8]);
}
