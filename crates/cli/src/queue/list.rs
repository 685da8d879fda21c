//! `tanda queue list`.

use clap::Args;
use serde::Serialize;
use serde_json::json;
use tanda_api::{queue::List, rabbit_queue::Queue};

use crate::{
    exchange::{flags, list_path},
    failure::Failure,
    http_client::decode,
    output::Output,
    table::{Table, grouped},
    target::{Target, TargetArgs},
};

#[derive(Args, Debug)]
#[command(after_help = "\
With --vhost, lists the queues of that virtual host and their AMQP and FireMQ properties.
Without it, lists the queues of the virtual host that Fila serves.")]
pub(crate) struct ListArgs {
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Serialize)]
struct Row {
    name: String,
    depth: u64,
    in_flight: u64,
    active_consumers: u32,
}

pub(super) async fn run(args: ListArgs, before: TargetArgs) -> Result<(), Failure> {
    let mut target = args.target.or(before);
    if let Some(vhost) = target.take_vhost() {
        return of_vhost(&vhost, &target).await;
    }
    let mut queues = if target.is_user() {
        over_http(&target).await?
    } else {
        over_fila(&target).await?
    };
    queues.sort_by(|a, b| a.name.cmp(&b.name));
    let mut out = Output::new();
    if target.json {
        out.document(&json!(queues))?;
    } else {
        out.table(&table(&queues))?;
    }
    out.flush()
}

async fn over_fila(target: &Target) -> Result<Vec<Row>, Failure> {
    let queues = target.connect().await?.admin().list_queues().await;
    let queues = queues.map_err(|error| Failure::request("list the queues", &error))?;
    let summaries = queues.into_iter().map(|queue| Row {
        name: queue.name,
        depth: queue.depth,
        in_flight: queue.in_flight,
        active_consumers: queue.active_consumers,
    });
    Ok(summaries.collect())
}

/// Lists the queues over HTTP, because Fila has no user logins.
async fn over_http(target: &Target) -> Result<Vec<Row>, Failure> {
    let response = target.http()?.read("/api/tanda/queues").await?;
    let List { queues } = decode(&response)?;
    let summaries = queues.into_iter().map(|queue| Row {
        name: queue.name,
        depth: queue.counts.depth,
        in_flight: queue.counts.in_flight,
        active_consumers: queue.counts.active_consumers,
    });
    Ok(summaries.collect())
}

async fn of_vhost(vhost: &str, target: &Target) -> Result<(), Failure> {
    let queues = target
        .http()?
        .read(&list_path("queues", Some(vhost)))
        .await?;
    let mut out = Output::new();
    if target.json {
        out.document(&queues)?;
        return out.flush();
    }
    let numbers = ["MESSAGES", "READY", "UNACKED", "CONSUMERS"];
    let mut table = Table::new(&["QUEUE", "FLAGS"], &numbers);
    for it in decode::<Vec<Queue>>(&queues)? {
        table.row([
            it.name,
            flags(
                it.durable,
                it.auto_delete,
                it.exclusive.then_some("exclusive"),
            ),
            grouped(it.messages),
            grouped(it.messages_ready),
            grouped(it.messages_unacknowledged),
            grouped(it.consumers.into()),
        ]);
    }
    out.table(&table)?;
    out.flush()
}

fn table(queues: &[Row]) -> Table {
    let mut table = Table::new(&["QUEUE"], &["WAITING", "LEASED", "CONSUMERS"]);
    for queue in queues {
        table.row([
            queue.name.clone(),
            grouped(queue.depth),
            grouped(queue.in_flight),
            grouped(queue.active_consumers.into()),
        ]);
    }
    table
}
