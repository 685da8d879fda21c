//! Reads the broker's state, without checking permissions.

pub(crate) mod content;
pub(crate) mod controls;
pub(crate) mod scan;
pub(crate) mod vhosts;

use super::{cluster::DEFAULT_NAME, deps::ApiDeps, protocol::Problem};
use crate::definitions::global::{self, CLUSTER_NAME};

/// The name that an administrator has set, or the default.
pub(crate) async fn cluster_name(deps: &ApiDeps) -> Result<String, Problem> {
    let all = global::list(&deps.client).await?;
    let found = all.iter().find(|it| it.name == CLUSTER_NAME);
    Ok(found
        .and_then(|it| it.value.as_str())
        .unwrap_or(DEFAULT_NAME)
        .to_owned())
}
