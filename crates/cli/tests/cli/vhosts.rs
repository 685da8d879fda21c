//! Virtual hosts through the CLI: their contents and their deletion.

use std::{fs, io::Read, process::Stdio};

use serde_json::{Value, json};
use tanda_test_support::{amqp::AmqpPeer, firemq::FirePeer, temp_path};
use tanda_wire::firemq::Op;

use crate::cli::broker::{Broker, run};

/// A broker with the virtual host `shop`, open to guest.
fn with_shop() -> Broker {
    let broker = Broker::start();
    broker.ok("vhost add shop");
    broker.ok("permission set guest .* .* .* --vhost shop");
    broker
}

fn open(broker: &Broker, vhost: &str) -> AmqpPeer {
    AmqpPeer::open_in(&broker.address("amqp"), "guest", "guest", vhost).unwrap()
}

/// Runs a FireMQ command in `shop`.
fn in_shop(broker: &Broker, line: &str) -> String {
    let mut command = broker.command(line);
    command.env(
        "TANDA_FIREMQ",
        format!("fire://{}/shop", broker.address("firemq")),
    );
    let ran = run(command, b"");
    assert_eq!(ran.code, 0, "{line}: {ran:?}");
    ran.out
}

/// The entries of `list` whose `key` equals `value`.
fn those<'a>(list: &'a Value, key: &str, value: &str) -> Vec<&'a Value> {
    let all = list.as_array().unwrap().iter();
    all.filter(|it| it[key] == value).collect()
}

/// Compares two lists of objects, in the fields that `expected` has. Responses may gain fields.
#[track_caller]
fn assert_fields(list: &Value, expected: &Value) {
    let (list, expected) = (list.as_array().unwrap(), expected.as_array().unwrap());
    assert_eq!(list.len(), expected.len(), "{list:?}");
    for (item, expected) in list.iter().zip(expected) {
        for (field, value) in expected.as_object().unwrap() {
            assert_eq!(item.get(field), Some(value), "{field}");
        }
    }
}

#[test]
fn queues_are_listed_by_virtual_host() {
    let broker = with_shop();
    broker.ok("queue create orders");
    let mut shop = open(&broker, "shop");
    shop.declare("jobs").unwrap();
    let queues = broker.json("queue list --vhost shop");
    let expected = json!({
        "name": "jobs", "vhost": "shop", "type": "classic", "durable": false,
        "auto_delete": false, "exclusive": false, "arguments": {}, "messages": 0,
        "messages_ready": 0, "messages_unacknowledged": 0, "message_bytes": 0, "consumers": 0,
    });
    assert_fields(&queues, &json!([expected]));
    let root = broker.json("queue list --vhost /");
    let names: Vec<_> = root
        .as_array()
        .unwrap()
        .iter()
        .map(|it| &it["name"])
        .collect();
    assert_eq!(names, ["orders", "orders.dlq"]);
    broker.ok("send orders a b");
    let orders = &broker.json("queue list --vhost /")[0];
    assert_eq!(
        (&orders["messages"], &orders["durable"]),
        (&json!(2), &json!(true))
    );
    let shown = broker.ok("queue list --vhost shop");
    assert!(
        shown.contains("jobs") && shown.contains("transient"),
        "{shown}"
    );
    // The queues that Fila lists are in `/`.
    assert_eq!(broker.json("queue list").as_array().unwrap().len(), 2);
}

#[test]
fn exchanges_and_bindings_are_listed_by_virtual_host() {
    let broker = with_shop();
    let mut shop = open(&broker, "shop");
    shop.declare("jobs").unwrap();
    in_shop(
        &broker,
        "exchange declare events --type topic --internal --auto-delete",
    );
    in_shop(
        &broker,
        "exchange bind events jobs --routing-key a.# --argument kind=x",
    );
    in_shop(&broker, "exchange bind amq.fanout events --to-exchange");

    let exchanges = broker.json("exchange list --vhost shop");
    assert_eq!(exchanges.as_array().unwrap().len(), 7);
    let expected = json!([{
        "name": "events", "vhost": "shop", "type": "topic", "durable": true,
        "auto_delete": true, "internal": true, "arguments": {}, "watches": 0,
    }]);
    assert_fields(&json!(those(&exchanges, "name", "events")), &expected);
    assert_eq!(broker.json("exchange list").as_array().unwrap().len(), 13);
    let bindings = broker.json("exchange bindings");
    let to_jobs = json!({
        "source": "events", "vhost": "shop", "destination": "jobs", "destination_type": "queue",
        "routing_key": "a.#", "arguments": {"kind": "x"},
    });
    let to_events = json!({
        "source": "amq.fanout", "vhost": "shop", "destination": "events",
        "destination_type": "exchange", "routing_key": "", "arguments": {},
    });
    assert_fields(&bindings, &json!([to_events, to_jobs]));
    assert_eq!(broker.json("exchange bindings --vhost /"), json!([]));
    assert_fields(
        &broker.json("exchange bindings amq.fanout"),
        &json!([to_events]),
    );

    let shown = broker.ok("exchange bindings events --vhost shop");
    assert!(
        shown.contains("events") && shown.contains("kind=x"),
        "{shown}"
    );
    let shown = broker.ok("exchange list --vhost shop");
    assert!(shown.contains("durable, auto-delete, internal"), "{shown}");
    for line in ["queue list", "exchange list", "exchange bindings"] {
        let ran = broker.run(&format!("{line} --vhost nowhere"));
        assert_eq!(ran.code, 3, "{ran:?}");
        assert!(ran.err.contains("no virtual host named"), "{ran:?}");
    }
}

/// Durable objects in two virtual hosts, with arguments of several types.
const TWO_VHOSTS: &str = r#"{
  "vhosts": [
    {"name": "/", "metadata": {"description": "", "tags": []}},
    {"name": "a/b", "metadata": {"description": "Shop", "tags": ["eu"]}}
  ],
  "exchanges": [
    {"name": "in", "vhost": "/", "type": "headers", "durable": true, "auto_delete": false,
     "internal": false, "arguments": {"alternate-exchange": "rest"}},
    {"name": "rest", "vhost": "/", "type": "fanout", "durable": true, "auto_delete": false,
     "internal": true, "arguments": {}},
    {"name": "in", "vhost": "a/b", "type": "topic", "durable": true, "auto_delete": true,
     "internal": false, "arguments": {}}
  ],
  "queues": [
    {"name": "q", "vhost": "/", "durable": true, "auto_delete": false,
     "arguments": {"x-max-priority": 5, "x-single-active-consumer": true}},
    {"name": "q", "vhost": "a/b", "durable": true, "auto_delete": false,
     "arguments": {"x-queue-type": "quorum", "x-dead-letter-exchange": "in"}}
  ],
  "bindings": [
    {"source": "in", "vhost": "/", "destination": "q", "destination_type": "queue",
     "routing_key": "", "arguments": {"x-match": "any", "n": 7}},
    {"source": "in", "vhost": "/", "destination": "rest", "destination_type": "exchange",
     "routing_key": "k", "arguments": {}},
    {"source": "amq.topic", "vhost": "a/b", "destination": "in", "destination_type": "exchange",
     "routing_key": "a.*", "arguments": {}},
    {"source": "in", "vhost": "a/b", "destination": "q", "destination_type": "queue",
     "routing_key": "\u00fc.#", "arguments": {}}
  ]
}"#;

#[test]
fn definitions_of_all_virtual_hosts_round_trip() {
    let file = temp_path().with_extension("json");
    let path = file.display().to_string();
    fs::write(&file, TWO_VHOSTS).unwrap();
    let import = format!("definitions import {path}");
    let broker = Broker::start();
    assert_eq!(broker.json(&import)["refused"], json!([]));
    let exported = broker.json("definitions export");
    let expected: Value = serde_json::from_str(TWO_VHOSTS).unwrap();
    for list in ["vhosts", "exchanges", "queues", "bindings"] {
        assert_eq!(exported[list], expected[list], "{list}");
    }

    // The export omits transient objects and their bindings.
    open(&broker, "/").declare("transient").unwrap();
    broker.ok("exchange bind amq.fanout transient");
    broker.ok("exchange declare passing --transient");
    broker.ok("exchange bind passing q");
    broker.ok("exchange bind in passing --to-exchange");
    assert_eq!(broker.json("definitions export"), exported);

    // Another broker gets the same definitions, even if it already has them.
    fs::write(&file, exported.to_string()).unwrap();
    let mut other = Broker::start();
    for _ in 0..2 {
        let made = other.json(&import);
        assert_eq!(made["refused"], json!([]));
        assert_eq!(made["imported"]["bindings"], json!(4));
        other.kill_and_restart();
    }
    let again = other.json("definitions export");
    for list in ["vhosts", "permissions", "exchanges", "queues", "bindings"] {
        assert_eq!(again[list], exported[list], "{list}");
    }
    fs::remove_file(file).unwrap();
}

#[test]
fn deleting_a_virtual_host_closes_its_connections() {
    let broker = with_shop();
    let mut outside = open(&broker, "/");
    let mut shop = open(&broker, "shop");
    shop.declare("jobs").unwrap();
    let mut fire = FirePeer::open_in(broker.address("firemq"), "shop");

    broker.ok("vhost delete shop --yes");
    shop.expect("CONNECTION_FORCED - vhost \\'shop\\' is deleted");
    let (op, header, _) = fire.frame();
    assert_eq!(op, Op::Close);
    // {"code": 320, ...
    let starts = header.starts_with(b"\x82\xa4code\xcd\x01\x40");
    let told = String::from_utf8_lossy(&header).into_owned();
    assert!(starts && told.contains("vhost 'shop' is deleted"), "{told}");
    outside.declare("still").unwrap();

    // A recreated virtual host has no permissions, and keeps the connections that it then admits.
    broker.ok("vhost add shop");
    let refused = AmqpPeer::open_in(&broker.address("amqp"), "guest", "guest", "shop");
    let refused = refused.err().unwrap();
    assert!(
        refused.contains("NOT_ALLOWED - access to vhost"),
        "{refused}"
    );
    broker.ok("permission set guest .* .* .* --vhost shop");
    let mut again = open(&broker, "shop");
    again.declare("jobs").unwrap();
    assert_eq!(
        broker
            .json("queue list --vhost shop")
            .as_array()
            .unwrap()
            .len(),
        1
    );
}

#[test]
fn limits_name_their_option() {
    let options = [
        "--limits-vhosts-max",
        "2",
        "--limits-exchanges-max",
        "11",
        "--limits-bindings-max",
        "1",
    ];
    let broker = Broker::start_with(temp_path(), &options);
    broker.ok("vhost add shop");
    let says = |line: &str, text: &str| {
        let ran = broker.run(line);
        assert!(ran.code == 1 && ran.err.contains(text), "{line}: {ran:?}");
    };
    says(
        "vhost add other",
        "cannot create vhost 'other': vhost limit of 2 (limits.vhosts_max) is reached",
    );
    broker.ok("exchange declare first");
    says(
        "exchange declare second",
        "exchange limit of 11 (limits.exchanges_max) is reached",
    );
    broker.ok("queue create q");
    broker.ok("exchange bind first q");
    says(
        "exchange bind first q --routing-key k",
        "binding limit of 1 (limits.bindings_max) is reached",
    );
}

#[test]
fn commands_on_queues_take_a_virtual_host() {
    let broker = with_shop();
    broker.ok("queue create jobs");
    broker.ok("send jobs a b");
    let mut shop = open(&broker, "shop");
    shop.declare("jobs").unwrap();
    let depth = |line: &str| broker.json(line)["counts"]["depth"].clone();
    for (vhost, messages) in [("/", 2), ("shop", 0)] {
        for command in ["show", "explain"] {
            let line = format!("queue {command} jobs --vhost {vhost}");
            assert_eq!(depth(&line), json!(messages), "{line}");
        }
    }
    assert_eq!(depth("queue show jobs"), json!(2));
    let purged = broker.json("queue purge jobs --vhost shop --yes");
    assert_eq!(purged["purged"], 0);
    broker.ok("queue delete jobs --vhost shop --yes");
    let ran = broker.run("queue show jobs --vhost shop");
    assert_ne!(ran.code, 0, "{ran:?}");
    assert_eq!(depth("queue explain jobs"), json!(2));
}

#[test]
fn fila_serves_the_configured_virtual_host() {
    let broker = Broker::start_with(temp_path(), &["--fila-vhost", "shop"]);
    broker.ok("queue create orders");
    broker.ok("send orders one two three");
    assert_eq!(broker.ok("consume orders --ack --raw --count 1"), "one\n");
    assert!(broker.ok("queue list").contains("orders.dlq"));
    assert_eq!(broker.json("queue list --vhost /"), json!([]));
    for line in ["queue show orders", "queue show orders --vhost shop"] {
        let counts = &broker.json(line)["counts"];
        assert_eq!(
            (&counts["depth"], &counts["in_flight"]),
            (&json!(2), &json!(0))
        );
    }
    let refused = broker.run("vhost delete shop --yes");
    assert!(refused.err.contains("another fila.vhost"), "{refused:?}");

    let broker = broker.stop_and_start(&[]);
    assert!(!broker.ok("queue list").contains("orders"));
    broker.ok("vhost delete shop --yes");
}

#[test]
fn throttles_are_shown_in_any_virtual_host() {
    let broker = Broker::start_with(temp_path(), &["--fila-vhost", "shop"]);
    broker.ok("queue create orders");
    broker.ok("send orders one two three");
    let mut worker = broker.command("consume orders --ack --throttle printer=1/1h");
    let mut worker = worker.stdout(Stdio::piped()).spawn().unwrap();
    let delivered = worker.stdout.as_mut().unwrap().read_exact(&mut [0]);
    let shown =
        ["show", "explain"].map(|it| broker.run(&format!("queue {it} orders --vhost shop")));
    worker.kill().unwrap();
    worker.wait().unwrap();
    delivered.unwrap();
    for ran in shown {
        assert!(
            ran.out.contains("printer") && ran.out.contains("1 in 1h"),
            "{ran:?}"
        );
    }
}

#[test]
fn definitions_are_imported_into_the_virtual_host_of_the_flag() {
    let broker = Broker::start();
    broker.ok("vhost add a/b");
    let document = "\u{feff}{\"queues\": [{\"name\": \"q\"}]}";
    let said = broker.ok_with("definitions import - --vhost a/b", document);
    assert_eq!(said, "1 queue\n");
    let queues =
        |vhost| broker.json(&format!("definitions export --vhost {vhost}"))["queues"].take();
    assert_eq!(queues("a/b")[0]["name"], "q");
    assert_eq!(queues("/"), json!([]));
}
