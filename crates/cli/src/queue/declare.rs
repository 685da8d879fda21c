//! `tanda queue declare`.

use clap::Args;
use serde_json::{Map, Value, json};

use crate::{failure::Failure, http_client::segment, output::done, target::TargetArgs};

const TYPES: [&str; 2] = ["classic", "quorum"];
/// Arguments in milliseconds, which may be given with a unit.
const DURATIONS: [&str; 6] = [
    "x-message-ttl",
    "x-expires",
    "x-consumer-timeout",
    "x-dedup-window",
    "x-delayed-retry-min",
    "x-delayed-retry-max",
];
/// Arguments that are names, even if they look like numbers.
const NAMES: [&str; 4] = [
    "x-dead-letter-exchange",
    "x-dead-letter-routing-key",
    "x-fairness-key",
    "x-ordering-key",
];

#[derive(Args, Debug)]
pub(crate) struct DeclareArgs {
    /// Queue name
    name: String,
    /// Queue type [default: the virtual host's]
    #[arg(long = "type", value_name = "TYPE", value_parser = TYPES, ignore_case = true)]
    kind: Option<String>,
    /// Do not keep the queue across broker restarts
    #[arg(long)]
    transient: bool,
    /// Delete the queue when its last consumer ends
    #[arg(long)]
    auto_delete: bool,
    /// Queue argument, like x-max-length=1000 or x-message-ttl=5min; may be repeated. The value is
    /// JSON if it parses, and otherwise text
    #[arg(long = "arg", value_name = "NAME=VALUE", value_parser = parse_argument)]
    arguments: Vec<(String, Value)>,
    #[command(flatten)]
    target: TargetArgs,
}

pub(super) async fn run(args: DeclareArgs, before: TargetArgs) -> Result<(), Failure> {
    let kind = args
        .kind
        .map(|it| ("x-queue-type".to_owned(), it.to_ascii_lowercase().into()));
    let mut arguments = Map::new();
    for (key, value) in args.arguments.into_iter().chain(kind) {
        if arguments.insert(key.clone(), value).is_some() {
            return Err(Failure::Usage(format!("{key} is given twice; remove one")));
        }
    }
    let mut target = args.target.or(before);
    let vhost = target.take_vhost_or_default().await?;
    let path = format!("/api/queues/{}/{}", segment(&vhost), segment(&args.name));
    let queue = json!({
        "name": args.name,
        "vhost": vhost,
        "durable": !args.transient,
        "auto_delete": args.auto_delete,
        "arguments": arguments,
    });
    target.http()?.put(&path, &queue).await?;
    done(
        target.json,
        &queue,
        &format!("declared queue {}", args.name),
    )
}

fn parse_argument(text: &str) -> Result<(String, Value), String> {
    let (name, value) = text
        .split_once('=')
        .ok_or("expected NAME=VALUE, like x-max-length=1000")?;
    // The broker would ignore it.
    if !name.starts_with("x-") {
        return Err(format!(
            "the name of a queue argument starts with x-, like x-{name}"
        ));
    }
    let value = match serde_json::from_str(value) {
        _ if NAMES.contains(&name) => value.into(),
        Ok(parsed) => parsed,
        Err(_) if DURATIONS.contains(&name) => crate::policy::parse_ms(value)?.into(),
        Err(_) => value.into(),
    };
    Ok((name.to_owned(), value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_gets_the_type_that_its_argument_needs() {
        for (text, value) in [
            ("x-max-length=10", json!(10)),
            ("x-single-active-consumer=true", json!(true)),
            ("x-overflow=drop-head", json!("drop-head")),
            ("x-message-ttl=1m", json!(60_000)),
            ("x-message-ttl=500", json!(500)),
            ("x-dead-letter-routing-key=404", json!("404")),
            ("x-dead-letter-exchange=", json!("")),
        ] {
            assert_eq!(parse_argument(text).unwrap().1, value, "{text}");
        }
        for text in ["x-expires", "max-length=1", "x-expires=soon"] {
            assert!(parse_argument(text).is_err(), "{text}");
        }
    }
}
