//! Definitions: virtual hosts, users, permissions, limits, policies, exchanges, queues, bindings
//! and schedules in one JSON document, as RabbitMQ exports and imports them.
//!
//! `read` turns a document into `Definitions` and `load` applies them. Existing objects stay, so
//! the same document can be loaded again. A bad entry fails with those that are unsafe without it,
//! and everything that is not applied is named in the `Report`. `apply` also changes and deletes
//! existing objects.

mod applied_users;
pub(crate) mod apply;
mod change;
mod configured;
pub(crate) mod contents;
pub(crate) mod dependents;
mod document;
mod dry_run;
pub(crate) mod entry;
mod export;
mod fila;
mod file;
pub(crate) mod global;
mod keys;
pub(crate) mod limits;
mod load;
pub(crate) mod metadata;
pub(crate) mod overrides;
pub(crate) mod policy;
mod queue;
pub(crate) mod queue_warnings;
mod read;
mod refusal;
mod report;
mod routes;
pub(crate) mod schedule;
pub(crate) mod schedule_list;
mod storable;
mod target;
#[cfg(test)]
mod tests;
mod unsupported;

use std::collections::BTreeSet;

use tanda_model::{
    BindingSpec, Destination, ExchangeSpec, NewTopicPermissions, NewUser, NewVhostPermissions,
    manage::{
        policy::{PolicyEntry, SetParameter, ThrottleOverride},
        quotas::ChangeQuota,
    },
};
use tanda_runtime::config::Config;

pub use self::{
    configured::{ConfiguredUsers, ensure_vhost},
    document::parse_definitions,
    file::{DefinitionsCheck, check_definitions, create_defined_guest, load_file},
    target::Broker,
};
pub(crate) use self::{
    dry_run::dry_run,
    export::{export, export_vhost},
    load::load,
    read::{Strictness, read, read_with},
    refusal::Refusal,
    report::Report,
};
use self::{
    metadata::MetadataChange,
    policy::{import::Origin, reach::RabbitVersion, scope::Scope},
    queue::Queue,
    schedule::ScheduleEntry,
};

/// The valid entries of a document, and what is known about the others.
#[derive(Clone, Debug, Default)]
pub(crate) struct Definitions {
    vhosts: Vec<Item<(String, MetadataChange)>>,
    users: Vec<Item<ReadUser>>,
    permissions: Vec<Item<NewVhostPermissions>>,
    topic_permissions: Vec<Item<NewTopicPermissions>>,
    exchanges: Vec<Item<InVhost<ExchangeSpec>>>,
    queues: Vec<Item<InVhost<Queue>>>,
    bindings: Vec<Item<InVhost<BindingSpec>>>,
    /// Policies and operator policies.
    policies: Vec<Item<InVhost<PolicyEntry>>>,
    schedules: Vec<Item<InVhost<ScheduleEntry>>>,
    overrides: Vec<Item<InVhost<ThrottleOverride>>>,
    global_parameters: Vec<Item<SetParameter>>,
    limits: Vec<Item<ChangeQuota>>,
    /// The names of the lists that the document has, even if they are empty.
    lists: BTreeSet<String>,
    origin: Origin,
    failed: FailedEntries,
    report: Report,
}

impl Definitions {
    pub(crate) fn queue_names(&self) -> Vec<InVhost<String>> {
        let queues = self.queues.iter().map(|it| &it.value);
        queues
            .map(|(vhost, it)| (vhost.clone(), it.name.clone()))
            .collect()
    }

    pub(crate) fn throttle_overrides(&self) -> Vec<InVhost<ThrottleOverride>> {
        self.overrides.iter().map(|it| it.value.clone()).collect()
    }

    /// Gives a document that names no product the policy matching of this broker.
    pub(crate) fn for_broker(mut self, config: &Config) -> Self {
        if self.origin.is_unnamed && config.compatibility.behaviour().matches_policies_by_keys {
            self.origin.rabbit = Some(RabbitVersion::V4);
        }
        self
    }
}

/// A valid entry and its label in the report.
#[derive(Clone, Debug)]
struct Item<T> {
    label: String,
    value: T,
}

/// An object with the name of its virtual host, whose id is not known yet.
type InVhost<T> = (String, T);

/// A user entry.
#[derive(Clone, Debug)]
struct ReadUser {
    new: NewUser,
    /// A password that has not been hashed yet.
    password: Option<String>,
}

/// The failed entries without which a permission or a policy would do more than the document
/// intends.
#[derive(Clone, Debug, Default)]
struct FailedEntries {
    users: BTreeSet<String>,
    /// The user and virtual host of each permission.
    permissions: BTreeSet<(String, String)>,
    /// The user and virtual host of each topic permission. `None` matches any.
    topics: BTreeSet<(Option<String>, Option<String>)>,
    /// Each policy with its virtual host. `None` matches any.
    policies: Vec<Item<(Option<String>, Scope)>>,
    /// The exchanges, the queues and the sources of the bindings that could not be read.
    topology: Vec<InVhost<Destination>>,
}

impl FailedEntries {
    fn has_topic(&self, user: &str, vhost: &str) -> bool {
        let or_any = |name: &str| [Some(name.to_owned()), None];
        or_any(user).into_iter().any(|user| {
            let mut scopes = or_any(vhost).into_iter();
            scopes.any(|vhost| self.topics.contains(&(user.clone(), vhost)))
        })
    }
}
