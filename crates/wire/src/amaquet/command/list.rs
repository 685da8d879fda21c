//! `list.*`: ordered lists of payloads.

use super::argument::{Key, Side, TtlMs, WaitMs};
use super::table::commands;
use crate::amaquet::Payload;

commands! {
    /// Adds items to a list. Items are pushed one by one, so pushing to the front reverses their
    /// order.
    ListPush<'a> = "list.push", Write(key) {
        /// The key.
        must key: Key<'a>,
        /// The items to add.
        must values: Vec<Payload<'a>>,
        /// The end to push to (default back).
        or side: Side = Side::Back,
        /// The TTL in milliseconds, if this creates the key.
        may ttl_ms: TtlMs,
    } -> {
        /// The new length, before waiting clients pop their items.
        length: U64,
    }

    /// Removes and returns an item. Waiting clients are served in arrival order; an item popped for
    /// a disconnected client is put back.
    ListPop<'a> = "list.pop", Write(key) {
        /// The key.
        must key: Key<'a>,
        /// The end to pop from (default front).
        or side: Side = Side::Front,
        /// How long to wait for an item, in milliseconds (default 0); TIMEOUT if none arrives.
        or wait_ms: WaitMs = WaitMs(0),
    } -> {
        /// The item.
        value: Payload,
    }

    /// Reads a range of a list.
    ListRange<'a> = "list.range", Read(key) {
        /// The key.
        must key: Key<'a>,
        /// The zero-based index of the first item; negative counts from the end.
        must start: i64,
        /// The index of the last item, inclusive.
        must stop: i64,
    } -> {
        /// The items.
        values: Payloads,
    }

    /// Counts the items of a list.
    ListLength<'a> = "list.length", Read(key) {
        /// The key.
        must key: Key<'a>,
    } -> {
        /// The number of items.
        length: U64,
    }

    /// Trims a list to a range. A missing list is treated as empty.
    ListTrim<'a> = "list.trim", Write(key) {
        /// The key.
        must key: Key<'a>,
        /// The zero-based index of the first item; negative counts from the end.
        must start: i64,
        /// The index of the last item, inclusive.
        must stop: i64,
    } -> {
        /// The new length.
        length: U64,
    }
}
