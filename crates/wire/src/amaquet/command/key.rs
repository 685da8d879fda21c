//! `key.*`: keys of every kind.

use std::borrow::Cow;

use super::argument::{Key, ScanLimit, TtlMs};
use super::table::commands;

commands! {
    /// Checks whether a key exists.
    KeyExists<'a> = "key.exists", Read(key) {
        /// The key.
        must key: Key<'a>,
    } -> {
        /// Whether the key exists.
        exists: Bool,
    }

    /// Returns the kind of a key.
    KeyKind<'a> = "key.kind", Read(key) {
        /// The key.
        must key: Key<'a>,
    } -> {
        /// `value`, `counter`, `map`, `list`, `set`, `ranking` or `lock`.
        kind: String,
    }

    /// Removes a key of any kind. A removed lock passes to the next waiter.
    KeyDelete<'a> = "key.delete", Admin(key) {
        /// The key.
        must key: Key<'a>,
    } -> {
        /// `false` if the key did not exist.
        deleted: Bool,
    }

    /// Sets a key's TTL.
    KeyExpire<'a> = "key.expire", Admin(key) {
        /// The key.
        must key: Key<'a>,
        /// The TTL in milliseconds.
        must ttl_ms: TtlMs,
    } -> {
        /// The expiry time, in Unix milliseconds.
        expires_at: U64,
    }

    /// Returns a key's remaining TTL.
    KeyTtl<'a> = "key.ttl", Read(key) {
        /// The key.
        must key: Key<'a>,
    } -> {
        /// The TTL in milliseconds; `null` if the key does not expire.
        ttl_ms: U64,
    }

    /// Removes a key's TTL.
    KeyPersist<'a> = "key.persist", Admin(key) {
        /// The key.
        must key: Key<'a>,
    } -> {
        /// `false` if the key had no TTL.
        persisted: Bool,
    }

    /// Renames a key. Fails with WRONG_TYPE for a lock. Clients waiting on a list of the new name
    /// receive its items.
    KeyRename<'a> = "key.rename", Admin(key, to) {
        /// The key.
        must key: Key<'a>,
        /// The new name; EXISTS if it is taken.
        must to: Key<'a>,
    } -> {
        /// `true`.
        renamed: Bool,
    }

    /// Lists the keys that the caller may read, in no particular order. Every key that exists
    /// throughout the scan is returned at least once. A page may be short or empty; continue until
    /// the cursor is `null`.
    KeyScan<'a> = "key.scan", Read() {
        /// A name filter: `*` matches any characters, `?` one.
        may glob: Cow<'a, str>,
        /// The cursor of the previous response; omit it to start.
        may cursor: Cow<'a, str>,
        /// The maximum number of keys (default 1000).
        or limit: ScanLimit = super::argument::Bounded(1_000),
    } -> {
        /// The key names.
        keys: Strings,
        /// The cursor for the next page; `null` on the last page.
        cursor: String,
    }
}
