//! `counter.*`: integer counters.

use super::argument::{Key, TtlMs};
use super::table::commands;

commands! {
    /// Adds to a counter. A missing counter starts at 0.
    CounterAdd<'a> = "counter.add", Write(key) {
        /// The key.
        must key: Key<'a>,
        /// The increment (default 1). On 64-bit overflow the command fails with CONFLICT and
        /// changes nothing.
        or by: i64 = 1,
        /// The TTL in milliseconds, if this creates the key.
        may ttl_ms: TtlMs,
    } -> {
        /// The new value.
        value: I64,
    }

    /// Reads a counter.
    CounterGet<'a> = "counter.get", Read(key) {
        /// The key.
        must key: Key<'a>,
    } -> {
        /// The value.
        value: I64,
    }

    /// Sets a counter.
    CounterSet<'a> = "counter.set", Write(key) {
        /// The key.
        must key: Key<'a>,
        /// The new value.
        must value: i64,
        /// The TTL in milliseconds, if this creates the key.
        may ttl_ms: TtlMs,
    } -> {
        /// The new value.
        value: I64,
    }
}
