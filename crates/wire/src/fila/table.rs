//! The enums of Fila's one-byte fields.

/// Defines the values of a one-byte field. The field itself stays `u8`, because the server responds
/// to an unknown value with an error result instead of rejecting the frame.
macro_rules! named_values {
    (
        $(#[$meta:meta])*
        pub enum $Name:ident {
            $( $(#[$vmeta:meta])* $variant:ident = $number:literal, )*
        }
    ) => {
        $crate::code_table::code_table! {
            $(#[$meta])*
            pub enum $Name: u8 {
                $( $(#[$vmeta])* $variant = $number; )*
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

pub(crate) use named_values;
