//! `tanda demo`: a load that shows fairness, a slow tenant, throttles, ordering and dead letters.

mod load;

use std::time::Duration;

use clap::Args;
use hyper::Method;
use serde_json::json;
use tanda_client::{
    Client, ErrorCode, PropertyKey,
    admin::{Ordering, QueueSettings},
};
use tokio::{task::JoinSet, time::sleep};

use crate::{
    connect::{HttpClient, Protocol, Target, decode, queue_path, segment},
    failure::Failure,
    input::StopSignals,
    output::{self, Output},
};

const JOBS: &str = "tanda-demo.jobs";
const WEBHOOKS: &str = "tanda-demo.webhooks";
const ORDERS: &str = "tanda-demo.orders";
const REPORTS: &str = "tanda-demo.reports";
const AUDIT: &str = "tanda-demo.audit";
const EVENTS: &str = "tanda-demo.events";
const TYPE_HEADER: &str = "task";

/// Each queue and what it shows.
const QUEUES: [(&str, &str); 5] = [
    (
        JOBS,
        "one tenant floods the queue, and the others do not wait",
    ),
    (
        REPORTS,
        "one tenant's slow jobs occupy the workers, until you limit that tenant",
    ),
    (
        WEBHOOKS,
        "a throttle allows each customer 5 deliveries a second",
    ),
    (
        ORDERS,
        "each account's orders stay in order; a few fail, with two different errors",
    ),
    (
        AUDIT,
        "it has no consumer, and some messages of its exchange match no binding",
    ),
];

#[derive(Args, Debug)]
#[command(after_help = "\
The demo creates queues and an exchange whose names start with \"tanda-demo.\", and deletes them
when it ends. With authentication on, it needs a superadmin API key.")]
pub(crate) struct DemoArgs {
    /// Stop after this time, instead of at Ctrl-C
    #[arg(long, value_name = "DURATION", value_parser = tanda_text::parse_duration)]
    duration: Option<Duration>,
    /// Keep the queues and the exchange
    #[arg(long)]
    keep: bool,
}

pub(crate) async fn run(args: DemoArgs, mut target: Target) -> Result<(), Failure> {
    let vhost = target.take_vhost();
    let mut stop = StopSignals::listen()?;
    let http = target.http()?;
    // Without the HTTP API, the demo must leave no queues behind.
    http.status("/healthz").await?;
    let client = target.connect().await?;
    create_queues(&client).await?;
    count_types(&http, vhost.as_deref()).await?;
    let exchange = create_exchange(&http, vhost.as_deref()).await?;
    announce(&target)?;

    let mut tasks = JoinSet::new();
    load::spawn(&target, &mut tasks).await?;
    let outcome = tokio::select! {
        () = stop.arrived() => Ok(()),
        () = sleep(args.duration.unwrap_or(Duration::MAX)) => Ok(()),
        Some(Ok(failed)) = tasks.join_next() => failed,
        failed = load::publish_events(&http, &exchange) => failed,
    };
    tasks.shutdown().await;
    if args.keep {
        return outcome;
    }
    outcome.and(remove(&client, &http, &exchange).await)
}

async fn create_queues(client: &Client) -> Result<(), Failure> {
    let by_account = Ordering::ByKey(PropertyKey::header("account"));
    let all = [
        QueueSettings::new(JOBS),
        QueueSettings::new(REPORTS),
        QueueSettings::new(WEBHOOKS),
        QueueSettings::new(ORDERS).ordering(by_account),
    ];
    for settings in all {
        // An existing queue is from an earlier demo.
        if let Err(error) = client.admin().create_queue(&settings).await
            && error.code() != Some(ErrorCode::QueueAlreadyExists)
        {
            return Err(Failure::request("create the demo's queues", &error));
        }
    }
    Ok(())
}

/// The changes are also the demo's first events.
async fn count_types(http: &HttpClient, vhost: Option<&str>) -> Result<(), Failure> {
    let change = json!({"type-header": TYPE_HEADER});
    for queue in [JOBS, REPORTS, WEBHOOKS, ORDERS] {
        let path = format!("{}/settings", queue_path(vhost, queue));
        http.call(Method::PATCH, &path, Some(&change)).await?;
    }
    Ok(())
}

/// Creates the exchange and its queue in the virtual host of the other queues. Returns the
/// exchange's path.
async fn create_exchange(http: &HttpClient, vhost: Option<&str>) -> Result<String, Failure> {
    let jobs: tanda_api::queue::Details = decode(&http.read(&queue_path(vhost, JOBS)).await?)?;
    let vhost = segment(&jobs.vhost);
    let exchange = format!("/api/exchanges/{vhost}/{EVENTS}");
    http.put(&exchange, &json!({"type": "topic", "durable": true}))
        .await?;
    let queue = json!({"durable": true, "arguments": {"x-max-length": 1000}});
    http.put(&format!("/api/queues/{vhost}/{AUDIT}"), &queue)
        .await?;
    let binding = format!("/api/bindings/{vhost}/e/{EVENTS}/q/{AUDIT}");
    http.ask(&binding, &json!({"routing_key": "order.*"}))
        .await?;
    Ok(exchange)
}

fn announce(target: &Target) -> Result<(), Failure> {
    let url = target.shown_address(Protocol::Http);
    if target.json {
        let queues = QUEUES.map(|(name, _)| name);
        return output::done(true, &json!({"url": url, "queues": queues}), "");
    }
    let mut out = Output::new();
    out.line(format_args!(
        "Open {url} to watch these queues. Ctrl-C stops the demo."
    ))?;
    for (name, shows) in QUEUES {
        out.line(format_args!("  {name:<21}{shows}"))?;
    }
    out.line(
        "Try `tanda message running`, `tanda tenant list`, `tanda queue show` and `tanda events`.",
    )?;
    out.line("After a minute or two, the overview and `tanda status` list what needs attention.")?;
    out.flush()
}

async fn remove(client: &Client, http: &HttpClient, exchange: &str) -> Result<(), Failure> {
    for (name, _) in QUEUES {
        if let Err(error) = client.admin().delete_queue(name).await
            && error.code() != Some(ErrorCode::QueueNotFound)
        {
            return Err(Failure::request(format!("delete queue {name:?}"), &error));
        }
    }
    http.delete(exchange).await.map(drop)
}
