//! Serializes a buffer as one byte string, with `#[serde(with = "as_bytes")]`. By default, serde
//! visits each byte.

use serde::{Deserialize, Deserializer, Serializer};

/// Writes the buffer.
///
/// # Errors
/// If the serializer fails.
pub fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

/// Copies a buffer out of the input.
///
/// # Errors
/// If the input does not continue with a byte string.
pub fn deserialize<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: From<&'de [u8]>,
{
    <&[u8]>::deserialize(deserializer).map(T::from)
}
