//! The findings of `tanda queue explain`, each produced by real clients on a real broker.

mod consumers;
mod controls;
mod dead_letters;
mod waiting;

use std::{fs, thread::sleep, time::Duration};

use serde_json::Value;
use tanda_test_support::{
    amqp::{AmqpPeer, short},
    temp_path,
};
use tanda_wire::amqp::{Table, TableWriter, Value as Field, basic, queue};

use super::broker::{Broker, TANDA, run};

const KEY: &str = "0123456789-0123456789-0123456789";

/// Waits until `queue explain ARGUMENTS` has a finding with `code` and all of `texts`.
#[track_caller]
fn finding(broker: &Broker, arguments: &str, code: &str, texts: &[&str]) -> Value {
    let mut all = Value::Null;
    for _ in 0..600 {
        all = broker.json(&format!("queue explain {arguments}"))["findings"].take();
        let is_wanted = |it: &&Value| {
            let text = sentences(it);
            it["code"] == code && texts.iter().all(|wanted| text.contains(wanted))
        };
        if let Some(found) = all.as_array().unwrap().iter().find(is_wanted) {
            let page = include_str!("../../../../../docs/operations/troubleshooting.md");
            assert!(page.contains(&format!("| `{code}` |")), "{code}");
            assert!(found["ends"].as_str().unwrap().ends_with('.'), "{found}");
            return found.clone();
        }
        sleep(Duration::from_millis(50));
    }
    panic!("no finding {code} with {texts:?} in {all:#}");
}

fn sentences(finding: &Value) -> String {
    let parts = ["cause", "ends", "advice"].map(|it| finding[it].as_str().unwrap_or_default());
    parts.join(" ")
}

/// Runs the commands in a finding's advice in a shell. Each must succeed.
fn follow_advice(broker: &Broker, finding: &Value) {
    let advice = finding["advice"].as_str().unwrap();
    let commands: Vec<_> = advice.split('`').skip(1).step_by(2).collect();
    assert!(!commands.is_empty(), "{advice}");
    for line in commands {
        let mut shell = broker.command_of("bash");
        let script = format!("tanda() {{ \"$BINARY\" \"$@\"; }}; {line}");
        shell.env("BINARY", TANDA).args(["-c", &script]);
        let ran = run(shell, b"");
        assert_eq!(ran.code, 0, "{line}: {ran:?}");
    }
}

fn peer(broker: &Broker) -> AmqpPeer {
    AmqpPeer::open(&broker.address("amqp"), "guest", "guest").unwrap()
}

fn declare(peer: &mut AmqpPeer, name: &str, arguments: &[(&str, Field<'_>)]) {
    let mut table = Vec::new();
    let mut writer = TableWriter::new(&mut table);
    for (key, value) in arguments {
        writer.value(short(key), value);
    }
    let declare = queue::Declare {
        queue: short(name),
        durable: true,
        arguments: Table::new(&table).unwrap(),
        ..queue::Declare::default()
    };
    peer.say(1, declare);
    peer.expect("DeclareOk");
}

/// Subscribes, and reads nothing more.
fn consume(peer: &mut AmqpPeer, queue: &str, tag: &str) {
    let consume = basic::Consume {
        queue: short(queue),
        consumer_tag: short(tag),
        no_wait: true,
        ..basic::Consume::default()
    };
    peer.say(1, consume);
}

/// Writes a file that is removed with the broker's directory, and returns its path.
fn file(broker: &Broker, content: &[u8]) -> String {
    let path = broker.data_dir().join("input");
    fs::write(&path, content).unwrap();
    path.display().to_string()
}

#[test]
fn advice_runs_for_any_name_and_removes_no_message() {
    let broker = Broker::start();
    broker.ok("vhost add a'b");
    broker.ok("permission set guest .* .* .* --vhost a'b");
    let address = broker.address("amqp");
    let mut peer = AmqpPeer::open_in(&address, "guest", "guest", "a'b").unwrap();
    for name in ["plain", "$(false);'x", "`false`\u{1b}", "--yes"] {
        declare(&mut peer, name, &[]);
        broker.ok(&format!(
            "exchange bind --vhost a'b --routing-key=k -- amq.direct {name}"
        ));
    }
    broker.ok("exchange send --vhost a'b --routing-key=k amq.direct x");
    broker.ok("exchange send --vhost a'b --allow-unroutable amq.direct x");
    for name in ["plain", "$(false);'x", "`false`\u{1b}", "--yes"] {
        let explain = format!("queue explain --json --vhost a'b -- {name}");
        let explain = || serde_json::from_str::<Value>(&broker.ok(&explain)).unwrap();
        let before = explain();
        let findings = before["findings"].as_array().unwrap();
        assert_eq!(findings.len(), 2, "{before:#}");
        for finding in findings {
            follow_advice(&broker, finding);
        }
        assert_eq!(explain()["counts"], before["counts"]);
    }
}

#[test]
fn content_and_connections_are_hidden_from_a_caller_without_permission() {
    let broker = Broker::start_with(temp_path(), &["--auth-bootstrap-apikey", KEY]);
    for line in [
        "user create worker --password pw --tag management",
        "permission set worker .* .* .*",
        "user create owner --password pw --tag management",
        "permission set owner .* .* ^$",
        "queue create q --ordering-key header:account --max-attempts 1",
        "send q --header account=hidden-1 a b c",
        "consume q --count 1 --exec false",
        "exchange bind amq.direct q",
        "exchange send amq.direct --routing-key hidden-2 --allow-unroutable x",
    ] {
        broker.ok(&format!("{line} --api-key {KEY}"));
    }
    let mut worker = AmqpPeer::open(&broker.address("amqp"), "worker", "pw").unwrap();
    consume(&mut worker, "q", "w");
    let own = "q --user worker --password pw";
    finding(
        &broker,
        own,
        "ordering_group",
        &["hidden-1", "\"w\" (connection 127.0.0.1:"],
    );
    finding(&broker, own, "dead_letters", &["exit code 1"]);
    finding(&broker, own, "unroutable", &["hidden-2"]);

    let shown = broker.ok("queue explain q --json --user owner --password pw");
    for code in ["ordering_group", "dead_letters", "unroutable"] {
        assert!(shown.contains(code), "{shown}");
    }
    for secret in ["hidden", "exit code", "127.0.0.1"] {
        assert!(!shown.contains(secret), "{shown}");
    }
}
