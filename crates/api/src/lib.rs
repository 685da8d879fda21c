//! Request and response bodies of the HTTP API (`docs/reference/http-api.md`), shared by the
//! server, the CLI and the Rust client. Renaming a field or variant changes the API.
//!
//! The client omits the feature `server`. The types that it re-exports are then `non_exhaustive`,
//! and their fields are public Rust API.
//!
//! The CLI may talk to a server of another version, so the types that it reads ignore unknown
//! fields, default missing ones and keep unknown names. An `Option` is `null` when empty unless it
//! is marked `skip_serializing_if`. Fields that end in `_at_ms` are Unix times in milliseconds.

#![expect(
    missing_docs,
    reason = "a field is documented where its name is not enough"
)]

use serde::{Deserialize, Serialize, de::IgnoredAny};

/// Declares an enum that is a snake-case string in JSON and in `Display`.
macro_rules! string_enum {
    ($(#[$doc:meta])* $name:ident { $($variant:ident),+ $(,)? }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
        #[serde(rename_all = "snake_case")]
        pub enum $name {
            $($variant,)+
            /// A name that this version does not know.
            #[serde(untagged)]
            Other(String),
        }

        impl Default for $name {
            fn default() -> Self {
                Self::Other("unknown".to_owned())
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                self.serialize(f)
            }
        }
    };
}

#[cfg(feature = "server")]
pub mod attention;
#[cfg(feature = "server")]
pub mod broker;
#[cfg(feature = "server")]
pub mod cluster;
#[cfg(feature = "server")]
pub mod compaction;
#[cfg(feature = "server")]
pub mod connection;
pub mod controls;
#[cfg(feature = "server")]
pub mod dead_letters;
#[cfg(feature = "server")]
pub mod definitions;
#[cfg(feature = "server")]
pub mod event;
#[cfg(feature = "server")]
pub mod explain;
#[cfg(feature = "server")]
pub mod health;
#[cfg(feature = "server")]
pub mod identity;
#[cfg(feature = "server")]
pub mod import;
pub mod job_batch;
#[cfg(feature = "server")]
pub mod key;
#[cfg(feature = "server")]
pub mod ledger;
pub mod message;
#[cfg(feature = "server")]
pub mod node;
#[cfg(feature = "server")]
pub mod overview;
#[cfg(feature = "server")]
pub mod partial;
#[cfg(feature = "server")]
pub mod policy;
#[cfg(feature = "server")]
pub mod queue;
#[cfg(feature = "server")]
pub mod queue_history;
#[cfg(feature = "server")]
pub mod quota;
#[cfg(feature = "server")]
pub mod rabbit_queue;
#[cfg(feature = "server")]
pub mod rates;
#[cfg(feature = "server")]
pub mod redrive;
pub mod removal;
pub mod report;
#[cfg(feature = "server")]
pub mod routing;
#[cfg(feature = "server")]
pub mod schedule;
#[cfg(feature = "server")]
pub mod session;
pub mod settings;
#[cfg(feature = "server")]
pub mod store;
#[cfg(feature = "server")]
pub mod tenant;
#[cfg(feature = "server")]
pub mod throttle;
#[cfg(feature = "server")]
pub mod times;
#[cfg(feature = "server")]
pub mod topology;
#[cfg(feature = "server")]
pub mod upgrade;
#[cfg(feature = "server")]
pub mod user;
#[cfg(feature = "server")]
pub mod vhost;

/// A request with this header gets Tanda's responses, whatever the broker's `compatibility`.
pub const NATIVE_HEADER: &str = "x-tanda-native";

/// The hint of an error whose message already has the remedy.
pub const SEE_MESSAGE: &str = "correct the request as the message says, and send it again";

/// The hint of a `not_found` that concerns the route, and not an object.
pub const NO_ROUTE: &str = "GET /api/tanda/openapi.json lists the endpoints";

/// The body of a failed request.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct ErrorResponse {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<Error>,
    /// The error's message, where RabbitMQ's tools look for it.
    pub reason: String,
}

/// The body of a failed request to a route that follows RabbitMQ's format.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
pub struct RabbitError {
    /// A machine-readable code.
    pub error: String,
    pub reason: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Error {
    /// A stable, machine-readable code.
    pub code: String,
    pub message: String,
    /// A suggested fix.
    pub hint: String,
}

/// A field of a request. A value of the wrong type does not fail the whole body, so the server can
/// name the field without repeating its value, which may be a password.
#[derive(Default, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Field<T> {
    #[default]
    #[serde(skip_deserializing)]
    Absent,
    Valid(T),
    /// Any other JSON value, including `null`.
    #[serde(skip_serializing)]
    Invalid(IgnoredAny),
}

impl<T> Field<T> {
    pub const fn is_absent(&self) -> bool {
        matches!(self, Self::Absent)
    }

    pub const fn valid(&self) -> Option<&T> {
        match self {
            Self::Valid(value) => Some(value),
            Self::Absent | Self::Invalid(_) => None,
        }
    }
}

#[cfg(feature = "server")]
impl<T: schemars::JsonSchema> schemars::JsonSchema for Field<T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> std::borrow::Cow<'static, str> {
        T::schema_name()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        generator.subschema_for::<T>()
    }
}
