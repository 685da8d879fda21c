//! A queue entry: what creates the queue, and the settings that were changed afterwards.
//!
//! The entry keeps both, so that an application's original declaration stays valid after an import.

pub(super) mod export;
pub(super) mod import;

use tanda_model::{
    DeclareQueue,
    settings::{Changes, ImportedSettings, QueueType, Setting, SettingValue},
};

use super::{
    entry::{Entry, Object},
    fila::FilaQueue,
};
use crate::{arguments, settings::json};

const TYPE_ARGUMENT: &str = "x-queue-type";

#[derive(Clone, Debug)]
pub(super) struct Queue {
    pub(super) name: String,
    creation: Creation,
    settings: ImportedSettings,
    /// The entry has `settings` and names no type. It describes a `fila` queue, unless the queue
    /// exists with another type. A temporary queue cannot have that type's dead-letter queue.
    pub(super) is_type_open: bool,
}

#[derive(Clone, Debug)]
enum Creation {
    Declared(DeclareQueue),
    Fila(Box<FilaQueue>),
    /// An automatic dead-letter queue is created with its source queue.
    Automatic,
}

impl Queue {
    pub(super) fn read(name: String, entry: &mut Entry) -> Result<Self, String> {
        let has_settings = entry.has("settings");
        let settings = changes(entry, "settings")?;
        let mut args = entry.object("arguments")?;
        json::use_released_names(&mut args, "x-")?;
        args.values_mut()
            .for_each(arguments::whole_floats_to_integers);
        apply_queue_type(entry, &mut args)?;
        let has_arguments = !args.is_empty();
        if let Some(it) = settings.values().get(Setting::QueueType) {
            args.entry(TYPE_ARGUMENT)
                .or_insert_with(|| json::value(Some(it)));
        }
        let declare = DeclareQueue {
            name: name.clone(),
            durable: entry.flag("durable")?.unwrap_or(true),
            auto_delete: entry.flag("auto_delete")?.unwrap_or(false),
            args: arguments::encode(&args)?,
            ..DeclareQueue::default()
        };
        let is_plain = declare.durable && !declare.auto_delete && !has_arguments;
        let creation = match (entry.take("fila"), entry.flag("automatic")? == Some(true)) {
            (None, false) => Creation::Declared(declare),
            (None, true) if is_plain => Creation::Automatic,
            (Some(it), false) if is_plain => {
                Creation::Fila(Box::new(FilaQueue::read(declare.name, it)?))
            }
            _ => {
                let problem = "a queue with either the field \"fila\" or \"automatic\" must be \
                               durable, and takes neither auto_delete, a type nor arguments";
                return Err(problem.to_owned());
            }
        };
        let settings = ImportedSettings {
            own: settings,
            dead_letters: changes(entry, "dead_letter_queue_settings")?,
        };
        Ok(Self {
            is_type_open: has_settings
                && !args.contains_key(TYPE_ARGUMENT)
                && matches!(&creation, Creation::Declared(it) if it.durable && !it.auto_delete),
            name,
            creation,
            settings,
        })
    }

    pub(super) const fn is_automatic(&self) -> bool {
        matches!(self.creation, Creation::Automatic)
    }

    pub(super) const fn has_settings(&self) -> bool {
        !self.settings.is_empty()
    }

    /// Gives an entry with an open type that of the `existing` queue, or else `fila`.
    pub(super) fn choose_type(&mut self, existing: Option<QueueType>) {
        if std::mem::take(&mut self.is_type_open)
            && let Creation::Declared(it) = &mut self.creation
        {
            let name = existing.unwrap_or(QueueType::Fila).name();
            let argument = Object::from_iter([(TYPE_ARGUMENT.to_owned(), name.into())]);
            let argument = arguments::encode(&argument).unwrap_or_default();
            it.args = [&*it.args, &*argument].concat().into();
        }
    }

    /// Copies `dead-letter-queue: true` to the arguments, because only a declaration can create
    /// the automatic dead-letter queue.
    pub(super) fn declare_dead_letter_queue(&mut self) {
        let wanted = self
            .settings
            .own
            .values()
            .filtered(|it| it == Setting::DeadLetterQueue);
        if let Creation::Declared(it) = &mut self.creation
            && wanted.get(Setting::DeadLetterQueue) == Some(&SettingValue::Flag(true))
            && let args = arguments::decode(&it.args)
            && args.get("x-dead-letter-queue").is_none()
            && args.get("x-dead-letter-exchange").is_none()
        {
            it.args = [it.args.to_vec(), wanted.to_table("x-")].concat().into();
        }
    }

    /// The queue and its automatic dead-letter queue, each with its settings as arguments.
    pub(super) fn arguments(&self) -> [(String, Vec<u8>); 2] {
        let mut declared = match &self.creation {
            Creation::Declared(it) => it.args.to_vec(),
            Creation::Fila(_) | Creation::Automatic => Vec::new(),
        };
        self.changes().map(|(name, changes)| {
            (
                name,
                [
                    std::mem::take(&mut declared),
                    changes.values().to_table("x-"),
                ]
                .concat(),
            )
        })
    }

    fn changes(&self) -> [(String, &Changes); 2] {
        [
            (self.name.clone(), &self.settings.own),
            (format!("{}.dlq", self.name), &self.settings.dead_letters),
        ]
    }
}

/// Reads each setting by itself, because separate updates can leave a first retry delay above the
/// longest, which one update cannot.
fn changes(entry: &mut Entry, field: &str) -> Result<Changes, String> {
    let mut all = Changes::default();
    let mut object = entry.object(field)?;
    json::use_released_names(&mut object, "").map_err(|problem| format!("{field}: {problem}"))?;
    for pair in object {
        let one = json::changes(Object::from_iter([pair]));
        all.0
            .extend(one.map_err(|problem| format!("{field}: {problem}"))?.0);
    }
    Ok(all)
}

/// Maps the field `type` to the argument `x-queue-type`.
fn apply_queue_type(entry: &mut Entry, args: &mut Object) -> Result<(), String> {
    let Some(field) = entry.optional_text("type")? else {
        return Ok(());
    };
    // Some exports name the Erlang module: `rabbit_quorum_queue`.
    let kind = field.to_ascii_lowercase();
    let kind = kind
        .trim_start_matches("rabbit_")
        .trim_end_matches("_queue");
    match args.get(TYPE_ARGUMENT) {
        Some(argument) if argument == kind => {}
        Some(argument) if argument != "undefined" => entry.note(format!(
            "the type {field:?} is ignored, since the argument x-queue-type is {argument}"
        )),
        _ => drop(args.insert(TYPE_ARGUMENT.to_owned(), kind.into())),
    }
    Ok(())
}
