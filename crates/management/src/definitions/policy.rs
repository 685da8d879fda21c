//! Converts policies and operator policies from and to JSON.

mod chain;
pub(crate) mod cost_limits;
mod forecast;
pub(super) mod import;
mod loss;
pub(crate) mod preview;
pub(crate) mod reach;
pub(crate) mod scope;
pub(crate) mod store;

use serde_json::{Value, json};
use tanda_api::policy::{self, Parameter};
use tanda_model::{
    ApplyTo, Policy, PolicyKind,
    manage::policy::PolicyEntry,
    settings::{KeyTable, Setting, SettingValue},
};

use super::entry::{Entry, Object};
use crate::{arguments, settings};

/// The parameter component under which RabbitMQ lists operator policies.
pub(crate) const OPERATOR_COMPONENT: &str = "operator_policy";

/// Reads the body of a request.
///
/// # Errors
/// If the policy is invalid, or the body has an unknown field.
pub(crate) fn from_body(
    name: String,
    kind: PolicyKind,
    body: Object,
) -> Result<PolicyEntry, String> {
    let mut entry = Entry::new(body);
    // The path has them, but some clients send them too.
    entry.take("name");
    entry.take("vhost");
    let policy = read(name, kind, &mut entry)?;
    entry.deny_unread("pattern, definition, priority, apply-to and queue-types")?;
    Ok(policy)
}

/// Whether an export puts the policy into Tanda's own lists, which RabbitMQ ignores.
pub(super) fn is_tandas(policy: &Policy) -> bool {
    use Setting::{
        MaxPriority, RetryBackoff, RetryInitial, RetryMax, SingleActiveConsumer, Throttles,
    };
    let is_common = |(setting, value): (Setting, &SettingValue)| {
        matches!(setting, Throttles | RetryBackoff | RetryInitial | RetryMax)
            || setting.spec().is_legacy_argument
                && !matches!(setting, MaxPriority | SingleActiveConsumer)
                && !matches!(value, SettingValue::List(_))
    };
    let values = settings::of_policy(&policy.definition);
    policy.apply_to == ApplyTo::FilaQueues || !values.iter().all(is_common)
}

pub(super) fn read(
    name: String,
    kind: PolicyKind,
    entry: &mut Entry,
) -> Result<PolicyEntry, String> {
    let (apply_to, priority) = (apply_to(entry)?, priority(entry)?);
    let mut definition = entry.object("definition")?;
    settings::json::use_released_names(&mut definition, "")?;
    definition
        .values_mut()
        .for_each(arguments::whole_floats_to_integers);
    let policy = Policy {
        name,
        pattern: entry.text("pattern")?,
        apply_to,
        priority,
        definition: arguments::encode(&definition)?,
    };
    policy.check(kind).map_err(|error| error.text)?;
    Ok(PolicyEntry {
        kind,
        policy,
        queue_types: reach::read(entry)?,
    })
}

fn apply_to(entry: &mut Entry) -> Result<ApplyTo, String> {
    let text = entry.optional_text("apply-to")?.filter(|it| !it.is_empty());
    text.map_or(Ok(ApplyTo::All), |text| {
        ApplyTo::from_name(&text.to_ascii_lowercase()).ok_or_else(|| {
            let known = ApplyTo::ALL.map(ApplyTo::name).join(", ");
            format!("\"apply-to\" must be one of {known}, not {text:?}")
        })
    })
}

fn priority(entry: &mut Entry) -> Result<i64, String> {
    let mut value = entry.take("priority").unwrap_or_else(|| Value::from(0));
    arguments::whole_floats_to_integers(&mut value);
    let number = value.as_i64().or_else(|| value.as_str()?.parse().ok());
    number.ok_or_else(|| format!("\"priority\" must be an integer, not {value}"))
}

pub(crate) fn to_json(vhost: Option<&str>, entry: &PolicyEntry) -> policy::Policy {
    let stored = &entry.policy;
    let definition = arguments::decode(&KeyTable::Policy(&stored.definition).written());
    policy::Policy {
        vhost: vhost.map(str::to_owned),
        name: stored.name.clone(),
        pattern: stored.pattern.clone(),
        apply_to: stored.apply_to.name().to_owned(),
        priority: stored.priority,
        definition: definition.as_object().cloned().unwrap_or_default(),
        queue_types: entry.queue_types.map(reach::names),
    }
}

/// [`to_json`] with keys that keep their meaning in an import.
pub(super) fn to_export(vhost: Option<&str>, entry: &PolicyEntry) -> policy::Policy {
    let stored = arguments::decode(&entry.policy.definition);
    let mut definition = stored.as_object().cloned().unwrap_or_default();
    super::keys::export(&mut definition, "", |_, _| true);
    policy::Policy {
        definition,
        ..to_json(vhost, entry)
    }
}

/// An operator policy as a parameter.
pub(crate) fn to_parameter(policy: policy::Policy) -> Parameter {
    Parameter {
        vhost: policy.vhost,
        component: OPERATOR_COMPONENT.to_owned(),
        name: policy.name,
        queue_types: policy.queue_types,
        value: json!({
            "pattern": policy.pattern,
            "apply-to": policy.apply_to,
            "priority": policy.priority,
            "definition": policy.definition,
        }),
    }
}
