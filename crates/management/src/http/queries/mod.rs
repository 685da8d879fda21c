//! Reads the broker's state, without checking permissions.

pub(crate) mod content;
pub(crate) mod controls;
pub(crate) mod reports;
pub(crate) mod scan;
pub(crate) mod tail;
pub(crate) mod vhosts;
pub(crate) mod work;

use tanda_model::VhostId;
use tanda_model::manage::settings::ShowSettings;
use tanda_model::settings::{Setting, SettingValue};

use super::{
    cluster::DEFAULT_NAME,
    deps::ApiDeps,
    protocol::{Parameter, Problem, Query, bad},
};
use crate::definitions::global::{self, CLUSTER_NAME};

pub(crate) const FORGET_KEY: Parameter = (
    "forget_key",
    "`true` also forgets the deduplication key, so that the job can be sent again",
);

/// Reads [`FORGET_KEY`] for a purge. These routes ignore unknown parameters, but after a purge with
/// a misspelt one, nothing could free the keys.
pub(crate) fn forgets_keys(query: Option<&str>) -> Result<bool, Problem> {
    let (query, name) = (Query::read(query)?, FORGET_KEY.0);
    let is_misspelt = |it: &&str| *it != name && it.to_ascii_lowercase().starts_with("forget");
    if let Some(other) = query.names().find(is_misspelt) {
        return Err(bad(format!("{other:?} is not a parameter; use {name}")));
    }
    query.is(name)
}

/// Fails if a removal `forgets` keys, but the queue's messages no longer have theirs.
pub(crate) async fn require_held_keys(
    deps: &ApiDeps,
    (vhost, name): (VhostId, &str),
    forgets: bool,
) -> Result<(), Problem> {
    let Some(source) = name.strip_suffix(".dlq").filter(|_| forgets) else {
        return Ok(());
    };
    let name = source.to_owned();
    let report = deps.client.ask(ShowSettings { vhost, name }).await?;
    let off = (Setting::DedupDeadLetters, &Some(SettingValue::Flag(false)));
    if report.is_ok_and(|it| {
        it.definition.is_paired && it.effective.iter().any(|it| (it.0, &it.1) == off)
    }) {
        return Err(bad(format!(
            "these dead letters have no deduplication keys, because {source:?} has \
             dedup-dead-letters: false; wait for its dedup-window, or cancel a job by its \
             idempotency key"
        )));
    }
    Ok(())
}

/// The name that an administrator has set, or the default.
pub(crate) async fn cluster_name(deps: &ApiDeps) -> Result<String, Problem> {
    let all = global::list(&deps.client).await?;
    let found = all.iter().find(|it| it.name == CLUSTER_NAME);
    Ok(found
        .and_then(|it| it.value.as_str())
        .unwrap_or(DEFAULT_NAME)
        .to_owned())
}
