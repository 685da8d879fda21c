//! Global parameters, which the engine stores as JSON text.

use serde_json::Value;
use tanda_api::policy::GlobalParameter;
use tanda_model::{
    ParameterKey,
    manage::policy::{ListParameters, SetParameter},
};
use tanda_runtime::client::{ClientError, LocalClient};

/// The only global parameter that Tanda uses.
pub(crate) const CLUSTER_NAME: &str = "cluster_name";

pub(crate) fn key(name: String) -> ParameterKey {
    ParameterKey {
        name,
        ..ParameterKey::default()
    }
}

/// The request that sets a parameter.
///
/// # Errors
/// If the value is missing, or is not valid for the name.
pub(crate) fn set(name: String, value: &Value) -> Result<SetParameter, String> {
    if value.is_null() {
        return Err("\"value\" is missing".to_owned());
    }
    if name == CLUSTER_NAME && value.as_str().is_none_or(str::is_empty) {
        return Err("the cluster name must be a string that is not empty".to_owned());
    }
    Ok(SetParameter {
        key: key(name),
        value: value.to_string(),
    })
}

/// All global parameters, by name.
///
/// # Errors
/// If the broker does not reply.
pub(crate) async fn list(client: &LocalClient) -> Result<Vec<GlobalParameter>, ClientError> {
    let all = client.ask(ListParameters { vhost: None }).await?;
    let parameter = |(key, text): (ParameterKey, String)| GlobalParameter {
        name: key.name,
        value: serde_json::from_str(&text).unwrap_or_default(),
    };
    let own = all.into_iter().filter(|(key, _)| key.component.is_empty());
    Ok(own.map(parameter).collect())
}
