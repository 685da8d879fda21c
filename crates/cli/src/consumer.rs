//! `tanda consumer`: lists the consumers of all protocols.

use clap::{Args, Subcommand};
use serde_json::Value;
use tanda_api::connection::Consumer;

use crate::{
    connection::name_missing_vhost,
    durations::rough,
    failure::Failure,
    http_client::{decode, segment},
    output::Output,
    table::{Table, grouped},
    target::TargetArgs,
};

#[derive(Debug, Subcommand)]
pub(crate) enum ConsumerCommand {
    /// List consumers with their connections and unacknowledged messages.
    List(ListArgs),
}

#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    /// List only the consumers of this queue
    queue: Option<String>,
    #[command(flatten)]
    target: TargetArgs,
}

pub(crate) async fn run(command: ConsumerCommand, before: TargetArgs) -> Result<(), Failure> {
    let ConsumerCommand::List(args) = command;
    let mut target = args.target.or(before);
    let vhost = target.take_vhost();
    let path = format!(
        "/api/consumers/{}?name={}",
        segment(vhost.as_deref().unwrap_or_default()),
        segment(args.queue.as_deref().unwrap_or_default()),
    );
    let consumers = target.http()?.read_and_warn(&path).await;
    let mut consumers = consumers.map_err(|failure| name_missing_vhost(failure, vhost))?;
    // The server's filter also matches parts of names.
    if let (Some(queue), Some(all)) = (&args.queue, consumers.as_array_mut()) {
        all.retain(|it| it.pointer("/queue/name").and_then(Value::as_str) == Some(queue));
    }
    let mut out = Output::new();
    if target.json {
        out.document(&consumers)?;
    } else {
        out.table(&table(decode(&consumers)?))?;
    }
    out.flush()
}

fn table(consumers: Vec<Consumer>) -> Table {
    let texts = ["QUEUE", "VHOST", "TAG", "CONNECTION", "NODE", "STATE"];
    let mut table = Table::new(&texts, &["PREFETCH", "UNACKED", "OLDEST"]);
    let dash = || "-".to_owned();
    for it in consumers {
        let prefetch = Some(u64::from(it.prefetch_count)).filter(|count| *count > 0);
        let at_least = if it.unacknowledged_is_partial {
            "+"
        } else {
            ""
        };
        let unacked = grouped(it.messages_unacknowledged.into()) + at_least;
        let oldest = it.oldest_unacknowledged;
        let connection = Some(it.channel_details.connection_name).filter(|it| !it.is_empty());
        let node = Some(it.channel_details.node).filter(|it| !it.is_empty());
        table.row([
            it.queue.name,
            it.queue.vhost,
            it.consumer_tag,
            connection.unwrap_or_else(|| "(on another node)".to_owned()),
            node.unwrap_or_else(dash),
            it.state.to_string().replace('_', " "),
            prefetch.map_or_else(dash, grouped),
            unacked,
            oldest.map_or_else(dash, |it| rough(it.age_ms)),
        ]);
    }
    table.omit_single_node();
    table
}
