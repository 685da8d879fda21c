//! Reads the fields of each kind of entry.

use std::sync::Arc;

use tanda_model::{
    BindingSpec, Destination, ExchangeSpec, NewTopicPermissions, NewUser, NewVhostPermissions,
    PasswordChange, PasswordHash, PolicyKind, TopicPermissions, VhostId, VhostPermissions,
    manage::policy::{PolicyEntry, SetParameter},
};
use tanda_runtime::credentials::{Pattern, PatternOf, password, tag_warning};

use crate::{
    arguments,
    definitions::{
        InVhost, Queue, ReadUser,
        entry::{Entry, Rejection},
        global,
        metadata::MetadataChange,
        policy,
    },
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
/// Global parameters that only describe the broker, in RabbitMQ too.
const DESCRIPTIVE_PARAMETERS: [&str; 3] =
    [global::CLUSTER_NAME, "cluster_tags", "internal_cluster_id"];

pub(super) fn vhost(entry: &mut Entry) -> Result<(String, MetadataChange), Rejection> {
    Ok((entry.text("name")?, metadata(entry)))
}

/// Invalid metadata does not fail the virtual host, because all its objects would fail with it.
pub(super) fn metadata(entry: &mut Entry) -> MetadataChange {
    MetadataChange::read(entry).unwrap_or_else(|problem| {
        entry.note(format!("the metadata is not imported: {problem}"));
        entry.invalid_metadata = Some(problem);
        MetadataChange::default()
    })
}

pub(super) fn policy(
    entry: &mut Entry,
    kind: PolicyKind,
) -> Result<InVhost<PolicyEntry>, Rejection> {
    let read = policy::read(entry.text("name")?, kind, entry)?;
    for key in read.policy.keys_without_effect() {
        entry.note(format!("the key {key:?} is stored but has no effect"));
    }
    Ok((entry.text_or("vhost", "/")?, read))
}

/// Reads an operator policy. The caller takes the limits of virtual hosts out of the list.
pub(super) fn parameter(entry: &mut Entry) -> Result<InVhost<PolicyEntry>, Rejection> {
    let reason = match entry.text("component")?.as_str() {
        policy::OPERATOR_COMPONENT => {
            entry.flatten("value")?;
            return policy(entry, PolicyKind::Operator);
        }
        other => format!("the component {other:?} is not supported"),
    };
    Err(Rejection::Skipped(reason))
}

pub(super) fn global_parameter(entry: &mut Entry) -> Result<SetParameter, Rejection> {
    let name = entry.text("name")?;
    if !DESCRIPTIVE_PARAMETERS.contains(&name.as_str()) {
        entry.note("the parameter is stored but has no effect".to_owned());
    }
    Ok(global::set(name, &entry.take("value").unwrap_or_default())?)
}

pub(super) fn user(entry: &mut Entry) -> Result<ReadUser, Rejection> {
    let name = entry.text("name")?;
    let tags = entry.tags()?;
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
        None => match clear_password(entry)? {
            Some(text) => (PasswordChange::Keep, Some(text)),
            // Such a user logs in with a certificate. An unknown field may be the password.
            None => {
                entry.deny_unread_but("limits")?;
                (PasswordChange::Remove, None)
            }
        },
    };
    let new = NewUser {
        name,
        password: change,
        tags,
    };
    Ok(ReadUser { new, password })
}

fn clear_password(entry: &mut Entry) -> Result<Option<String>, String> {
    let text = entry.optional_text("password")?;
    let max = password::PASSWORD_BYTES_MAX;
    if (text.as_ref()).is_some_and(|it| it.is_empty() || it.len() > max) {
        return Err(format!("a password must be 1 to {max} bytes"));
    }
    Ok(text)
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
        return Err(Rejection::Skipped(
            "every virtual host already has it".into(),
        ));
    }
    if name.starts_with(RESERVED) {
        return Err(Rejection::Skipped("the prefix amq. is reserved".into()));
    }
    let kind = entry.text("type")?.to_ascii_lowercase();
    let args = entry.object("arguments")?;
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

pub(super) fn queue(entry: &mut Entry) -> Result<InVhost<Queue>, Rejection> {
    let name = entry.text("name")?;
    if name.is_empty() {
        return Err("\"name\" is empty".to_owned().into());
    }
    if name.starts_with(RESERVED) {
        let reason = "the prefix amq. is reserved for server-named queues";
        return Err(Rejection::Skipped(reason.into()));
    }
    let queue = Queue::read(name, entry)?;
    Ok((entry.text_or("vhost", "/")?, queue))
}

pub(super) fn binding(entry: &mut Entry) -> Result<InVhost<BindingSpec>, Rejection> {
    let (source, name) = (entry.text("source")?, entry.text("destination")?);
    let key = entry.text_or("routing_key", "")?;
    let is_skipped = |it: &str| it.starts_with(RESERVED) && !PREDECLARED.contains(&it);
    if source.is_empty() {
        let reason = "the default exchange routes to every queue by its name and takes no bindings";
        return Err(Rejection::Skipped(reason.into()));
    }
    if is_skipped(&source) || is_skipped(&name) {
        let reason = "its source or destination has the reserved prefix amq. and is not imported";
        return Err(Rejection::Skipped(reason.into()));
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
        args: arguments::encode(&entry.object("arguments")?)?,
    };
    Ok((entry.text_or("vhost", "/")?, spec))
}
