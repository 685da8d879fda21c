//! Selects the source's definitions that the target imports.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use tanda_api::definitions::entry_label;

use super::{
    finding::finding,
    history::{self, History},
    report::Report,
};
use crate::{
    commands::migrate::{
        api::{Queue, Queues, list, name_in, text},
        refusals,
    },
    failure::Failure,
};

/// Other parameters belong to plugins, and can hold the passwords of other brokers.
pub(super) const COMPONENTS: [&str; 2] = ["operator_policy", "vhost-limits"];

/// The lists whose entries an import would replace, and what they hold.
const REPLACED: [(&str, &str); 9] = [
    ("users", "user"),
    ("permissions", "permissions of"),
    ("topic_permissions", "topic permissions of"),
    ("global_parameters", "global parameter"),
    ("policies", "policy"),
    ("tanda_policies", "policy"),
    ("parameters", "parameter"),
    ("tanda_operator_policies", "parameter"),
    ("tanda_throttle_limits", "override of"),
];
/// The fields in which RabbitMQ and Tanda export equal entries alike.
pub(super) const COMPARED: [&str; 10] = [
    "password_hash",
    "tags",
    "configure",
    "write",
    "read",
    "value",
    "pattern",
    "apply-to",
    "priority",
    "definition",
];

pub(super) struct Document(pub(super) Value);

impl Document {
    /// Keeps one virtual host, and the users who have permissions in it.
    pub(super) fn select_vhost(&mut self, vhost: &str) -> Result<(), Failure> {
        self.retain(|name, it| match name {
            "vhosts" => text(it, "name") == vhost,
            _ => name == "users" || text(it, "vhost") == vhost,
        });
        let permissions = list(&self.0, "permissions").iter();
        let users: BTreeSet<_> = permissions.map(|it| text(it, "user").to_owned()).collect();
        self.retain(|name, it| name != "users" || users.contains(text(it, "name")));
        if list(&self.0, "vhosts").is_empty() {
            let text = format!("the source has no virtual host {vhost:?}; check --vhost");
            return Err(Failure::NotFound(text));
        }
        Ok(())
    }

    /// Adds the default queue types in the list of `vhosts`, which RabbitMQ 3.12 does not export.
    pub(super) fn keep_queue_types(&mut self, vhosts: &[Value], queues: &Queues) {
        const KEY: &str = "default_queue_type";
        let defaults = vhosts.iter().map(|it| (text(it, "name"), text(it, KEY)));
        let defaults: BTreeMap<_, _> = defaults
            .filter(|(_, kind)| !["", "undefined", "classic"].contains(kind))
            .collect();
        for vhost in self.list_mut("vhosts") {
            if let Some(kind) = defaults.get(text(vhost, "name")) {
                set_in(vhost, "metadata", KEY, kind);
            }
        }
        // A queue that is older than its virtual host's default has no argument for its type.
        for queue in self.list_mut("queues") {
            let is_classic = |it: &Queue| it.kind == "classic" && it.durable && !it.auto_delete;
            if defaults.contains_key(text(queue, "vhost"))
                && queues.get(&name_in(queue, "name")).is_some_and(is_classic)
            {
                set_in(queue, "arguments", "x-queue-type", "classic");
            }
        }
    }

    /// Removes what Tanda cannot use, and adds the transient queues that an export omits.
    pub(super) fn adapt(&mut self, queues: &Queues) {
        let is_wanted = |id| queues.get(&id).is_none_or(is_imported);
        self.retain(|name, it| match name {
            "parameters" => COMPONENTS.contains(&text(it, "component")),
            "global_parameters" => {
                let name = text(it, "name");
                name != "internal_cluster_id"
                    && !name.starts_with(refusals::PREFIX)
                    && !name.starts_with(history::PREFIX)
            }
            "queues" => is_wanted(name_in(it, "name")),
            "bindings" if text(it, "destination_type") == "queue" => {
                is_wanted(name_in(it, "destination"))
            }
            _ => true,
        });
        let Some(Value::Array(entries)) = self.0.get_mut("queues") else {
            return;
        };
        let exported: BTreeSet<_> = entries.iter().map(|it| name_in(it, "name")).collect();
        let is_missing = |it: &&Queue| !it.durable && is_imported(it) && !exported.contains(&it.id);
        entries.extend(queues.values().filter(is_missing).map(|it| {
            json!({
                "vhost": it.id.vhost,
                "name": it.id.name,
                "durable": false,
                "auto_delete": it.auto_delete,
                "arguments": it.arguments,
            })
        }));
    }

    /// An import must not replace the command's own login, or a limit that was raised on the
    /// target since the previous run.
    pub(super) fn omit_existing(&mut self, target: &Value, report: &mut Report) {
        let existing = REPLACED
            .iter()
            .flat_map(|(name, kind)| list(target, name).iter().map(|it| (label(kind, it), it)));
        let (existing, mut different) = (existing.collect::<BTreeMap<_, _>>(), Vec::new());
        self.retain(|name, entry| {
            let kind = REPLACED.iter().find(|(list, _)| *list == name);
            let found = kind.and_then(|(_, kind)| existing.get_key_value(&label(kind, entry)));
            if let Some((label, own)) = found
                && (COMPARED.iter().any(|key| own.get(key) != entry.get(key))
                    || name == "tanda_throttle_limits" && *own != entry)
            {
                different.push(label);
            }
            found.is_none()
        });
        let text = "Tanda has these already, and keeps its own passwords and values";
        report.differs.extend(finding(text, different));
        let schedules = list(&self.0, "tanda_schedules").iter();
        report.differs.extend(finding(
            "these schedules will run on both brokers; pause them on one",
            schedules.map(|it| report_label("tanda_schedules", it)),
        ));
    }

    /// Keeps all queues, so that Tanda compares them with its own, and the routes to new ones.
    /// Returns the labels of the omitted entries that Tanda lacks.
    pub(super) fn omit_imported(
        &mut self,
        history: &History,
        target: &Self,
        on_tanda: &Queues,
    ) -> Vec<String> {
        let binds_new_queue = |it: &Value| {
            text(it, "destination_type") == "queue"
                && !on_tanda.contains_key(&name_in(it, "destination"))
        };
        let bindings = list(&self.0, "bindings")
            .iter()
            .filter(|it| binds_new_queue(it));
        let exchanges: BTreeSet<_> = bindings.map(|it| name_in(it, "source")).collect();
        let existing: BTreeSet<_> = target
            .entries()
            .map(|(name, it)| report_label(name, it))
            .collect();
        let mut missing = Vec::new();
        self.retain(|name, it| {
            let is_needed = match name {
                "bindings" => binds_new_queue(it),
                "exchanges" => exchanges.contains(&name_in(it, "name")),
                _ => name == "queues",
            };
            let is_kept = is_needed || !history.covers(name, it);
            if !is_kept {
                missing.extend(Some(report_label(name, it)).filter(|it| !existing.contains(it)));
            }
            is_kept
        });
        missing
    }

    /// Users of the same name on both brokers may be different people.
    pub(super) fn report_grants(&self, users: &BTreeSet<String>, report: &mut Report) {
        let grants = list(&self.0, "permissions").iter();
        let grants = grants.filter(|it| users.contains(text(it, "user")));
        report.differs.extend(finding(
            "Tanda's own users gain the permissions of the source's users of the same name",
            grants.map(|it| label("user", it)),
        ));
    }

    pub(super) fn names(&self, name: &str) -> BTreeSet<String> {
        list(&self.0, name)
            .iter()
            .map(|it| text(it, "name").to_owned())
            .collect()
    }

    /// All entries, each with the name of its list.
    pub(super) fn entries(&self) -> impl Iterator<Item = (&str, &Value)> {
        let names = self
            .0
            .as_object()
            .into_iter()
            .flat_map(serde_json::Map::keys);
        names.flat_map(|name| list(&self.0, name).iter().map(|it| (name.as_str(), it)))
    }

    fn list_mut(&mut self, name: &str) -> impl Iterator<Item = &mut Value> {
        let entries = self.0.get_mut(name).and_then(Value::as_array_mut);
        entries.into_iter().flatten()
    }

    /// Filters the entries of all lists.
    fn retain(&mut self, mut keep: impl FnMut(&str, &Value) -> bool) {
        for (name, value) in self.0.as_object_mut().into_iter().flatten() {
            if let Value::Array(entries) = value {
                entries.retain(|it| keep(name, it));
            }
        }
    }
}

/// The client of an auto-delete queue declares it again, often under a new name. An imported copy
/// would then collect messages for ever.
fn is_imported(queue: &Queue) -> bool {
    queue.obstacle().is_none()
        && !(queue.auto_delete && queue.has_consumers_by_declaration() != Some(false))
}

/// Sets a key in one of an entry's objects.
fn set_in(entry: &mut Value, object: &str, key: &str, value: &str) {
    if let Value::Object(fields) = entry {
        let old = fields.get(object).and_then(Value::as_object);
        let mut new = old.cloned().unwrap_or_default();
        new.insert(key.to_owned(), value.into());
        fields.insert(object.to_owned(), new.into());
    }
}

/// The name of this entry in the broker's import report.
pub(super) fn report_label(list: &str, entry: &Value) -> String {
    entry_label(list, 0, |key| entry.get(key)?.as_str())
}

/// Identifies an entry of [`REPLACED`].
fn label(kind: &str, entry: &Value) -> String {
    let parts = [
        ("", "name"),
        ("", "user"),
        ("on ", "exchange"),
        ("", "throttle"),
        ("for ", "bucket"),
        ("in ", "vhost"),
    ];
    let is_limits = text(entry, "component") == "vhost-limits";
    let kind = if is_limits { "quota" } else { kind };
    let parts = parts
        .iter()
        .filter_map(|(words, key)| Some(format!(" {words}{}", entry.get(key)?)));
    format!("{kind}{}", parts.collect::<String>())
}
