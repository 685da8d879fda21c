//! The settings of queues ([ADR 17](../../../../docs/adr/0017-queue-settings.md)).
//!
//! ```text
//!  arguments, Fila frames, HTTP ─► Changes ─► QueueDefinition (stored) ─┐
//!                                     policies ─► PolicyValues ─────────┼─► Resolver ─► QueueSettings
//!                                     the type's defaults ──────────────┘
//! ```

mod conflicts;
mod definition;
mod effective;
mod legacy;
mod resolver;
mod table;
mod value;
mod values;

pub use definition::{QueueDefinition, QueueType};
pub use effective::{DeadLetterTarget, QueueSettings};
pub use resolver::{PolicyValues, Resolver, Source};
pub use table::{DefaultValue, Precedence, Reach, Setting, Spec};
pub use value::{SettingValue, ValueType};
pub use values::{Changes, SettingError, Values};

/// The cluster version from which a queue can have any setting.
pub const SETTINGS_VERSION: u16 = 2;
/// Why a cluster at an older version refuses a setting.
pub const NEEDS_FINALIZE: &str =
    "needs cluster version 2; upgrade every node and run `tanda cluster finalize`";
