//! `tanda queue declare`.

use clap::Args;
use serde_json::{Map, Value, json};

use crate::{
    args::settings::{Given, Setting, ValueType},
    connect::{Target, queue_path, segment},
    failure::Failure,
    output::done,
    resources::effective_settings::Effective,
    text::parse_ms,
};

const TYPES: [&str; 3] = ["classic", "quorum", "fila"];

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
}

pub(super) async fn run(args: DeclareArgs, mut target: Target) -> Result<(), Failure> {
    let kind = args
        .kind
        .map(|it| ("x-queue-type".to_owned(), it.to_ascii_lowercase().into()));
    let mut arguments = Map::new();
    for (key, value) in args.arguments.into_iter().chain(kind) {
        if arguments.insert(key.clone(), value).is_some() {
            return Err(Failure::Usage(format!("{key} is given twice; remove one")));
        }
    }
    let vhost = target.take_vhost_or_default().await?;
    let path = format!("/api/queues/{}/{}", segment(&vhost), segment(&args.name));
    let queue = json!({
        "name": args.name,
        "vhost": vhost,
        "durable": !args.transient,
        "auto_delete": args.auto_delete,
        "arguments": arguments,
    });
    let api = target.http()?;
    api.put(&path, &queue).await?;
    // The queue exists by now, so a failed read does not fail the command.
    if let Ok(settings) = Effective::read(&api, &queue_path(Some(&vhost), &args.name)).await {
        settings.warn(&Given::new());
    }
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
    let value_type = Setting::from_argument(name.as_bytes()).map(|it| it.spec().value_type);
    let value = match (value_type, serde_json::from_str(value)) {
        (Some(ValueType::Queue), Ok(it @ Value::Bool(_)))
        | (Some(ValueType::Key { .. }), Ok(it @ Value::Array(_))) => it,
        // A name may look like a number.
        (
            Some(
                ValueType::Text { .. }
                | ValueType::Header
                | ValueType::Key { .. }
                | ValueType::Queue,
            ),
            _,
        ) => value.into(),
        (_, Ok(parsed)) => parsed,
        (Some(ValueType::Duration { .. }), _) => parse_ms(value)?.into(),
        (Some(ValueType::Bytes), _) => tanda_text::parse_size(value)
            .map_err(|it| it.to_string())?
            .into(),
        _ => value.into(),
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
