//! Black-box tests of the node: release of effects, durability and disk failures.
#![expect(
    clippy::cast_possible_truncation,
    reason = "tests stop at the first surprise"
)]

mod atomic;
mod backup;
mod cold_reads;
mod compaction;
mod corrupt_headers;
mod crashes;
mod delivery_journal;
mod disk_steps;
mod durability;
mod failures;
mod keys;
mod large_bodies;
mod memory;
mod paused_outputs;
mod reclaim;
mod recovery;
mod returns;
mod salvage;
mod scripts;
mod space;
mod unreadable_pages;
