//! Declares, deletes, binds and unbinds exchanges.

use clap::{Args, ValueEnum};
use serde_json::json;
use tanda_client::fire::{Binding, Exchange, Fields, ReplyCode};

use super::{Connection, ConnectionArgs, refused};
use crate::{
    args::verb::{Object, Verb},
    connect::Target,
    failure::Failure,
    output::done,
};

/// Exchange type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Kind {
    /// Routes to bindings whose key equals the routing key.
    Direct,
    /// Routes to all bindings.
    Fanout,
    /// Routes to bindings whose pattern matches the routing key: * is one word, # is zero or more.
    Topic,
    /// Routes to bindings whose arguments match the headers.
    Headers,
    /// Routes to one destination by a hash of the routing key; binding keys are weights.
    XConsistentHash,
    /// Routes to one queue at random.
    XLocalRandom,
    /// Routes as --delayed-type.
    XDelayedMessage,
}

impl Kind {
    fn name(self) -> String {
        let value = self.to_possible_value();
        value.map(|it| it.get_name().to_owned()).unwrap_or_default()
    }
}

#[derive(Args, Debug)]
pub(crate) struct DeclareArgs {
    /// Exchange name
    name: String,
    /// Exchange type
    #[arg(long = "type", value_enum, default_value = "direct")]
    kind: Kind,
    /// Do not keep the exchange across broker restarts
    #[arg(long)]
    transient: bool,
    /// Delete the exchange when its last binding is removed
    #[arg(long)]
    auto_delete: bool,
    /// Accept messages only from other exchanges
    #[arg(long)]
    internal: bool,
    /// Exchange that receives messages that match no binding
    #[arg(long, value_name = "EXCHANGE")]
    alternate: Option<String>,
    /// How an x-delayed-message exchange routes
    #[arg(long, value_name = "TYPE", required_if_eq("kind", "x-delayed-message"))]
    delayed_type: Option<Kind>,
    /// Header that an x-consistent-hash exchange hashes instead of the routing key
    #[arg(long, value_name = "HEADER", conflicts_with = "hash_property")]
    hash_header: Option<String>,
    /// Property that an x-consistent-hash exchange hashes instead of the routing key
    #[arg(long, value_parser = ["correlation_id", "message_id", "timestamp"])]
    hash_property: Option<String>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

#[derive(Args, Debug)]
pub(crate) struct DeleteArgs {
    /// Exchange name
    name: String,
    /// Delete only if nothing is bound to it
    #[arg(long)]
    if_unused: bool,
    #[command(flatten)]
    connection: ConnectionArgs,
}

#[derive(Args, Debug)]
pub(crate) struct BindArgs {
    /// Source exchange
    exchange: String,
    /// Destination queue, or destination exchange with --to-exchange
    destination: String,
    /// Binding key; a pattern for a topic exchange
    #[arg(long = "routing-key", value_name = "KEY", default_value = "")]
    key: String,
    /// The destination is an exchange
    #[arg(long)]
    to_exchange: bool,
    /// Binding argument, such as a header for a headers exchange; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = crate::input::messages::parse_header)]
    argument: Vec<(String, String)>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

impl DeclareArgs {
    fn arguments(&self) -> Result<Fields, Failure> {
        if self.delayed_type.is_some() && self.kind != Kind::XDelayedMessage {
            let text = "--delayed-type needs --type x-delayed-message";
            return Err(Failure::Usage(text.to_owned()));
        }
        let hashes = self.hash_header.is_some() || self.hash_property.is_some();
        if hashes && self.delayed_type.unwrap_or(self.kind) != Kind::XConsistentHash {
            let text = "--hash-header and --hash-property need the type x-consistent-hash";
            return Err(Failure::Usage(text.to_owned()));
        }
        let all = [
            ("alternate-exchange", &self.alternate),
            ("x-delayed-type", &self.delayed_type.map(Kind::name)),
            ("hash-header", &self.hash_header),
            ("hash-property", &self.hash_property),
        ];
        let given = all
            .into_iter()
            .filter_map(|(key, it)| Some((key, it.as_deref()?)));
        Ok(given.fold(Fields::new(), |all, (key, value)| all.set(key, value)))
    }
}

pub(super) async fn declare(verb: Verb, args: DeclareArgs, target: Target) -> Result<(), Failure> {
    let arguments = args.arguments()?;
    let connection = args.connection.open(target).await?;
    let name = args.name.as_str();
    let exists = async {
        match connection.fire.check_exchange(name).await {
            Ok(()) => Ok(true),
            Err(error) if error.code() == Some(ReplyCode::NotFound) => Ok(false),
            Err(error) => Err(refused(&format!("create exchange {name:?}"), &error)),
        }
    };
    let object = Object::new("exchange", name);
    if !verb.proceeds(object, exists, connection.json).await? {
        connection.fire.close().await;
        return Ok(());
    }
    let kind = args.kind.name();
    let mut exchange = Exchange::with_type(args.name.as_str(), &kind).arguments(arguments);
    exchange = match args.transient {
        true => exchange.transient(),
        false => exchange.durable(),
    };
    if args.auto_delete {
        exchange = exchange.auto_delete();
    }
    if args.internal {
        exchange = exchange.internal();
    }
    let declared = connection.fire.declare_exchange(exchange).await;
    declared.map_err(|error| refused(&format!("declare exchange {:?}", args.name), &error))?;
    let did = if verb == Verb::Set {
        "declared"
    } else {
        "created"
    };
    let sentence = format!("{did} exchange {name}: {kind}");
    end(connection, &json!({ "exchange": args.name }), &sentence).await
}

pub(super) async fn delete(args: DeleteArgs, target: Target) -> Result<(), Failure> {
    let connection = args.connection.open(target).await?;
    let name = args.name.as_str();
    let deleted = if args.if_unused {
        connection.fire.delete_unused_exchange(name).await
    } else {
        connection.fire.delete_exchange(name).await
    };
    deleted.map_err(|error| refused(&format!("delete exchange {name:?}"), &error))?;
    let sentence = format!("deleted exchange {name}");
    end(connection, &json!({ "exchange": name }), &sentence).await
}

pub(super) async fn bind(args: BindArgs, target: Target) -> Result<(), Failure> {
    let binding = args.binding();
    let (text, facts) = (args.text(), args.facts());
    let connection = args.connection.open(target).await?;
    let bound = connection.fire.bind(binding).await;
    bound.map_err(|error| refused(&format!("bind {text}"), &error))?;
    end(connection, &facts, &format!("bound {text}")).await
}

pub(super) async fn unbind(args: BindArgs, target: Target) -> Result<(), Failure> {
    let binding = args.binding();
    let (text, facts) = (args.text(), args.facts());
    let connection = args.connection.open(target).await?;
    let unbound = connection.fire.unbind(binding).await;
    unbound.map_err(|error| refused(&format!("unbind {text}"), &error))?;
    end(connection, &facts, &format!("unbound {text}")).await
}

impl BindArgs {
    fn binding(&self) -> Binding {
        let (from, to) = (self.exchange.as_str(), self.destination.as_str());
        let binding = if self.to_exchange {
            Binding::to_exchange(from, to)
        } else {
            Binding::to_queue(from, to)
        };
        let arguments = self.argument.iter();
        let arguments = arguments.fold(Fields::new(), |fields, (name, value)| {
            fields.set(name.as_str(), value.as_str())
        });
        binding.key(self.key.as_str()).arguments(arguments)
    }

    fn text(&self) -> String {
        let kind = if self.to_exchange {
            "exchange"
        } else {
            "queue"
        };
        format!(
            "{kind} {} to exchange {} with key {:?}",
            self.destination, self.exchange, self.key
        )
    }

    fn facts(&self) -> serde_json::Value {
        json!({
            "exchange": self.exchange,
            "destination": self.destination,
            "to_exchange": self.to_exchange,
            "key": self.key,
        })
    }
}

async fn end(
    connection: Connection,
    facts: &serde_json::Value,
    sentence: &str,
) -> Result<(), Failure> {
    let Connection { fire, json } = connection;
    fire.close().await;
    done(json, facts, sentence)
}
