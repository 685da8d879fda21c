//! `tanda queue list`.

use clap::Args;
use serde::Serialize;
use serde_json::{Value, json};
use tanda_api::{
    controls::ControlSummary,
    queue::List,
    rabbit_queue::{DOWN, PAUSED, Queue},
};

use crate::{
    connect::{Target, decode},
    failure::Failure,
    output::{Listing, Selection, cells},
    resources::lists::{flags, list_path},
    text::{counted, note},
};

#[derive(Args, Debug)]
#[command(after_help = "\
With --vhost, lists the queues of that virtual host and their AMQP and FireMQ properties.
Without it, lists the queues of the virtual host that Fila serves.")]
pub(crate) struct ListArgs {
    #[command(flatten)]
    selection: Selection,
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
    #[serde(skip_serializing_if = "Option::is_none")]
    controls: Option<ControlSummary>,
}

pub(super) async fn run(args: ListArgs, mut target: Target) -> Result<(), Failure> {
    if let Some(vhost) = target.take_vhost() {
        let listing = of_vhost(&vhost, &target).await?;
        return print(&listing, &args.selection, target.json);
    }
    let mut queues = of_default_vhost(&target).await?;
    queues.sort_by(|a, b| a.name.cmp(&b.name));
    let mut listing = Listing::new(&["QUEUE"], &["WAITING", "IN FLIGHT", "CONSUMERS"]);
    for queue in queues {
        let counts = [
            queue.depth,
            queue.in_flight,
            queue.active_consumers.map(u64::from),
        ];
        if queue.unavailable {
            listing.add(json!(queue), [queue.name, "unavailable".to_owned()]);
        } else {
            listing.add(json!(queue), cells([queue.name], counts));
        }
    }
    print(&listing, &args.selection, target.json)
}

fn print(listing: &Listing, selection: &Selection, is_json: bool) -> Result<(), Failure> {
    if !is_json {
        for row in decode::<Vec<Value>>(&listing.json(selection)?)? {
            // A row is a `Row`, or with `--vhost` a `Queue`.
            let queue: Queue = decode(&row)?;
            match row
                .get("controls")
                .map(decode::<ControlSummary>)
                .transpose()?
            {
                Some(it) => note_pauses(&queue.name, it.paused, it.paused_fairness_keys),
                None => note_pauses(
                    &queue.name,
                    queue.state == PAUSED,
                    queue.paused_fairness_keys,
                ),
            }
        }
    }
    listing.print(selection, is_json)
}

/// On standard error, so that the table keeps its columns.
fn note_pauses(name: &str, is_paused: bool, keys: u64) {
    if is_paused {
        note(format_args!("queue {name:?} is paused"));
    } else if keys > 0 {
        note(format_args!(
            "queue {name:?} has {}",
            counted(keys, "paused tenant")
        ));
    }
}

async fn of_default_vhost(target: &Target) -> Result<Vec<Row>, Failure> {
    let response = target.http()?.read("/api/tanda/queues").await?;
    let List { queues } = decode(&response)?;
    let summaries = queues.into_iter().map(|queue| Row {
        name: queue.name,
        depth: queue.counts.as_ref().map(|it| it.depth),
        in_flight: queue.counts.as_ref().map(|it| it.in_flight),
        active_consumers: queue.counts.as_ref().map(|it| it.active_consumers),
        unavailable: queue.unavailable,
        controls: queue.controls,
    });
    Ok(summaries.collect())
}

async fn of_vhost(vhost: &str, target: &Target) -> Result<Listing, Failure> {
    let queues = target
        .http()?
        .read(&list_path("queues", Some(vhost)))
        .await?;
    let numbers = &["JOBS", "READY", "IN FLIGHT", "CONSUMERS", "WAITING"];
    let mut listing = Listing::new(&["QUEUE", "FLAGS"], numbers);
    for object in decode::<Vec<Value>>(&queues)? {
        let queue: Queue = decode(&object)?;

        let flags = flags(
            queue.durable,
            queue.auto_delete,
            queue.exclusive.then_some("exclusive"),
        );
        let (all, in_flight) = (queue.messages, queue.messages_unacknowledged);
        let waiting = all.saturating_sub(in_flight);
        let counts = [
            all,
            queue.messages_ready,
            in_flight,
            queue.consumers.into(),
            waiting,
        ];
        if queue.state == DOWN {
            listing.add(object, [queue.name, flags, "unavailable".to_owned()]);
        } else {
            listing.add(object, cells([queue.name, flags], counts));
        }
    }
    Ok(listing)
}
