//! Client-supplied names and payloads are never printed as control sequences.

use serde_json::Value;
use tanda_test_support::amqp::AmqpPeer;

use crate::cli::broker::{Broker, CommandOutput, run};

const NAME: &str = "a\x1b[31m\u{9b}2J\x7f\rb\nFORGED";

/// Runs a command in which each word `NAME` is replaced, and checks what it prints.
fn escaped(broker: &Broker, line: &str) -> CommandOutput {
    let mut command = broker.command("");
    command.args(line.split(' ').map(|word| word.replace("NAME", NAME)));
    command.env("TANDA_AMAQUET", broker.address("amaquet"));
    let ran = run(command, b"");
    let printed = format!("{}{}", ran.out, ran.err);
    let has_control = printed.contains(|c: char| c.is_control() && c != '\n');
    assert!(
        !has_control && !printed.contains("\nFORGED"),
        "{line}: {ran:?}"
    );
    assert!(printed.contains("FORGED"), "{line}: {ran:?}");
    ran
}

#[test]
fn names_are_escaped_in_tables_sentences_and_errors() {
    let broker = Broker::start();
    let mut peer = AmqpPeer::open(&broker.address("amqp"), "guest", "guest").unwrap();
    // AMQP removes CR and LF from a name.
    let name = NAME.replace(['\r', '\n'], "");
    peer.declare(&name).unwrap();
    for line in [
        "queue list",
        "queue list --vhost /",
        "queue list --json",
        "top --count 1",
    ] {
        escaped(&broker, line);
    }
    for verb in ["show", "explain", "purge --yes", "delete --yes"] {
        assert_eq!(escaped(&broker, &format!("queue {verb} {name}")).code, 0);
    }
    for line in [
        "queue show NAME",
        "exchange bind NAME NAME",
        "queue list NAME",
    ] {
        assert_ne!(escaped(&broker, line).code, 0);
    }
}

#[test]
fn payloads_are_escaped_for_people_and_exact_for_programs() {
    let broker = Broker::start();
    broker.ok("queue create q");
    let mut send = broker.command("send q");
    send.args([NAME; 3]);
    assert_eq!(run(send, b"").code, 0);
    escaped(&broker, "consume q --ack --count 1");
    let json = escaped(&broker, "consume q --ack --count 1 --json").out;
    assert_eq!(
        serde_json::from_str::<Value>(&json).unwrap()["payload"],
        NAME
    );
    assert_eq!(
        broker.ok("consume q --ack --count 1 --raw"),
        format!("{NAME}\n")
    );

    let mut set = broker.command("amaquet value.set k");
    set.arg(NAME)
        .env("TANDA_AMAQUET", broker.address("amaquet"));
    assert_eq!(run(set, b"").code, 0);
    let json = escaped(&broker, "amaquet value.get k").out;
    assert_eq!(
        serde_json::from_str::<Value>(&json).unwrap()["value"]["data"],
        NAME
    );
}
