//! Lists exchanges and bindings through the HTTP API.

use clap::Args;
use serde_json::Value;
use tanda_api::topology::{Binding, DestinationType, Exchange};

use crate::{
    args::verb::Object,
    connect::{Target, decode, segment},
    failure::Failure,
    output::{Listing, Selection},
    resources::lists::{flags, list_path},
    text::plain,
};

#[derive(Args, Debug)]
pub(crate) struct ShowArgs {
    /// Exchange name
    name: String,
}

#[derive(Args, Debug)]
pub(crate) struct BindingsArgs {
    /// Only bindings from or to this exchange
    exchange: Option<String>,
    #[command(flatten)]
    selection: Selection,
}

pub(super) async fn list(selection: Selection, mut target: Target) -> Result<(), Failure> {
    let path = list_path("exchanges", target.take_vhost().as_deref());
    let exchanges = target.http()?.read(&path).await?;
    listing(decode(&exchanges)?)?.print(&selection, target.json)
}

pub(super) async fn show(args: ShowArgs, mut target: Target) -> Result<(), Failure> {
    let name = &args.name;
    let all = list_path("exchanges", Some(&target.take_vhost_or_default().await?));
    let found = target
        .http()?
        .read(&format!("{all}/{}", segment(name)))
        .await;
    let found = found.map_err(|it| Object::new("exchange", name).name_if_missing(it))?;
    let policy = found
        .get("policy")
        .and_then(Value::as_str)
        .map(|it| ("policy", it.to_owned()));
    listing(vec![found])?.show(policy.as_slice(), target.json)
}

fn listing(exchanges: Vec<Value>) -> Result<Listing, Failure> {
    let mut listing = Listing::new(&["VHOST", "EXCHANGE", "TYPE", "FLAGS", "ARGUMENTS"], &[]);
    for object in exchanges {
        let exchange: Exchange = decode(&object)?;
        listing.add(
            object,
            [
                exchange.vhost.unwrap_or_default(),
                exchange.name,
                exchange.kind,
                flags(
                    exchange.durable,
                    exchange.auto_delete,
                    exchange.internal.then_some("internal"),
                ),
                arguments(&exchange.arguments),
            ],
        );
    }
    Ok(listing)
}

pub(super) async fn bindings(args: BindingsArgs, mut target: Target) -> Result<(), Failure> {
    let vhost = target.take_vhost();
    let http = target.http()?;
    let bindings = http.read(&list_path("bindings", vhost.as_deref())).await?;
    let is_selected = |it: &Binding| {
        // Every queue has a binding from the default exchange, so those are listed only on request.
        args.exchange
            .as_deref()
            .map_or(!it.source.is_empty(), |wanted| {
                let is_to =
                    it.destination_type == DestinationType::Exchange && it.destination == wanted;
                it.source == wanted || is_to
            })
    };
    let mut selected = Vec::new();
    for entry in decode::<Vec<Value>>(&bindings)? {
        let binding = decode(&entry)?;
        if is_selected(&binding) {
            selected.push((entry, binding));
        }
    }
    if let (Some(name), []) = (&args.exchange, selected.as_slice()) {
        let exchanges = http.read(&list_path("exchanges", vhost.as_deref())).await?;
        let exchanges: Vec<Exchange> = decode(&exchanges)?;
        if !exchanges.iter().any(|it| it.name == *name) {
            return Err(Failure::NotFound(format!(
                "no exchange {name:?}; `tanda exchange list` shows the exchanges"
            )));
        }
    }
    let mut listing = Listing::new(
        &["VHOST", "EXCHANGE", "TO", "NAME", "KEY", "ARGUMENTS"],
        &[],
    );
    for (object, it) in selected {
        listing.add(
            object,
            [
                it.vhost.unwrap_or_default(),
                it.source,
                it.destination_type.to_string(),
                it.destination,
                it.routing_key,
                arguments(&it.arguments),
            ],
        );
    }
    listing.print(&args.selection, target.json)
}

/// Formats as `name=value name=value`, with non-string values as JSON.
fn arguments(object: &Value) -> String {
    let arguments = object.as_object();
    let words = arguments.into_iter().flatten();
    let words = words.map(|(name, value)| format!("{name}={}", plain(value)));
    words.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_words() {
        let it = serde_json::json!({"arguments": {"x-match": "any", "n": 1, "t": {"a": true}}});
        assert_eq!(
            arguments(&it["arguments"]),
            "n=1 t={\"a\":true} x-match=any"
        );
        assert_eq!(list_path("bindings", Some("/")), "/api/bindings/%2F");
        assert_eq!(list_path("bindings", None), "/api/bindings");
    }
}
