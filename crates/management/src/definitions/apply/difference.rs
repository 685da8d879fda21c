//! Names objects, and describes how their fields change without revealing a secret.

use std::{cmp::Ordering, collections::BTreeSet, fmt};

use serde_json::Value;
use tanda_api::definitions::apply::{ApplyReport, ChangeAction, FieldChange, ObjectChange};
use tanda_model::{Destination, PolicyKind, manage::policy::ThrottleOverride, settings::Setting};

use crate::{
    arguments,
    collections::CollectTree,
    definitions::{
        Report,
        report::{MESSAGES_MAX, quote},
    },
    json_text::shortened,
};

/// The fields that may hold a secret, beside scripts. `value` is that of a global parameter.
const SECRETS: [&str; 4] = ["password", "payload", "headers", "value"];

/// Identifies an object within its virtual host.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Label(pub(super) String);

impl Label {
    pub(super) fn new(kind: &str, name: &str) -> Self {
        Self(format!("{kind} {}", quote(name)))
    }

    pub(super) fn queue(name: &str) -> Self {
        Self::new("queue", name)
    }

    pub(super) fn exchange(name: &str) -> Self {
        Self::new("exchange", name)
    }

    pub(super) fn destination(destination: &Destination) -> Self {
        match destination {
            Destination::Queue(name) => Self::queue(name),
            Destination::Exchange(name) => Self::exchange(name),
        }
    }

    pub(super) fn policy((kind, name): (PolicyKind, &str)) -> Self {
        match kind {
            PolicyKind::Regular => Self::new("policy", name),
            PolicyKind::Operator => Self::new("operator policy", name),
        }
    }

    pub(super) fn schedule(queue: &str, name: &str) -> Self {
        Self(format!(
            "schedule {} of queue {}",
            quote(name),
            quote(queue)
        ))
    }

    pub(super) fn throttle_override(entry: &ThrottleOverride) -> Self {
        let bucket = Value::from(entry.bucket.as_slice());
        Self(format!(
            "override of throttle {} for bucket {bucket}",
            quote(&entry.throttle)
        ))
    }

    pub(super) fn binding(source: &str, destination: &Destination, key: &str, args: &[u8]) -> Self {
        let text = format!(
            "binding from {} to {} with key {}",
            quote(source),
            Self::destination(destination),
            quote(key)
        );
        if args.is_empty() {
            return Self(text);
        }
        let mut args = arguments::decode(args);
        args.sort_all_objects();
        Self(format!("{text} and arguments {args}"))
    }

    pub(super) fn in_vhost(&self, vhost: &str) -> String {
        format!("{self} in virtual host {}", quote(vhost))
    }
}

impl fmt::Display for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The changes and refusals that the comparisons have found.
pub(super) struct Difference {
    pub(super) report: ApplyReport,
    seen: BTreeSet<String>,
}

impl Difference {
    pub(super) fn new(read: &Report) -> Self {
        Self {
            report: ApplyReport {
                refused: read.refused.lines(),
                skipped: read.skipped.lines(),
                ..ApplyReport::default()
            },
            seen: BTreeSet::new(),
        }
    }

    /// Records how an object's fields change, and returns whether the object changes.
    pub(super) fn compare(
        &mut self,
        vhost: Option<&str>,
        label: Label,
        before: Option<&Value>,
        after: &Value,
    ) -> bool {
        let entry = vhost.map_or_else(|| label.to_string(), |it| label.in_vhost(it));
        // Two entries would undo each other in every run.
        if let Some(entry) = self.seen.replace(entry) {
            self.refuse(&entry, "the document has it twice; remove one entry");
            return false;
        }
        let fields = changed_fields(before.unwrap_or(&Value::Null), after);
        let action = match before {
            None => ChangeAction::Create,
            Some(_) if fields.is_empty() => return false,
            Some(_) => ChangeAction::Update,
        };
        self.report.changes.push(ObjectChange {
            action,
            object: label.0,
            vhost: vhost.map(str::to_owned),
            fields,
        });
        true
    }

    pub(super) fn refuse(&mut self, entry: &str, reason: &str) {
        let refused = &mut self.report.refused;
        match refused.len().cmp(&MESSAGES_MAX) {
            Ordering::Less => refused.push(shortened(format!("{entry}: {reason}"))),
            Ordering::Equal => refused.push("and more, which are not listed".to_owned()),
            Ordering::Greater => {}
        }
    }
}

/// Compares two JSON objects, and the objects in them field by field.
pub(super) fn changed_fields(before: &Value, after: &Value) -> Vec<FieldChange> {
    let objects = [before, after].into_iter().filter_map(Value::as_object);
    let names: BTreeSet<_> = objects.flat_map(|it| it.keys()).collect_tree();
    let mut all = Vec::new();
    for name in names {
        let values = [before, after].map(|it| it.get(name).unwrap_or(&Value::Null));
        let [old, new] = values;
        if old == new {
            continue;
        }
        let is_secret = SECRETS.contains(&name.as_str())
            || Setting::from_name(name).is_some_and(Setting::is_script);
        if !is_secret && values.iter().all(|it| it.is_object() || it.is_null()) {
            let inner = changed_fields(old, new).into_iter();
            all.extend(inner.map(|it| FieldChange {
                name: format!("{name}.{}", it.name),
                ..it
            }));
        } else {
            let [before, after] = values.map(|it| match is_secret && !it.is_null() {
                true => "(hidden)".into(),
                false => it.clone(),
            });
            all.push(FieldChange {
                name: name.clone(),
                before,
                after,
            });
        }
    }
    all
}
