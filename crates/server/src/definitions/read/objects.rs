//! Reads the fields of each kind of entry.

use std::sync::Arc;

use serde_json::Value;
use tanda_engine::{
    BindingSpec, DeclareQueue, Destination, ExchangeSpec, NewTopicPermissions, NewUser,
    NewVhostPermissions, PasswordChange, PasswordHash, TopicPermissions, VhostId, VhostPermissions,
};

use crate::{
    definitions::{
        InVhost, ReadUser, arguments,
        entry::{Entry, Object, Rejection},
    },
    users::{Pattern, PatternOf, password, tag_warning},
};

/// The name prefix reserved for the broker.
const RESERVED: &str = "amq.";
const PREDECLARED: [&str; 6] = [
    "",
    "amq.direct",
    "amq.fanout",
    "amq.topic",
    "amq.headers",
    "amq.match",
];

pub(super) fn user(entry: &mut Entry) -> Result<ReadUser, Rejection> {
    let name = entry.text("name")?;
    let tags = entry.take("tags").map(|it| tags(&it)).transpose()?;
    for warning in tags.iter().flatten().filter_map(|tag| tag_warning(tag)) {
        entry.note(warning);
    }
    let algorithm = entry.text_or("hashing_algorithm", password::DEFAULT_ALGORITHM)?;
    let (change, password) = match entry.optional_text("password_hash")? {
        Some(hash) if hash.is_empty() => (PasswordChange::Remove, None),
        Some(hash) => {
            let hash = password::import(&algorithm, &hash)?;
            (PasswordChange::Set(PasswordHash::new(&hash)), None)
        }
        None => (PasswordChange::Keep, Some(clear_password(entry)?)),
    };
    let new = NewUser {
        name,
        password: change,
        tags,
    };
    Ok(ReadUser { new, password })
}

fn clear_password(entry: &mut Entry) -> Result<String, String> {
    let text = entry.optional_text("password")?;
    let text = text.ok_or("it has neither \"password_hash\" nor \"password\"")?;
    let max = password::PASSWORD_BYTES_MAX;
    if text.is_empty() || text.len() > max {
        return Err(format!("a password must be 1 to {max} bytes"));
    }
    Ok(text)
}

fn tags(value: &Value) -> Result<Vec<String>, String> {
    if let Some(text) = value.as_str() {
        let tags = text.split(',').map(str::trim).filter(|tag| !tag.is_empty());
        return Ok(tags.map(str::to_owned).collect());
    }
    let owned = |tag: &Value| tag.as_str().map(str::to_owned);
    let tags = value
        .as_array()
        .and_then(|it| it.iter().map(owned).collect());
    tags.ok_or_else(|| "\"tags\" must be a string or an array of strings".to_owned())
}

pub(super) fn permissions(entry: &mut Entry) -> Result<NewVhostPermissions, Rejection> {
    Ok(NewVhostPermissions {
        user: entry.text("user")?,
        vhost: entry.text("vhost")?,
        permissions: VhostPermissions {
            configure: pattern(entry, "configure", PatternOf::Names)?,
            write: pattern(entry, "write", PatternOf::Names)?,
            read: pattern(entry, "read", PatternOf::Names)?,
        },
    })
}

pub(super) fn topic_permissions(entry: &mut Entry) -> Result<NewTopicPermissions, Rejection> {
    Ok(NewTopicPermissions {
        user: entry.text("user")?,
        vhost: entry.text("vhost")?,
        exchange: entry.text("exchange")?,
        permissions: TopicPermissions {
            write: pattern(entry, "write", PatternOf::Topics)?,
            read: pattern(entry, "read", PatternOf::Topics)?,
        },
    })
}

fn pattern(entry: &mut Entry, key: &str, of: PatternOf) -> Result<Arc<str>, String> {
    let text = entry.text(key)?;
    Pattern::check(&text, of).map_err(|problem| format!("{key}: {problem}"))?;
    Ok(text.into())
}

pub(super) fn exchange(entry: &mut Entry) -> Result<InVhost<ExchangeSpec>, Rejection> {
    let name = entry.text("name")?;
    if PREDECLARED.contains(&name.as_str()) {
        return Err(Rejection::Skipped("every virtual host already has it"));
    }
    if name.starts_with(RESERVED) {
        return Err(Rejection::Skipped("the prefix amq. is reserved"));
    }
    let mut kind = entry.text("type")?.to_ascii_lowercase();
    let mut args = entry.arguments()?;
    if kind == "x-delayed-message" {
        let Some(Value::String(routing)) = args.remove("x-delayed-type") else {
            let problem = "the type x-delayed-message needs the argument x-delayed-type; or use \
                           an ordinary type, since the x-delay header works with every exchange";
            return Err(problem.to_owned().into());
        };
        entry.note(format!(
            "the type x-delayed-message is replaced by {routing:?}, which clients must declare \
             too; the x-delay header works with every exchange"
        ));
        kind = routing.to_ascii_lowercase();
    }
    let spec = ExchangeSpec {
        name,
        kind,
        durable: entry.flag("durable")?.unwrap_or(true),
        auto_delete: entry.flag("auto_delete")?.unwrap_or(false),
        internal: entry.flag("internal")?.unwrap_or(false),
        args: arguments::encode(&args)?,
        ..ExchangeSpec::default()
    };
    Ok((entry.text_or("vhost", "/")?, spec))
}

pub(super) fn queue(entry: &mut Entry) -> Result<InVhost<DeclareQueue>, Rejection> {
    let name = entry.text("name")?;
    if name.is_empty() {
        return Err("\"name\" is empty".to_owned().into());
    }
    if name.starts_with(RESERVED) {
        let reason = "the prefix amq. is reserved for server-named queues";
        return Err(Rejection::Skipped(reason));
    }
    let mut args = entry.arguments()?;
    args.values_mut().for_each(whole_float_to_integer);
    apply_queue_type(entry, &mut args)?;
    let declare = DeclareQueue {
        name,
        durable: entry.flag("durable")?.unwrap_or(true),
        auto_delete: entry.flag("auto_delete")?.unwrap_or(false),
        args: arguments::encode(&args)?,
        ..DeclareQueue::default()
    };
    Ok((entry.text_or("vhost", "/")?, declare))
}

/// Some generators write every number as a float: `60000.0`.
fn whole_float_to_integer(value: &mut Value) {
    let float = value.as_f64().filter(|_| value.is_f64());
    if let Some(integer) = float.and_then(|it| it.to_string().parse::<i64>().ok()) {
        *value = integer.into();
    }
}

/// Maps the field `type` to the argument `x-queue-type`.
fn apply_queue_type(entry: &mut Entry, args: &mut Object) -> Result<(), String> {
    let Some(field) = entry.optional_text("type")? else {
        return Ok(());
    };
    // Some exports name the Erlang module: `rabbit_quorum_queue`.
    let kind = field.to_ascii_lowercase();
    let kind = kind
        .trim_start_matches("rabbit_")
        .trim_end_matches("_queue");
    match args.get("x-queue-type") {
        Some(argument) if argument == kind => {}
        Some(argument) if argument != "undefined" => entry.note(format!(
            "the type {field:?} is ignored, since the argument x-queue-type is {argument}"
        )),
        _ if kind == "classic" => {}
        _ => drop(args.insert("x-queue-type".to_owned(), kind.into())),
    }
    Ok(())
}

pub(super) fn binding(entry: &mut Entry) -> Result<InVhost<BindingSpec>, Rejection> {
    let (source, name) = (entry.text("source")?, entry.text("destination")?);
    let key = entry.text_or("routing_key", "")?;
    let is_skipped = |it: &str| it.starts_with(RESERVED) && !PREDECLARED.contains(&it);
    if source.is_empty() {
        let reason = "the default exchange routes to every queue by its name and takes no bindings";
        return Err(Rejection::Skipped(reason));
    }
    if is_skipped(&source) || is_skipped(&name) {
        let reason = "its source or destination has the reserved prefix amq. and is not imported";
        return Err(Rejection::Skipped(reason));
    }
    let kind = entry.text_or("destination_type", "queue")?;
    let destination = match kind.to_ascii_lowercase().as_str() {
        "queue" => Destination::Queue(name),
        "exchange" => Destination::Exchange(name),
        _ => {
            let problem = format!("\"destination_type\" must be queue or exchange, not {kind:?}");
            return Err(problem.into());
        }
    };
    let spec = BindingSpec {
        vhost: VhostId::DEFAULT,
        source,
        destination,
        key,
        args: arguments::encode(&entry.arguments()?)?,
    };
    Ok((entry.text_or("vhost", "/")?, spec))
}
