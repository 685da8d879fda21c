//! Every command works with `--url` alone, through a tunnel to the HTTP port.

use std::{
    io::Write,
    process::{Child, Command, Stdio},
};

use serde_json::Value;
use tanda_test_support::{TempDir, temp_path, wait_for};

use super::{
    broker::{Broker, CommandOutput, run, tanda},
    other_broker::{Mock, Release, VARIABLES, command_paths, forward, help, serve},
};

pub(super) const KEY: &str = "s3cret-bootstrap-key-0123456789-0123456789";
pub(super) const ADMIN: &str = "an%40na:s3cret%3A%2F%40%25%C3%BC";

/// The commands of one virtual host, each with a part of its output. `busy` has a consumer.
const IN_VHOST: &str = "\
    queue create q --on-enqueue hook.lua => created
    queue update q --max-attempts 1 => updated
    queue declare plain => declared
    send q first second
    queue list => plain
    queue show q => q.dlq
    queue explain q => 2 ready
    queue pause q --for 10m => paused q
    queue explain q => [paused]
    queue resume q => not paused
    queue limit q --tenant a 2 --weight 3 => updated
    tenant pause a => paused
    tenant show a => limit 2, weight 3
    tenant list q --by wait => (none)
    events q => paused deliveries
    message running q => No job
    tenant resume a => resumed
    tenant remove a --yes => tanda compact
    queue peek q => second
    send q later --delay 1h --idempotency-key k
    message show q --idempotency-key k => later
    message report 1:q:k => waiting
    message release q --idempotency-key k => released
    message cancel q --idempotency-key k => cancelled
    queue remove q --contains first --dry-run => would remove 1 job
    consume q --count 1 => first
    consume q --ack --count 1 => first
    consume q --exec false --count 1 => 1 failed
    queue dead-letters q.dlq => max_attempts
    redrive q --json => \"redriven\": 1
    schedule set q yearly --cron @yearly => next
    schedule list q => yearly
    schedule show q yearly => @yearly
    schedule pause q yearly => paused
    schedule resume q yearly => resumed
    schedule run q yearly => stored
    schedule delete q yearly => deleted
    queue purge q --yes --forget-key => 2 jobs
    queue update q --batch-header upload => updated
    send q page --header upload=doc
    batch close q doc --then plain => 1 pending job
    batch show q doc => plain (planned)
    batch cancel q doc --yes => cancelled
    batch list q => cancelled
    exchange create x --type fanout
    exchange show x => fanout
    exchange declare x --type fanout
    exchange bind x q
    exchange list => fanout
    exchange bindings x => q
    exchange send x routed => sent 1
    amaquet queue.pop q => cm91dGVk
    exchange listen missing => exit 3: missing
    exchange unbind x q
    exchange delete x
    config create old 1
    config update old 2
    config delete old
    config show old => exit 3: not set
    config set tier gold
    config show tier => gold
    config list => tier
    throttle list => api
    throttle show api => busy
    throttle bucket api
    throttle limit api 5/1s --dry-run => nothing was changed
    throttle limit api 5/1s => 5 in 1s
    throttle overrides => api
    throttle limit api none
    consumer list => busy
    connection list => Fila
    policy create cap ^plain$ --max-length 3
    policy update cap --max-length 2 => plain
    policy set cap ^plain$ --max-length 1 => plain
    policy list => cap
    policy show cap => plain
    policy delete cap
    top --count 1 => busy
    bench --messages 1
    demo --duration 1ms
    queue delete q --yes";

/// The commands that need an administrator.
const IN_BROKER: &str = "\
    key create worker --grant consume:q => k2
    key list => worker
    key update k2 --grant admin:jobs
    key show k2 => admin:jobs
    acl update k2 produce:mail
    acl show k2 => mail
    key revoke k2
    acl show k2 => exit 3: k2
    vhost create other
    vhost show other => other
    vhost add other
    vhost update other --description second
    vhost list => second
    user create bert --password one
    user set-password bert --password two
    user update bert --tag management
    user show bert => management
    user authenticate bert --password two
    user set-tags bert monitoring
    user list => monitoring
    permission create bert . . . --vhost other
    permission update bert new . . --vhost other
    permission show bert --vhost other => new
    permission set bert a b c --vhost other
    permission list => bert
    topic-permission create bert amq.topic . . --vhost other
    topic-permission update bert amq.topic new . --vhost other
    topic-permission show bert --vhost other => new
    topic-permission set bert amq.topic a b --vhost other
    topic-permission list => bert
    topic-permission clear bert --vhost other
    permission clear bert --vhost other
    quota set user bert --max-connections 7
    quota show user bert => 7
    quota list => bert
    quota delete user bert
    connection show none => exit 3: none
    connection close none --yes => exit 3: none
    definitions import empty.json --vhost other
    definitions apply empty.json --vhost other => no changes
    definitions export => bert
    migrate --from 127.0.0.1:0 => exit 1: the HTTP API of the source
    user delete bert --yes
    vhost delete other --yes
    queue create saved
    backup copy
    queue restore saved --from copy --yes => restored 0 jobs
    queue delete saved --yes
    compact => compacted 1 node
    health => ok
    status --vhost none => exit 3: none
    cluster status
    cluster drain 9 => exit 3: single node
    cluster move none 9 => exit 3: no queue
    cluster remove 9 --yes => exit 3: single node
    cluster rebalance off
    cluster rebalance pause 1s
    cluster rebalance on
    cluster finalize --yes => single node";

#[test]
fn the_scripts_have_every_command_that_connects() {
    let mut missing = command_paths("");
    assert!(missing.len() > 60, "{missing:?}");
    for line in IN_VHOST.lines().chain(IN_BROKER.lines()) {
        // The usage line resolves aliases.
        let help = help(line.split(" => ").next().unwrap());
        assert!(
            help.contains("--url") && !help.contains("--addr <"),
            "{line}: {help}"
        );
        missing.retain(|path| !help.contains(&format!("Usage: tanda {path} ")));
    }
    assert!(missing.is_empty(), "add these to a script: {missing:?}");
}

#[test]
fn an_administrator_runs_every_command_in_a_second_virtual_host() {
    let tunnel = Tunnel::start(&[]);
    let flags = format!("{} --vhost shop", tunnel.url(ADMIN));
    let _consumer = tunnel.busy_queue(&flags);
    tunnel.script(&flags, IN_VHOST);
    tunnel.assert_default_vhost_is_unused();
    tunnel.script(&tunnel.url(ADMIN), IN_BROKER);
}

#[test]
fn api_keys_run_every_command_and_a_bound_key_selects_its_virtual_host() {
    let tunnel = Tunnel::start(&[]);
    let root = format!("--url http://{} --api-key {KEY}", tunnel.address);
    tunnel.script(&root, IN_BROKER);
    let key = tunnel.admin("key create all --vhost shop --grant produce:*,consume:*,admin:*");
    let flags = tunnel.url(&format!(":{}", key.trim()));
    let _consumer = tunnel.busy_queue(&flags);
    tunnel.script(&flags, IN_VHOST);
    tunnel.assert_default_vhost_is_unused();
    for line in ["send busy x", "exchange declare y", "amaquet server.ping"] {
        tunnel.script(&root, &format!("{line} --vhost shop"));
        tunnel.script(&root, &format!("{line} --vhost none => exit 3: none"));
        tunnel.script(&flags, &format!("{line} --vhost / => exit 1: no access"));
    }
}

#[test]
fn the_variable_needs_no_login_on_an_open_broker_and_yields_to_flags() {
    let (broker, other) = (Broker::start(), Mock::start());
    let run_with = |url: &str, line: &str| {
        let mut command = tanda();
        command.envs(VARIABLES.map(|name| (name, &other.address)));
        command.env("TANDA_URL", url).args(line.split(' '));
        run(command, b"")
    };
    for line in ["config list", "exchange declare x", "amaquet server.ping"] {
        let ran = run_with(&broker.http, line);
        assert_eq!(ran.code, 0, "{line}: {ran:?}");
        let ran = run_with(&other.address, &format!("{line} --http {}", broker.http));
        assert!(ran.err.contains("names another broker"), "{line}: {ran:?}");
    }
    let line = format!("config list --addr {}", broker.addr);
    assert_eq!(run_with(&other.address, &line).code, 0);
    assert_eq!(other.take_requests(), [""; 0]);
}

#[test]
fn errors_say_what_to_do_and_show_no_password() {
    let tunnel = Tunnel::start(&[]);
    let (address, url) = (&tunnel.address, tunnel.url(ADMIN));
    let answering = |status: u16, code: &'static str| {
        serve(move |mut client, _| {
            write!(
                client,
                "HTTP/1.1 {status} No\r\n\r\n{{\"error\":{{\"code\":{code}}}}}"
            )
        })
    };
    let stripping = answering(426, "\"upgrade_required\"");
    let (refusing, old) = (answering(400, "<html>"), answering(404, "\"not_found\""));
    let script = format!(
        "send q x --url http://anna:s3cret@{address} => exit 1: password is wrong
        send q x --url http://anna@{address} => exit 2: TANDA_PASSWORD
        send q x --url http://anna:s3cret/@{address} => exit 2: port
        send q x --url http://anna:s3cret%ff@{address} => exit 2: percent-encoded
        send q x --url amqp://anna:s3cret@{address} => exit 2: scheme
        send q x {url}/shop => exit 2: path
        send q x {url} --tls => exit 2: https://
        send q x {url} --http {address} => exit 2: cannot be used
        amaquet server.ping {url} --node-key x => exit 2: https://
        key revoke k1 {url} --vhost shop => exit 2: whole broker
        health --probe {url} => ok
        {url} repair show => exit 2: --url
        send q x --url http://{ADMIN}@{stripping} => exit 1: proxy
        send q x --url http://{ADMIN}@{refusing} => exit 1: proxy
        send q x --url http://{ADMIN}@{old} => exit 1: upgrade it"
    );
    tunnel.script("", &script);
}

/// A broker with authentication, [`ADMIN`] and the virtual host `shop`, behind a TCP forwarder.
pub(super) struct Tunnel {
    _broker: Broker,
    pub(super) address: String,
    /// Every variable names it, and no command may use it.
    other: Mock,
    directory: TempDir,
}

impl Tunnel {
    pub(super) fn start(options: &[&str]) -> Self {
        let options = [&["--auth-bootstrap-apikey", KEY], options].concat();
        let (broker, directory) = (Broker::start_with(temp_path(), &options), TempDir::new());
        directory.write("hook.lua", "function on_enqueue(msg) return {} end");
        directory.write("empty.json", r#"{"queues": []}"#);
        let tunnel = Self {
            address: forward(broker.address("http"), Release::Current),
            _broker: broker,
            other: Mock::start(),
            directory,
        };
        tunnel.admin("user create an@na --tag administrator --password s3cret:/@%ü");
        tunnel.admin("vhost add shop");
        tunnel
    }

    pub(super) fn url(&self, login: &str) -> String {
        format!("--url http://{login}@{}", self.address)
    }

    pub(super) fn command(&self, flags: &str, line: &str) -> Command {
        let mut command = tanda();
        command.envs(VARIABLES.map(|name| (name, &self.other.address)));
        command.env("TANDA_URL", &self.other.address);
        command
            .args(flags.split_whitespace())
            .args(line.split_whitespace());
        command.current_dir(self.directory.path());
        command
    }

    /// Runs a command that must succeed, with the bootstrap key.
    pub(super) fn admin(&self, line: &str) -> String {
        let ran = run(self.command(&self.url(&format!(":{KEY}")), line), b"");
        assert_eq!(ran.code, 0, "{line}: {ran:?}");
        ran.out
    }

    /// Runs lines of the form `COMMAND [=> [exit CODE: ]TEXT]`.
    #[track_caller]
    pub(super) fn script(&self, flags: &str, script: &str) {
        let mut wrong = Vec::new();
        for line in script.lines().map(str::trim) {
            let (command, expected) = line.split_once(" => ").unwrap_or((line, ""));
            let failure = expected
                .strip_prefix("exit ")
                .and_then(|it| it.split_once(": "));
            let (wanted, text) = failure.unwrap_or(("0", expected));
            let CommandOutput { code, out, err } = run(self.command(flags, command), b"");
            let said = out + &err;
            if code.to_string() != wanted || !said.contains(text) || said.contains("s3cret") {
                wrong.push(format!("{line}, but exit {code}: {said}"));
            }
        }
        assert!(wrong.is_empty(), "{wrong:#?}");
        assert_eq!(self.other.take_requests(), [""; 0]);
    }

    fn busy_queue(&self, flags: &str) -> Running {
        self.script(flags, "queue create busy");
        self.consumer(flags, "consume busy --ack --throttle api=9/1s")
    }

    /// Starts a command, and waits until it is the only consumer.
    pub(super) fn consumer(&self, flags: &str, line: &str) -> Running {
        let wait = |count| {
            wait_for(line, || {
                let all: Vec<Value> =
                    serde_json::from_str(&self.admin("consumer list --json")).unwrap();
                (all.len() == count).then_some(())
            });
        };
        wait(0);
        let running = Running::start(self.command(flags, line));
        wait(1);
        running
    }

    fn assert_default_vhost_is_unused(&self) {
        assert_eq!(self.admin("queue list --vhost / --json").trim(), "[]");
        assert!(!self.admin("config list").contains("tier"));
    }
}

/// A command in the background; killed when dropped.
pub(crate) struct Running(Child);

impl Running {
    pub(crate) fn start(mut command: Command) -> Self {
        Self(
            command
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()
                .unwrap(),
        )
    }

    #[track_caller]
    pub(crate) fn exit_code(mut self) -> Option<i32> {
        wait_for("the command to end", || self.0.try_wait().unwrap()).code()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        drop((self.0.kill(), self.0.wait()));
    }
}
