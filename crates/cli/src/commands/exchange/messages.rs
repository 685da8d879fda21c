//! `tanda exchange send` and `tanda exchange listen`.

use clap::Args;
use serde_json::{Map, Value, json};
use tanda_client::fire::{
    Binding, Confirm, Delivery, Fields, FireClient, Message, Published, Queue, ReplyCode,
    RequestError, Value as Header,
};

use super::{Connection, ConnectionArgs, refused};
use crate::{
    connect::Target,
    failure::Failure,
    input::{StopSignals, lines::LineArgs, messages::Input},
    output::{Output, done},
    text::{counted, printable},
};

const PREFETCH: u32 = 100;
/// Maximum number of unconfirmed messages.
const IN_FLIGHT_MAX: usize = 1000;

#[derive(Args, Debug)]
#[command(
    after_help = "Without MESSAGE arguments, each line of standard input is sent as one \
     message, without its line ending. Messages are persistent. An unroutable message is an \
     error unless --allow-unroutable is given."
)]
pub(crate) struct SendArgs {
    /// Exchange name; '' is the default exchange, which routes to the queue named by the routing
    /// key
    exchange: String,
    /// Messages to send; use '' for an empty one
    #[arg(value_name = "MESSAGE")]
    messages: Vec<String>,
    /// The routing key
    #[arg(long = "routing-key", value_name = "KEY", default_value = "")]
    key: String,
    /// Add a header; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = crate::input::messages::parse_header)]
    header: Vec<(String, String)>,
    /// Do not fail if a message is unroutable
    #[arg(long)]
    allow_unroutable: bool,
    #[command(flatten)]
    lines: LineArgs,
    #[command(flatten)]
    connection: ConnectionArgs,
}

#[derive(Args, Debug)]
#[command(
    after_help = "Prints the routing key and body of each message. The command uses a \
     temporary exclusive queue, so it does not see messages published while it is not running. \
     SIGINT or SIGTERM stops it."
)]
pub(crate) struct ListenArgs {
    /// The exchange
    exchange: String,
    /// Binding key; a pattern for a topic exchange
    #[arg(long = "routing-key", value_name = "KEY", default_value = "")]
    key: String,
    /// Exit after this many messages
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(super) async fn send(args: SendArgs, target: Target) -> Result<(), Failure> {
    let mut headers = Fields::new();
    for (name, value) in &args.header {
        headers = headers.set(name.as_str(), value.as_str());
    }
    let mut template = Message::to(args.exchange.as_str(), args.key.as_str());
    template = match args.allow_unroutable {
        true => template.headers(headers).allow_unroutable(),
        false => template.headers(headers).mandatory(),
    };
    let Connection { fire, json } = args.connection.open(target).await?;
    // Read input only after the login, which may prompt for a password.
    let mut input = Input::of(args.messages, Vec::new(), args.lines);
    let mut sent = Sent::default();
    let mut in_flight = std::collections::VecDeque::new();
    while let Some(batch) = input.next().await {
        for body in batch? {
            let message = template.clone().body(body);
            let submitted = fire.submit(message).await;
            in_flight.push_back(submitted.map_err(|error| refused("send", &error))?);
            if in_flight.len() >= IN_FLIGHT_MAX
                && let Some(confirm) = in_flight.pop_front()
            {
                sent.note(confirm).await;
            }
        }
    }
    for confirm in in_flight {
        sent.note(confirm).await;
    }
    // Report an unknown exchange even if the input is empty.
    if sent.taken + sent.unroutable + sent.refused == 0
        && let Err(error) = fire.check_exchange(&args.exchange).await
        && error.code() == Some(ReplyCode::NotFound)
    {
        sent.first = Some(error);
    }
    fire.close().await;
    sent.report(json)
}

/// Message counts by outcome.
#[derive(Debug, Default)]
struct Sent {
    taken: u64,
    unroutable: u64,
    refused: u64,
    first: Option<RequestError>,
}

impl Sent {
    async fn note(&mut self, confirm: Confirm) {
        match confirm.await {
            Ok(Published::Taken) => self.taken += 1,
            Ok(Published::Returned(_)) => self.unroutable += 1,
            Err(error) => {
                self.refused += 1;
                self.first.get_or_insert(error);
            }
        }
    }

    fn report(self, as_json: bool) -> Result<(), Failure> {
        let document = json!({
            "sent": self.taken,
            "unroutable": self.unroutable,
            "refused": self.refused,
        });
        let sentence = format!("sent {}", counted(self.taken, "message"));
        done(as_json, &document, &sentence)?;
        if let Some(error) = &self.first {
            let action = format!("send {}", counted(self.refused, "message"));
            return Err(refused(&action, error));
        }
        if self.unroutable > 0 {
            return Err(Failure::Refused(format!(
                "no queue received {}: bind one with `tanda exchange bind`, or pass \
                 --allow-unroutable",
                counted(self.unroutable, "message")
            )));
        }
        Ok(())
    }
}

pub(super) async fn listen(args: ListenArgs, target: Target) -> Result<(), Failure> {
    // Prompt before installing the signal handlers, so that Ctrl-C aborts a password prompt.
    let connector = args.connection.connector(target)?;
    let mut signals = StopSignals::listen()?;
    let Connection { fire, json } = tokio::select! {
        connection = connector.connect() => connection?,
        () = signals.arrived() => return Ok(()),
    };
    let outcome = tokio::select! {
        outcome = print(&fire, &args.exchange, &args.key, args.count, json) => outcome,
        () = signals.arrived() => Ok(()),
    };
    fire.close().await;
    outcome
}

async fn print(
    fire: &FireClient,
    exchange: &str,
    key: &str,
    count: Option<u64>,
    as_json: bool,
) -> Result<(), Failure> {
    let action = format!("listen to exchange {exchange:?}");
    let failed = |error: RequestError| refused(&action, &error);
    let queue = fire.declare_queue(Queue::server_named().exclusive().transient());
    let queue = queue.await.map_err(failed)?.name;
    let binding = Binding::to_queue(exchange, queue.as_str()).key(key);
    fire.bind(binding).await.map_err(failed)?;
    let subscribe = fire.subscribe(queue.as_str()).prefetch(PREFETCH);
    let mut messages = subscribe.open().await.map_err(failed)?;
    let mut left = count.unwrap_or(u64::MAX);
    let mut out = Output::new();
    while left > 0 {
        let Some(delivery) = messages.next().await else {
            break;
        };
        let delivery =
            delivery.map_err(|error| Failure::Refused(format!("cannot {action}: {error}")))?;
        if as_json {
            out.json(to_json(&delivery))?;
        } else {
            let key = printable(delivery.content().key().as_bytes());
            let body = printable(delivery.content().body());
            out.line(format_args!("{key}  {body}"))?;
        }
        out.flush()?;
        delivery.ack().map_err(failed)?;
        left -= 1;
    }
    Ok(())
}

fn to_json(delivery: &Delivery) -> Value {
    let content = delivery.content();
    json!({
        "exchange": content.exchange(),
        "key": content.key(),
        "headers": value_json(Header::Map(content.headers())),
        "body": String::from_utf8_lossy(content.body()),
    })
}

/// Converts a header value to JSON. Bytes become text, and types that JSON lacks become null.
fn value_json(value: Header<'_>) -> Value {
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    match value {
        Header::Nil | Header::Ext { .. } => Value::Null,
        Header::Bool(value) => json!(value),
        Header::Uint(value) => json!(value),
        Header::Int(value) => json!(value),
        Header::F32(value) => json!(value),
        Header::F64(value) => json!(value),
        Header::Str(value) => json!(value),
        Header::Bin(value) => json!(text(value)),
        Header::Array(values) => values.into_iter().map(value_json).collect(),
        Header::Map(entries) => {
            let entries = entries.into_iter().map(|(name, value)| {
                let name = if let Header::Str(name) = name {
                    name.to_owned()
                } else {
                    value_json(name).to_string()
                };
                (name, value_json(value))
            });
            Value::Object(entries.collect::<Map<_, _>>())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_of_all_types_are_shown() {
        // {"a": [nil, true, 1, -1, "t", bytes "b"], 2: {}}
        let raw = b"\x82\xa1a\x96\xc0\xc3\x01\xff\xa1t\xc4\x01b\x02\x80";
        let map = tanda_client::fire::RawMap::decode(raw).unwrap();
        let expected = json!({"a": [null, true, 1, -1, "t", "b"], "2": {}});
        assert_eq!(value_json(Header::Map(map)), expected);
    }
}
