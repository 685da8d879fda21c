//! Request and response bodies of the HTTP API (`docs/reference/http-api.md`), shared by the server
//! and the CLI. Renaming a field or variant changes the API.
//!
//! The CLI may talk to a server of another version, so the types that it reads ignore unknown
//! fields, default missing ones and keep unknown names. An `Option` is `null` when empty unless it
//! is marked `skip_serializing_if`. Fields that end in `_at_ms` are Unix times in milliseconds.

#![expect(
    missing_docs,
    reason = "a field is documented where its name is not enough"
)]

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize, de::IgnoredAny};

/// Declares an enum that is a snake-case string in JSON and in `Display`.
macro_rules! string_enum {
    ($(#[$doc:meta])* $name:ident { $($variant:ident),+ $(,)? }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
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

pub mod attention;
pub mod broker;
pub mod cluster;
pub mod compaction;
pub mod connection;
pub mod controls;
pub mod dead_letters;
pub mod definitions;
pub mod event;
pub mod explain;
pub mod health;
pub mod identity;
pub mod import;
pub mod job_batch;
pub mod key;
pub mod ledger;
pub mod message;
pub mod node;
pub mod overview;
pub mod partial;
pub mod policy;
pub mod queue;
pub mod queue_history;
pub mod quota;
pub mod rabbit_queue;
pub mod rates;
pub mod redrive;
pub mod removal;
pub mod routing;
pub mod schedule;
pub mod session;
pub mod settings;
pub mod store;
pub mod tenant;
pub mod throttle;
pub mod times;
pub mod topology;
pub mod upgrade;
pub mod user;
pub mod vhost;

/// A request with this header gets Tanda's responses, whatever the broker's `compatibility`.
pub const NATIVE_HEADER: &str = "x-tanda-native";

/// The hint of an error whose message already has the remedy.
pub const SEE_MESSAGE: &str = "correct the request as the message says, and send it again";

/// The hint of a `not_found` that concerns the route, and not an object.
pub const NO_ROUTE: &str = "GET /api/tanda/openapi.json lists the endpoints";

/// The body of a failed request.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ErrorResponse {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<Error>,
    /// The error's message, where RabbitMQ's tools look for it.
    pub reason: String,
}

/// The body of a failed request to a route that follows RabbitMQ's format.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RabbitError {
    /// A machine-readable code.
    pub error: String,
    pub reason: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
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

impl<T: JsonSchema> JsonSchema for Field<T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        T::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        generator.subschema_for::<T>()
    }
}
