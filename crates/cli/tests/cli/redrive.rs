//! `queue peek` and `redrive`.

use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};

use crate::cli::broker::Broker;

/// A broker with `count` numbered dead letters in `q.dlq`.
fn dead_letters(count: u64) -> Broker {
    let broker = Broker::start();
    broker.ok("queue create q --max-attempts 1");
    let lines: String = (0..count).map(|n| format!("\u{1b}[2J{n}\n")).collect();
    broker.ok_with("send q --header h=v", &lines);
    broker.ok(&format!("consume q --count {count} --exec false"));
    broker
}

fn depth(broker: &Broker, queue: &str) -> u64 {
    let details = broker.json(&format!("queue show {queue}"));
    details["counts"]["depth"].as_u64().unwrap()
}

#[test]
fn a_peek_shows_the_cause_as_text_and_continues_at_its_cursor() {
    let broker = dead_letters(3);
    let out = broker.ok("queue peek q.dlq --header h=v --contains J1");
    assert_eq!(out.matches("max_attempts in q").count(), 1, "{out}");
    assert!(
        out.contains("exit code 1") && !out.contains('\u{1b}'),
        "{out}"
    );
    let first = broker.json("queue peek q.dlq --limit 2");
    let cursor = first["next_cursor"].as_str().unwrap();
    let rest = broker.json(&format!("queue peek q.dlq --cursor {cursor}"));
    assert_eq!(rest["messages"][0]["payload"], "\u{1b}[2J2");
}

#[test]
fn an_interrupt_cancels_a_redrive_and_a_crash_loses_nothing() {
    let mut broker = dead_letters(40);
    let start = |broker: &Broker, rate: u32| {
        let before = depth(broker, "q");
        let mut command = broker.command(&format!("redrive q --rate {rate}"));
        let child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
        while depth(broker, "q") == before {}
        child.unwrap()
    };
    let child = start(&broker, 1);
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    let ran = child.wait_with_output().unwrap();
    let said = format!("moved {} job", depth(&broker, "q"));
    assert!(
        ran.stdout.starts_with(said.as_bytes()) && !ran.status.success(),
        "{ran:?}"
    );

    let mut child = start(&broker, 10);
    broker.kill_and_restart();
    child.wait().unwrap();
    let left = depth(&broker, "q.dlq");
    assert_eq!(depth(&broker, "q") + left, 40);
    assert_eq!(broker.json("redrive q")["redriven"], left);
}
