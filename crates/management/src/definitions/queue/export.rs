//! Describes a queue so that an import gives it the same settings.

use tanda_api::definitions::Queue;
use tanda_model::{
    DeclareQueue, Defaults,
    policy::arguments::queue_text,
    settings::{
        DefaultValue, KeyValue, Presets, QueueDefinition, QueueType, Resolver, Setting, Values,
    },
};

use super::TYPE_ARGUMENT;
use crate::{
    arguments,
    definitions::{entry::Object, fila, keys},
    settings::json,
};

pub(in crate::definitions) struct QueueExport<'a> {
    pub(in crate::definitions) own: &'a QueueDefinition,
    pub(in crate::definitions) defaults: &'a Defaults,
    pub(in crate::definitions) presets: &'a Presets,
    /// The virtual host or the broker has a default type, which an entry without a type would get.
    pub(in crate::definitions) needs_type: bool,
}

impl QueueExport<'_> {
    /// The entry without its name and virtual host.
    pub(in crate::definitions) fn entry(&self) -> Queue {
        let own = self.own;
        Queue {
            durable: own.durable,
            auto_delete: own.auto_delete,
            dead_letter_queue_settings: difference(&Values::default(), &own.dead_letter_values),
            ..self.as_created().unwrap_or_else(|| self.as_declared())
        }
    }

    /// The entry with the field `fila`, if that can describe the queue.
    fn as_created(&self) -> Option<Queue> {
        let own = self.own;
        if own.queue_type != QueueType::Fila || !own.args.is_empty() {
            return None;
        }
        let behaviour = |it: &QueueDefinition| {
            let ordering = Resolver::new(it, None, self.defaults).ordering();
            let lifetime = (it.durable, it.exclusive, it.auto_delete, it.is_paired);
            (it.resolve(self.defaults), ordering, lifetime)
        };
        let described = QueueDefinition::of_fila(&own.to_config(&own.resolve(self.defaults)));
        if behaviour(&described) != behaviour(own) {
            return None;
        }
        let spec = fila::spec(String::new(), fila::export(own)).ok()?;
        let created = QueueDefinition::of_fila(&spec.resolve(self.defaults));
        Some(Queue {
            arguments: Object::new().into(),
            fila: Some(fila::export(own)),
            settings: difference(&created.values, &own.values),
            ..Queue::default()
        })
    }

    fn as_declared(&self) -> Queue {
        let (own, is_fila) = (self.own, self.own.queue_type == QueueType::Fila);
        let mut args = arguments::decode(&own.args)
            .as_object()
            .cloned()
            .unwrap_or_default();
        keys::export(&mut args, "x-", |setting, value| {
            own.values
                .iter()
                .chain(own.replaced.iter())
                .any(|it| it == (setting, value))
        });
        if self.needs_type || own.queue_type != QueueType::Classic {
            args.insert(TYPE_ARGUMENT.to_owned(), own.queue_type.name().into());
        }
        if is_fila && !own.is_paired && own.args.is_empty() {
            let target = own.values.get(Setting::DeadLetterQueue);
            let target = target.map_or_else(|| false.into(), |it| json::value(Some(it)));
            args.insert("x-dead-letter-queue".to_owned(), target);
        }
        let declared = self.declare(&args).or_else(|| {
            // Earlier releases stored arguments that they ignored without checking them.
            let ignored = |key: &str| {
                Setting::from_argument(key.as_bytes())
                    .filter(|it| *it != Setting::QueueType && !own.values.has(*it))
            };
            // A redeclaration may have to repeat those that 0.1.1 exported and knew.
            args.retain(|key, _| ignored(key).is_none_or(|it| it.spec().is_legacy_argument));
            let mut valid = args.clone();
            valid.retain(|key, _| ignored(key).is_none());
            self.declare(&valid)
        });
        // As in the field `fila`, the importing broker's configuration changes nothing.
        let is_configured = |it: Setting| {
            is_fila && matches!(it.default_in(own.queue_type), DefaultValue::Broker(_))
        };
        let declared = declared
            .unwrap_or_default()
            .filtered(|it| !is_configured(it));
        let mut settings = difference(&declared, &own.values);
        // An import into this broker would otherwise add them.
        let unset = self.presets.missing_in(own);
        settings.extend(unset.map(|it| (it.name().to_owned(), json::value(None))));
        // RabbitMQ refuses a type that it does not know.
        if is_fila && let Some(it) = args.remove(TYPE_ARGUMENT) {
            settings.insert(Setting::QueueType.name().to_owned(), it);
        }
        // With `settings` and no type, the entry would create a `fila` queue.
        if !is_fila && !settings.is_empty() {
            args.insert(TYPE_ARGUMENT.to_owned(), own.queue_type.name().into());
        }
        Queue {
            arguments: args.into(),
            settings,
            ..Queue::default()
        }
    }

    /// The values of a queue with these arguments, if an update can turn it into this one.
    fn declare(&self, args: &Object) -> Option<Values> {
        let declare = DeclareQueue {
            durable: self.own.durable,
            auto_delete: self.own.auto_delete,
            args: arguments::encode(args).ok()?,
            ..DeclareQueue::default()
        };
        let declared = declare
            .definition(&queue_text("", ""), self.defaults)
            .ok()?;
        (declared.is_paired == self.own.is_paired).then_some(declared.values)
    }
}

/// The changes that turn `from` into `to`.
fn difference(from: &Values, to: &Values) -> Object {
    let wanted = |it| to.get(it).map(|value| KeyValue(it, value).exported());
    let differs = |it| from.get(it) != wanted(it).as_ref();
    // The first delay alone would raise the maximum.
    let ms = |it| to.get(it)?.as_integer();
    let is_capped = ms(Setting::RetryMax).is_some_and(|it| Some(it) < ms(Setting::RetryInitial));
    let needs_max = is_capped && differs(Setting::RetryInitial);
    let all = Setting::ALL.iter().copied();
    all.filter(|it| differs(*it) || *it == Setting::RetryMax && needs_max)
        .map(|it| (it.name().to_owned(), json::value(wanted(it).as_ref())))
        .collect()
}
