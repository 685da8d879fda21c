//! API keys and grants, and the errors for a missing or insufficient key.

use std::{
    fs,
    io::{BufRead, BufReader},
    path::PathBuf,
    process::Stdio,
};

use serde_json::json;
use tanda_client::fire::{Exchange, ExchangeKind, Fields, FireClient, Queue, ReplyCode};
use tanda_test_support::temp_path;

use crate::cli::broker::{Broker, CommandOutput, run};

/// A broker that requires API keys, and a file with a superadmin key.
struct Guarded {
    broker: Broker,
    root: PathBuf,
}

const SECRET: &str = "0123456789-0123456789-0123456789";

impl Guarded {
    fn start() -> Self {
        let root = temp_path().with_extension("key");
        fs::write(&root, format!("{SECRET}\n")).unwrap();
        let path = root.display().to_string();
        let broker = Broker::start_with(temp_path(), &["--auth-bootstrap-apikey-file", &path]);
        Self { broker, root }
    }

    /// Runs a command with a key in the environment.
    fn run(&self, key: &str, line: &str) -> CommandOutput {
        let mut command = self.broker.command(line);
        command.env("TANDA_API_KEY", key);
        run(command, b"")
    }

    /// Runs a command that must succeed, as a superadmin; returns what it printed.
    fn ok(&self, line: &str) -> String {
        let line = format!("{line} --api-key-file {}", self.root.display());
        self.broker.ok(&line)
    }

    /// Creates a key and returns its ID and secret.
    fn key(&self, line: &str) -> (String, String) {
        let made = self.ok(&format!("key create {line} --json"));
        let made: serde_json::Value = serde_json::from_str(&made).unwrap();
        let text = |field: &str| made.get(field).unwrap().as_str().unwrap().to_owned();
        (text("key_id"), text("key"))
    }
}

impl Drop for Guarded {
    fn drop(&mut self) {
        drop(fs::remove_file(&self.root));
    }
}

#[test]
fn the_secret_alone_goes_to_standard_output() {
    let guarded = Guarded::start();
    let line = "key create worker --grant consume:orders* --grant produce:orders";
    let ran = guarded.run(SECRET, &format!("{line} --expires-in 90d"));
    assert_eq!(ran.code, 0, "{ran:?}");
    let secret = ran.out.strip_suffix('\n').unwrap();
    assert!(
        !secret.is_empty() && !secret.contains(char::is_whitespace),
        "{ran:?}"
    );
    assert!(
        ran.err.contains("grants consume:orders*, produce:orders"),
        "{ran:?}"
    );
    assert!(!ran.err.contains(secret), "the secret is printed once");

    guarded.ok("queue create orders");
    let sent = guarded.run(secret, "send orders x");
    assert_eq!(sent.code, 0, "{sent:?}");
    let listed = guarded.ok("key list");
    assert!(
        listed.contains("worker") && !listed.contains(secret),
        "{listed}"
    );
}

#[test]
fn without_the_right_key_commands_say_what_to_do() {
    let guarded = Guarded::start();
    guarded.ok("queue create orders");
    let broker = &guarded.broker;
    for line in ["queue list", "queue explain orders", "send orders x"] {
        let ran = broker.run(line);
        assert_eq!(ran.code, 1, "{line}: {ran:?}");
        assert!(ran.err.contains("--api-key-file"), "{line}: {ran:?}");
        let ran = guarded.run("another-key", line);
        assert_eq!(ran.code, 1, "{line}: {ran:?}");
        assert!(!ran.err.contains("another-key"), "{line}: {ran:?}");
    }
    let (_, secret) = guarded.key("worker --grant consume:orders");
    for (line, said) in [
        ("send orders x", "does not allow"),
        ("config list", "does not allow"),
        ("queue delete orders --yes", "tanda key --help"),
        ("key list", "tanda key --help"),
    ] {
        let ran = guarded.run(&secret, line);
        assert_eq!(ran.code, 1, "{line}: {ran:?}");
        assert!(ran.err.contains(said), "{line}: {ran:?}");
    }
    let ran = guarded.run(&secret, "queue explain orders");
    assert_eq!(ran.code, 1, "{ran:?}");
    let unknown = guarded.run(SECRET, "key revoke k999");
    assert_eq!(unknown.code, 3, "{unknown:?}");
    assert!(unknown.err.contains("tanda key list"), "{unknown:?}");
}

#[test]
fn grants_are_shown_and_replaced() {
    let guarded = Guarded::start();
    guarded.ok("queue create orders");
    let (id, secret) = guarded.key("worker");
    assert_eq!(guarded.run(&secret, "send orders x").code, 1);
    guarded.ok(&format!("acl update {id} produce:o*"));
    assert_eq!(guarded.run(&secret, "send orders x").code, 0);
    let acl = guarded.ok(&format!("acl show {id} --json"));
    let acl: serde_json::Value = serde_json::from_str(&acl).unwrap();
    assert_eq!(acl["grants"], json!([{"kind": "produce", "pattern": "o*"}]));
    assert_eq!(
        guarded.ok(&format!("acl show {id}")),
        "GRANT    ON QUEUES\nproduce  o*\n"
    );
    guarded.ok(&format!("acl update {id} --none"));
    assert_eq!(guarded.run(&secret, "send orders x").code, 1);
    let set = guarded.run(SECRET, &format!("acl update {id}"));
    assert_eq!(set.code, 2, "all grants are taken only when asked: {set:?}");
}

#[test]
fn a_revoked_key_ends_a_worker() {
    let guarded = Guarded::start();
    guarded.ok("queue create orders");
    let (id, secret) = guarded.key("worker --grant consume:orders");
    let mut command = guarded.broker.command("consume orders --ack --raw");
    let mut child = command
        .env("TANDA_API_KEY", &secret)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    guarded.ok("send orders x --quiet");
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), "x");
    guarded.ok(&format!("key revoke {id}"));
    let output = child.wait_with_output().unwrap();
    let err = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1), "{err}");
    assert!(err.contains("Unauthorized"), "{err}");
    assert!(!err.contains(&secret), "{err}");
}

#[tokio::test]
async fn a_key_cannot_route_messages_to_queues_it_cannot_produce_to() {
    let guarded = Guarded::start();
    let (id, secret) = guarded.key("mine");
    guarded.ok(&format!(
        "acl update {id} admin:my* produce:my* consume:my*"
    ));
    let url = format!("fire://any:{secret}@{}", guarded.broker.address("firemq"));
    let fire = FireClient::connect(url).await.unwrap();
    let default = |argument| Fields::new().set(argument, "");
    let dead = || default("x-dead-letter-exchange");
    let dead_to = |queue| dead().set("x-dead-letter-routing-key", queue);
    let declare = |arguments| fire.declare_queue(Queue::named("my-queue").arguments(arguments));
    let exchange = Exchange::new("my-exchange", ExchangeKind::Direct);
    let exchange = exchange.arguments(default("alternate-exchange"));
    for refusal in [
        declare(dead_to("theirs")).await.unwrap_err(),
        declare(dead()).await.unwrap_err(),
        fire.declare_exchange(exchange).await.unwrap_err(),
    ] {
        assert_eq!(refusal.code(), Some(ReplyCode::AccessRefused));
    }
    declare(dead_to("my-dead")).await.unwrap();
}

#[test]
fn a_bound_key_is_listed_with_its_virtual_host_and_uses_it() {
    let guarded = Guarded::start();
    for (options, code, text) in [("", 1, "no virtual host"), ("--superadmin", 2, "--grant")] {
        let ran = guarded.run(SECRET, &format!("key create x --vhost shop {options}"));
        assert_eq!((ran.code, ran.err.contains(text)), (code, true), "{ran:?}");
    }
    guarded.ok("vhost add shop");
    let (_, key) = guarded.key("worker --vhost shop --grant admin:*");
    let listed = guarded.ok("key list --vhost shop");
    assert!(
        listed.contains("bound to shop") && !listed.contains("bootstrap"),
        "{listed}"
    );
    assert_eq!(guarded.run(&key, "queue create jobs").code, 0);
    assert!(guarded.run(&key, "queue list").out.contains("jobs"));
    assert!(guarded.ok("queue list --vhost shop").contains("jobs"));
    assert!(!guarded.ok("queue list").contains("jobs"));
}
