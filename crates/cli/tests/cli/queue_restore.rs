//! `tanda queue restore`.

use std::{fs, process::Stdio};

use serde_json::Value;
use tanda_test_support::{TempDir, wait_until};

use super::{broker::Broker, controls::AuditLog, url::KEY};

fn depth(broker: &Broker) -> u64 {
    let queue = broker.json("queue show jobs");
    queue["counts"]["depth"].as_u64().unwrap()
}

/// The messages of a queue, without their positions.
fn messages(broker: &Broker, queue: &str) -> Vec<Value> {
    let page = broker.json(&format!("queue peek {queue}"));
    let mut all = page["messages"].as_array().unwrap().clone();
    all.iter_mut().for_each(|it| it["cursor"] = Value::Null);
    all
}

#[test]
fn the_flags_select_the_messages_and_their_queue() {
    let dir = TempDir::new();
    let broker = Broker::start();
    broker.ok("vhost add shop");
    broker.ok("queue create jobs --vhost shop");
    broker.ok("queue create jobs");
    broker.ok("send jobs --tenant a now");
    broker.ok("send jobs --tenant b --delay 1d later");
    let before = messages(&broker, "jobs");
    let file = dir.file("backup");
    broker.ok(&format!("backup {file}"));
    broker.ok("queue purge jobs --yes");
    let restore = |rest: &str| broker.run(&format!("queue restore --from {file} {rest}"));
    for (rest, code, text) in [
        ("jobs", 2, "without --yes"),
        ("jobs --dry-run", 0, "would restore 2 jobs"),
        ("jobs --dry-run", 0, "will run again"),
        ("jobs --vhost shop -y", 0, "restored 0 jobs"),
        ("jobs --into copy -y", 3, "needs an existing queue"),
        ("other --into jobs -y", 3, "has no queue \"other\""),
    ] {
        let ran = restore(rest);
        assert_eq!(ran.code, code, "{ran:?}");
        assert!(ran.out.contains(text) || ran.err.contains(text), "{ran:?}");
    }
    broker.ok("queue create copy --max-length 1");
    assert_eq!(restore("jobs --into copy --tenant b -y").code, 0);
    let full = restore("jobs --into copy -y");
    assert!(
        full.code == 1 && full.err.contains("max-length"),
        "{full:?}"
    );
    assert_eq!(messages(&broker, "copy"), before[1..]);

    let whole = fs::read(&file).unwrap();
    fs::write(&file, &whole[..whole.len() - 1]).unwrap();
    assert!(restore("jobs -y").err.contains("cut off"));
    assert_eq!(depth(&broker), 0);
    fs::write(&file, whole).unwrap();
    assert_eq!(restore("jobs -y").code, 0);
    assert_eq!(messages(&broker, "jobs"), before);
}

#[test]
fn killing_the_command_or_the_broker_loses_and_repeats_no_job() {
    const JOBS: u64 = 40_000;
    let dir = TempDir::new();
    let mut broker = Broker::start();
    let bodies: String = (0..JOBS).map(|n| format!("{n}\n")).collect();
    broker.ok("queue create jobs");
    broker.ok_with("send jobs --quiet", &bodies);
    let file = dir.file("backup");
    broker.ok(&format!("backup {file}"));
    broker.ok("queue purge jobs --yes");
    let line = format!("queue restore jobs --from {file} --yes");
    for kills_broker in [true, false, true] {
        let before = depth(&broker).min(JOBS - 1);
        let mut command = broker.command(&line);
        command.stdout(Stdio::null()).stderr(Stdio::null());
        let mut child = command.spawn().unwrap();
        wait_until(|| depth(&broker) > before);
        if kills_broker {
            broker.signal(rustix::process::Signal::KILL);
        }
        child.kill().unwrap();
        child.wait().unwrap();
        if kills_broker {
            broker.kill_and_restart();
        }
    }
    broker.ok(&line);
    broker.kill_and_restart();
    assert_eq!(depth(&broker), JOBS);
    assert!(broker.ok(&format!("consume jobs --ack --raw --count {JOBS}")) == bodies);
}

#[test]
fn a_restore_needs_an_administrator_respects_quotas_and_is_audited() {
    let dir = TempDir::new();
    let (broker, log) = AuditLog::start_broker();
    let admin = |line: &str| broker.ok(&format!("{line} --api-key {KEY}"));
    let file = dir.file("backup");
    admin("queue create jobs");
    admin(&format!("send jobs {0} {0} {0}", "x".repeat(1_000)));
    admin(&format!("backup {file}"));
    admin("queue purge jobs --yes");
    let restore = |key| {
        broker.run(&format!(
            "queue restore jobs --from {file} -y --api-key {key}"
        ))
    };
    let owner = admin("key create owner --grant admin:*,produce:*,consume:*");
    assert!(restore(owner.as_str()).err.contains("permission denied"));
    log.wait_for(&["RestoreMessages", "owner", "forbidden"]);
    admin("quota set vhost / --max-stored-bytes 2500");
    let limited = restore(KEY);
    assert!(limited.err.contains("restored 2 jobs"), "{limited:?}");
    log.wait_for(&["RestoreMessages", "jobs", "done"]);
}
