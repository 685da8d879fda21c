//! Splits a document into valid entries and a report of the others.

mod objects;

use std::collections::BTreeSet;

use serde_json::Value;
use tanda_api::definitions::entry_label;
use tanda_model::{Destination, PolicyKind, Subject, manage::quotas::ChangeQuota};

use super::{
    Definitions, FailedEntries, Item,
    document::{self, Document},
    entry::{Entry, Object, Rejection},
    limits,
    metadata::MetadataChange,
    policy::{reach::RabbitVersion, scope::Scope},
    report::{MESSAGES_MAX, Report, quote},
    unsupported,
};
use crate::collections::CollectTree;

/// Top-level keys that describe the export and define nothing.
const DESCRIPTIVE_KEYS: [&str; 8] = [
    "rabbit_version",
    "rabbitmq_version",
    "product_name",
    "product_version",
    "rabbitmq_definition_format",
    "original_cluster_name",
    "original_vhost_name",
    "explanation",
];
/// Top-level keys with the settings of the virtual host, in an export of a single one.
const VHOST_KEYS: [&str; 4] = ["metadata", "description", "limits", "default_queue_type"];
/// Lists that an import into one virtual host leaves out, as RabbitMQ does.
const BROKER_LISTS: [&str; 5] = [
    "vhosts",
    "users",
    "permissions",
    "topic_permissions",
    "global_parameters",
];

/// An entry takes some hundred bytes, however short its text is. The largest export has fewer.
const ENTRIES_MAX: usize = 3_000_000;

/// How a reader treats what it would have to ignore.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Strictness {
    /// It reports such a part as skipped.
    Lenient,
    /// It refuses such a part, because ignoring a misspelled field would reset a setting.
    Exact,
}

/// Reads a document. With `vhost`, its policies and topology go into that virtual host.
///
/// # Errors
/// When the bytes are not a definitions document at all.
pub(crate) fn read(bytes: &[u8], vhost: Option<&str>) -> Result<Definitions, String> {
    read_with(bytes, vhost, Strictness::Lenient)
}

/// See [`read`].
pub(crate) fn read_with(
    bytes: &[u8],
    vhost: Option<&str>,
    strictness: Strictness,
) -> Result<Definitions, String> {
    let text = tanda_text::decode(bytes).map_err(|error| error.to_string())?;
    let mut document = document::split(&text)?;
    let lists = document
        .iter()
        .filter(|(_, it)| document::items(it).is_some());
    let lists = lists.map(|(key, _)| key.clone()).collect_tree();
    let mut header = Object::new();
    for key in DESCRIPTIVE_KEYS.into_iter().chain(VHOST_KEYS) {
        if let Some(value) = document.remove(key) {
            let value = document::parse(value).map_err(|problem| format!("{key} {problem}"))?;
            header.insert(key.to_owned(), value);
        }
    }
    let mut reader = Reader {
        is_exact: strictness == Strictness::Exact,
        document,
        header,
        vhost,
        has_list: false,
        entry_count: 0,
        origins: BTreeSet::new(),
        limits: Vec::new(),
        failed: FailedEntries::default(),
        report: Report::default(),
    };
    let mut definitions = Definitions {
        lists,
        vhosts: reader.list("vhosts", objects::vhost)?,
        users: reader.list("users", objects::user)?,
        permissions: reader.list("permissions", objects::permissions)?,
        topic_permissions: reader.list("topic_permissions", objects::topic_permissions)?,
        exchanges: reader.list("exchanges", objects::exchange)?,
        queues: reader.list("queues", objects::queue)?,
        bindings: reader.list("bindings", objects::binding)?,
        policies: reader.list("policies", |it| objects::policy(it, PolicyKind::Regular))?,
        schedules: reader.list("tanda_schedules", super::schedule::read)?,
        overrides: reader.list(super::overrides::LIST, super::overrides::read)?,
        ..Definitions::default()
    };
    if omits_classic_type(&reader.header) {
        for queue in &mut definitions.queues {
            queue.value.1.is_type_open = false;
        }
    }
    definitions.origin.rabbit = RabbitVersion::of(&reader.header);
    definitions.origin.is_unnamed = definitions.origin.rabbit.is_none()
        && reader.header.get("product_name").is_none_or(Value::is_null);
    definitions
        .policies
        .extend(reader.list("parameters", objects::parameter)?);
    definitions.global_parameters = reader.list("global_parameters", objects::global_parameter)?;
    for (list, kind) in [
        ("operator_policies", PolicyKind::Operator),
        ("tanda_policies", PolicyKind::Regular),
        ("tanda_operator_policies", PolicyKind::Operator),
    ] {
        definitions
            .policies
            .extend(reader.list(list, |it| objects::policy(it, kind))?);
    }
    definitions.vhosts.extend(reader.own_vhost());
    reader.report_origins()?;
    reader.other_keys()?;
    Ok(Definitions {
        limits: reader.limits,
        failed: reader.failed,
        report: reader.report,
        ..definitions
    })
}

/// Whether this is an export of 0.1, in which a classic queue can have `settings` and no type.
fn omits_classic_type(header: &Object) -> bool {
    let text = |key| header.get(key).and_then(Value::as_str).unwrap_or_default();
    text("product_name") == "Tanda" && text("product_version").starts_with("0.1.")
}

struct Reader<'a> {
    /// The keys that have not been read yet.
    document: Document<'a>,
    /// The descriptive keys, and the settings of the virtual host.
    header: Object,
    vhost: Option<&'a str>,
    is_exact: bool,
    has_list: bool,
    entry_count: usize,
    /// The other virtual hosts whose objects go into the target.
    origins: BTreeSet<String>,
    /// The limits from the entries of all lists.
    limits: Vec<Item<ChangeQuota>>,
    failed: FailedEntries,
    report: Report,
}

impl Reader<'_> {
    /// The valid entries of a list; the others are reported.
    fn list<T>(
        &mut self,
        list: &str,
        read: impl Fn(&mut Entry) -> Result<T, Rejection>,
    ) -> Result<Vec<Item<T>>, String> {
        let mut items = Vec::new();
        self.has_list |= self.document.contains_key(list);
        let Some(values) = self.document.remove(list).filter(|it| it.get() != "null") else {
            return Ok(items);
        };
        let Some(values) = document::items(values) else {
            self.malformed(list, list, "must be an array");
            return Ok(items);
        };
        for (index, value) in values.enumerate() {
            self.entry_count += 1;
            if self.entry_count > ENTRIES_MAX {
                return Err(format!(
                    "the document has more than {ENTRIES_MAX} entries; split it"
                ));
            }
            match document::parse(value) {
                Ok(value) => {
                    if let Some((label, entry)) = self.entry(list, index, value) {
                        items.extend(self.item(list, label, entry, &read));
                    }
                }
                // Without its name, the access that the entry should replace would stay unnoticed.
                Err(problem) if BROKER_LISTS.contains(&list) => {
                    return Err(format!("{list}[{index}] {problem}"));
                }
                Err(problem) => self.malformed(list, &format!("{list}[{index}]"), &problem),
            }
            if self.report.refused.count() > MESSAGES_MAX {
                let first = self.report.refused.lines().swap_remove(0);
                return Err(format!(
                    "more than {MESSAGES_MAX} entries are invalid; the first is {first}"
                ));
            }
        }
        Ok(items)
    }

    /// Reads an entry, or reports why it is left out.
    fn item<T>(
        &mut self,
        list: &str,
        label: String,
        mut entry: Entry,
        read: impl Fn(&mut Entry) -> Result<T, Rejection>,
    ) -> Option<Item<T>> {
        let owned = |key| entry.peek(key).map(str::to_owned);
        let (name, scope) = (owned("name"), (owned("user"), owned("vhost")));
        if list == "parameters" && entry.peek("component") == Some(limits::COMPONENT) {
            let vhost = scope.1.as_deref().unwrap_or("/");
            let value = entry.take("value").unwrap_or_default();
            self.vhost_limits(&label, vhost, Some(value));
            return None;
        }
        let unread = entry.clone();
        let value = read(&mut entry).and_then(|value| {
            match (list, name.as_deref()) {
                ("vhosts", Some(name)) => self.vhost_limits(&label, name, entry.take("limits")),
                // Without its limits, the user could use more than the document intends.
                ("users", Some(name)) => {
                    self.add_limits(&label, Subject::User(name.into()), entry.take("limits"))?;
                }
                _ => {}
            }
            if self.is_exact {
                entry.deny_ignored()?;
            }
            Ok(value)
        });
        match value {
            Ok(value) => {
                for note in entry.finish() {
                    self.report.skipped.add(&label, note);
                }
                return Some(Item { label, value });
            }
            Err(Rejection::Skipped(reason)) => self.report.skipped.add(&label, reason),
            Err(Rejection::Invalid(reason)) => {
                self.report.refused.add(&label, reason);
                self.note_for_policies(list, &label, unread);
                if list == "users" {
                    self.failed.users.extend(name);
                } else if list == "topic_permissions" {
                    self.failed.topics.insert(scope);
                } else if let ("permissions", (Some(user), vhost)) = (list, scope) {
                    let vhost = vhost.unwrap_or_else(|| "/".to_owned());
                    self.failed.permissions.insert((user, vhost));
                }
            }
        }
        None
    }

    /// Keeps what the document's policies need to know about an invalid entry.
    fn note_for_policies(&mut self, list: &str, label: &str, mut entry: Entry) {
        // An entry without a name may not be an object, and its virtual host is then unknown.
        let is_known = entry
            .peek("name")
            .or_else(|| entry.peek("source"))
            .or_else(|| entry.peek("vhost"))
            .is_some();
        let vhost = entry.text_or("vhost", "/").ok().filter(|_| is_known);
        let list = list.strip_prefix("tanda_").unwrap_or(list);
        let object = match list {
            "exchanges" => entry.text("name").map(Destination::Exchange),
            "bindings" => entry.text("source").map(Destination::Exchange),
            "queues" => entry.text("name").map(Destination::Queue),
            "policies" | "operator_policies" | "parameters" => {
                let kind = if list == "policies" {
                    PolicyKind::Regular
                } else {
                    PolicyKind::Operator
                };
                let (label, value) = (label.to_owned(), (vhost, Scope::of_invalid(kind, entry)));
                return self.failed.policies.push(Item { label, value });
            }
            _ => return,
        };
        self.failed.topology.extend(vhost.zip(object.ok()));
    }

    /// Invalid limits do not fail the virtual host, because all its objects would fail with it.
    fn vhost_limits(&mut self, label: &str, name: &str, value: Option<Value>) {
        if let Err(reason) = self.add_limits(label, Subject::Vhost(name.into()), value) {
            self.report.refused.add(label, reason);
        }
    }

    fn add_limits(
        &mut self,
        label: &str,
        subject: Subject,
        value: Option<Value>,
    ) -> Result<(), String> {
        let changes = value.map_or_else(|| Ok(Vec::new()), |it| limits::read(&it))?;
        if !changes.is_empty() || self.is_exact {
            self.limits.push(Item {
                label: label.to_owned(),
                value: ChangeQuota { subject, changes },
            });
        }
        Ok(())
    }

    /// An item of a list with its label, unless it is no object or has no place in this import.
    fn entry(&mut self, list: &str, index: usize, value: Value) -> Option<(String, Entry)> {
        let Value::Object(mut fields) = value else {
            self.malformed(list, &format!("{list}[{index}]"), "must be an object");
            return None;
        };
        super::keys::upgrade(&self.header, list, &mut fields);
        let is_broker_wide = BROKER_LISTS.contains(&list);
        let target = self.vhost.filter(|_| !is_broker_wide);
        let own = target.and_then(|vhost| fields.insert("vhost".to_owned(), vhost.into()));
        let entry = Entry::new(fields);
        let label = entry_label(list, index, |key| entry.peek(key));
        if self.vhost.is_some() && is_broker_wide && self.is_exact {
            let reason = "it belongs to the whole broker; apply it from a file without --vhost";
            self.report.refused.add(&label, reason);
            return None;
        }
        if self.vhost.is_some() && is_broker_wide {
            let reason = "an import into one virtual host leaves this list out";
            self.report.skipped.add(&label, reason);
            return None;
        }
        if let Some(Value::String(own)) = own.filter(|own| own.as_str() != target) {
            if self.is_exact {
                let reason = format!(
                    "it belongs to the virtual host {}; remove it or its \"vhost\"",
                    quote(&own)
                );
                self.report.refused.add(&label, reason);
                return None;
            }
            self.origins.insert(own);
        }
        Some((label, entry))
    }

    fn malformed(&mut self, list: &str, label: &str, reason: &str) {
        self.report.refused.add(label, format_args!("it {reason}"));
        self.note_for_policies(list, label, Entry::default());
        if list == "topic_permissions" {
            self.failed.topics.insert((None, None));
        }
    }

    /// The settings of the virtual host, in an export of a single one. Empty values are left out,
    /// so that an import into another virtual host does not erase its metadata.
    fn own_vhost(&mut self) -> Option<Item<(String, MetadataChange)>> {
        let keys = VHOST_KEYS.into_iter();
        let settings = keys.filter_map(|key| self.header.remove_entry(key));
        let mut settings: Object = settings.collect();
        let resets = self.is_exact && !settings.is_empty();
        if let Some(Value::Object(metadata)) = settings.get_mut("metadata") {
            metadata.retain(|_, value| !unsupported::is_empty(value));
        }
        settings.retain(|_, value| !unsupported::is_empty(value));
        if settings.is_empty() && !resets {
            return None;
        }
        let name = self.vhost.unwrap_or("/").to_owned();
        let label = format!("virtual host {}", quote(&name));
        let mut entry = Entry::new(settings);
        self.vhost_limits(&label, &name, entry.take("limits"));
        let value = (name, objects::metadata(&mut entry));
        if self.is_exact
            && let Err(reason) = entry.deny_ignored()
        {
            self.report.refused.add(&label, reason);
            return None;
        }
        for note in entry.finish() {
            self.report.skipped.add(&label, note);
        }
        Some(Item { label, value })
    }

    /// Reports objects that go into another virtual host than they were exported from.
    fn report_origins(&mut self) -> Result<(), String> {
        let target = self.vhost.unwrap_or("/");
        let origin = self.header.get("original_vhost_name");
        let origin = origin.and_then(Value::as_str).filter(|it| *it != target);
        if let (Some(origin), None, true) = (origin, self.vhost, self.is_exact) {
            let origin = quote(origin);
            return Err(format!(
                "the document was exported from virtual host {origin}; pass --vhost"
            ));
        }
        self.origins
            .extend(origin.filter(|_| !self.is_exact).map(str::to_owned));
        let changes = self.origins.iter().take(MESSAGES_MAX).map(|it| {
            let (origin, target) = (quote(it), quote(target));
            format!("the objects of virtual host {origin} are imported into {target}")
        });
        self.report.vhost_changes = changes.collect();
        Ok(())
    }

    /// Reports the remaining top-level keys.
    fn other_keys(&mut self) -> Result<(), String> {
        let unknown = std::mem::take(&mut self.document);
        let known = "the lists are vhosts, users, permissions, topic_permissions, \
                     global_parameters, parameters, policies, exchanges, queues, bindings, \
                     tanda_schedules and tanda_throttle_limits";
        if !self.has_list && !unknown.is_empty() {
            let keys: Vec<_> = unknown.keys().map(|key| quote(key)).collect();
            let keys = keys.join(", ");
            return Err(format!("nothing to import: unknown keys {keys}; {known}"));
        }
        for key in unknown.keys() {
            let (label, reason) = (quote(key), format!("unknown key; {known}"));
            // Ignoring a misspelled list of topic permissions would lift its restrictions.
            let letters = key.to_lowercase().replace(['_', '-', ' '], "");
            if self.is_exact || letters.starts_with("topicperm") {
                self.failed.topics.insert((None, None));
                self.report.refused.add(&label, reason);
            } else {
                self.report.skipped.add(&label, reason);
            }
        }
        Ok(())
    }
}
