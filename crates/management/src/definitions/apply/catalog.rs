//! Compares exchanges, bindings, policies, schedules, overrides and global parameters.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use tanda_model::{
    ExchangeSpec,
    manage::{
        policy::{PolicyEntry, SetParameter, ThrottleOverride},
        schedules::{ScheduleAction, ScheduleReport},
    },
    schedule::Progress,
    settings::KeyTable,
};

use super::{
    difference::{Difference, Label, changed_fields},
    outlook::Outlooks,
    snapshot::Snapshot,
};
use crate::{
    arguments,
    definitions::{
        Definitions, InVhost, Item, overrides,
        policy::{self, import::Origin},
        schedule,
    },
    settings,
};

pub(super) struct CatalogComparison<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) difference: &'a mut Difference,
    pub(super) outlooks: &'a mut Outlooks,
}

impl CatalogComparison<'_> {
    /// Keeps the entries that differ.
    pub(super) fn reduce(mut self, file: &mut Definitions) {
        file.global_parameters
            .retain(|it| self.parameter(&it.value));
        file.exchanges.retain(|it| self.exchange(it));
        self.bindings(file);
        file.policies
            .retain(|it| self.policy(&it.value, file.origin));
        self.schedules(file);
        file.overrides
            .retain(|it| self.throttle_override(&it.value));
    }

    fn parameter(&mut self, new: &SetParameter) -> bool {
        let mut all = self.snapshot.export.global_parameters.iter().flatten();
        let before = all
            .find(|it| it.name == new.key.name)
            .map(|it| json!({"value": it.value}));
        let value: Value = serde_json::from_str(&new.value).unwrap_or_default();
        let label = Label::new("global parameter", &new.key.name);
        self.difference
            .compare(None, label, before.as_ref(), &json!({"value": value}))
    }

    fn exchange(&mut self, item: &Item<InVhost<ExchangeSpec>>) -> bool {
        let (vhost, new) = &item.value;
        let all = self.snapshot.list(vhost, |it| &it.exchanges);
        let at = all.binary_search_by(|it| it.name.cmp(&new.name)).ok();
        let before = at.and_then(|at| all.get(at)).map(|it| {
            json!({
                "type": it.kind.name(), "durable": it.durable, "auto_delete": it.auto_delete,
                "internal": it.internal, "arguments": arguments::decode(&it.args),
            })
        });
        let after = json!({
            "type": new.kind, "durable": new.durable, "auto_delete": new.auto_delete,
            "internal": new.internal, "arguments": arguments::decode(&new.args),
        });
        if let Some(it) = before
            .as_ref()
            .and_then(|it| changed_fields(it, &after).pop())
        {
            let reason = format!(
                "{} cannot change from {} to {}; correct the entry, or use another name",
                it.name, it.before, it.after
            );
            self.difference.refuse(&item.label, &reason);
            return false;
        }
        self.difference.compare(
            Some(vhost),
            Label::exchange(&new.name),
            before.as_ref(),
            &after,
        )
    }

    fn bindings(&mut self, file: &mut Definitions) {
        let mut known = BTreeSet::new();
        for vhost in self.snapshot.vhosts.keys() {
            for it in self.snapshot.list(vhost, |it| &it.bindings) {
                known.insert(
                    Label::binding(&it.source, &it.destination, &it.key, &it.args).in_vhost(vhost),
                );
            }
        }
        file.bindings.retain(|item| {
            let (vhost, it) = &item.value;
            let label = Label::binding(&it.source, &it.destination, &it.key, &it.args);
            known.insert(label.in_vhost(vhost))
                && self
                    .difference
                    .compare(Some(vhost), label, None, &Value::Null)
        });
    }

    fn policy(&mut self, (vhost, given): &InVhost<PolicyEntry>, origin: Origin) -> bool {
        let all = self.snapshot.list(vhost, |it| &it.policies);
        let current = all.iter().find(|it| it.id() == given.id());
        let values = current.map(|it| settings::of_policy(&it.policy.definition));
        let mut wanted = given.clone();
        match KeyTable::Policy(&given.policy.definition).stored(&values.unwrap_or_default()) {
            Ok(stored) => wanted.policy.definition = stored,
            // The check reports the problem.
            Err(_) => return true,
        }
        if let Some(rabbit) = origin.rabbit {
            rabbit.keep_reach(&mut wanted);
        }
        let fields = |it| without("name", json!(policy::to_export(None, it)));
        let differs = self.difference.compare(
            Some(vhost),
            Label::policy(given.id()),
            current.map(fields).as_ref(),
            &fields(&wanted),
        );
        if differs {
            self.outlooks.of(self.snapshot, vhost).set_policy(wanted);
        }
        differs
    }

    fn throttle_override(&mut self, (vhost, new): &InVhost<ThrottleOverride>) -> bool {
        let all = self.snapshot.list(vhost, |it| &it.overrides);
        let at = all.binary_search_by_key(&(&new.throttle, &new.bucket), |it| {
            (&it.throttle, &it.bucket)
        });
        let fields = |it| {
            let it = overrides::to_json(None, it);
            match new.counts {
                Some(_) => json!({"limits": it.limits, "counts": it.counts}),
                None => json!({"limits": it.limits}),
            }
        };
        let before = at.ok().and_then(|at| all.get(at)).map(fields);
        let label = Label::throttle_override(new);
        let differs = (self.difference).compare(Some(vhost), label, before.as_ref(), &fields(new));
        let outlook = self.outlooks.of(self.snapshot, vhost);
        if differs {
            outlook.set_override(new);
        }
        differs
    }

    fn schedules(&mut self, file: &mut Definitions) {
        let mut known = BTreeMap::new();
        for vhost in self.snapshot.vhosts.keys() {
            for (queue, it) in self.snapshot.list(vhost, |it| &it.schedules) {
                known.insert(Label::schedule(queue, &it.name).in_vhost(vhost), it);
            }
        }
        let fields = |it: &ScheduleReport| json!(schedule::export(it));
        file.schedules.retain_mut(|item| {
            let (vhost, entry) = &mut item.value;
            let new = &entry.request;
            let label = Label::schedule(&new.queue, &new.name);
            let current = known.get(&label.in_vhost(vhost)).copied();
            let was_paused = current.map(|it| it.progress.is_paused);
            // An entry without the field must not undo an operator's pause.
            let is_paused = entry.paused.or(was_paused).unwrap_or(false);
            entry.action = match (was_paused, is_paused) {
                (Some(false), true) => Some(ScheduleAction::Pause),
                (Some(true), false) => Some(ScheduleAction::Resume),
                _ => None,
            };
            let wanted = ScheduleReport {
                name: new.name.clone(),
                spec: (*new.spec).clone(),
                progress: Progress {
                    is_paused,
                    ..Progress::default()
                },
                refusal: None,
            };
            self.difference.compare(
                Some(vhost),
                label,
                current.map(fields).as_ref(),
                &fields(&wanted),
            )
        });
    }
}

fn without(field: &str, mut object: Value) -> Value {
    if let Value::Object(fields) = &mut object {
        fields.remove(field);
    }
    object
}
