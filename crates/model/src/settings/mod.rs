//! The settings of queues ([ADR 17](../../../../docs/development/adr/0017-queue-settings.md)).
//!
//! Requests change a stored [`QueueDefinition`]. A [`Resolver`] combines it with the queue's
//! policies and defaults into the [`QueueSettings`] that the engine reads.

mod attempts;
mod conflicts;
mod definition;
mod effective;
mod fairness_mark;
mod fila;
mod imported;
pub(crate) mod key_text;
mod key_value;
mod legacy;
mod presets;
pub mod queue_config;
mod resolver;
mod table;
mod value;
mod values;

pub use definition::{Format, QueueDefinition, QueueType};
pub use effective::{
    CooldownRule, CostRule, DeadLetterTarget, DebounceRule, HistoryMode, QueueSettings,
};
pub use imported::ImportedSettings;
pub use key_value::{KeyTable, KeyValue};
pub use presets::Presets;
pub use resolver::{PolicyValues, Resolver, Source};
pub use table::{
    DefaultValue, PRIORITY_HEADER, Precedence, Reach, Setting, Spec, TENANT_HEADER, TTL_HEADER,
};
pub use value::{SettingValue, ValueType};
pub use values::{Changes, SettingError, Values};
