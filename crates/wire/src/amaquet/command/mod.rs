//! The command table. Each command is declared once, with its arguments, result, permission and
//! documentation.
//!
//! The declarations generate the parsed request ([`Command`]), `server.commands`
//! ([`write_commands`]) and the documentation page ([`document`]).
//!
//! | module | contents |
//! |---|---|
//! | `server`, `key`, `value`, .. | the declarations, one file per family |
//! | `table` | the declaration macro |
//! | `argument` | argument types and their limits |
//! | `spec` | the declarations as values |
//! | `document` | the generated documentation |

mod argument;
mod counter;
mod document;
mod error;
mod fields;
mod key;
mod list;
mod lock;
mod map;
mod pubsub;
mod queue;
mod ranking;
mod server;
mod set;
mod spec;
mod table;
mod value;

pub use argument::{
    ArgumentLimits, Backoff, Bounded, DeliveryDurability, ITEMS_MAX, KEY_BYTES_MAX, Key,
    MEMBER_BYTES_MAX, Max, Member, NAME_BYTES_MAX, Name, QueueName, ScanLimit, Score, Side, TtlMs,
    U32, WaitMs, Weight,
};
pub use counter::{CounterAdd, CounterGet, CounterSet};
pub use document::{document, write_commands};
pub use error::{FieldProblem, RequestError};
pub use key::{KeyDelete, KeyExists, KeyExpire, KeyKind, KeyPersist, KeyRename, KeyScan, KeyTtl};
pub use list::{ListLength, ListPop, ListPush, ListRange, ListTrim};
pub use lock::{LockAcquire, LockRelease, LockRenew};
pub use map::{MapAdd, MapAll, MapGet, MapLength, MapRemove, MapSet};
pub use pubsub::{PubsubChannels, PubsubPublish};
pub use queue::{
    PushedMessage, QueueAck, QueueCreate, QueueDelete, QueueExtend, QueueNack, QueuePeek, QueuePop,
    QueuePush, QueueRedrive, QueueStats, TextFields,
};
pub use ranking::{
    RankingAdd, RankingLength, RankingRange, RankingRank, RankingRemove, RankingScore, RankingSpan,
};
pub use server::{ServerCommands, ServerInfo, ServerPing};
pub use set::{SetAdd, SetContains, SetLength, SetMembers, SetRemove};
pub use spec::{ArgumentSpec, Permission, ResultSpec, Spec, ValueType};
pub use value::{ValueDelete, ValueGet, ValueGetMany, ValueSet, ValueSwap};

use error::shortened;
use fields::ARGUMENTS_MAX;
use table::Arguments;

use super::json::IndexedObject;

/// All commands, in the order of the specification.
macro_rules! all {
    ($($Name:ident $(<$life:lifetime>)?,)*) => {
        /// A request of the opcode COMMAND.
        #[derive(Debug, Clone, PartialEq)]
        pub enum Command<'a> {
            $(
                #[doc = concat!("See [`", stringify!($Name), "`].")]
                $Name($Name $(<$life>)?),
            )*
        }

        /// All command declarations, in the order of the specification.
        pub const COMMANDS: &[Spec] = &[$($Name::SPEC,)*];

        impl<'a> Command<'a> {
            fn read(
                name: &str,
                object: &IndexedObject<'a>,
                limits: &ArgumentLimits,
            ) -> Result<Self, RequestError> {
                $(
                    if name == $Name::SPEC.name {
                        return Arguments::read(object, limits).map(Self::$Name);
                    }
                )*
                let name = shortened(name);
                Err(RequestError::UnknownCommand { name })
            }

            /// The command's declaration.
            #[must_use]
            pub const fn spec(&self) -> &'static Spec {
                match self {
                    $(Self::$Name(_) => &const { $Name::SPEC },)*
                }
            }

            /// Calls the closure with each name that the caller needs the permission on.
            pub fn for_each_name(&self, visit: &mut dyn FnMut(&str)) {
                match self {
                    $(Self::$Name(arguments) => arguments.for_each_name(visit),)*
                }
            }

            /// An alias of [`Self::for_each_name`].
            pub fn tell_names(&self, visit: &mut dyn FnMut(&str)) {
                self.for_each_name(visit);
            }
        }
    };
}

all! {
    ServerPing,
    ServerInfo,
    ServerCommands,
    KeyExists<'a>,
    KeyKind<'a>,
    KeyDelete<'a>,
    KeyExpire<'a>,
    KeyTtl<'a>,
    KeyPersist<'a>,
    KeyRename<'a>,
    KeyScan<'a>,
    ValueSet<'a>,
    ValueGet<'a>,
    ValueGetMany<'a>,
    ValueDelete<'a>,
    ValueSwap<'a>,
    CounterAdd<'a>,
    CounterGet<'a>,
    CounterSet<'a>,
    MapSet<'a>,
    MapGet<'a>,
    MapRemove<'a>,
    MapAll<'a>,
    MapLength<'a>,
    MapAdd<'a>,
    ListPush<'a>,
    ListPop<'a>,
    ListRange<'a>,
    ListLength<'a>,
    ListTrim<'a>,
    SetAdd<'a>,
    SetRemove<'a>,
    SetContains<'a>,
    SetMembers<'a>,
    SetLength<'a>,
    RankingAdd<'a>,
    RankingRemove<'a>,
    RankingScore<'a>,
    RankingRank<'a>,
    RankingRange<'a>,
    RankingLength<'a>,
    LockAcquire<'a>,
    LockRenew<'a>,
    LockRelease<'a>,
    QueueCreate<'a>,
    QueuePush<'a>,
    QueuePop<'a>,
    QueueAck<'a>,
    QueueNack<'a>,
    QueueExtend<'a>,
    QueueStats<'a>,
    QueuePeek<'a>,
    QueueRedrive<'a>,
    QueueDelete<'a>,
    PubsubPublish<'a>,
    PubsubChannels<'a>,
}

const _: () = {
    let mut rest = COMMANDS;
    while let Some((spec, more)) = rest.split_first() {
        assert!(
            spec.arguments.len() <= ARGUMENTS_MAX,
            "a command has more than ARGUMENTS_MAX arguments"
        );
        rest = more;
    }
};

/// The argument that names the command.
const COMMAND: &[ArgumentSpec] = &[ArgumentSpec {
    name: "command",
    value_type: ValueType::String,
    required: true,
    limits: "",
    summary: "The command.",
}];

impl<'a> Command<'a> {
    /// Parses the payload of a COMMAND request, ignoring unknown fields.
    ///
    /// # Errors
    /// Fails if the JSON, the command name or an argument is invalid.
    pub fn parse(payload: &'a [u8], limits: &ArgumentLimits) -> Result<Self, RequestError> {
        let object = object(payload)?;
        let fields = fields::Fields::of(object.fields(), COMMAND, limits);
        let name: std::borrow::Cow<'_, str> = fields.required("command")?;
        let command = Self::read(&name, &object, limits)?;
        if let Self::RankingRange(range) = &command {
            range.span()?;
        }
        Ok(command)
    }
}

fn object(payload: &[u8]) -> Result<IndexedObject<'_>, RequestError> {
    let object = IndexedObject::parse(payload).map_err(RequestError::Json)?;
    object.map_err(|found| RequestError::NotAnObject { found })
}
