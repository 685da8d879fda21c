//! The macro that turns one table of numbers into an enum with its conversions.
//!
//! A number listed twice makes the second arm of `from_wire` unreachable, which fails the build.

/// Defines an enum from rows of `Variant = number, "name";`. The name defaults to the variant's.
///
/// With `else "name"`, the enum preserves other numbers as `Unknown`. A method signature after the
/// enum reads one more column.
macro_rules! code_table {
    (
        $(#[$meta:meta])*
        pub enum $Name:ident: $Number:ident {
            $( $(#[$vmeta:meta])* $variant:ident = $number:literal $(, $name:literal)?; )*
        }
    ) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr($Number)]
        pub enum $Name {
            $( $(#[$vmeta])* $variant = $number, )*
        }

        impl $Name {
            $crate::code_table::code_table!(@names { $( $variant $($name)?, )* });

            /// Parses a wire value; `None` if it is unknown.
            #[inline]
            #[must_use]
            pub const fn from_wire(number: $Number) -> Option<Self> {
                match number {
                    $( $number => Some(Self::$variant), )*
                    _ => None,
                }
            }

            /// The wire value.
            #[inline]
            #[must_use]
            pub const fn to_wire(self) -> $Number {
                self as $Number
            }
        }
    };

    (
        $(#[$meta:meta])*
        pub enum $Name:ident: $Number:ident else $unknown:literal {
            $( $(#[$vmeta:meta])* $variant:ident = $number:literal $(, $name:literal)?; )*
        }
    ) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $Name {
            $( $(#[$vmeta])* $variant, )*
            /// A number this version does not know.
            Unknown($Number),
        }

        impl $Name {
            $crate::code_table::code_table!(@names { $( $variant $($name)?, )* } $unknown);

            /// Parses a wire value.
            #[inline]
            #[must_use]
            pub const fn from_wire(number: $Number) -> Self {
                match number {
                    $( $number => Self::$variant, )*
                    other => Self::Unknown(other),
                }
            }

            /// The wire value.
            #[inline]
            #[must_use]
            pub const fn to_wire(self) -> $Number {
                match self {
                    $( Self::$variant => $number, )*
                    Self::Unknown(number) => number,
                }
            }
        }
    };

    (
        $(#[$meta:meta])*
        pub enum $Name:ident: $Number:ident $(else $unknown:literal)? {
            $( $(#[$vmeta:meta])* $variant:ident = $number:literal, $name:literal, $cell:expr; )*
        }
        $(#[$fmeta:meta])*
        pub const fn $column:ident(self) -> $Cell:ty $(, else $other:literal)?;
    ) => {
        code_table! {
            $(#[$meta])*
            pub enum $Name: $Number $(else $unknown)? {
                $( $(#[$vmeta])* $variant = $number, $name; )*
            }
        }

        impl $Name {
            $(#[$fmeta])*
            #[must_use]
            pub const fn $column(self) -> $Cell {
                match self {
                    $( Self::$variant => $cell, )*
                    $( Self::Unknown(_) => $other, )?
                }
            }
        }
    };

    // Enums without numbers use this rule alone.
    (@names { $( $variant:ident $($name:literal)?, )* } $($unknown:literal)?) => {
        /// Every value this version knows, in the order of the table.
        pub const ALL: &'static [Self] = &[$( Self::$variant, )*];

        /// The name in the protocol.
        $( #[doc = concat!("An unknown number is named `", $unknown, "`.")] )?
        #[must_use]
        pub const fn name(self) -> &'static str {
            match self {
                $( Self::$variant => $crate::code_table::code_table!(@name $variant $($name)?), )*
                $( Self::Unknown(_) => $unknown, )?
            }
        }
    };
    (@name $variant:ident) => { stringify!($variant) };
    (@name $variant:ident $name:literal) => { $name };
}

pub(crate) use code_table;
