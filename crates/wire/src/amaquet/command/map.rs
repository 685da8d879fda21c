//! `map.*`: maps from field names to payloads.

use super::argument::{Key, Member, TtlMs};
use super::table::commands;
use crate::amaquet::Payload;

commands! {
    /// Sets a field of a map.
    MapSet<'a> = "map.set", Write(key) {
        /// The key.
        must key: Key<'a>,
        /// The field.
        must field: Member<'a>,
        /// The value.
        must value: Payload<'a>,
        /// The TTL in milliseconds, if this creates the key.
        may ttl_ms: TtlMs,
    } -> {
        /// `false` if the field already existed.
        created: Bool,
    }

    /// Reads a field of a map.
    MapGet<'a> = "map.get", Read(key) {
        /// The key.
        must key: Key<'a>,
        /// The field.
        must field: Member<'a>,
    } -> {
        /// The value.
        value: Payload,
    }

    /// Removes a field of a map.
    MapRemove<'a> = "map.remove", Write(key) {
        /// The key.
        must key: Key<'a>,
        /// The field.
        must field: Member<'a>,
    } -> {
        /// `false` if the field did not exist.
        removed: Bool,
    }

    /// Reads all fields of a map.
    MapAll<'a> = "map.all", Read(key) {
        /// The key.
        must key: Key<'a>,
    } -> {
        /// The payload of each field.
        fields: Object,
    }

    /// Counts the fields of a map.
    MapLength<'a> = "map.length", Read(key) {
        /// The key.
        must key: Key<'a>,
    } -> {
        /// The number of fields.
        length: U64,
    }

    /// Adds to an integer field (a payload of type json). A missing field starts at 0; any other
    /// value fails with WRONG_TYPE.
    MapAdd<'a> = "map.add", Write(key) {
        /// The key.
        must key: Key<'a>,
        /// The field.
        must field: Member<'a>,
        /// The increment (default 1). On 64-bit overflow the command fails with CONFLICT and
        /// changes nothing.
        or by: i64 = 1,
        /// The TTL in milliseconds, if this creates the key.
        may ttl_ms: TtlMs,
    } -> {
        /// The new value.
        value: I64,
    }
}
