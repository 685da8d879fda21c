//! `tanda serve` under a supervisor: notifications, the JSON log, probes and `--ephemeral`.

mod network;
mod process;

use std::{net::TcpListener, os::unix::net::UnixDatagram};

use rustix::process::Signal;
use serde_json::Value;
use tanda_test_support::PATIENCE;

use super::broker::run;
use process::Home;

const LOCAL: &str = "127.0.0.1";

fn assert_notified(home: &Home, socket: &UnixDatagram, name: &str) {
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    let mut states = std::iter::repeat_with(|| {
        let mut buffer = [0; 256];
        let count = socket.recv(&mut buffer).unwrap();
        String::from_utf8(buffer[..count].to_vec()).unwrap()
    });
    let broker = home.serve("", &[("NOTIFY_SOCKET", name)]);
    let first = states.next().unwrap();
    assert!(
        first.starts_with("EXTEND_TIMEOUT_USEC=60000000\nSTATUS=Recovering"),
        "{first}"
    );
    let ready = states.find(|state| !state.starts_with("EXTEND")).unwrap();
    assert!(ready.starts_with("READY=1\n"), "{ready}");
    broker.stop(Signal::TERM);
    assert!(states.next().unwrap().starts_with("STOPPING=1\n"));
}

#[test]
fn the_service_manager_is_notified_on_a_path() {
    let home = Home::new();
    let path = home.0.join("notify");
    assert_notified(
        &home,
        &UnixDatagram::bind(&path).unwrap(),
        path.to_str().unwrap(),
    );
}

#[test]
#[cfg(target_os = "linux")]
fn the_service_manager_is_notified_on_an_abstract_socket() {
    use std::os::{linux::net::SocketAddrExt, unix::net::SocketAddr};

    let home = Home::new();
    let name = home.0.path().to_str().unwrap();
    let socket = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(name).unwrap());
    assert_notified(&home, &socket.unwrap(), &format!("@{name}"));
}

#[test]
fn a_missing_notification_socket_is_a_warning() {
    let home = Home::new();
    home.serve("", &[("NOTIFY_SOCKET", "missing")])
        .stop(Signal::TERM);
    let log = home.log();
    assert!(
        log.contains("cannot notify") && log.contains("Server startup complete"),
        "{log}"
    );
}

#[test]
fn every_line_of_the_json_log_is_an_object() {
    let parse = |log: &str| -> Vec<Value> {
        log.lines()
            .map(|line| serde_json::from_str(line).expect(line))
            .collect()
    };
    let home = Home::new();
    let broker = home.serve("--log-format json", &[]);
    let added = broker.run(LOCAL, "user create a\"\\\u{202e} --password s3cret");
    assert_eq!(added.code, 0, "{added:?}");
    broker.stop(Signal::TERM);
    let (log, lines) = (home.log(), parse(&home.log()));
    assert!(
        lines
            .iter()
            .any(|line| line["message"] == "Server startup complete")
    );
    let is_audit = |line: &Value| line["target"] == "audit" && line["object"] == "a\"\\\u{202e}";
    assert!(
        lines.iter().any(is_audit) && !log.contains("s3cret"),
        "{log}"
    );

    let failed = run(
        home.command(LOCAL, "--log-format json --data-dir log", &[]),
        b"",
    );
    assert_eq!(failed.code, 1);
    assert_eq!(parse(&failed.err).last().unwrap()["level"], "ERROR");
    let refused = run(home.command(LOCAL, "--log-format xml", &[]), b"");
    assert!(refused.err.contains("expected text or json"), "{refused:?}");
}

#[test]
fn the_probe_needs_no_credentials() {
    let home = Home::new();
    let broker = home.serve("--auth-enabled true", &[]);
    let response = broker.http(LOCAL, "GET /healthz", "", "");
    assert_eq!((response.status, &*response.text), (200, "ok\n"));
    assert_eq!(broker.status(LOCAL, "HEAD /healthz", "wrong:login"), 200);
    assert_eq!(broker.status(LOCAL, "POST /healthz", ""), 405);
    assert_eq!(broker.run(LOCAL, "health --probe").out, "ok\n");
    assert_eq!(broker.run(LOCAL, "health --probe --user anna").code, 2);
}

#[test]
#[cfg(target_os = "linux")]
fn the_probe_fails_once_the_log_has_failed() {
    use rustix::process::{Resource, Rlimit, prlimit};

    let home = Home::new();
    let broker = home.serve("", &[]);
    let no_writes = Rlimit {
        current: Some(0),
        maximum: Some(0),
    };
    prlimit(Some(broker.pid()), Resource::Fsize, no_writes).unwrap();
    assert_eq!(broker.run(LOCAL, "queue create orders").code, 1);
    let response = broker.http(LOCAL, "GET /healthz", "", "");
    assert_eq!((response.status, &*response.text), (503, "unavailable\n"));
    assert_eq!(broker.run(LOCAL, "health --probe").code, 1);
}

#[test]
fn an_ephemeral_broker_leaves_nothing_behind() {
    let home = Home::new();
    for signal in [Signal::TERM, Signal::INT] {
        let broker = home.serve("--ephemeral", &[]);
        assert_eq!(broker.run(LOCAL, "queue create orders").code, 0);
        assert_eq!(home.temporary_entries(), 1);
        broker.stop(signal);
        assert_eq!(home.temporary_entries(), 0);
    }
    let taken = TcpListener::bind((LOCAL, 0)).unwrap();
    let in_use = format!("--ephemeral --amqp {}", taken.local_addr().unwrap());
    let mut early = super::broker::tanda();
    early
        .args(["serve", "--no-fila"])
        .args(in_use.split(' '))
        .env("TMPDIR", home.0.join("tmp"));
    let late = home.command(LOCAL, "--ephemeral --load-definitions missing.json", &[]);
    let configured = home.command(LOCAL, "--ephemeral", &[("TANDA_DATA_DIR", "tanda-data")]);
    for (command, cause) in [
        (early, "cannot listen"),
        (late, "missing.json"),
        (configured, "data_dir is set"),
    ] {
        let failed = run(command, b"");
        assert!(failed.code == 1 && failed.err.contains(cause), "{failed:?}");
        assert_eq!(home.temporary_entries(), 0);
    }
    assert!(!home.0.join("tanda-data").exists());
}
