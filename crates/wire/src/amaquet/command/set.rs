//! `set.*`: sets of unique strings.

use super::argument::{Key, Member, TtlMs};
use super::table::commands;

commands! {
    /// Adds to a set.
    SetAdd<'a> = "set.add", Write(key) {
        /// The key.
        must key: Key<'a>,
        /// The members to add.
        must members: Vec<Member<'a>>,
        /// The TTL in milliseconds, if this creates the key.
        may ttl_ms: TtlMs,
    } -> {
        /// The number of new members.
        added: U64,
    }

    /// Removes from a set.
    SetRemove<'a> = "set.remove", Write(key) {
        /// The key.
        must key: Key<'a>,
        /// The members to remove.
        must members: Vec<Member<'a>>,
    } -> {
        /// The number of members removed.
        removed: U64,
    }

    /// Checks whether a set contains a member.
    SetContains<'a> = "set.contains", Read(key) {
        /// The key.
        must key: Key<'a>,
        /// The member.
        must member: Member<'a>,
    } -> {
        /// Whether the set contains the member.
        contains: Bool,
    }

    /// Reads all members of a set.
    SetMembers<'a> = "set.members", Read(key) {
        /// The key.
        must key: Key<'a>,
    } -> {
        /// The members, sorted by their bytes.
        members: Strings,
    }

    /// Counts the members of a set.
    SetLength<'a> = "set.length", Read(key) {
        /// The key.
        must key: Key<'a>,
    } -> {
        /// The number of members.
        length: U64,
    }
}
