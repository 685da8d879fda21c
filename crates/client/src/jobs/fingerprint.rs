//! Compares two values without `PartialEq`, by hashing what they serialize.
//!
//! Their JSON would not do: `Some(None)` and `None` have the same text, and two equal `HashSet`s
//! have different ones.

use std::fmt::Display;
use std::hash::{BuildHasher, BuildHasherDefault, Hash};

use ahash::AHasher;
use serde::ser::{self, Serialize, Serializer};

/// JSON keeps every string, so the length and the start suffice to tell two of them apart.
const HASHED_BYTES_MAX: usize = 64;

/// A serializer that returns a hash, and fails at a float that `serde_json` writes as `null`.
pub(super) struct Fingerprint;

#[derive(Debug, thiserror::Error)]
pub(super) enum FingerprintError {
    #[error("is {0}, which JSON lacks; send a finite number")]
    NotFinite(f64),
    #[error("cannot be serialized: {0}")]
    Custom(String),
}

impl ser::Error for FingerprintError {
    fn custom<T: Display>(cause: T) -> Self {
        Self::Custom(cause.to_string())
    }
}

type Hashed<T = u64> = Result<T, FingerprintError>;

/// Defines methods that pass their name and arguments to `$make`.
macro_rules! hash_arguments {
    ($ok:ty, $make:path; $($method:ident($($name:ident: $kind:ty),*)),*) => {
        $(fn $method(self, $($name: $kind),*) -> Hashed<$ok> {
            Ok($make((stringify!($method), $($name),*)))
        })*
    };
}

impl Serializer for Fingerprint {
    type Ok = u64;
    type Error = FingerprintError;
    type SerializeSeq = Parts;
    type SerializeTuple = Parts;
    type SerializeTupleStruct = Parts;
    type SerializeTupleVariant = Parts;
    type SerializeMap = Parts;
    type SerializeStruct = Parts;
    type SerializeStructVariant = Parts;

    hash_arguments! {
        u64, hash;
        serialize_bool(it: bool), serialize_char(it: char), serialize_bytes(it: &[u8]),
        serialize_i8(it: i8), serialize_i16(it: i16), serialize_i32(it: i32),
        serialize_i64(it: i64), serialize_i128(it: i128), serialize_u8(it: u8),
        serialize_u16(it: u16), serialize_u32(it: u32), serialize_u64(it: u64),
        serialize_u128(it: u128), serialize_none(), serialize_unit(),
        serialize_unit_struct(name: &str),
        serialize_unit_variant(name: &str, index: u32, variant: &str)
    }

    hash_arguments! {
        Parts, Parts::new;
        serialize_seq(len: Option<usize>), serialize_tuple(len: usize),
        serialize_map(len: Option<usize>), serialize_struct(name: &str, len: usize),
        serialize_tuple_struct(name: &str, len: usize),
        serialize_struct_variant(name: &str, index: u32, variant: &str, len: usize),
        serialize_tuple_variant(name: &str, index: u32, variant: &str, len: usize)
    }

    fn serialize_str(self, text: &str) -> Hashed {
        let bytes = text.as_bytes();
        let start = bytes.get(..HASHED_BYTES_MAX).unwrap_or(bytes);
        Ok(hash((bytes.len(), start)))
    }

    fn serialize_f32(self, value: f32) -> Hashed {
        self.serialize_f64(value.into())
    }

    fn serialize_f64(self, value: f64) -> Hashed {
        if !value.is_finite() {
            return Err(FingerprintError::NotFinite(value));
        }
        Ok(hash(value.to_bits()))
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Hashed {
        Ok(hash(Some(value.serialize(self)?)))
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &str, value: &T) -> Hashed {
        Ok(hash((name, value.serialize(self)?)))
    }

    fn serialize_newtype_variant<T>(self, name: &str, index: u32, _: &str, value: &T) -> Hashed
    where
        T: Serialize + ?Sized,
    {
        Ok(hash((name, index, value.serialize(self)?)))
    }
}

/// The sum of the hashes of a compound value's parts, which does not depend on their order.
pub(super) struct Parts(u64);

impl Parts {
    fn new(header: impl Hash) -> Self {
        Self(hash(header))
    }
}

/// Implements the traits of compound values, whose methods each take one part.
macro_rules! add_parts {
    ($($name:ident: $($method:ident($($key:ident)?)),+;)*) => {
        $(impl ser::$name for Parts {
            type Ok = u64;
            type Error = FingerprintError;

            $(fn $method<T>(&mut self, $($key: &str,)? part: &T) -> Hashed<()>
            where
                T: Serialize + ?Sized,
            {
                self.0 = self.0.wrapping_add(hash(($($key,)? part.serialize(Fingerprint)?,)));
                Ok(())
            })+

            fn end(self) -> Hashed {
                Ok(self.0)
            }
        })*
    };
}

add_parts! {
    SerializeSeq: serialize_element();
    SerializeTuple: serialize_element();
    SerializeTupleStruct: serialize_field();
    SerializeTupleVariant: serialize_field();
    SerializeMap: serialize_key(), serialize_value();
    SerializeStruct: serialize_field(name);
    SerializeStructVariant: serialize_field(name);
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<AHasher>::new().hash_one(value)
}
