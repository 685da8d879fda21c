//! The limits of a quota in JSON, as RabbitMQ's `vhost-limits` and `user-limits` have them.

use std::collections::BTreeMap;

use serde_json::{Number, Value, json};
use tanda_api::{policy::Parameter, quota::PatchQuota};
use tanda_model::{Quota, Resource};

use super::report::quote;

/// The component and name of the parameter that holds a virtual host's limits.
pub(crate) const COMPONENT: &str = "vhost-limits";
pub(crate) const PARAMETER: &str = "limits";

/// New values of limits; `None` removes one.
pub(crate) type Changes = Vec<(Resource, Option<i64>)>;

/// # Errors
/// If no limit has this name.
pub(crate) fn resource(name: &str) -> Result<Resource, String> {
    Resource::from_name(name).ok_or_else(|| {
        let known = Resource::ALL.map(Resource::name).join(", ");
        format!("{} is not a limit; use one of {known}", quote(name))
    })
}

pub(crate) fn bad_value(resource: Resource) -> String {
    let name = resource.name();
    format!("the value of {name} must be an integer: 0 allows nothing, and -1 removes the limit")
}

/// Reads an object of limits, or a list of such objects, which is how Erlang encodes an empty one.
///
/// # Errors
/// If a name is unknown or a value is not an integer.
pub(crate) fn read(limits: &Value) -> Result<Changes, String> {
    let change = |(name, value): (&String, &Value)| {
        let resource = resource(name)?;
        let value = value.as_i64().ok_or_else(|| bad_value(resource))?;
        Ok((resource, Some(value)))
    };
    match limits {
        Value::Object(limits) => limits.iter().map(change).collect(),
        Value::Array(items) => Ok(items
            .iter()
            .map(read)
            .collect::<Result<Vec<_>, _>>()?
            .concat()),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            Err("limits must be an object, such as {\"max-connections\": 100}".to_owned())
        }
    }
}

/// # Errors
/// If a name is unknown or a value is not a count. Only RabbitMQ's formats accept -1 for no limit.
pub(crate) fn read_patch(patch: PatchQuota) -> Result<Changes, String> {
    let change = |(name, value): (String, Option<Number>)| {
        let count = |value: Number| {
            value.as_i64().filter(|it| *it >= 0).ok_or_else(|| {
                format!(
                    "the limit {name} is {value}; use a whole number from 0 to {}",
                    i64::MAX
                )
            })
        };
        Ok((resource(&name)?, value.map(count).transpose()?))
    };
    patch.limits.into_iter().map(change).collect()
}

pub(crate) fn to_json(quota: &Quota) -> BTreeMap<String, i64> {
    let limits = quota.0.iter();
    limits
        .map(|(it, value)| (it.name().to_owned(), *value))
        .collect()
}

pub(crate) fn to_parameter(vhost: Option<&str>, quota: &Quota) -> Parameter {
    Parameter {
        vhost: vhost.map(str::to_owned),
        component: COMPONENT.to_owned(),
        name: PARAMETER.to_owned(),
        value: json!(to_json(quota)),
        queue_types: None,
    }
}
