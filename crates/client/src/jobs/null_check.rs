//! Finds the floats that `serde_json` writes as `null`.

use std::fmt::Display;

use serde::ser::{self, Serialize, Serializer};

/// A serializer that writes nothing, and fails at the first such value.
#[derive(Clone, Copy)]
pub(super) struct NullCheck;

#[derive(Debug, thiserror::Error)]
pub(super) enum NullError {
    #[error("is {0}, which JSON lacks; send a finite number")]
    NotFinite(f64),
    /// The value's own `Serialize` has failed, which says nothing about its JSON.
    #[error("cannot be checked")]
    Custom,
}

impl ser::Error for NullError {
    fn custom<T: Display>(_: T) -> Self {
        Self::Custom
    }
}

type Checked<T = ()> = Result<T, NullError>;

/// Defines methods that ignore their arguments and return `$result`.
macro_rules! accept {
    ($ok:ty, $result:expr; $($method:ident($($argument:ty),*)),*) => {
        $(fn $method(self, $(_: $argument),*) -> Checked<$ok> {
            Ok($result)
        })*
    };
}

impl Serializer for NullCheck {
    type Ok = ();
    type Error = NullError;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    accept! {
        (), ();
        serialize_bool(bool), serialize_char(char), serialize_str(&str), serialize_bytes(&[u8]),
        serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64),
        serialize_u8(u8), serialize_u16(u16), serialize_u32(u32), serialize_u64(u64),
        serialize_i128(i128), serialize_u128(u128), serialize_unit_variant(&str, u32, &str),
        serialize_none(), serialize_unit(), serialize_unit_struct(&str)
    }

    accept! {
        Self, Self;
        serialize_seq(Option<usize>), serialize_tuple(usize), serialize_map(Option<usize>),
        serialize_struct(&str, usize), serialize_struct_variant(&str, u32, &str, usize),
        serialize_tuple_struct(&str, usize), serialize_tuple_variant(&str, u32, &str, usize)
    }

    fn serialize_f32(self, value: f32) -> Checked {
        self.serialize_f64(value.into())
    }

    fn serialize_f64(self, value: f64) -> Checked {
        if !value.is_finite() {
            return Err(NullError::NotFinite(value));
        }
        Ok(())
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Checked {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> Checked {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T>(self, _: &str, _: u32, _: &str, value: &T) -> Checked
    where
        T: Serialize + ?Sized,
    {
        value.serialize(self)
    }
}

/// Implements the traits of compound values, whose methods each take one part.
macro_rules! check_parts {
    ($($name:ident: $($method:ident($($key:ty)?)),+;)*) => {
        $(impl ser::$name for NullCheck {
            type Ok = ();
            type Error = NullError;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $(_: $key,)? part: &T) -> Checked {
                part.serialize(*self)
            })+

            fn end(self) -> Checked {
                Ok(())
            }
        })*
    };
}

check_parts! {
    SerializeSeq: serialize_element();
    SerializeTuple: serialize_element();
    SerializeTupleStruct: serialize_field();
    SerializeTupleVariant: serialize_field();
    SerializeMap: serialize_key(), serialize_value();
    SerializeStruct: serialize_field(&str);
    SerializeStructVariant: serialize_field(&str);
}
