//! Exit codes and error messages.

use tanda_test_support::amqp::{AmqpPeer, short};
use tanda_wire::amqp::queue;

use crate::cli::broker::{Broker, CommandOutput, run, tanda};

fn alone(line: &str) -> CommandOutput {
    let mut command = tanda();
    command.args(line.split_whitespace());
    run(command, b"")
}

#[test]
fn wrong_usage_is_2_and_names_the_value() {
    let cases = [
        ("queue", "Usage"),
        ("queue create", "NAME"),
        (
            "queue create q --visibility-timeout 30",
            "the unit is missing",
        ),
        ("queue create q --ordering sideways", "sideways"),
        ("queue create q --ordering key", "--ordering-key"),
        (
            "queue create q --ordering-key payload",
            "\"payload\" is not a valid key part",
        ),
        ("queue update q", "nothing to change"),
        (
            "queue explain q not-a-uuid",
            "0190163d-8694-739b-aea5-966c26f8ad91",
        ),
        ("send q --header nonsense x", "NAME=VALUE"),
        ("send q --weight 0 x", "0"),
        ("send q --idempotency-key i a b", "single job"),
        ("send q --lines x", "--lines"),
        ("consume q --parallel 2", "--exec"),
        ("consume q --ack --exec true", "--exec"),
        ("consume q --count 0", "0"),
        ("consume q --raw --json", "--raw"),
        ("health --http ftp://x:1", "http://HOST:PORT"),
        ("--json serve", "after `serve`"),
        ("frobnicate", "frobnicate"),
    ];
    for (line, said) in cases {
        let ran = alone(line);
        assert_eq!(ran.code, 2, "{line}: {ran:?}");
        assert!(ran.err.contains(said), "{line}: {ran:?}");
        assert_eq!(ran.out, "", "{line}");
    }
}

#[test]
fn an_unreachable_broker_exits_1_and_names_the_address() {
    for line in [
        "config list --addr 127.0.0.1:1",
        "--addr 127.0.0.1:1 send q x",
        "consume q --ack --addr 127.0.0.1:1",
        "health --http http://127.0.0.1:1",
        "queue explain q --http 127.0.0.1:1",
    ] {
        let ran = alone(line);
        assert_eq!(ran.code, 1, "{line}: {ran:?}");
        assert!(ran.err.contains("127.0.0.1:1"), "{line}: {ran:?}");
        assert!(
            ran.err.contains("is `tanda serve` running?"),
            "{line}: {ran:?}"
        );
    }
}

#[test]
fn the_wrong_listener_exits_1() {
    let broker = Broker::start();
    let fila = broker.http.trim_start_matches("http://");
    let ran = alone(&format!("config list --addr {fila}"));
    assert_eq!(ran.code, 1, "{ran:?}");
    let ran = alone(&format!("health --http {}", broker.addr));
    assert_eq!(ran.code, 1, "{ran:?}");
}

#[test]
fn a_missing_object_exits_3_and_is_named() {
    let broker = Broker::start();
    for line in [
        "queue update none --max-attempts 3",
        "queue show none",
        "queue delete none --yes",
        "queue purge none --yes",
        "queue explain none",
        "send none x",
        "consume none",
        "redrive none",
    ] {
        let ran = broker.run(line);
        assert_eq!(ran.code, 3, "{line}: {ran:?}");
        assert!(ran.err.contains("\"none"), "{line}: {ran:?}");
        assert!(ran.err.contains("tanda queue list"), "{line}: {ran:?}");
    }
}

#[test]
fn a_rejected_request_exits_1_with_the_reason() {
    let broker = Broker::start();
    broker.ok("queue create q");
    for (line, said) in [
        ("queue create q", "exists already"),
        ("queue create x.dlq", ".dlq"),
        ("send q.dlq x", ".dlq"),
        ("queue delete q.dlq --yes", "together with its parent"),
    ] {
        let ran = broker.run(line);
        assert_eq!(ran.code, 1, "{line}: {ran:?}");
        assert!(ran.err.contains(said), "{line}: {ran:?}");
    }
}

#[test]
fn help_lists_the_exit_codes() {
    let ran = alone("help");
    assert_eq!(ran.code, 0);
    assert!(ran.out.contains("3 not found"), "{}", ran.out);
}

#[test]
fn an_empty_list_of_a_missing_object_is_not_found() {
    let broker = Broker::start();
    broker.ok("vhost add empty");
    broker.ok("user create anna --no-password");
    for (line, existing) in [
        ("permission list --vhost", "empty"),
        ("permission list --user", "anna"),
        ("topic-permission list --vhost", "empty"),
        ("exchange bindings", "amq.topic"),
    ] {
        assert_eq!(broker.json(&format!("{line} {existing}")).to_string(), "[]");
        let ran = broker.run(&format!("{line} nope"));
        assert!(ran.code == 3 && ran.err.contains("nope"), "{line}: {ran:?}");
    }
}

#[test]
fn an_exclusive_queue_is_named_as_the_cause() {
    let broker = Broker::start();
    let mut owner = AmqpPeer::open(&broker.address("amqp"), "guest", "guest").unwrap();
    let declare = queue::Declare {
        queue: short("q"),
        exclusive: true,
        ..queue::Declare::default()
    };
    owner.say(1, declare);
    owner.expect("DeclareOk");
    for line in ["queue delete q --yes", "consume q"] {
        let ran = broker.run(line);
        assert_eq!(ran.code, 1, "{line}: {ran:?}");
        assert!(
            ran.err.contains("exclusive") && !ran.err.contains("key"),
            "{ran:?}"
        );
    }
}
