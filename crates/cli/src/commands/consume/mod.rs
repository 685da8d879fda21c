//! `tanda consume`.

mod exec;
mod intake;
mod job;
mod peek;
mod print;

use std::time::Duration;

use clap::Args;
use tanda_client::{Client, ErrorCode, Subscription, Throttle};

use crate::{
    args::throttle::parse_throttle,
    connect::{Target, WhenLost, queue_path},
    failure::Failure,
    input::StopSignals,
};

/// Default `--count` for a peek.
const PEEK_COUNT: u64 = 10;
/// Default `--wait` for a peek.
const PEEK_WAIT: Duration = Duration::from_secs(1);
/// Default delay of a retry requested with exit code 75.
const RETRY_DELAY: &str = "10s";

#[derive(Args, Debug)]
#[command(after_help = "\
Without --ack or --exec, the command peeks: it prints the oldest ready jobs (10, or --count)
and waits 1s for more (or --wait). The jobs stay in the queue and use no attempt. It reads them
through the HTTP API; with --throttle, it leases and then requeues them.

--exec runs `sh -c COMMAND` for each job, with the payload on standard input and these
environment variables: TANDA_MESSAGE_ID, TANDA_QUEUE, TANDA_FAIRNESS_KEY, TANDA_WEIGHT,
TANDA_ATTEMPT, TANDA_REDRIVES, TANDA_ENQUEUED_AT_MS, TANDA_HEADERS (a JSON object) and
TANDA_HEADER_<NAME>. Exit code 0 acknowledges the job, and 75 requests a retry after
--retry-delay, as --on-later selects. Any other code is a failure that the queue's retry policy
handles. Leases are extended while commands run.

--throttle 'api=100/1s' allows at most 100 deliveries in any second. --throttle
'api=100/1s,1000/1m;key=header:x-tenant' also allows at most 1000 in any minute, and applies both
limits to each value of the header x-tenant. PARTS are header:NAME, attribute:NAME and
fairness-key. Jobs without the key share one bucket, or are not limited with
missing=unthrottled. Consumers that use the same name share the counts, across queues. Throttled
jobs use no attempt; `tanda throttle show NAME` shows them.

On SIGINT or SIGTERM, running commands finish and their jobs are settled. Jobs that have
not been started are requeued.")]
pub(crate) struct ConsumeArgs {
    /// Queue or dead-letter queue to consume from
    queue: String,
    /// Acknowledge jobs once they are printed
    #[arg(long, conflicts_with = "exec")]
    ack: bool,
    /// Run this command for each job; its exit code settles the job
    #[arg(long, value_name = "COMMAND")]
    exec: Option<String>,
    /// Number of commands to run in parallel
    #[arg(
        long, value_name = "N", default_value_t = 1, requires = "exec",
        value_parser = clap::value_parser!(u32).range(1..=1_000),
    )]
    parallel: u32,
    /// Delay before retrying a job whose command exits with code 75
    #[arg(
        long, value_name = "DURATION", default_value = RETRY_DELAY, requires = "exec",
        value_parser = tanda_text::parse_duration,
    )]
    retry_delay: Duration,
    /// What exit code 75 asks of the broker
    #[arg(
        long,
        value_name = "ACTION",
        default_value = "retry",
        requires = "exec"
    )]
    on_later: job::OnLater,
    /// Exit after this many jobs
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// Exit when no job has arrived for this long
    #[arg(long, value_name = "DURATION", value_parser = tanda_text::parse_duration)]
    wait: Option<Duration>,
    /// Most jobs in flight [default: 100; with --exec, the value of --parallel]
    #[arg(
        long, value_name = "N", conflicts_with = "exec",
        value_parser = clap::value_parser!(u32).range(1..),
    )]
    prefetch: Option<u32>,
    #[arg(
        long, value_name = "THROTTLE", value_parser = parse_throttle,
        help = "Limit the delivery rate for all consumers of the queue while this one runs: \
             NAME=N/WINDOW[,N/WINDOW...][;key=PARTS][;missing=shared|unthrottled]; may be \
             repeated",
    )]
    throttle: Vec<Throttle>,
    /// Print only the payloads, each followed by a newline; byte-exact unless printed to a terminal
    #[arg(long, conflicts_with_all = ["json", "exec"])]
    raw: bool,
}

/// Default prefetch when printing.
const PREFETCH: u32 = 100;

pub(crate) async fn run(mut args: ConsumeArgs, mut target: Target) -> Result<(), Failure> {
    if args.raw && target.json {
        return Err(Failure::Usage(
            "--raw cannot be used with --json".to_owned(),
        ));
    }
    if args.on_later != job::OnLater::Retry && args.retry_delay.is_zero() {
        let text = "--on-later postpone and cool-down need a --retry-delay above 0";
        return Err(Failure::Usage(text.to_owned()));
    }
    let form = match (target.json, args.raw) {
        (true, _) => print::Form::Json,
        (false, true) => print::Form::Raw,
        (false, false) => print::Form::Human,
    };
    let mut signals = StopSignals::listen()?;
    let needs_leases = args.ack || args.exec.is_some() || !args.throttle.is_empty();
    if !needs_leases {
        let vhost = target.take_vhost();
        let peek = peek::Peek {
            api: target.http()?,
            path: queue_path(vhost.as_deref(), &args.queue),
            queue: &args.queue,
            count: args.count.unwrap_or(PEEK_COUNT),
            wait: args.wait.unwrap_or(PEEK_WAIT),
            form,
        };
        return tokio::select! {
            outcome = peek.run() => outcome,
            () = signals.arrived() => Ok(()),
        };
    }
    let client = tokio::select! {
        client = connect(&target) => client?,
        () = signals.arrived() => return Ok(()),
    };
    let outcome = match args.exec.take() {
        Some(command) => exec(&client, &args, command, signals).await,
        None => print(&client, &args, form, signals).await,
    };
    client.close().await;
    outcome
}

async fn connect(target: &Target) -> Result<Client, Failure> {
    target.connect_for(WhenLost::Reconnect).await
}

async fn exec(
    client: &Client,
    args: &ConsumeArgs,
    command: String,
    signals: StopSignals,
) -> Result<(), Failure> {
    let subscription = subscribe(client, args, args.parallel, args.count).await?;
    let take = intake::Intake::new(subscription, signals, args.count, args.wait);
    let job = job::Job::new(command, args.retry_delay, args.on_later);
    exec::Workers::new(take, job).run().await
}

async fn print(
    client: &Client,
    args: &ConsumeArgs,
    form: print::Form,
    signals: StopSignals,
) -> Result<(), Failure> {
    let (count, wait) = if args.ack {
        (args.count, args.wait)
    } else {
        let count = args.count.unwrap_or(PEEK_COUNT);
        (Some(count), Some(args.wait.unwrap_or(PEEK_WAIT)))
    };
    // A peek holds every message until it ends.
    let prefetch = match (args.prefetch, count) {
        (None, Some(count)) if !args.ack => u32::try_from(count).unwrap_or(u32::MAX),
        (prefetch, _) => prefetch.unwrap_or(PREFETCH),
    };
    let subscription = subscribe(client, args, prefetch, count).await?;
    let take = intake::Intake::new(subscription, signals, count, wait);
    if args.ack {
        print::acknowledge(&client.consumer(), take, form).await
    } else {
        print::peek(take, form).await
    }
}

async fn subscribe(
    client: &Client,
    args: &ConsumeArgs,
    prefetch: u32,
    count: Option<u64>,
) -> Result<Subscription, Failure> {
    let queue = args.queue.as_str();
    let mut subscribe = client.consumer().subscribe(queue).prefetch(prefetch);
    if let Some(count) = count {
        subscribe = subscribe.messages_max(count);
    }
    for throttle in &args.throttle {
        subscribe = subscribe.throttle(throttle.clone());
    }
    let opened = subscribe.open().await;
    opened.map_err(|error| {
        // `Forbidden` means a missing grant or an exclusive queue; the broker's message says which.
        if error.code() == Some(ErrorCode::Forbidden) {
            return Failure::Refused(format!("cannot consume {queue:?}: {error}"));
        }
        Failure::request(format!("consume {queue:?}"), &error)
    })
}
