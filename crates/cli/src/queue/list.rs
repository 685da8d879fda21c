//! `tanda queue list`.

use std::time::Duration;

use clap::Args;
use serde::Serialize;
use serde_json::{Value, json};
use tanda_api::{
    queue::List,
    rabbit_queue::{DOWN, Queue},
};
use tokio::time::sleep;

use crate::{
    exchange::{flags, list_path},
    failure::Failure,
    http_client::decode,
    listing::{Listing, Selection, cells},
    target::{Target, TargetArgs},
};

/// The time after which a missing answer over Fila suggests that a group is unavailable.
const FILA_WAIT: Duration = Duration::from_secs(1);

#[derive(Args, Debug)]
#[command(after_help = "\
With --vhost, lists the queues of that virtual host and their AMQP and FireMQ properties.
Without it, lists the queues of the virtual host that Fila serves.")]
pub(crate) struct ListArgs {
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Serialize)]
struct Row {
    name: String,
    /// The counts are null if the queue is unavailable.
    depth: Option<u64>,
    in_flight: Option<u64>,
    active_consumers: Option<u32>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    unavailable: bool,
}

pub(super) async fn run(args: ListArgs, before: TargetArgs) -> Result<(), Failure> {
    let mut target = args.target.or(before);
    if let Some(vhost) = target.take_vhost() {
        return of_vhost(&vhost, &target)
            .await?
            .print(&args.selection, target.json);
    }
    let mut queues = if target.is_user() {
        over_http(&target).await?
    } else {
        over_fila(&target).await?
    };
    queues.sort_by(|a, b| a.name.cmp(&b.name));
    let mut listing = Listing::new(&["QUEUE"], &["WAITING", "IN FLIGHT", "CONSUMERS"]);
    for it in queues {
        let counts = [it.depth, it.in_flight, it.active_consumers.map(u64::from)];
        if it.unavailable {
            listing.add(json!(it), [it.name, "unavailable".to_owned()]);
        } else {
            listing.add(json!(it), cells([it.name], counts));
        }
    }
    listing.print(&args.selection, target.json)
}

async fn over_fila(target: &Target) -> Result<Vec<Row>, Failure> {
    let client = target.connect().await?;
    let admin = client.admin();
    // Fila's list cannot mark a queue as unavailable, so the broker delays and then refuses it.
    let fallback = async {
        sleep(FILA_WAIT).await;
        over_http(target).await
    };
    let queues = tokio::select! {
        queues = admin.list_queues() => queues,
        Ok(rows) = fallback => return Ok(rows),
    };
    if queues
        .as_ref()
        .is_err_and(|it| it.code() == Some(tanda_client::ErrorCode::NodeNotReady))
        && let Ok(rows) = over_http(target).await
    {
        return Ok(rows);
    }
    let queues = queues.map_err(|error| Failure::request("list the queues", &error))?;
    let summaries = queues.into_iter().map(|queue| Row {
        name: queue.name,
        depth: Some(queue.depth),
        in_flight: Some(queue.in_flight),
        active_consumers: Some(queue.active_consumers),
        unavailable: false,
    });
    Ok(summaries.collect())
}

/// Lists the queues over HTTP, because Fila has no user logins.
async fn over_http(target: &Target) -> Result<Vec<Row>, Failure> {
    let response = target.http()?.read("/api/tanda/queues").await?;
    let List { queues } = decode(&response)?;
    let summaries = queues.into_iter().map(|queue| Row {
        name: queue.name,
        depth: queue.counts.as_ref().map(|it| it.depth),
        in_flight: queue.counts.as_ref().map(|it| it.in_flight),
        active_consumers: queue.counts.as_ref().map(|it| it.active_consumers),
        unavailable: queue.unavailable,
    });
    Ok(summaries.collect())
}

async fn of_vhost(vhost: &str, target: &Target) -> Result<Listing, Failure> {
    let queues = target
        .http()?
        .read(&list_path("queues", Some(vhost)))
        .await?;
    let numbers = &["MESSAGES", "READY", "IN FLIGHT", "CONSUMERS", "WAITING"];
    let mut listing = Listing::new(&["QUEUE", "FLAGS"], numbers);
    for object in decode::<Vec<Value>>(&queues)? {
        let it: Queue = decode(&object)?;
        let flags = flags(
            it.durable,
            it.auto_delete,
            it.exclusive.then_some("exclusive"),
        );
        let (all, in_flight) = (it.messages, it.messages_unacknowledged);
        let waiting = all.saturating_sub(in_flight);
        let counts = [
            all,
            it.messages_ready,
            in_flight,
            it.consumers.into(),
            waiting,
        ];
        if it.state == DOWN {
            listing.add(object, [it.name, flags, "unavailable".to_owned()]);
        } else {
            listing.add(object, cells([it.name, flags], counts));
        }
    }
    Ok(listing)
}
