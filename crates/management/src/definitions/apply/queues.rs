//! Compares each queue with the one that its entry would create in an empty broker.

use std::collections::BTreeMap;

use serde_json::Value;
use tanda_model::{
    Defaults, VhostId, VhostMetadata,
    admin::admin_call,
    manage::policy::SetVhostMetadata,
    settings::{
        Changes, DeadLetterTarget, KeyValue, QueueDefinition, Setting, SettingValue, Values,
    },
};
use tanda_runtime::client::ClientError;

use super::{
    difference::{Difference, Label},
    outlook::Outlooks,
    snapshot::Snapshot,
    steps::QueueUpdate,
};
use crate::{
    admin::Admin,
    arguments,
    definitions::{
        Definitions, Item, Queue, Refusal,
        dry_run::{self, DryRun},
        entry::Object,
        queue::import::QueueImport,
        target::unanswered,
    },
    settings::{self, json},
};

pub(super) struct QueueComparison<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) difference: &'a mut Difference,
    pub(super) outlooks: &'a mut Outlooks,
    /// An engine without queues and policies.
    pub(super) scratch: DryRun,
    pub(super) defaults: Defaults,
}

impl QueueComparison<'_> {
    /// Keeps the entries of new queues, and returns the updates of the others.
    pub(super) fn reduce(mut self, file: &mut Definitions) -> Vec<QueueUpdate> {
        let mut metadata = BTreeMap::new();
        for (name, (_, it)) in &self.snapshot.vhosts {
            metadata.insert(name, it.clone());
        }
        for (name, change) in file.vhosts.iter().map(|it| &it.value) {
            metadata.insert(name, change.clone().apply(VhostMetadata::default()));
        }
        let mut updates = Vec::new();
        file.queues.retain_mut(
            |Item {
                 label,
                 value: (vhost, queue),
             }| {
                let metadata = metadata.get(vhost).cloned().unwrap_or_default();
                self.queue(vhost, queue, metadata, &mut updates)
                    .unwrap_or_else(|reason| {
                        self.difference.refuse(label, &reason);
                        false
                    })
            },
        );
        updates
    }

    /// Returns whether the entry must be imported.
    fn queue(
        &mut self,
        vhost: &str,
        queue: &mut Queue,
        metadata: VhostMetadata,
        updates: &mut Vec<QueueUpdate>,
    ) -> Result<bool, String> {
        let current = self.outlooks.of(self.snapshot, vhost).current(&queue.name);
        if queue.is_automatic() && !queue.has_settings() {
            return Ok(true);
        }
        if queue.is_automatic() || current.as_ref().is_some_and(|it| it.is_dead_letter_queue) {
            return Err(AUTOMATIC.to_owned());
        }
        queue.choose_type(current.as_ref().map(|it| it.queue_type));
        queue.declare_dead_letter_queue();
        let mut wanted = dry_run::finish(self.create(queue, metadata)).map_err(unanswered)??;
        let label = Label::queue(&queue.name);
        if let Some(current) = &current {
            self.adapt(current, &mut wanted)?;
            self.warn(&label.in_vhost(vhost), current, &wanted);
        }
        let before = current.as_ref().map(fields);
        let differs =
            self.difference
                .compare(Some(vhost), label, before.as_ref(), &fields(&wanted));
        let outlook = self.outlooks.of(self.snapshot, vhost);
        let Some(current) = current else {
            outlook.set_queue(&queue.name, wanted);
            return Ok(differs);
        };
        let own = changes(&current.values, &wanted.values);
        let partner = changes(&current.dead_letter_values, &wanted.dead_letter_values);
        let mut next = current.clone();
        if differs {
            let changed = current.changed(&own, &self.defaults);
            let changed =
                changed.and_then(|it| it.with_dead_letter_changes(&partner, &self.defaults));
            next = changed.map_err(|it| it.problem)?;
        }
        outlook.set_queue(&queue.name, next);
        // The dead-letter queue goes first, so that it has room for what its source then removes.
        for (name, changes) in [
            (format!("{}.dlq", queue.name), partner),
            (queue.name.clone(), own),
        ] {
            if differs && !changes.0.is_empty() {
                updates.push(QueueUpdate {
                    vhost: vhost.to_owned(),
                    name,
                    changes,
                });
            }
        }
        Ok(false)
    }

    /// Only an engine knows all defaults that a new queue gets.
    async fn create(
        &mut self,
        queue: &Queue,
        metadata: VhostMetadata,
    ) -> Result<Result<QueueDefinition, String>, ClientError> {
        let target = &mut self.scratch;
        let vhost = VhostId::DEFAULT;
        // The check reports invalid metadata.
        drop(target.ask(SetVhostMetadata { vhost, metadata }).await?);
        let outcome = QueueImport {
            target,
            vhost,
            queue,
        }
        .run()
        .await?;
        let created = settings::definition(target, vhost, &queue.name).await?;
        let name = queue.name.clone();
        drop(
            target
                .ask(admin_call::RemoveIdleQueue { vhost, name })
                .await?,
        );
        Ok(match outcome {
            Ok(()) => created.ok_or_else(|| "the queue was not created".to_owned()),
            Err(Refusal::Missing(reason) | Refusal::Invalid(reason)) => Err(reason),
        })
    }

    /// Accounts for what is fixed when a queue is created.
    fn adapt(&self, current: &QueueDefinition, wanted: &mut QueueDefinition) -> Result<(), String> {
        if current.exclusive {
            return Err("a connection has an exclusive queue of this name; use another".to_owned());
        }
        for ((field, old), (_, new)) in fixed(current).into_iter().zip(fixed(wanted)) {
            if old != new {
                return Err(format!(
                    "{field} cannot change from {old} to {new}; write \"{field}\": {old} in the \
                     entry, or use another name"
                ));
            }
        }
        // A redeclaration must repeat these, although they have no effect.
        for key in ["x-queue-mode", "x-queue-version"] {
            let [old, new] = [&current.args, &wanted.args]
                .map(|it| arguments::decode(it).get(key).cloned().unwrap_or_default());
            if old != new {
                return Err(format!(
                    "{key} cannot change from {old} to {new}; correct the entry"
                ));
            }
        }
        let target = wanted.resolve(&self.defaults).dead_letter_target;
        let needs_partner =
            target == DeadLetterTarget::Paired || wanted.dead_letter_values != Values::default();
        if needs_partner && !current.is_paired {
            return Err(NOT_PAIRED.to_owned());
        }
        // By default, a queue that has an automatic dead-letter queue uses it.
        if current.is_paired && target == DeadLetterTarget::None {
            wanted
                .values
                .set(Setting::DeadLetterQueue, Some(SettingValue::Flag(false)));
        }
        Ok(())
    }

    fn warn(&mut self, entry: &str, current: &QueueDefinition, wanted: &QueueDefinition) {
        // An update changes settings, and not the stored arguments.
        let old = arguments::decode(&current.args);
        for (key, value) in arguments::decode(&wanted.args)
            .as_object()
            .into_iter()
            .flatten()
        {
            if Setting::from_argument(key.as_bytes()).is_none() && old.get(key) != Some(value) {
                self.difference.report.warnings.push(format!(
                    "{entry} does not get the argument {key:?}, which is not a setting; correct or \
                     remove it"
                ));
            }
        }
    }
}

fn fixed(queue: &QueueDefinition) -> [(&'static str, Value); 3] {
    [
        ("type", queue.queue_type.name().into()),
        ("durable", queue.durable.into()),
        ("auto_delete", queue.auto_delete.into()),
    ]
}

fn fields(queue: &QueueDefinition) -> Value {
    let object = |values: &Values| -> Object {
        values
            .iter()
            .map(|(it, _)| (it.name().to_owned(), exported(values, it)))
            .collect()
    };
    let mut all = object(&queue.values);
    all.extend(fixed(queue).map(|(field, value)| (field.to_owned(), value)));
    all.insert(
        "dead_letter_queue_settings".to_owned(),
        object(&queue.dead_letter_values).into(),
    );
    all.into()
}

/// Stored values of one meaning can differ in the order of fields and in the types of integers.
fn exported(values: &Values, setting: Setting) -> Value {
    json::value(
        values
            .get(setting)
            .map(|it| KeyValue(setting, it).exported())
            .as_ref(),
    )
}

fn changes(from: &Values, to: &Values) -> Changes {
    let differs = |it| exported(from, it) != exported(to, it);
    // The first delay alone would raise the maximum.
    let ms = |it| to.get(it)?.as_integer();
    let needs_max = differs(Setting::RetryInitial)
        && ms(Setting::RetryMax).is_some_and(|it| Some(it) < ms(Setting::RetryInitial));
    let all = Setting::ALL.iter().copied();
    let changed = all.filter(|it| differs(*it) || *it == Setting::RetryMax && needs_max);
    Changes(changed.map(|it| (it, to.get(it).cloned())).collect())
}

const AUTOMATIC: &str = "the entry of an automatic dead-letter queue takes only \
                         \"automatic\": true; put its settings into \
                         \"dead_letter_queue_settings\" of its source";
const NOT_PAIRED: &str = "only a new queue can get an automatic dead-letter queue; add an entry \
                          for another queue, and name that in \"dead-letter-queue\"";
