//! Command declarations as values.

/// The declaration of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Spec {
    /// The name: `family.verb`.
    pub name: &'static str,
    /// A description of the command.
    pub summary: &'static str,
    /// The arguments.
    pub arguments: &'static [ArgumentSpec],
    /// The fields of the result.
    pub result: &'static [ResultSpec],
    /// The required permission.
    pub permission: Permission,
    /// The arguments that name the resources to authorize. If empty, see [`Permission`].
    pub on: &'static [&'static str],
}

impl Spec {
    /// The part of the name before the dot.
    #[must_use]
    pub fn family(&self) -> &'static str {
        self.name.split('.').next().unwrap_or_default()
    }
}

/// The declaration of an argument.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ArgumentSpec {
    /// The argument name.
    pub name: &'static str,
    /// The argument type.
    pub value_type: ValueType,
    /// Whether the argument is required.
    pub required: bool,
    /// A description of the allowed values; empty if unrestricted.
    pub limits: &'static str,
    /// A description, including the default.
    pub summary: &'static str,
}

/// The declaration of a result field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResultSpec {
    /// The field name.
    pub name: &'static str,
    /// The field type.
    pub value_type: ValueType,
    /// A description of the field.
    pub summary: &'static str,
}

/// The types of arguments and results (`server.commands`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ValueType {
    /// A string.
    String,
    /// `true` or `false`.
    Bool,
    /// A signed 64-bit integer.
    I64,
    /// An unsigned 64-bit integer.
    U64,
    /// A double.
    Number,
    /// A payload.
    Payload,
    /// An array of payloads.
    Payloads,
    /// An array of strings.
    Strings,
    /// An array of messages.
    Messages,
    /// An object, an array of objects, or a type described in the summary.
    Object,
}

impl ValueType {
    /// All types.
    pub const ALL: [Self; 10] = [
        Self::String,
        Self::Bool,
        Self::I64,
        Self::U64,
        Self::Number,
        Self::Payload,
        Self::Payloads,
        Self::Strings,
        Self::Messages,
        Self::Object,
    ];

    /// The name on the wire.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::String => "string",
            Self::Bool => "bool",
            Self::I64 => "i64",
            Self::U64 => "u64",
            Self::Number => "number",
            Self::Payload => "payload",
            Self::Payloads => "payload[]",
            Self::Strings => "string[]",
            Self::Messages => "message[]",
            Self::Object => "object",
        }
    }

    /// The name with an article, for error messages.
    #[must_use]
    pub const fn described(self) -> &'static str {
        match self {
            Self::String => "a string",
            Self::Bool => "a bool",
            Self::I64 => "an integer of 64 bits",
            Self::U64 => "an unsigned 64-bit integer",
            Self::Number => "a number that a double holds exactly as it is written",
            Self::Payload => "a payload",
            Self::Payloads | Self::Strings | Self::Messages => "an array",
            Self::Object => "an object",
        }
    }
}

/// The permission a command requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Permission {
    /// None.
    Nothing,
    /// `consume`. A command without a name returns only what the caller may read.
    Read,
    /// `produce`.
    Write,
    /// `admin`. A command without a name requires it on `*`.
    Admin,
}

impl Permission {
    /// The letter used in the command table.
    #[must_use]
    pub const fn letter(self) -> &'static str {
        match self {
            Self::Nothing => "-",
            Self::Read => "r",
            Self::Write => "w",
            Self::Admin => "a",
        }
    }
}
