//! Which messages become dead letters, and in which order they arrive, with and without groups.

use tanda_model::VhostId;
use tanda_model::dead_letter::relay::Obstacle;
use tanda_model::manage::settings::ChangeSettings;
use tanda_model::settings::Changes;
use tanda_wire::amqp::Value;

use crate::dead_letters::at_least_once::{AT_LEAST_ONCE, NO_TTL, REJECT_PUBLISH, max_length};
use crate::dead_letters::letters::{TO_FANOUT, drain, fill, numbers, reject_next};
use crate::dead_letters::network::Network;
use crate::dead_letters::world::{dead_to, table};
use crate::harness::Msg;

const ORDERED: (&str, Value<'_>) = ("x-ordering-key", Value::text("account"));

fn update(net: &mut Network, queue: &str, setting: (&str, Value<'_>)) {
    let (vhost, name) = (VhostId::DEFAULT, queue.to_owned());
    let changes = Changes::parse(&table(&[setting])).unwrap();
    net.ask(
        queue,
        ChangeSettings {
            vhost,
            name,
            changes,
        },
    )
    .unwrap()
    .unwrap();
}

/// Publishes 20 messages in one batch, four for each account.
fn fill_accounts(net: &mut Network, queue: &str) {
    let messages: Vec<_> = (0..)
        .zip(numbers(20))
        .map(|(index, name)| {
            Msg::to(queue)
                .payload(&name)
                .header("account", &(index / 4).to_string())
        })
        .collect();
    assert_eq!(net.publish(queue, &messages), 20);
}

#[test]
fn an_ordered_queue_dead_letters_its_oldest_messages_down_to_its_limit() {
    let automatic = vec![("x-dead-letter-queue", Value::Bool(true))];
    for (target, route) in [("dead", dead_to("dead")), ("work.dlq", automatic)] {
        for first_limit in [3, 100] {
            for net in &mut Network::both() {
                net.queue(
                    "work",
                    &[&route[..], &[ORDERED, max_length(first_limit)]].concat(),
                );
                net.queue("dead", &[]);
                fill_accounts(net, "work");
                update(net, "work", ("max-length", Value::I32(3)));
                net.advance(500);
                assert_eq!(net.payloads(target), numbers(17));
                assert_eq!(net.payloads("work"), numbers(20)[17..]);
            }
        }
    }
}

#[test]
fn a_new_ttl_expires_the_oldest_message_of_an_ordered_queue_first() {
    for net in &mut Network::both() {
        net.queue("work", &[dead_to("dead"), vec![ORDERED]].concat());
        net.queue("dead", &[]);
        fill_accounts(net, "work");
        net.advance(500);
        update(net, "work", ("message-ttl", Value::I32(100)));
        assert_eq!(drain(net, "dead"), numbers(20));
    }
}

#[test]
fn a_new_target_gets_waiting_letters_in_order() {
    for (wait_ms, is_bound) in [(3_000, true), (4_000, true), (3_000, false), (4_000, false)] {
        for net in &mut Network::both() {
            net.queue("source", &[TO_FANOUT, AT_LEAST_ONCE, NO_TTL]);
            net.queue("full", &[max_length(0), REJECT_PUBLISH]);
            net.queue("new", &[]);
            net.bind("amq.fanout", "full", &[]);
            net.bind("amq.headers", "new", &[]);
            fill(net, "source", 20, |it| it);
            net.advance(wait_ms + 500);
            match is_bound {
                true => net.bind("amq.fanout", "new", &[]),
                false => update(
                    net,
                    "source",
                    ("dead-letter-exchange", Value::text("amq.headers")),
                ),
            }
            assert_eq!(drain(net, "new"), numbers(20), "{wait_ms} {is_bound}");
        }
    }
}

/// Lets 20 letters return to a full queue that has a waiting letter itself, and drains it.
fn return_to_full_queue(net: &mut Network, phase_ms: u64) -> Vec<String> {
    let ttl = ("x-message-ttl", Value::I32(5_000));
    let work = [dead_to("retry"), vec![AT_LEAST_ONCE, REJECT_PUBLISH]];
    net.queue("work", &work.concat());
    net.queue(
        "retry",
        &[dead_to("work"), vec![AT_LEAST_ONCE, ttl]].concat(),
    );
    fill(net, "work", 21, |it| it);
    (0..20).for_each(|_| reject_next(net, "work"));
    net.advance(500);
    let no_route = ("dead-letter-routing-key", Value::text("missing"));
    update(net, "work", no_route);
    reject_next(net, "work");
    update(net, "work", ("max-length", Value::I32(1)));
    net.advance(7_000 + phase_ms);
    let mut returned = drain(net, "work");
    returned.retain(|it| *it != numbers(21)[20]);
    returned
}

#[test]
fn letters_return_in_order_to_a_queue_that_is_full_of_its_own() {
    for phase_ms in (0..1_000).step_by(200) {
        for net in &mut Network::both() {
            assert_eq!(
                return_to_full_queue(net, phase_ms),
                numbers(20),
                "{phase_ms}"
            );
        }
    }
}

#[test]
fn returning_letters_get_a_list_of_their_own() {
    let mut net = Network::new(3, 0);
    assert_eq!(return_to_full_queue(&mut net, 0).len(), 20);
    assert!((net.obstacles.iter()).any(|it| matches!(it, Obstacle::Key(..))));
}

#[test]
fn no_probe_retry_or_new_letter_overtakes_a_backlog_in_a_new_target() {
    let names = numbers(401);
    let message = |(index, name): (usize, &String)| {
        Msg::to("source")
            .payload(name)
            .key(["x", "y", "z"][index % 3])
    };
    let messages: Vec<_> = names.iter().enumerate().map(message).collect();
    for pause_ms in [0, 1_500] {
        for net in &mut Network::both() {
            net.queue("source", &[TO_FANOUT, AT_LEAST_ONCE, NO_TTL]);
            // Each key has its own retries.
            net.queue("full", &[("x-max-length-per-key", Value::I32(1))]);
            net.bind("amq.fanout", "full", &[]);
            net.publish("source", &messages[..400]);
            net.advance(1_500);
            net.queue("new", &[]);
            net.bind("amq.fanout", "new", &[]);
            net.advance(pause_ms);
            net.publish("source", &messages[400..]);
            net.advance(500);
            assert_eq!(net.payloads("new"), names[3..], "{pause_ms}");
        }
    }
}

#[test]
fn each_full_fairness_key_gets_its_letters_in_order() {
    for net in &mut Network::both() {
        net.queue(
            "source",
            &[dead_to("shared"), vec![AT_LEAST_ONCE, NO_TTL]].concat(),
        );
        net.queue("shared", &[("x-max-length-per-key", Value::I32(2))]);
        let names = |key| numbers(9).into_iter().map(move |it| format!("{key}{it}"));
        for name in names("x").zip(names("y")).flat_map(<[_; 2]>::from) {
            net.publish(
                "source",
                &[Msg::to("source").payload(&name).key(&name[..1])],
            );
        }
        let mut arrived = drain(net, "shared");
        arrived.sort_by_key(|it| it.starts_with('y'));
        assert_eq!(arrived, Vec::from_iter(names("x").chain(names("y"))));
    }
}
