//! `tanda consumer`: lists the consumers of all protocols.

use clap::{Args, Subcommand};
use serde_json::Value;
use tanda_api::connection::Consumer;

use crate::{
    connect::{Target, decode, segment},
    failure::Failure,
    output::{Cell, Listing, Selection, cells},
    resources::lists::name_missing_vhost,
    text::grouped,
};

#[derive(Debug, Subcommand)]
pub(crate) enum ConsumerCommand {
    /// List consumers with their connections and jobs in flight.
    List(ListArgs),
}

#[derive(Args, Debug)]
pub(crate) struct ListArgs {
    /// List only the consumers of this queue
    queue: Option<String>,
    #[command(flatten)]
    selection: Selection,
}

pub(crate) async fn run(command: ConsumerCommand, mut target: Target) -> Result<(), Failure> {
    let ConsumerCommand::List(args) = command;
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
    listing(decode(&consumers)?)?.print(&args.selection, target.json)
}

fn listing(consumers: Vec<Value>) -> Result<Listing, Failure> {
    let texts = &["QUEUE", "VHOST", "TAG", "CONNECTION", "NODE", "STATE"];
    let mut listing = Listing::new(texts, &["PREFETCH", "IN FLIGHT", "OLDEST"]);
    for object in consumers {
        let consumer: Consumer = decode(&object)?;
        let prefetch = Some(u64::from(consumer.prefetch_count)).filter(|count| *count > 0);
        let at_least = if consumer.unacknowledged_is_partial {
            "+"
        } else {
            ""
        };
        let in_flight = consumer.messages_unacknowledged;
        let in_flight = Cell::number(in_flight, grouped(in_flight.into()) + at_least);
        let oldest = consumer
            .oldest_unacknowledged
            .map(|it| Cell::age(it.age_ms));
        let connection = Some(consumer.channel_details.connection_name).filter(|it| !it.is_empty());
        let node = Some(consumer.channel_details.node).filter(|it| !it.is_empty());
        let texts = [
            consumer.queue.name,
            consumer.queue.vhost,
            consumer.consumer_tag,
            connection.unwrap_or_else(|| "(on another node)".to_owned()),
            node.unwrap_or_else(|| "-".to_owned()),
            consumer.state.to_string().replace('_', " "),
        ];
        let numbers = [prefetch.into(), in_flight].into_iter().chain(oldest);
        listing.add(object, cells(texts, numbers));
    }
    Ok(listing)
}
