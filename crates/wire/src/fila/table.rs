//! The macros that turn one table of numbers into an enum with its conversions.
//!
//! A number listed twice makes the second arm of `from_wire` unreachable, which fails the build.

/// Defines a code table that preserves unknown values.
macro_rules! code_table {
    (
        $(#[$meta:meta])*
        pub enum $Name:ident {
            $( $(#[$vmeta:meta])* $variant:ident = $number:literal, )*
        }
    ) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $Name {
            $( $(#[$vmeta])* $variant, )*
            /// A number this version does not know.
            Unknown(u8),
        }

        impl $Name {
            /// Every value this version knows, in the order of the table.
            pub const ALL: &'static [Self] = &[$( Self::$variant, )*];

            /// Parses a wire value.
            #[inline]
            #[must_use]
            pub const fn from_wire(number: u8) -> Self {
                match number {
                    $( $number => Self::$variant, )*
                    other => Self::Unknown(other),
                }
            }

            /// The wire value.
            #[inline]
            #[must_use]
            pub const fn to_wire(self) -> u8 {
                match self {
                    $( Self::$variant => $number, )*
                    Self::Unknown(number) => number,
                }
            }

            /// The name in the specification, or `Unknown`.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $( Self::$variant => stringify!($variant), )*
                    Self::Unknown(_) => "Unknown",
                }
            }
        }

        impl core::fmt::Display for $Name {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                write!(f, "{} (0x{:02X})", self.name(), self.to_wire())
            }
        }
    };
}

/// Defines the values of a one-byte field. The field itself stays `u8`, because the server responds
/// to an unknown value with an error result instead of rejecting the frame.
macro_rules! named_values {
    (
        $(#[$meta:meta])*
        pub enum $Name:ident {
            $( $(#[$vmeta:meta])* $variant:ident = $number:literal, )*
        }
    ) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u8)]
        pub enum $Name {
            $( $(#[$vmeta])* $variant = $number, )*
        }

        impl $Name {
            /// Every value, in the order of the table.
            pub const ALL: &'static [Self] = &[$( Self::$variant, )*];

            /// Parses a wire value; `None` if it is unknown.
            #[inline]
            #[must_use]
            pub const fn from_wire(number: u8) -> Option<Self> {
                match number {
                    $( $number => Some(Self::$variant), )*
                    _ => None,
                }
            }

            /// The wire value.
            #[inline]
            #[must_use]
            pub const fn to_wire(self) -> u8 {
                self as u8
            }

            /// The variant name.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $( Self::$variant => stringify!($variant), )*
                }
            }
        }

        impl From<$Name> for u8 {
            fn from(value: $Name) -> Self {
                value.to_wire()
            }
        }

        impl TryFrom<u8> for $Name {
            type Error = $crate::fila::UnknownValue;

            fn try_from(value: u8) -> Result<Self, Self::Error> {
                let unknown = $crate::fila::UnknownValue { field: stringify!($Name), value };
                Self::from_wire(value).ok_or(unknown)
            }
        }
    };
}

pub(crate) use {code_table, named_values};
