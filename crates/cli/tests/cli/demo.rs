//! `tanda demo`.

use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process};

use super::broker::Broker;

#[test]
fn the_demo_runs_until_it_is_interrupted_and_removes_only_its_own_queues() {
    let broker = Broker::start();
    broker.ok("queue create mine");
    broker.ok("demo --duration 1ms --keep");
    assert!(broker.ok("queue list").contains("tanda-demo.jobs"));

    let mut demo = broker
        .command("demo")
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let is_throttled = || {
        let queue = broker.json("queue explain tanda-demo.webhooks");
        queue["counts"]["throttled"].as_u64().unwrap() > 0
    };
    while !is_throttled() {
        assert_eq!(demo.try_wait().unwrap(), None);
    }
    kill_process(Pid::from_child(&demo), Signal::INT).unwrap();
    assert!(demo.wait().unwrap().success());
    let queues = broker.ok("queue list");
    assert!(
        queues.contains("mine") && !queues.contains("tanda-demo"),
        "{queues}"
    );
    assert!(!broker.ok("exchange list").contains("tanda-demo"));
}
