//! Argument types, with their parsing and limits.

use std::borrow::Cow;
use std::ops::RangeInclusive;

use super::error::{FieldProblem, RequestError, shortened};
use super::spec::ValueType;
use crate::amaquet::Payload;
use crate::amaquet::json::Json;

/// Longest name of a key, in bytes.
pub const KEY_BYTES_MAX: usize = 1024;
/// Longest name of a queue, an exchange, a channel or a header, in bytes.
pub const NAME_BYTES_MAX: usize = 255;
/// Longest field of a map, member of a set or ranking, in bytes.
pub const MEMBER_BYTES_MAX: usize = 65_535;
/// Most items of an array of arguments.
pub const ITEMS_MAX: usize = 100_000;

/// Configurable argument limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ArgumentLimits {
    /// Longest wait, in milliseconds.
    pub wait_ms_max: u64,
}

impl Default for ArgumentLimits {
    fn default() -> Self {
        Self {
            wait_ms_max: 300_000,
        }
    }
}

/// A type that can be parsed from a command argument.
pub(super) trait Argument<'a>: Sized {
    /// The type shown in the command table.
    const TYPE: ValueType;
    /// A description of the allowed values; empty if unrestricted.
    const LIMITS: &'static str = "";

    fn read(value: Json<'a>, limits: &ArgumentLimits) -> Result<Self, RequestError>;
}

/// The error for a value that is not a `T`.
fn mistyped<'a, T: Argument<'a>>(value: Json<'a>) -> RequestError {
    let found = value.kind();
    let text = value.text();
    RequestError::here(FieldProblem::Mistyped {
        wanted: T::TYPE,
        found,
        value: match value.as_number() {
            Some(_) => shortened(text),
            None => String::new(),
        },
    })
}

impl<'a> Argument<'a> for Cow<'a, str> {
    const TYPE: ValueType = ValueType::String;

    fn read(value: Json<'a>, _limits: &ArgumentLimits) -> Result<Self, RequestError> {
        value.as_str().ok_or_else(|| mistyped::<Self>(value))
    }
}

/// The name of a key: 1 to [`KEY_BYTES_MAX`] bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Key<'a>(pub Cow<'a, str>);

impl<'a> Argument<'a> for Key<'a> {
    const TYPE: ValueType = ValueType::String;
    const LIMITS: &'static str = "1 to 1024 bytes";

    fn read(value: Json<'a>, limits: &ArgumentLimits) -> Result<Self, RequestError> {
        text_within::<Self>(value, 1..=KEY_BYTES_MAX, limits).map(Self)
    }
}

/// The name of an exchange or a channel: up to [`NAME_BYTES_MAX`] bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Name<'a>(pub Cow<'a, str>);

impl<'a> Argument<'a> for Name<'a> {
    const TYPE: ValueType = ValueType::String;
    const LIMITS: &'static str = "at most 255 bytes";

    fn read(value: Json<'a>, limits: &ArgumentLimits) -> Result<Self, RequestError> {
        text_within::<Self>(value, 0..=NAME_BYTES_MAX, limits).map(Self)
    }
}

/// A queue name: a [`Name`], optionally followed by `.dlq`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueName<'a>(pub Cow<'a, str>);

impl<'a> Argument<'a> for QueueName<'a> {
    const TYPE: ValueType = ValueType::String;
    const LIMITS: &'static str = "at most 255 bytes, and 4 more for .dlq";

    fn read(value: Json<'a>, limits: &ArgumentLimits) -> Result<Self, RequestError> {
        text_within::<Self>(value, 0..=NAME_BYTES_MAX + ".dlq".len(), limits).map(Self)
    }
}

/// Parses a string whose byte length must be in `bytes`.
fn text_within<'a, T: Argument<'a>>(
    value: Json<'a>,
    bytes: RangeInclusive<usize>,
    limits: &ArgumentLimits,
) -> Result<Cow<'a, str>, RequestError> {
    let text = Cow::read(value, limits)?;
    if bytes.contains(&text.len()) {
        return Ok(text);
    }
    let found = format!("{} bytes", text.len());
    Err(RequestError::out_of_limits(found, T::LIMITS))
}

/// A field of a map, a member of a set or ranking, a fairness key: up to [`MEMBER_BYTES_MAX`]
/// bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member<'a>(pub Cow<'a, str>);

impl<'a> Argument<'a> for Member<'a> {
    const TYPE: ValueType = ValueType::String;
    const LIMITS: &'static str = "at most 65535 bytes";

    fn read(value: Json<'a>, limits: &ArgumentLimits) -> Result<Self, RequestError> {
        text_within::<Self>(value, 0..=MEMBER_BYTES_MAX, limits).map(Self)
    }
}

impl<'a> Argument<'a> for bool {
    const TYPE: ValueType = ValueType::Bool;

    fn read(value: Json<'a>, _limits: &ArgumentLimits) -> Result<Self, RequestError> {
        value.as_bool().ok_or_else(|| mistyped::<Self>(value))
    }
}

impl<'a> Argument<'a> for i64 {
    const TYPE: ValueType = ValueType::I64;

    fn read(value: Json<'a>, _limits: &ArgumentLimits) -> Result<Self, RequestError> {
        value.as_i64().ok_or_else(|| mistyped::<Self>(value))
    }
}

impl<'a> Argument<'a> for u64 {
    const TYPE: ValueType = ValueType::U64;

    fn read(value: Json<'a>, _limits: &ArgumentLimits) -> Result<Self, RequestError> {
        value.as_u64().ok_or_else(|| mistyped::<Self>(value))
    }
}

/// A score. An integer must be exactly representable as a double.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Score(pub f64);

impl<'a> Argument<'a> for Score {
    const TYPE: ValueType = ValueType::Number;
    const LIMITS: &'static str = "integers beyond 2^53 only where a double holds them exactly";

    fn read(value: Json<'a>, _limits: &ArgumentLimits) -> Result<Self, RequestError> {
        let double = value.as_number().and_then(|number| number.double());
        // Adding 0.0 normalizes -0.0.
        double
            .map(|it| Self(it + 0.0))
            .ok_or_else(|| mistyped::<Self>(value))
    }
}

/// An integer from `MIN` to `MAX`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounded<const MIN: u64, const MAX: u64>(pub u64);

/// A time to live, above zero, in milliseconds.
pub type TtlMs = Bounded<1, { u64::MAX }>;
/// The maximum number of messages to return.
pub type Max = Bounded<1, 1_000>;
/// The maximum number of keys a scan returns.
pub type ScanLimit = Bounded<1, 10_000>;
/// The weight of a fairness key.
pub type Weight = Bounded<1, { u32::MAX as u64 }>;
/// An unsigned 32-bit integer.
pub type U32 = Bounded<0, { u32::MAX as u64 }>;

impl<'a, const MIN: u64, const MAX: u64> Argument<'a> for Bounded<MIN, MAX> {
    const TYPE: ValueType = ValueType::U64;
    const LIMITS: &'static str = match (MIN, MAX) {
        (1, u64::MAX) => "above 0",
        (1, 1_000) => "1 to 1000",
        (1, 10_000) => "1 to 10000",
        (0, 0xffff_ffff) => "at most 4294967295",
        (1, 0xffff_ffff) => "1 to 4294967295",
        _ => panic!("add a description of these bounds"),
    };

    fn read(value: Json<'a>, limits: &ArgumentLimits) -> Result<Self, RequestError> {
        let number = u64::read(value, limits)?;
        if (MIN..=MAX).contains(&number) {
            return Ok(Self(number));
        }
        Err(RequestError::out_of_limits(
            number.to_string(),
            Self::LIMITS,
        ))
    }
}

/// How long to wait, in milliseconds; 0 = not at all.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct WaitMs(pub u64);

impl<'a> Argument<'a> for WaitMs {
    const TYPE: ValueType = ValueType::U64;
    const LIMITS: &'static str = "at most amaquet.limits.max_wait";

    fn read(value: Json<'a>, limits: &ArgumentLimits) -> Result<Self, RequestError> {
        let wait = u64::read(value, limits)?;
        if wait <= limits.wait_ms_max {
            return Ok(Self(wait));
        }
        let max = limits.wait_ms_max;
        let allowed = format!("at most {max} (amaquet.limits.max_wait)");
        Err(RequestError::out_of_limits(wait.to_string(), allowed))
    }
}

impl<'a> Argument<'a> for Payload<'a> {
    const TYPE: ValueType = ValueType::Payload;

    fn read(value: Json<'a>, _limits: &ArgumentLimits) -> Result<Self, RequestError> {
        Payload::of(value).map_err(|error| RequestError::here(FieldProblem::Payload(error)))
    }
}

/// A type that can be an array element.
pub(super) trait Item<'a>: Argument<'a> {
    /// The type of the array.
    const ARRAY: ValueType;
    /// A description of the allowed arrays.
    const ARRAY_LIMITS: &'static str = "at most 100000 items";
}

impl<'a> Item<'a> for Payload<'a> {
    const ARRAY: ValueType = ValueType::Payloads;
}

impl<'a> Item<'a> for Cow<'a, str> {
    const ARRAY: ValueType = ValueType::Strings;
}

impl<'a> Item<'a> for Key<'a> {
    const ARRAY: ValueType = ValueType::Strings;
    const ARRAY_LIMITS: &'static str = "at most 100000 items of 1 to 1024 bytes";
}

impl<'a> Item<'a> for Member<'a> {
    const ARRAY: ValueType = ValueType::Strings;
    const ARRAY_LIMITS: &'static str = "at most 100000 items of at most 65535 bytes";
}

impl<'a, T: Item<'a>> Argument<'a> for Vec<T> {
    const TYPE: ValueType = T::ARRAY;
    const LIMITS: &'static str = T::ARRAY_LIMITS;

    fn read(value: Json<'a>, limits: &ArgumentLimits) -> Result<Self, RequestError> {
        let items = value.as_array().ok_or_else(|| mistyped::<Self>(value))?;
        let count = items.clone().take(ITEMS_MAX + 1).count();
        if count > ITEMS_MAX {
            let allowed = format!("at most {ITEMS_MAX} items");
            return Err(RequestError::out_of_limits("longer", allowed));
        }
        let mut read = Self::with_capacity(count);
        for (index, item) in items.enumerate() {
            let item = T::read(item, limits).map_err(|error| error.within_item(index))?;
            read.push(item);
        }
        Ok(read)
    }
}

/// Defines enums that are parsed from fixed strings.
macro_rules! choices {
    ($($(#[$meta:meta])* $Name:ident { $($(#[$vmeta:meta])* $variant:ident = $text:literal,)* }
        $limits:literal)*) => {$(
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum $Name {
            $($(#[$vmeta])* $variant,)*
        }

        impl $Name {
            crate::code_table::code_table!(@names { $($variant $text,)* });
        }

        impl<'a> Argument<'a> for $Name {
            const TYPE: ValueType = ValueType::String;
            const LIMITS: &'static str = $limits;

            fn read(value: Json<'a>, limits: &ArgumentLimits) -> Result<Self, RequestError> {
                let text = Cow::read(value, limits)?;
                let found = Self::ALL.iter().find(|it| it.name() == text);
                found.copied().ok_or_else(|| {
                    let found = format!("\"{}\"", shortened(&text));
                    RequestError::out_of_limits(found, Self::LIMITS)
                })
            }
        }
    )*};
}

choices! {
    /// An end of a list.
    Side {
        /// Before the first item.
        Front = "front",
        /// After the last item.
        Back = "back",
    } "\"front\" or \"back\""

    /// How long a failed message waits before its next attempt.
    Backoff {
        /// No delay.
        None = "none",
        /// A constant delay.
        Fixed = "fixed",
        /// A delay that doubles with each attempt.
        Exponential = "exponential",
    } "\"none\", \"fixed\" or \"exponential\""

    /// Whether leases survive a restart.
    DeliveryDurability {
        /// Every lease is synced before delivery.
        Committed = "committed",
        /// Only leases that happen to be synced survive.
        Fast = "fast",
    } "\"committed\" or \"fast\""
}

/// Arguments that hold names of keys or queues.
pub(super) trait Names {
    /// Calls `visit` with each name.
    fn for_each_name(&self, visit: &mut dyn FnMut(&str));
}

impl Names for Key<'_> {
    fn for_each_name(&self, visit: &mut dyn FnMut(&str)) {
        visit(&self.0);
    }
}

impl Names for Name<'_> {
    fn for_each_name(&self, visit: &mut dyn FnMut(&str)) {
        visit(&self.0);
    }
}

impl Names for QueueName<'_> {
    fn for_each_name(&self, visit: &mut dyn FnMut(&str)) {
        visit(&self.0);
    }
}

impl<T: Names> Names for Vec<T> {
    fn for_each_name(&self, visit: &mut dyn FnMut(&str)) {
        for name in self {
            name.for_each_name(visit);
        }
    }
}
