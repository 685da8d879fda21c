//! A command acts only on the broker that the user named. No test here uses a default address.

use std::{
    io::{self, Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    sync::{Arc, Mutex},
    thread,
};

use tanda_api::identity;
use tanda_test_support::{TempDir, temp_path};

use super::broker::{Broker, CommandOutput, run, tanda};

pub(super) const VARIABLES: [&str; 4] =
    ["TANDA_ADDR", "TANDA_HTTP", "TANDA_FIREMQ", "TANDA_AMAQUET"];
const LISTENERS: [&str; 4] = ["fila", "http", "firemq", "amaquet"];
const KEY: &str = "a-bootstrap-key-of-sufficient-length-0123456789";

/// The commands that connect to no broker.
const OFFLINE: [&str; 7] = [
    "serve",
    "check-config",
    "doctor",
    "restore",
    "repair",
    "completions",
    "cluster force-recover",
];

/// The starts of the command lines that work without the HTTP API.
const WITHOUT_HTTP: [&str; 18] = [
    "amaquet",
    "bench",
    "config create",
    "config list",
    "config set",
    "config show",
    "config update",
    "consume q --ack",
    "exchange bind",
    "exchange create",
    "exchange declare",
    "exchange delete",
    "exchange send",
    "exchange listen",
    "exchange unbind",
    "send",
    "throttle bucket",
    "throttle show",
];

/// Arguments for commands whose usage line does not suffice, or that have several ways to connect.
const ARGUMENTS: &[(&str, &[&str])] = &[
    ("acl update", &["1 admin:q"]),
    ("amaquet", &["server.ping", ""]),
    ("backup", &["new-file"]),
    ("cluster rebalance pause", &["1s"]),
    ("connection delete", &["c"]),
    ("consume", &["q", "q --ack", "q --vhost v"]),
    ("health", &["", "--probe"]),
    ("key create", &["k", "k --user u --password p"]),
    ("key update", &["1 --no-grants"]),
    ("message cancel", &["q --idempotency-key k"]),
    ("message release", &["q --idempotency-key k"]),
    ("message show", &["q --idempotency-key k"]),
    ("migrate", &["--from 127.0.0.1:0"]),
    ("policy create", &["p q --max-length 1"]),
    ("policy update", &["p --max-length 1"]),
    ("policy set", &["p q --max-length 1"]),
    ("queue create", &["q", "q --max-length 1"]),
    ("queue delete", &["q", "q --vhost v"]),
    ("queue limit", &["q 1 --tenant k"]),
    ("queue list", &["", "--vhost v"]),
    ("queue remove", &["q --tenant k"]),
    ("queue update", &["q --max-attempts 1", "q --max-length 1"]),
    ("quota delete", &["user u"]),
    ("quota update", &["user u --max-connections 1"]),
    ("quota show", &["user u"]),
    ("schedule set", &["q s --every 1s"]),
    ("throttle limit", &["t 1/1s"]),
    ("user update", &["u --tag t"]),
    ("vhost update", &["v --description d"]),
];

#[test]
fn no_command_uses_an_address_of_another_broker() {
    let (named, other) = (Mock::start(), Mock::start());
    let directory = TempDir::new();
    directory.write("1", "{}");
    let (paths, mut wrong) = (command_paths(""), Vec::new());
    let lines: Vec<_> = paths.iter().flat_map(|it| command_lines(it)).collect();
    assert!(lines.len() > 60, "{lines:?}");
    for line in lines {
        let address = &named.address;
        for line in [
            format!("{line} --addr {address}"),
            format!("--http {address} {line}"),
        ] {
            let mut command = tanda();
            command
                .args(line.split_whitespace())
                .current_dir(directory.path());
            command.envs(VARIABLES.map(|name| (name, &other.address)));
            if !line.contains("--password") {
                command.env("TANDA_API_KEY", KEY);
            }
            let ran = run(command, b"server.ping\n");
            assert_eq!(other.take_requests(), [""; 0], "{line}");
            if named.take_requests().is_empty() && !is_refused(&ran) {
                wrong.push(format!("{line}: {}", ran.err));
            }
        }
    }
    assert!(
        wrong.is_empty(),
        "add these to ARGUMENTS or OFFLINE: {wrong:#?}"
    );
}

#[test]
fn a_command_that_needs_http_says_so_and_uses_no_other_address() {
    let named = Mock::start();
    // A bound socket that does not listen refuses connections.
    let down = tokio::net::TcpSocket::new_v4().unwrap();
    down.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let (fila, down) = (&named.address, down.local_addr().unwrap().to_string());
    let directory = TempDir::new();
    directory.write("1", "{}");
    let (paths, mut wrong) = (command_paths(""), Vec::new());
    let lines = paths.iter().flat_map(|it| command_lines(it));
    for line in lines.filter(|line| !WITHOUT_HTTP.iter().any(|it| line.starts_with(it))) {
        for (flags, variables, said) in [
            (&["--addr", fila][..], &[][..], "is given; set TANDA_URL"),
            (&[], &[("TANDA_ADDR", fila)], "is given; set TANDA_URL"),
            (&[], &[("TANDA_FILA", fila)], "is given; set TANDA_URL"),
            (
                &[],
                &[("TANDA_ADDR", fila), ("TANDA_HTTP", &down)],
                "cannot reach",
            ),
        ] {
            let mut command = tanda();
            command.args(line.split_whitespace()).args(flags);
            command.envs(variables.iter().copied());
            command.current_dir(directory.path());
            let ran = run(command, b"a-password\n");
            let is_told = ran.err.contains("HTTP API") && ran.err.contains(said);
            if ran.code == 0 || !is_told || !named.take_requests().is_empty() {
                wrong.push(format!("{line} {flags:?} {variables:?}: {}", ran.err));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn forwarded_ports_work_only_if_they_lead_to_the_named_broker() {
    for options in [&[][..], &["--auth-bootstrap-apikey", KEY]] {
        let brokers = [(); 2].map(|()| Broker::start_with(temp_path(), options));
        for release in [Release::Current, Release::WithoutIdentity] {
            let [own, other] = brokers
                .each_ref()
                .map(|broker| LISTENERS.map(|name| forward(broker.address(name), release)));
            let run_with = |line: String| {
                let mut command = tanda();
                command.args(line.split_whitespace());
                command.envs(VARIABLES.iter().zip(&own));
                command.envs(options.last().map(|key| ("TANDA_API_KEY", key)));
                run(command, b"")
            };
            for (line, named) in [
                ("vhost list --addr", 0),
                ("config list --http", 1),
                ("exchange declare x --addr", 0),
                ("amaquet server.ping --http", 1),
            ] {
                let ran = [&own, &other].map(|it| run_with(format!("{line} {}", it[named])));
                let is_expected = match release {
                    Release::Current => ran[0].code == 0 && is_refused(&ran[1]),
                    Release::WithoutIdentity => ran
                        .iter()
                        .all(|it| it.code == 1 && it.err.contains("may name another broker")),
                };
                assert!(is_expected, "{release:?} {line}: {ran:?}");
            }
        }
    }
}

#[test]
fn every_node_of_a_list_is_checked_and_a_refusal_precedes_all_changes() {
    let (named, other) = (Broker::start(), Broker::start());
    for line in [
        format!("demo --addr {}", named.addr),
        format!("vhost add v --addr {},{}", other.addr, named.addr),
        format!("--http {} vhost add v --addr {}", other.http, named.addr),
    ] {
        let ran = other.run(&line);
        assert!(is_refused(&ran), "{line}: {ran:?}");
    }
    assert!(!named.ok("queue list").contains("demo"));
    // A bound socket that does not listen refuses connections.
    let down = tokio::net::TcpSocket::new_v4().unwrap();
    down.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let line = format!("vhost add v --addr {}", down.local_addr().unwrap());
    assert_eq!(other.run(&line).code, 1);
    other.ok(&format!("{line},{}", other.addr));
}

fn is_refused(ran: &CommandOutput) -> bool {
    ran.code == 2 && ran.err.contains("names another broker")
}

/// Every command below `path` that connects, as the help lists them.
pub(super) fn command_paths(path: &str) -> Vec<String> {
    if OFFLINE.contains(&path) || path.ends_with("help") {
        return Vec::new();
    }
    let names = subcommands(path);
    if names.is_empty() {
        return vec![path.to_owned()];
    }
    names
        .iter()
        .flat_map(|name| command_paths(format!("{path} {name}").trim()))
        .collect()
}

/// The entries between the usage and the first arguments or options.
pub(super) fn subcommands(path: &str) -> Vec<String> {
    let mut command = tanda();
    command.args(path.split_whitespace()).arg("--help");
    let lines = run(command, b"").out;
    let lines = lines.lines().skip_while(|it| !it.starts_with("Usage:"));
    let lines = lines.skip_while(|it| !it.is_empty());
    let lines = lines.take_while(|it| !["Arguments:", "Options:"].contains(it));
    let names = lines.filter_map(|it| it.strip_prefix("  ")?.split(' ').next());
    names
        .filter(|it| !it.is_empty())
        .map(str::to_owned)
        .collect()
}

pub(super) fn help(line: &str) -> String {
    let mut command = tanda();
    command.args(line.split_whitespace()).arg("-h");
    run(command, b"").out
}

/// The ways to run a command, with `1` for each required value.
fn command_lines(path: &str) -> Vec<String> {
    let help = help(path);
    let yes = if help.contains("--yes") { "--yes" } else { "" };
    if let Some((_, all)) = ARGUMENTS.iter().find(|it| it.0 == path) {
        return all.iter().map(|it| format!("{path} {it} {yes}")).collect();
    }
    let usage = help.lines().find_map(|it| it.strip_prefix("Usage: tanda "));
    let required = usage.unwrap().split(' ').filter(|it| !it.starts_with('['));
    let words = required.map(|it| if it.starts_with('<') { "1" } else { it });
    vec![words.chain([yes]).collect::<Vec<_>>().join(" ")]
}

/// Reports an identity for all protocols on one port, and records every other request.
pub(super) struct Mock {
    pub(super) address: String,
    requests: Arc<Mutex<Vec<String>>>,
}

impl Mock {
    pub(super) fn start() -> Self {
        let requests = Arc::<Mutex<Vec<String>>>::default();
        let recorded = Arc::clone(&requests);
        let address = serve(move |mut client, first| {
            if !asks_identity(first) {
                recorded
                    .lock()
                    .unwrap()
                    .push(first.escape_ascii().to_string());
                return Ok(());
            }
            if first != identity::REQUEST {
                client.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
            }
            let id = client.local_addr()?;
            writeln!(client, r#"{{"instance_id": "{id}"}}"#)
        });
        Self { address, requests }
    }

    pub(super) fn take_requests(&self) -> Vec<String> {
        std::mem::take(&mut self.requests.lock().unwrap())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Release {
    Current,
    /// Like a proxy that refuses requests without credentials.
    WithoutIdentity,
}

/// Forwards a new port to `address`.
pub(crate) fn forward(address: String, release: Release) -> String {
    serve(move |mut client, first| {
        if release == Release::WithoutIdentity && asks_identity(first) {
            return client.write_all(b"HTTP/1.1 404 Not Found\r\n\r\n");
        }
        let mut broker = TcpStream::connect(&address)?;
        broker.write_all(first)?;
        for (mut from, mut to) in [(client.try_clone()?, broker.try_clone()?), (broker, client)] {
            thread::spawn(move || (io::copy(&mut from, &mut to), to.shutdown(Shutdown::Write)));
        }
        Ok(())
    })
}

/// Whether a connection asks for the identity, and sends no credentials.
fn asks_identity(first: &[u8]) -> bool {
    let text = String::from_utf8_lossy(first);
    first == identity::REQUEST || text.contains(identity::PATH) && !text.contains("authorization")
}

/// Passes each connection of a new port, and its first bytes, to `handle`. Returns the address.
pub(super) fn serve(
    handle: impl Fn(TcpStream, &[u8]) -> io::Result<()> + Send + 'static,
) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let mut first = [0; 4096];
            let count = client.read(&mut first).unwrap_or(0);
            drop(handle(client, &first[..count]));
        }
    });
    address
}
