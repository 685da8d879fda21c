//! `lock.*`: locks with fencing tokens.

use super::argument::{Key, TtlMs, WaitMs};
use super::table::commands;

commands! {
    /// Acquires a lock. It is held until it expires or is released; a disconnect does not release
    /// it.
    LockAcquire<'a> = "lock.acquire", Write(key) {
        /// The key.
        must key: Key<'a>,
        /// How long to hold it, in milliseconds.
        must ttl_ms: TtlMs,
        /// How long to wait for a held lock, in milliseconds (default 0). Fails with CONFLICT
        /// without a wait, and TIMEOUT after one.
        or wait_ms: WaitMs = WaitMs(0),
    } -> {
        /// The fencing token: higher than all earlier ones, even across restarts.
        token: U64,
        /// The expiry time, in Unix milliseconds.
        expires_at: U64,
    }

    /// Extends a lock. Fails with CONFLICT if the token differs, and NOT_FOUND if the lock is not
    /// held.
    LockRenew<'a> = "lock.renew", Write(key) {
        /// The key.
        must key: Key<'a>,
        /// The token returned by `lock.acquire`.
        must token: u64,
        /// The new TTL in milliseconds, counted from now.
        must ttl_ms: TtlMs,
    } -> {
        /// The expiry time, in Unix milliseconds.
        expires_at: U64,
    }

    /// Releases a lock. Fails with CONFLICT if the token differs, and NOT_FOUND if the lock is not
    /// held.
    LockRelease<'a> = "lock.release", Write(key) {
        /// The key.
        must key: Key<'a>,
        /// The token returned by `lock.acquire`.
        must token: u64,
    } -> {
        /// `true`.
        released: Bool,
    }
}
