//! What the broker stores about a queue's settings, and how requests change it.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tanda_wire::amqp::Table;

use super::{
    Changes, DefaultValue, KeyTable, KeyValue, QueueSettings, Resolver, Setting, SettingError,
    SettingValue, Values, conflicts,
};
use crate::{Defaults, KeyPart, MissingOrderingKey, Ordering, QueueKind};

/// Replaced values that a queue remembers: the first half of them, and the latest.
const REPLACED_MAX: usize = 64;

/// A set of defaults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum QueueType {
    /// Those of RabbitMQ's classic queues.
    Classic,
    /// Those of RabbitMQ's quorum queues.
    Quorum,
    /// Those of Fila and Amaquet.
    #[default]
    Fila,
}

impl QueueType {
    /// Every type.
    pub const ALL: [Self; 3] = [Self::Classic, Self::Quorum, Self::Fila];

    /// The value of `queue-type`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Quorum => "quorum",
            Self::Fila => "fila",
        }
    }

    /// The type of this name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.name() == name)
    }

    /// The type that RabbitMQ's tools and policies see.
    pub const fn kind(self) -> QueueKind {
        match self {
            Self::Classic | Self::Fila => QueueKind::Classic,
            Self::Quorum => QueueKind::Quorum,
        }
    }
}

/// The earliest format version that can hold a definition. Release 0.1.6 reads the first two
/// variants as a `bool`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Format {
    /// The record has named values.
    #[default]
    V5,
    /// The record has a fixed layout.
    V4,
    /// Like `V5`, and an idempotency key belongs to its tenant
    /// ([ADR 52](../../../../docs/development/adr/0052-keys-of-tenants.md)).
    V10,
}

impl Format {
    /// The format of a definition that no longer fits the fixed layout.
    #[must_use]
    pub const fn named(self) -> Self {
        match self {
            Self::V4 | Self::V5 => Self::V5,
            Self::V10 => Self::V10,
        }
    }
}

/// A queue's own settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueDefinition {
    /// Supplies the defaults.
    pub queue_type: QueueType,
    /// The queue survives a restart. Never set together with `exclusive`.
    pub durable: bool,
    /// The queue belongs to the declaring connection and is deleted with it.
    pub exclusive: bool,
    /// The queue is deleted when its last consumer ends.
    pub auto_delete: bool,
    /// The queue was created with an automatic dead-letter queue.
    pub is_paired: bool,
    /// The queue is such a dead-letter queue.
    pub is_dead_letter_queue: bool,
    /// Decides the layout of the record, and the default of `dedup-key`.
    pub format: Format,
    /// The scripts are from release 0.1.1, whose only runtime configuration is that of
    /// `fila.vhost`.
    pub reads_fila_config: bool,
    /// The declared arguments, for listings and redeclarations: an AMQP field table.
    pub args: Bytes,
    /// The values that were given, and the broker's defaults at the queue's creation.
    pub values: Values,
    /// The values that the automatic dead-letter queue does not take from this queue.
    pub dead_letter_values: Values,
    /// Values that updates have replaced, several for each setting. Applications may still declare
    /// them.
    pub replaced: Values,
    /// The ordering of the stored messages. It follows the settings when the queue is empty.
    pub ordering: Ordering,
    /// Incremented whenever `on-enqueue` is set; identifies the script that failed on a message.
    pub script_version: u64,
}

impl QueueDefinition {
    /// Why an automatic dead-letter queue refuses a setting of its source. The wording is part of
    /// the protocol between nodes, which recognize this refusal by nothing else.
    pub const SOURCE_ONLY: &str = "does not apply to an automatic dead-letter queue; set it on the \
                                   source queue, or give that another 'dead-letter-queue'";

    /// A new queue, by default of the type `fila`. Any other type counts as declared with its
    /// values as arguments.
    ///
    /// # Errors
    /// Two values contradict each other.
    pub fn new(values: &Values, defaults: &Defaults) -> Result<Self, SettingError> {
        let name = values
            .get(Setting::QueueType)
            .and_then(SettingValue::as_text);
        let is = |setting, flag| values.get(setting) == Some(&SettingValue::Flag(flag));
        let mut queue = Self {
            queue_type: name.and_then(QueueType::from_name).unwrap_or_default(),
            durable: !is(Setting::Durable, false),
            auto_delete: is(Setting::AutoDelete, true),
            ..Self::default()
        };
        if queue.queue_type != QueueType::Fila {
            let args = values.filtered(|it| !it.spec().is_property && !it.is_script());
            queue.args = KeyTable::Arguments(&args.to_table("x-")).written();
        }
        queue.with_first_values(values, defaults)
    }

    /// Completes a new queue that has its type, lifetime and arguments.
    pub(crate) fn with_first_values(
        mut self,
        values: &Values,
        defaults: &Defaults,
    ) -> Result<Self, SettingError> {
        self.values = values.filtered(|it| !it.spec().is_fixed);
        self.script_version = 1;
        self.is_paired = match values.get(Setting::DeadLetterQueue) {
            Some(value) => *value == SettingValue::Flag(true),
            None => self.queue_type == QueueType::Fila && !values.has(Setting::DeadLetterExchange),
        };
        conflicts::check_delays(values)?;
        self.check(|_| true)?;
        self.keep_defaults(defaults);
        self.raise_retry_max(&values.clone().into());
        self.ordering = Resolver::new(&self, None, defaults).ordering();
        Ok(self)
    }

    /// The definition after an update.
    ///
    /// # Errors
    /// A setting cannot change, or two values contradict each other.
    pub fn changed(&self, changes: &Changes, defaults: &Defaults) -> Result<Self, SettingError> {
        let mut next = Self {
            format: self.format.named(),
            ..self.clone()
        };
        for (setting, value) in changes.0.iter().cloned() {
            if setting.spec().is_fixed {
                if value != Resolver::new(self, None, defaults).get(setting) {
                    let rest = "is fixed when a queue is created; create another queue";
                    return Err(SettingError::new(setting, rest));
                }
            } else if setting.spec().is_source_only && self.is_dead_letter_queue {
                return Err(SettingError::new(setting, Self::SOURCE_ONLY));
            } else if let Some(old) = next.values.set(setting, value) {
                next.remember(setting, old);
            }
        }
        next.script_version = self
            .script_version
            .saturating_add(changes.has(Setting::OnEnqueue).into());
        next.reads_fila_config &= !changes.0.iter().any(|(setting, _)| setting.is_script());
        next.check(|it| changes.has(it))?;
        next.keep_defaults(defaults);
        next.raise_retry_max(changes);
        Ok(next)
    }

    /// The definition after an update of the automatic dead-letter queue.
    ///
    /// # Errors
    /// As for [`Self::changed`].
    pub fn with_dead_letter_changes(
        &self,
        changes: &Changes,
        defaults: &Defaults,
    ) -> Result<Self, SettingError> {
        self.of_dead_letter_queue().changed(changes, defaults)?;
        let mut next = Self {
            format: self.format.named(),
            ..self.clone()
        };
        for (setting, value) in changes
            .0
            .iter()
            .filter(|(setting, _)| !setting.spec().is_fixed)
        {
            next.dead_letter_values.set(*setting, value.clone());
        }
        if let Some(max) = next.of_dead_letter_queue().raised_retry_max(changes) {
            next.dead_letter_values.set(Setting::RetryMax, Some(max));
        }
        Ok(next)
    }

    /// The definition of the automatic dead-letter queue.
    #[must_use]
    pub fn of_dead_letter_queue(&self) -> Self {
        let mut values = self.values.filtered(|it| it.spec().is_inherited);
        if self.queue_type != QueueType::Fila {
            for it in [Setting::Durability, Setting::ReclaimGrace] {
                values.set(it, Resolver::new(self, None, &Defaults::default()).get(it));
            }
        }
        values.set(Setting::MaxAttempts, Some(SettingValue::Integer(-1)));
        for (setting, value) in self.dead_letter_values.iter() {
            values.set(setting, Some(value.clone()));
        }
        // A dead letter keeps its ordering key for a redrive, but needs none.
        let mut ordering = self.ordering.clone();
        if let Ordering::Key { missing, .. } = &mut ordering {
            *missing = MissingOrderingKey::Unordered;
        }
        Self {
            durable: true,
            is_dead_letter_queue: true,
            format: self.format,
            values,
            dead_letter_values: self.dead_letter_values.clone(),
            ordering,
            script_version: 1,
            ..Self::default()
        }
    }

    /// The effective settings without a policy.
    pub fn resolve(&self, defaults: &Defaults) -> QueueSettings {
        QueueSettings::new(&Resolver::new(self, None, defaults))
    }

    /// Whether, without a `dedup-key`, two tenants can use the same idempotency key.
    #[inline]
    pub const fn separates_tenants(&self) -> bool {
        matches!(self.format, Format::V10)
    }

    /// Whether the queue was declared with this setting's argument.
    pub fn has_argument(&self, setting: Setting) -> bool {
        let mut entries = Table::new(&self.args)
            .unwrap_or_default()
            .iter()
            .map_while(Result::ok);
        entries.any(|it| Setting::from_argument(it.key.as_bytes()) == Some(setting))
    }

    /// Whether a setting has this value of the queue's own, or had it before an update.
    pub fn has_had(&self, setting: Setting, value: &SettingValue) -> bool {
        let exact = |it: &SettingValue| -> Option<Vec<_>> {
            setting.spec().value_type.key_syntax()?;
            Some(it.to_key()?.iter().map(KeyPart::exact).collect())
        };
        let as_new = KeyValue(setting, value).stored(&Values::default());
        let keys = [exact(value), as_new.ok().as_ref().and_then(exact)];
        let all = self.values.iter().chain(self.replaced.iter());
        all.filter(|(own, _)| *own == setting).any(|(_, own)| {
            own == value
                || KeyValue(setting, own).written() == *value
                || exact(own).is_some_and(|it| keys.contains(&Some(it)))
        })
    }

    /// Approximate memory outside of the struct, without the present scripts.
    pub fn memory_bytes(&self) -> usize {
        let all = [&self.values, &self.dead_letter_values, &self.replaced];
        let scripts = self.replaced.iter().filter(|it| it.0.is_script());
        let script_bytes: usize = scripts.map(|(_, it)| it.memory_bytes()).sum();
        self.args.len() + script_bytes + all.map(Values::memory_bytes).iter().sum::<usize>()
    }

    fn remember(&mut self, setting: Setting, old: SettingValue) {
        if !self.has_had(setting, &old) {
            // Scripts are large, so only the first and the latest stay.
            let mut own = (self.replaced.iter().enumerate()).filter(|it| it.1.0 == setting);
            let second = own.nth(1).map(|(at, _)| at);
            drop(own);
            if let Some(at) = second.filter(|_| setting.is_script()) {
                self.replaced.0.remove(at);
            }
            if self.replaced.0.len() >= REPLACED_MAX {
                // Each setting keeps a value, because a default depends on a former TTL.
                let all = &self.replaced.0;
                let is_repeated = |at: &usize| {
                    all.iter()
                        .filter(|(other, _)| all.get(*at).is_some_and(|(own, _)| own == other))
                        .count()
                        > 1
                };
                let at = (REPLACED_MAX / 2..all.len())
                    .chain(0..REPLACED_MAX / 2)
                    .find(is_repeated);
                self.replaced.0.remove(at.unwrap_or(REPLACED_MAX / 2));
            }
            self.replaced.0.push((setting, old));
        }
    }

    fn raise_retry_max(&mut self, changes: &Changes) {
        if let Some(max) = self.raised_retry_max(changes)
            && let Some(old) = self.values.set(Setting::RetryMax, Some(max))
        {
            self.remember(Setting::RetryMax, old);
        }
    }

    /// The new maximum, if the first delay would otherwise be capped by one that was not given.
    fn raised_retry_max(&self, changes: &Changes) -> Option<SettingValue> {
        use Setting::{RetryInitial, RetryMax};
        let (initial, max) = (self.values.get(RetryInitial)?, self.values.get(RetryMax)?);
        let is_changed = changes.has(RetryInitial) || changes.has(RetryMax);
        let is_capped = initial.as_integer() > max.as_integer();
        (is_changed && is_capped && !changes.values().has(RetryMax)).then(|| initial.clone())
    }

    /// A later change of the broker's configuration does not change existing queues.
    fn keep_defaults(&mut self, defaults: &Defaults) {
        for &setting in Setting::ALL {
            if let DefaultValue::Broker(_) = setting.default_in(self.queue_type)
                && !self.values.has(setting)
            {
                self.values.set(setting, defaults.value(setting));
            }
        }
    }

    /// Skips conflicts among unchanged values, which an earlier release may have stored.
    fn check(&self, is_changed: impl Fn(Setting) -> bool) -> Result<(), SettingError> {
        let mut conflicts = conflicts::among(&self.values).into_iter();
        if let Some(conflict) =
            conflicts.find(|it| is_changed(it.error.setting) || is_changed(it.other))
        {
            return Err(conflict.error);
        }
        let setting = Setting::DeadLetterQueue;
        if !self.is_paired && self.values.get(setting) == Some(&SettingValue::Flag(true)) {
            let rest = "can be true only on a queue that was created with it; name a queue";
            return Err(SettingError::new(setting, rest));
        }
        conflicts::check_costs(&self.values)?;
        conflicts::check_debounce(&self.values)?;
        conflicts::check_lifetime(self)
    }
}
