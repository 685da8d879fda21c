//! `tanda serve` and `tanda check-config` as processes.

use std::{
    io::{BufRead, BufReader, Write},
    os::{fd::OwnedFd, unix::net::UnixStream},
    process::{Command, Output, Stdio},
};

use rustix::process::Signal;
use tanda_test_support::{
    BrokerProcess, LISTENERS, TempDir,
    certificates::Identity,
    fila::{DISCONNECT, Peer},
    http, on_free_ports,
};

use crate::cli::broker;

/// A command on free ports. It runs in `dir`, so that it reads no file of the working directory.
fn tanda(dir: &TempDir, args: &[&str]) -> Command {
    let mut command = broker::tanda();
    on_free_ports(command.args(args).current_dir(dir.path()));
    command
}

fn output(dir: &TempDir, args: &[&str]) -> Output {
    tanda(dir, args).output().unwrap()
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn start(dir: &TempDir, args: &[&str], stderr: Stdio) -> BrokerProcess {
    BrokerProcess::start(tanda(dir, &["serve"]).args(args).stderr(stderr)).unwrap()
}

/// The names of the announced listeners, each of which must show its real port.
fn announced(broker: &BrokerProcess) -> Vec<&str> {
    assert!(broker.listeners.iter().all(|(_, it)| it.port() != 0));
    broker.listeners.iter().map(|(name, _)| &**name).collect()
}

#[test]
fn announces_its_listeners_and_exits_cleanly_on_a_signal() {
    for signal in [Signal::TERM, Signal::INT] {
        let dir = TempDir::new();
        let mut broker = start(&dir, &[], Stdio::null());
        assert_eq!(announced(&broker), LISTENERS);
        let mut peer = Peer::dial(broker.address("fila")).handshake().unwrap();
        assert!(broker.stop(signal).success(), "{signal:?}");
        assert_eq!(peer.receive().opcode, DISCONNECT);
    }
}

#[test]
fn a_signal_stops_a_startup_that_waits_for_the_disk() {
    for signal in [Signal::TERM, Signal::INT] {
        let dir = TempDir::new();
        let pipe = dir.join("key");
        assert!(
            Command::new("mkfifo")
                .arg(&pipe)
                .status()
                .unwrap()
                .success()
        );
        let args = ["serve", "--auth-bootstrap-apikey-file", "key"];
        let mut broker = BrokerProcess::spawn(tanda(&dir, &args).stderr(Stdio::null())).unwrap();
        // Opens once the broker reads the pipe, on the thread that runs recovery.
        let _writer = std::fs::File::create(pipe).unwrap();
        assert!(broker.stop(signal).success(), "{signal:?}");
    }
}

#[test]
fn the_first_start_leaves_little_anonymous_memory() {
    // Hashing guest's password needs 19 MiB, and huge pages would add about 10.
    const ANONYMOUS_KIB_MAX: usize = 13 << 10;
    let dir = TempDir::new();
    let broker = start(&dir, &[], Stdio::null());
    let kib = broker.memory_bytes("RssAnon") >> 10;
    assert!(kib < ANONYMOUS_KIB_MAX, "{kib} KiB");
}

#[test]
fn a_log_that_cannot_be_written_does_not_end_the_broker() {
    let dir = TempDir::new();
    let full = std::fs::OpenOptions::new()
        .write(true)
        .open("/dev/full")
        .unwrap();
    let mut broker = start(&dir, &[], full.into());
    assert!(broker.stop(Signal::TERM).success());
}

/// A socket pair whose first socket blocks on writes until the second is read.
fn stalled_output() -> (Stdio, UnixStream) {
    let (mut output, reader) = UnixStream::pair().unwrap();
    output.set_nonblocking(true).unwrap();
    while output.write(b"\n").is_ok() {}
    output.set_nonblocking(false).unwrap();
    (OwnedFd::from(output).into(), reader)
}

#[test]
fn the_broker_serves_and_stops_while_nobody_reads_its_log() {
    let dir = TempDir::new();
    let (stderr, _unread) = stalled_output();
    let mut broker = start(&dir, &[], stderr);
    // This request writes an audit line.
    let response = http::send(broker.address("http"), "PUT /api/vhosts/dev", "", "");
    assert_eq!(response.status, 201);
    assert!(broker.stop(Signal::TERM).success());
}

#[test]
fn the_broker_stops_and_logs_its_last_line_while_nobody_reads_its_output() {
    let dir = TempDir::new();
    let (stdout, _unread) = stalled_output();
    let mut command = tanda(&dir, &["serve"]);
    let mut broker = BrokerProcess::spawn(command.stdout(stdout).stderr(Stdio::piped())).unwrap();
    let log = BufReader::new(broker.child.stderr.take().unwrap());
    let mut log = log.lines().map(Result::unwrap);
    assert!(log.any(|line| line.contains("ready")));
    broker.signal(Signal::TERM);
    assert!(log.last().unwrap().ends_with("stopped"));
    assert!(broker.child.wait().unwrap().success());
}

#[test]
fn connections_over_the_open_file_limit_are_refused_but_http_works() {
    let dir = TempDir::new();
    let mut command = Command::new("sh");
    let script = r#"ulimit -n 128 && exec "$0" serve "$@""#;
    command.args(["-c", script, env!("CARGO_BIN_EXE_tanda")]);
    on_free_ports(&mut command).current_dir(dir.path());
    let mut broker = BrokerProcess::start(command.stderr(Stdio::piped())).unwrap();
    let handshake = |_| Peer::dial(broker.address("fila")).handshake();
    let peers: Vec<Peer> = (0..128).map_while(handshake).collect();
    assert!((40..64).contains(&peers.len()), "{}", peers.len());
    let limit = format!("\"fila_max\":{}", peers.len());
    let node = http::send(broker.address("http"), "GET /api/tanda/node", "", "");
    assert!(node.text.contains(&limit));
    let mut log = BufReader::new(broker.child.stderr.take().unwrap()).lines();
    assert!(log.any(|line| line.unwrap().contains("only 128 files")));
}

const TLS_FILES: [&str; 4] = ["--tls-certificate", "server.pem", "--tls-key", "server.key"];

#[test]
fn announces_tls_listeners_and_reloads_certificates_on_sighup() {
    let dir = TempDir::new();
    let flags = Identity::self_signed().serve_flags(&dir);
    let flags: Vec<_> = flags.iter().map(String::as_str).collect();
    let mut broker = start(&dir, &flags, Stdio::piped());
    let pairs = LISTENERS.map(|name| [name.to_owned(), format!("{name} tls")]);
    assert_eq!(announced(&broker), pairs.concat());
    let mut log = BufReader::new(broker.child.stderr.take().unwrap()).lines();
    let mut until = |what: &str| {
        let line = log
            .by_ref()
            .map(Result::unwrap)
            .find(|line| line.contains(what));
        line.unwrap_or_else(|| panic!("no {what:?} in the log"))
    };
    Identity::self_signed().write(&dir, "server");
    broker.signal(Signal::HUP);
    until("SIGHUP");
    until("reloaded the TLS certificate; new connections use it");
    std::fs::write(dir.join("server.key"), "nonsense").unwrap();
    broker.signal(Signal::HUP);
    let line = until("keeping the previous certificate");
    assert!(line.contains("server.key (option tls.key)"), "{line}");
    assert!(broker.stop(Signal::TERM).success());
}

#[test]
fn sighup_without_tls_is_harmless() {
    let dir = TempDir::new();
    let mut broker = start(&dir, &[], Stdio::null());
    broker.signal(Signal::HUP);
    assert!(broker.stop(Signal::TERM).success());
}

#[test]
fn serve_and_check_config_name_a_file_of_tls_that_cannot_be_used() {
    let dir = TempDir::new();
    Identity::self_signed().write(&dir, "server");
    let checked = output(&dir, &[&["check-config"], &TLS_FILES[..]].concat());
    assert!(checked.status.success(), "{}", stderr(&checked));
    assert!(stderr(&checked).contains("warning: every user of this machine"));
    std::fs::write(dir.join("server.key"), "").unwrap();
    for command in ["check-config", "serve"] {
        let refused = output(&dir, &[&[command], &TLS_FILES[..]].concat());
        assert_eq!(refused.status.code(), Some(1), "{command}");
        assert!(
            stderr(&refused).contains("server.key (option tls.key) has no"),
            "{}",
            stderr(&refused)
        );
    }
}

#[test]
fn a_disabled_listener_is_not_announced() {
    let dir = TempDir::new();
    let closed = ["--no-amqp", "--no-firemq", "--no-amaquet", "--no-http"];
    assert_eq!(announced(&start(&dir, &closed, Stdio::null())), ["fila"]);
}

#[test]
fn the_default_data_directory_is_owner_only() {
    use std::os::unix::fs::PermissionsExt;
    let dir = TempDir::new();
    let _broker = start(&dir, &[], Stdio::null());
    let mode = std::fs::metadata(dir.join("tanda-data"))
        .unwrap()
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o700);
}

#[test]
fn an_address_in_use_is_named_with_its_option() {
    let dir = TempDir::new();
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let addr = taken.local_addr().unwrap().to_string();
    let output = output(&dir, &["serve", "--fila", &addr]);
    assert_eq!(output.status.code(), Some(1));
    let text = stderr(&output);
    assert!(text.contains(&addr) && text.contains("--fila"), "{text}");
    assert!(output.stdout.is_empty(), "nothing is announced");
}

#[test]
fn a_data_directory_in_use_is_named() {
    let dir = TempDir::new();
    let _broker = start(&dir, &[], Stdio::null());
    let second = output(&dir, &["serve"]);
    assert_eq!(second.status.code(), Some(1));
    let text = stderr(&second);
    assert!(
        text.contains("another tanda process") && text.contains("tanda-data"),
        "{text}"
    );
}

#[test]
fn a_foreign_directory_is_refused_and_left_alone() {
    let dir = TempDir::new();
    let data = dir.join("tanda-data");
    std::fs::create_dir_all(data.join("shard-0")).unwrap();
    let refused = output(&dir, &["serve"]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(
        stderr(&refused).contains("identity"),
        "{}",
        stderr(&refused)
    );
    assert!(!data.join("identity").exists());
}

#[test]
fn all_configuration_errors_are_reported_before_exiting() {
    let dir = TempDir::new();
    std::fs::write(dir.join("tanda.toml"), "data_dri = \"x\"\n").unwrap();
    for command in ["serve", "check-config"] {
        let output = output(&dir, &[command, "--fila", "nowhere"]);
        assert_eq!(output.status.code(), Some(1));
        let text = stderr(&output);
        assert!(text.contains("2 errors"), "{text}");
        assert!(
            text.contains("data_dir") && text.contains("nowhere"),
            "{text}"
        );
    }
}

#[test]
fn check_config_shows_values_and_where_they_come_from() {
    let dir = TempDir::new();
    std::fs::write(dir.join("named.toml"), "[limits]\nconnections_max = 7\n").unwrap();
    let checked = tanda(
        &dir,
        &["check-config", "--config", "named.toml", "--no-http"],
    )
    .env("TANDA_FILA", "127.0.0.1:9")
    .output()
    .unwrap();
    assert!(checked.status.success(), "{}", stderr(&checked));
    let text = String::from_utf8(checked.stdout).unwrap();
    for line in [
        "fila = \"127.0.0.1:9\"  # TANDA_FILA",
        "no_http = \"true\"  # --no-http",
        "limits.connections_max = \"7\"  # named.toml",
        "data_dir = \"tanda-data\"  # default",
    ] {
        assert!(text.contains(line), "{line} is missing in\n{text}");
    }
    assert!(!dir.join("tanda-data").exists(), "nothing was started");
}

#[test]
fn a_named_file_that_is_missing_is_an_error() {
    let dir = TempDir::new();
    let output = output(&dir, &["check-config", "--config", "none.toml"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(stderr(&output).contains("none.toml"));
}
