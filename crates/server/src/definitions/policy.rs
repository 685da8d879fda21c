//! Converts policies and operator policies from and to JSON.

use serde_json::json;
use tanda_api::policy::{self, Parameter};
use tanda_engine::{ApplyTo, Policy, PolicyKind};

use super::{
    arguments,
    entry::{Entry, Object},
};

/// The parameter component under which RabbitMQ lists operator policies.
pub(crate) const OPERATOR_COMPONENT: &str = "operator_policy";

/// Reads the body of a request.
///
/// # Errors
/// If the policy is invalid, or the body has an unknown field.
pub(crate) fn from_body(name: String, kind: PolicyKind, body: Object) -> Result<Policy, String> {
    let mut entry = Entry::new(body);
    // The path has them, but some clients send them too.
    entry.take("name");
    entry.take("vhost");
    let policy = read(name, kind, &mut entry)?;
    entry.deny_unread("pattern, definition, priority and apply-to")?;
    Ok(policy)
}

pub(super) fn read(name: String, kind: PolicyKind, entry: &mut Entry) -> Result<Policy, String> {
    let apply_to = entry.optional_text("apply-to")?.filter(|it| !it.is_empty());
    let apply_to = apply_to.map_or(Ok(ApplyTo::All), |text| {
        ApplyTo::from_name(&text.to_ascii_lowercase()).ok_or_else(|| {
            let known = ApplyTo::ALL.map(ApplyTo::name).join(", ");
            format!("\"apply-to\" must be one of {known}, not {text:?}")
        })
    })?;
    let mut priority = entry.take("priority").unwrap_or_else(|| 0.into());
    arguments::whole_floats_to_integers(&mut priority);
    let number = priority
        .as_i64()
        .or_else(|| priority.as_str()?.parse().ok());
    let mut definition = entry.object("definition")?;
    definition
        .values_mut()
        .for_each(arguments::whole_floats_to_integers);
    let policy = Policy {
        name,
        pattern: entry.text("pattern")?,
        apply_to,
        priority: number
            .ok_or_else(|| format!("\"priority\" must be an integer, not {priority}"))?,
        definition: arguments::encode(&definition)?,
    };
    policy.check(kind).map_err(|error| error.text)?;
    Ok(policy)
}

pub(crate) fn to_json(vhost: Option<&str>, it: &Policy) -> policy::Policy {
    let definition = arguments::decode(&it.definition);
    policy::Policy {
        vhost: vhost.map(str::to_owned),
        name: it.name.clone(),
        pattern: it.pattern.clone(),
        apply_to: it.apply_to.name().to_owned(),
        priority: it.priority,
        definition: definition.as_object().cloned().unwrap_or_default(),
    }
}

/// An operator policy as a parameter.
pub(crate) fn to_parameter(it: policy::Policy) -> Parameter {
    Parameter {
        vhost: it.vhost,
        component: OPERATOR_COMPONENT.to_owned(),
        name: it.name,
        value: json!({
            "pattern": it.pattern,
            "apply-to": it.apply_to,
            "priority": it.priority,
            "definition": it.definition,
        }),
    }
}
