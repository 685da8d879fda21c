//! The health checks of `rabbitmq-diagnostics` and `rabbitmqctl`, which in the image are links to
//! this program.

use std::{
    env,
    net::{Ipv4Addr, SocketAddr},
    path::Path,
    process::ExitCode,
    time::Duration,
};

use clap::{Parser, Subcommand, error::ErrorKind};
use hyper::StatusCode;
use serde_json::json;
use tanda_api::health::Health;
use tanda_runtime::config::{Config, Source};
use tokio::{
    net::TcpStream,
    time::{sleep, timeout},
};

use crate::{
    args::config_args::ConfigArgs,
    connect::{Protocol, Target, TargetArgs, decode, is_in_image},
    failure::Failure,
    output::done,
    text::note,
};

const NAMES: [&str; 2] = ["rabbitmq-diagnostics", "rabbitmqctl"];
/// RabbitMQ's exit codes, from `sysexits.h`.
const USAGE: u8 = 64;
const UNAVAILABLE: u8 = 69;
const STARTUP_POLL: Duration = Duration::from_millis(250);

/// Tanda's command for each of RabbitMQ's.
const COMMANDS: [(&str, &str); 24] = [
    ("add_user", "user create"),
    ("add_vhost", "vhost create"),
    ("change_password", "user set-password"),
    ("clear_permissions", "permission clear"),
    ("clear_policy", "policy delete"),
    ("close_connection", "connection close"),
    ("cluster_status", "cluster status"),
    ("delete_queue", "queue delete"),
    ("delete_user", "user delete"),
    ("delete_vhost", "vhost delete"),
    ("export_definitions", "definitions export"),
    ("import_definitions", "definitions import"),
    ("list_bindings", "exchange bindings"),
    ("list_connections", "connection list"),
    ("list_consumers", "consumer list"),
    ("list_exchanges", "exchange list"),
    ("list_permissions", "permission list"),
    ("list_queues", "queue list"),
    ("list_users", "user list"),
    ("list_vhosts", "vhost list"),
    ("purge_queue", "queue purge"),
    ("set_permissions", "permission set"),
    ("set_policy", "policy set"),
    ("set_user_tags", "user set-tags"),
];

/// RabbitMQ's health checks, for the Tanda broker in this container. Use `tanda` for all else.
#[derive(Debug, Parser)]
#[command(args_override_self = true)]
pub(crate) struct CheckArgs {
    #[command(subcommand)]
    check: Check,
    /// Print nothing on success
    #[arg(global = true, short, long, short_alias = 's', alias = "silent")]
    quiet: bool,
    /// Seconds after which the check fails [default: 60; await_startup: 300]
    #[arg(global = true, short, long)]
    timeout: Option<u64>,
    /// The node, which must be this one
    #[arg(global = true, short, long)]
    node: Option<String>,
    /// The output format
    #[arg(global = true, long, value_parser = ["json", "string", "table"])]
    formatter: Option<String>,
    #[arg(global = true, short, long, hide = true)]
    longnames: bool,
    #[arg(global = true, long, hide = true)]
    erlang_cookie: Option<String>,
}

#[derive(Debug, Subcommand)]
#[command(rename_all = "snake_case")]
enum Check {
    /// The broker is alive
    Ping,
    /// The broker is ready for clients
    #[command(
        name = "check_running",
        visible_aliases = ["status", "is_running", "node_health_check", "check_virtual_hosts"]
    )]
    Running,
    /// Wait until the broker is ready for clients
    AwaitStartup,
    /// The broker is ready, and no node has an alarm
    #[command(name = "check_alarms")]
    Alarms,
    /// The broker is ready, and this node has no alarm
    #[command(name = "check_local_alarms")]
    LocalAlarms,
    /// The broker is ready, and its AMQP and HTTP listeners accept connections
    #[command(name = "check_port_connectivity")]
    Listeners,
    /// The broker is ready, and this port accepts connections
    #[command(name = "check_port_listener")]
    Port { port: u16 },
    /// The broker is ready, and has a listener for amqp, amqps, http or https
    #[command(name = "check_protocol_listener")]
    Protocol { protocol: String },
}

/// Parses the arguments if the program was started under one of RabbitMQ's names. The error is the
/// exit code; its message has been printed.
pub(crate) fn parse_by_name() -> Option<Result<CheckArgs, ExitCode>> {
    let program = env::args_os().next()?;
    let name = Path::new(&program).file_name()?.to_str();
    let name = name.filter(|it| NAMES.contains(it))?;
    Some(CheckArgs::try_parse().map_err(|error| {
        if error.kind() != ErrorKind::DisplayHelp {
            // Clap's error would quote the arguments, which may be a password.
            return refuse(name);
        }
        drop(error.print());
        ExitCode::SUCCESS
    }))
}

/// Prints a failure.
pub(crate) fn exit_code(outcome: Result<(), Failure>) -> ExitCode {
    let Err(failure) = outcome else {
        return ExitCode::SUCCESS;
    };
    note(&failure);
    let is_usage = matches!(failure, Failure::Usage(_));
    ExitCode::from(if is_usage { USAGE } else { UNAVAILABLE })
}

/// In the image, points a target without an address at the HTTP listener that a file sets.
pub(crate) fn follow_files(target: Target) -> Target {
    let is_wanted = is_in_image() && !target.names_broker();
    let loaded = is_wanted.then(|| ConfigArgs::default().load_options().ok());
    let address = loaded.flatten().and_then(|loaded| {
        let (.., source) = loaded.origins.iter().find(|it| it.0 == "http")?;
        matches!(source, Source::File(_)).then(|| reachable(loaded.config.http).to_string())
    });
    target.with_address(Protocol::Http, address)
}

fn refuse(name: &str) -> ExitCode {
    let known = env::args_os().find_map(|word| COMMANDS.iter().find(|it| word == it.0));
    let command = known.map_or("--help", |it| it.1);
    note(format_args!(
        "this is Tanda, whose {name} has only the health checks that `{name} --help` lists; use \
         `tanda {command}`"
    ));
    ExitCode::from(USAGE)
}

impl CheckArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        if let Some(node) = self.node.as_deref().filter(|it| !is_this_node(it)) {
            return Err(Failure::Usage(format!(
                "{node:?} is another node; use `tanda health --ready --url http://HOST:15672`"
            )));
        }
        let waits = matches!(self.check, Check::AwaitStartup);
        let seconds = self.timeout.unwrap_or(if waits { 300 } else { 60 });
        let target = follow_files(TargetArgs::default().or(TargetArgs::default()));
        let checked = timeout(Duration::from_secs(seconds), self.check.run(&target)).await;
        checked.map_err(|_late| Failure::Refused(format!("the check took over {seconds} s")))??;
        let is_json = self.formatter.as_deref() == Some("json");
        if self.quiet && !is_json {
            return Ok(());
        }
        let text = "The check succeeded. This broker is Tanda; `tanda status` shows its queues.";
        done(is_json, &json!({"result": "ok"}), text)
    }
}

impl Check {
    async fn run(&self, target: &Target) -> Result<(), Failure> {
        let is_ping = matches!(self, Self::Ping);
        let path = if is_ping { "/healthz" } else { "/readyz" };
        while let Err(failure) = probe(target, path).await {
            if !matches!(self, Self::AwaitStartup) {
                return Err(failure);
            }
            sleep(STARTUP_POLL).await;
        }
        let addresses = match self {
            Self::Ping | Self::Running | Self::AwaitStartup => return Ok(()),
            Self::Alarms => return check_alarms(target, false).await,
            Self::LocalAlarms => return check_alarms(target, true).await,
            Self::Listeners => listeners(|it, _| it.starts_with("amqp"))?,
            Self::Port { port } => {
                let configured = listeners(|_, it| it == *port)?.pop();
                vec![configured.unwrap_or_else(|| (Ipv4Addr::LOCALHOST, *port).into())]
            }
            Self::Protocol { protocol } => vec![protocol_listener(protocol)?],
        };
        for address in addresses.into_iter().map(reachable) {
            let connected = TcpStream::connect(address).await;
            connected.map_err(|error| Failure::io(format!("connect to {address}"), error))?;
        }
        Ok(())
    }
}

async fn probe(target: &Target, path: &str) -> Result<(), Failure> {
    match target.http_without_credentials()?.status(path).await? {
        StatusCode::OK => Ok(()),
        status => Err(Failure::Refused(format!(
            "the broker is not serving: {path} returned {status}; its log shows the cause"
        ))),
    }
}

async fn check_alarms(target: &Target, is_local: bool) -> Result<(), Failure> {
    let api = target.http_without_credentials()?;
    let Health {
        mut alarms, alerts, ..
    } = decode(&api.read("/api/tanda/health").await?)?;
    // The alarm of another node is an alert about a peer.
    alarms.retain(|name| !is_local || alerts.iter().any(|it| it.resource == *name));
    match alarms.join(" and ") {
        alarms if alarms.is_empty() => Ok(()),
        alarms => Err(Failure::Refused(format!(
            "the broker is low on {alarms}, and blocks publishers; see `tanda status`"
        ))),
    }
}

fn protocol_listener(protocol: &str) -> Result<SocketAddr, Failure> {
    let name = match protocol.to_lowercase().as_str() {
        "amqp" | "amqp091" | "amqp0.9.1" | "amqp0-9-1" => "amqp",
        "amqps" | "amqp/ssl" | "amqp091s" => "amqp tls",
        "http" | "management" | "http_api" | "ui" => "http",
        "https" => "http tls",
        _ => "",
    };
    let missing = || Failure::Refused(format!("the broker has no listener for {protocol:?}"));
    listeners(|it, _| it == name)?.pop().ok_or_else(missing)
}

/// The configured listeners that match by their name and port.
fn listeners(is_wanted: impl Fn(&str, u16) -> bool) -> Result<Vec<SocketAddr>, Failure> {
    let loaded = ConfigArgs::default().load_options();
    let config: Config = loaded
        .map_err(|it| Failure::Refused(it.to_string()))?
        .config;
    let all = config.listener_addresses().into_iter().flatten();
    let wanted = all.filter_map(|(name, address)| address.filter(|it| is_wanted(name, it.port())));
    Ok(wanted.collect())
}

fn reachable(mut address: SocketAddr) -> SocketAddr {
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    address
}

fn is_this_node(node: &str) -> bool {
    let own = rustix::system::uname();
    let own = own.nodename().to_string_lossy();
    let short = |name: &str| name.split('.').next().unwrap_or(name).to_lowercase();
    node.split_once('@')
        .is_none_or(|(_, host)| [short(&own).as_str(), "localhost"].contains(&&*short(host)))
}
