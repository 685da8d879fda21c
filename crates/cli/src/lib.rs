//! The `tanda` command. Parses the command line and dispatches to one module per subcommand.

mod args;
mod command_line;
mod commands;
mod connect;
mod failure;
mod help;
mod image;
mod input;
mod output;
mod resources;
mod text;

use std::{env, path::PathBuf, process::ExitCode};

use clap::{CommandFactory, Parser, Subcommand};

use args::config_args;
use commands::{
    acl, amaquet, backup, batch, bench, check_config, cluster, compact, completions, config,
    connection, consume, consumer, definitions, demo, doctor, events, exchange, health, key,
    man_pages, message, migrate, permission, policy, queue, quota, rabbitmq_checks, redrive,
    repair, schedule, send, serve, status, tenant, throttle, top, user, vhost,
};
use connect::{TargetArgs, credentials};
use failure::Failure;

const AFTER_HELP: &str = "\
Exit codes: 0 success; 1 the broker refused or is unreachable; 2 wrong usage; 3 not found.
Durations are written like 250ms, 30s, 5min, 1h30m; sizes like 512MB, 512Mi, 1.5GiB.";

/// A message broker with fair scheduling, durable queues and built-in diagnostics.
#[derive(Debug, Parser)]
#[command(name = "tanda", version, arg_required_else_help = true, after_help = AFTER_HELP)]
struct Cli {
    #[command(flatten)]
    target: TargetArgs,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the broker.
    Serve(config_args::ConfigArgs),
    /// Validate a configuration, and print the effective values.
    CheckConfig {
        #[command(flatten)]
        args: config_args::ConfigArgs,
        #[command(flatten)]
        _key: credentials::UnusedKeyArgs,
    },
    /// Check the host and the configuration for problems.
    Doctor(doctor::DoctorArgs),
    /// Manage queues and their settings, and look at their jobs.
    #[command(subcommand)]
    Queue(queue::QueueCommand),
    /// List running jobs; show, cancel or release one job (alias: job).
    #[command(subcommand, alias = "job")]
    Message(message::MessageCommand),
    /// List tenants; show, pause, resume or remove one in all queues.
    #[command(subcommand)]
    Tenant(tenant::TenantCommand),
    /// Close, show, cancel or list batches of jobs.
    #[command(subcommand)]
    Batch(batch::BatchCommand),
    /// Manage schedules, which store a job in a queue at set times.
    #[command(subcommand)]
    Schedule(schedule::ScheduleCommand),
    /// Send jobs from arguments, files or lines of standard input.
    Send(Box<send::SendArgs>),
    /// Print jobs, acknowledge them, or run a command for each.
    Consume(Box<consume::ConsumeArgs>),
    /// Manage exchanges and bindings, and send through them.
    #[command(subcommand)]
    Exchange(exchange::ExchangeCommand),
    /// Work with values, counters, lists and locks.
    Amaquet(amaquet::AmaquetArgs),
    /// Move jobs from a dead-letter queue back to its queue.
    Redrive(redrive::RedriveArgs),
    /// List, show and close client connections.
    #[command(subcommand)]
    Connection(connection::ConnectionCommand),
    /// List consumers with their jobs in flight.
    #[command(subcommand)]
    Consumer(consumer::ConsumerCommand),
    /// Show the nodes of a cluster, drain or remove one, and move queues.
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Back up a running broker to a file.
    Backup(backup::BackupArgs),
    /// Create a data directory from a backup.
    Restore(backup::RestoreArgs),
    /// Inspect or salvage the data directory of a stopped broker.
    #[command(subcommand)]
    Repair(repair::RepairCommand),
    /// Erase finished jobs from the files of all nodes.
    Compact(compact::CompactArgs),
    /// Manage the runtime configuration: keys and values that scripts read.
    #[command(subcommand)]
    Config(config::ConfigCommand),
    /// Show throttles and their buckets, and give a bucket its own limits.
    #[command(subcommand)]
    Throttle(throttle::ThrottleCommand),
    /// Manage API keys.
    #[command(subcommand)]
    Key(key::KeyCommand),
    /// Show and set the grants of an API key.
    #[command(subcommand)]
    Acl(acl::AclCommand),
    /// Manage users, who log in with a password or a certificate.
    #[command(subcommand)]
    User(user::UserCommand),
    /// Manage user permissions in virtual hosts.
    #[command(subcommand)]
    Permission(permission::PermissionCommand),
    /// Manage the routing keys that users may use.
    #[command(subcommand)]
    TopicPermission(permission::TopicPermissionCommand),
    /// Apply settings to all queues whose names match a pattern.
    #[command(subcommand)]
    Policy(policy::PolicyCommand),
    /// Manage virtual hosts.
    #[command(subcommand)]
    Vhost(vhost::VhostCommand),
    /// Limit what a virtual host, user or API key may use.
    #[command(subcommand)]
    Quota(quota::QuotaCommand),
    /// Apply, import or export a file of queues, users and policies.
    #[command(subcommand)]
    Definitions(definitions::DefinitionsCommand),
    /// Move definitions and jobs here from RabbitMQ or another Tanda.
    Migrate(Box<migrate::MigrateArgs>),
    /// Watch queues live: backlog, why jobs wait, and the trend.
    Top(top::TopArgs),
    /// Run a quick load test against a running broker.
    Bench(bench::BenchArgs),
    /// Run a small load of several tenants, to watch in the web UI.
    Demo(demo::DemoArgs),
    /// List what needs attention, with the cause and the remedy.
    Status(status::StatusArgs),
    /// List recent changes, alarms and findings.
    Events(events::EventsArgs),
    /// Check the broker's health.
    Health(health::HealthArgs),
    /// Print a shell completion script.
    Completions(completions::CompletionsArgs),
    /// Write the man pages to a directory.
    #[command(hide = true)]
    ManPages { directory: PathBuf },
}

/// [`Cli`] with only `serve`.
#[derive(Debug, Parser)]
struct ServeCli {
    #[command(flatten)]
    target: TargetArgs,
    #[command(subcommand)]
    command: ServeCommand,
}

#[derive(Debug, Subcommand)]
enum ServeCommand {
    Serve(config_args::ConfigArgs),
}

/// Runs the command in the process's arguments. Only the `tanda` binary may call this.
#[doc(hidden)]
pub fn run() -> ExitCode {
    if let Some(code) = run_as_rabbitmq() {
        return code;
    }
    let (cli, after) = match parse_serve().map_or_else(command_line::parse, Ok) {
        Ok(parsed) => parsed,
        Err(code) => return code,
    };
    let target = after.or(cli.target.clone());
    let outcome = match cli.command {
        Command::Serve(args) => return with_no_target(&cli.target, || serve::run(&args)),
        Command::CheckConfig { args, .. } => {
            return with_no_target(&cli.target.without_key(), || check_config::run(&args));
        }
        Command::Doctor(args) => doctor::run(&args, cli.target),
        Command::Backup(args) => block_on(backup::backup(args, target)),
        Command::Restore(_) | Command::Repair(_) if target.has_login_or_vhost() => {
            let text =
                "this command works on a whole data directory; omit --url, logins and --vhost";
            Err(Failure::Usage(text.to_owned()))
        }
        Command::Restore(args) => backup::restore(&args, target.json),
        Command::Repair(command) => {
            return repair::run(&command, target.json);
        }
        Command::Queue(command) => block_on(queue::run(command, target)),
        Command::Message(command) => block_on(message::run(command, target)),
        Command::Tenant(command) => block_on(tenant::run(command, target)),
        Command::Batch(command) => block_on(batch::run(command, target)),
        Command::Schedule(command) => block_on(schedule::run(command, target)),
        Command::Send(args) => block_on(send::run(*args, target)),
        Command::Consume(args) => block_on(consume::run(*args, target)),
        Command::Exchange(command) => block_on(exchange::run(command, target)),
        Command::Amaquet(args) => block_on(amaquet::run(args, target)),
        Command::Redrive(args) => block_on(redrive::run(args, target)),
        Command::Connection(command) => block_on(connection::run(command, target)),
        Command::Consumer(command) => block_on(consumer::run(command, target)),
        Command::Config(command) => block_on(config::run(command, target)),
        Command::Throttle(command) => block_on(throttle::run(command, target)),
        Command::Key(command) => block_on(key::run(command, target)),
        Command::Acl(command) => block_on(acl::run(command, target)),
        Command::User(command) => block_on(user::run(command, target)),
        Command::Permission(command) => block_on(permission::run(command, target)),
        Command::TopicPermission(command) => block_on(permission::run_topic(command, target)),
        Command::Policy(command) => block_on(policy::run(command, target)),
        Command::Quota(command) => block_on(quota::run(command, target)),
        Command::Cluster(command) => block_on(cluster::run(command, target)),
        Command::Compact(args) => block_on(compact::run(args, target)),
        Command::Vhost(command) => block_on(vhost::run(command, target)),
        Command::Definitions(command) => block_on(definitions::run(command, target)),
        Command::Migrate(args) => block_on(migrate::run(*args, target)),
        Command::Events(args) => block_on(events::run(args, target)),
        Command::Top(args) => block_on(top::run(args, target)),
        Command::Bench(args) => block_on(bench::run(args, target)),
        Command::Demo(args) => block_on(demo::run(args, target)),
        Command::Status(args) => {
            return block_on(status::run(args, target)).unwrap_or_else(|it| it.report());
        }
        Command::Health(args) => block_on(health::run(args, rabbitmq_checks::follow_files(target))),
        Command::Completions(args) => completions::run(&args, command_line::definition::<Cli>()),
        Command::ManPages { directory } => {
            man_pages::run(&directory, command_line::definition::<Cli>())
        }
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}

/// Runs or refuses a command line that is meant for RabbitMQ's image.
fn run_as_rabbitmq() -> Option<ExitCode> {
    match rabbitmq_checks::parse_by_name() {
        Some(Ok(check)) => return Some(rabbitmq_checks::exit_code(block_on(check.run()))),
        Some(Err(code)) => return Some(code),
        None => {}
    }
    // `has_subcommand` lacks the aliases, and the definition takes memory that `serve` would keep.
    let is_command = |name: &str| {
        Command::has_subcommand(name) || Cli::command().find_subcommand(name).is_some()
    };
    match image::command::is_rabbitmq_server() {
        Ok(true) => {
            tanda_server::defer_huge_pages();
            Some(serve::run(&config_args::ConfigArgs::default()))
        }
        Ok(false) => image::command::refuse_other(is_command).map(|it| it.report()),
        Err(failure) => Some(failure.report()),
    }
}

/// Parses a valid `tanda serve` without defining the other commands, which would leave 3 MiB
/// resident in the broker. Help and errors come from [`Cli`].
fn parse_serve() -> Option<(Cli, TargetArgs)> {
    env::args_os().nth(1).filter(|it| it == "serve")?;
    tanda_server::defer_huge_pages();
    let ServeCli { target, command } = command_line::parse_quietly()?;
    let ServeCommand::Serve(args) = command;
    let command = Command::Serve(args);
    Some((Cli { target, command }, TargetArgs::default()))
}

/// Rejects connection flags for commands that do not connect to a broker.
fn with_no_target(target: &TargetArgs, run: impl FnOnce() -> ExitCode) -> ExitCode {
    if target.is_given() {
        let text = "flags before the command apply only to commands that connect to a broker; \
             put the broker's own options after `serve`";
        return Failure::Usage(text.to_owned()).report();
    }
    run()
}

/// Client commands only wait on one connection, so one thread is enough.
fn block_on<T>(command: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|source| Failure::io("start the runtime", source))?;
    runtime.block_on(command)
}
