//! What `consume` prints and runs, and how it settles messages.

use std::{
    io::{BufRead, BufReader},
    process::{Command, Stdio},
};

use tanda_test_support::{TempDir, temp_path, wait_until, with_growing_timeout};

use crate::cli::broker::{Broker, run};

#[test]
fn a_peek_uses_no_attempt_over_http_or_fila() {
    let broker = Broker::start();
    broker.ok("queue create q --max-attempts 1");
    broker.ok("send q --header h=v --tenant k a b c");
    let throttled = "--throttle t=100/1s";
    let [over_http, over_fila] = ["", throttled].map(|flags| {
        let out = broker.ok(&format!("consume q --count 2 --json {flags}"));
        let untimed = |line| {
            let mut message: serde_json::Value = serde_json::from_str(line).unwrap();
            for time in ["leased_at_ms", "lease_expires_at_ms"] {
                assert!(message[time].take().is_u64(), "{line}");
            }
            message
        };
        out.lines().map(untimed).collect::<Vec<_>>()
    });
    assert_eq!((over_http.len(), &over_http), (2, &over_fila));
    let again = broker.ok("consume q --count 3 --ack");
    assert!(
        again.lines().count() == 3 && !again.contains("attempt"),
        "{again}"
    );
}

#[test]
fn a_peek_over_fila_does_not_reach_the_delivery_limit() {
    let broker = Broker::start();
    broker.ok("queue declare q --arg x-delivery-limit=0");
    broker.ok("send q a");
    let peek = "consume q --count 1 --raw --throttle t=100/1s";
    for _ in 0..2 {
        assert_eq!(broker.ok(peek), "a\n");
    }
}

#[test]
fn consume_exits_after_the_idle_timeout() {
    let broker = Broker::start();
    broker.ok("queue create q");
    for line in ["consume q", "consume q --ack", "consume q --exec true"] {
        let ran = broker.run(&format!("{line} --wait 10ms"));
        assert_eq!((ran.code, ran.out.as_str()), (0, ""), "{line}: {ran:?}");
    }
    broker.ok("send q a");
    with_growing_timeout(|wait_ms| {
        let out = broker.ok(&format!("consume q --count 2 --wait {wait_ms}ms --raw"));
        (!out.is_empty()).then(|| assert_eq!(out, "a\n"))
    });
}

#[test]
fn a_command_sees_the_message_and_its_exit_code_settles_it() {
    let broker = Broker::start();
    broker.ok("queue create q --max-attempts 1");
    broker.ok("send q --header content-type=text --tenant k hello");
    let script = r#"printf '%s|%s|%s|%s|%s|' "$TANDA_QUEUE" "$TANDA_FAIRNESS_KEY" \
        "$TANDA_ATTEMPT" "$TANDA_HEADER_CONTENT_TYPE" "$TANDA_HEADERS"; cat"#;
    let mut command = broker.command("consume q --count 1 --exec");
    command.arg(script);
    let ran = run(command, b"");
    assert_eq!(ran.code, 0, "{ran:?}");
    assert_eq!(ran.out, r#"q|k|1|text|{"content-type":"text"}|hello"#);
    assert!(ran.err.contains("1 done, 0 failed"), "{ran:?}");

    broker.ok("send q fails");
    let mut command = broker.command("consume q --count 1 --exec");
    command.arg("exit 3");
    let ran = run(command, b"");
    assert!(ran.err.contains("a job failed: exit code 3"), "{ran:?}");
    assert_eq!(broker.json("queue show q.dlq")["counts"]["depth"], 1);
}

#[test]
fn exit_code_75_asks_for_a_retry_later() {
    let broker = Broker::start();
    broker.ok("queue create q");
    broker.ok("send q a");
    let mut command = broker.command("consume q --count 1 --retry-delay 1h --exec");
    command.arg("exit 75");
    let ran = run(command, b"");
    assert!(ran.err.contains("1 to be retried later"), "{ran:?}");
    let why = broker.json("queue explain q");
    assert_eq!(why["counts"]["delayed"], 1);
}

#[test]
fn commands_run_in_parallel() {
    let broker = Broker::start();
    broker.ok("queue create q");
    broker.ok("send q a b");
    // Each command waits for the other, so they would deadlock if run sequentially.
    let dir = TempDir::new();
    let script = r#"me=$(cat); touch "$DIR/$me"
        until [ -e "$DIR/a" ] && [ -e "$DIR/b" ]; do sleep 0.01; done"#;
    let mut command = broker.command("consume q --count 2 --parallel 2 --exec");
    command.arg(script).env("DIR", dir.path());
    let ran = run(command, b"");
    assert!(ran.err.contains("2 done"), "{ran:?}");
}

#[test]
fn a_lease_is_extended_while_the_command_runs() {
    let broker = Broker::start();
    broker.ok("queue create q --visibility-timeout 20s");
    broker.ok("send q a");
    let go = temp_path();
    let mut command = broker.command("consume q --count 1 --exec");
    let mut child = command
        .arg(UNTIL_GO)
        .env("GO", &go)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), "began");
    let lease_end = || broker.json("queue explain q")["next_lease_end_at_ms"].as_u64();
    let first = lease_end();
    wait_until(|| lease_end() > first);
    std::fs::write(&go, "").unwrap();
    let output = child.wait_with_output().unwrap();
    std::fs::remove_file(&go).unwrap();
    let err = String::from_utf8(output.stderr).unwrap();
    assert!(err.contains("1 done, 0 failed"), "{err}");
}

/// Prints `began`, then waits for a file.
const UNTIL_GO: &str = "echo began; until [ -e \"$GO\" ]; do sleep 0.01; done; echo ended";

#[test]
fn a_signal_lets_running_commands_finish() {
    let broker = Broker::start();
    broker.ok("queue create q");
    broker.ok("send q a b");
    let go = temp_path();
    let mut command = broker.command("consume q --exec");
    let mut child = command
        .arg(UNTIL_GO)
        .env("GO", &go)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), "began");
    signal(child.id());
    // The signal requeues messages that have not started; now let the command finish.
    std::fs::write(&go, "").unwrap();
    assert_eq!(lines.next().unwrap().unwrap(), "ended");
    assert!(lines.next().is_none(), "no other command began");
    let output = child.wait_with_output().unwrap();
    std::fs::remove_file(&go).unwrap();
    assert!(output.status.success(), "{output:?}");
    let counts = &broker.json("queue show q")["counts"];
    assert_eq!(
        (&counts["depth"], &counts["in_flight"]),
        (&1.into(), &0.into()),
        "{counts}"
    );
}

#[test]
fn a_second_signal_stops_commands_and_what_they_started_and_uses_no_attempt() {
    let broker = Broker::start();
    broker.ok("queue create q --max-attempts 1 --visibility-timeout 1h");
    broker.ok("send q a");
    let mut command = broker.command("consume q --exec");
    let mut child = command
        .arg("sleep 1000 & echo $!; wait")
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let started = lines.next().unwrap().unwrap();
    // Signals sent close together may be merged, so repeat until a second one is seen.
    while child.try_wait().unwrap().is_none() {
        signal(child.id());
    }
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    // EOF means that every holder of the pipe has exited, including the `sleep`.
    assert!(lines.next().is_none(), "process {started} lives");
    let mut again = broker.command("consume q --count 1 --exec");
    let output = again.arg("echo $TANDA_ATTEMPT").output().unwrap();
    assert_eq!(output.stdout, b"1\n", "{output:?}");
}

#[test]
fn a_forced_cancellation_stops_a_command_long_before_its_lease_ends() {
    let broker = Broker::start();
    broker.ok("queue create q --visibility-timeout 1h");
    broker.ok("send q a");
    let mut command = broker.command("consume q --count 1 --exec");
    let mut child = command
        .arg("echo $TANDA_MESSAGE_ID; sleep 60; echo finished")
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let id = lines.next().unwrap().unwrap();
    broker.ok(&format!("message cancel q {id} --force"));
    assert!(lines.next().is_none());
    assert_eq!(child.wait().unwrap().code(), Some(1));
}

fn signal(pid: u32) {
    let sent = Command::new("sh")
        .args(["-c", &format!("kill -TERM {pid}")])
        .status();
    assert!(sent.unwrap().success());
}

#[test]
fn a_closed_pipe_stops_consume_silently() {
    let broker = Broker::start();
    broker.ok("queue create q");
    broker.ok_with("send q --quiet", &"x\n".repeat(500));
    let mut command = broker.command("consume q --ack");
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    drop(child.stdout.take());
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(String::from_utf8(output.stderr).unwrap(), "");
    // Unread messages were not acknowledged.
    let counts = &broker.json("queue show q")["counts"];
    assert_eq!(
        counts["depth"].as_u64().unwrap() + counts["in_flight"].as_u64().unwrap(),
        500
    );
}
