//! `value.*`: versioned values.

use super::argument::{Key, TtlMs};
use super::table::commands;
use crate::amaquet::Payload;

commands! {
    /// Sets a value.
    ValueSet<'a> = "value.set", Write(key) {
        /// The key.
        must key: Key<'a>,
        /// The value.
        must value: Payload<'a>,
        /// The TTL in milliseconds; by default the key does not expire.
        may ttl_ms: TtlMs,
        /// Set only if the key does not exist; otherwise EXISTS (default false).
        or if_absent: bool = false,
        /// Set only if the key has this version (0 = does not exist); otherwise CONFLICT.
        may if_version: u64,
    } -> {
        /// The new version. Versions increase and are never reused for a key name.
        version: U64,
    }

    /// Reads a value.
    ValueGet<'a> = "value.get", Read(key) {
        /// The key.
        must key: Key<'a>,
    } -> {
        /// The value.
        value: Payload,
        /// The version.
        version: U64,
    }

    /// Reads several values atomically.
    ValueGetMany<'a> = "value.get_many", Read(keys) {
        /// The keys.
        must keys: Vec<Key<'a>>,
    } -> {
        /// An array in the order of the keys: `{"value","version"}`, or `null` for a missing key.
        values: Object,
    }

    /// Removes a value.
    ValueDelete<'a> = "value.delete", Write(key) {
        /// The key.
        must key: Key<'a>,
        /// Only if this is its version; otherwise CONFLICT.
        may if_version: u64,
    } -> {
        /// `false` if the key did not exist.
        deleted: Bool,
    }

    /// Sets a value and returns the previous one.
    ValueSwap<'a> = "value.swap", Write(key) {
        /// The key.
        must key: Key<'a>,
        /// The new value.
        must value: Payload<'a>,
        /// The TTL in milliseconds, if this creates the key.
        may ttl_ms: TtlMs,
    } -> {
        /// The previous value; `null` if there was none.
        previous: Payload,
        /// The new version.
        version: U64,
    }
}
