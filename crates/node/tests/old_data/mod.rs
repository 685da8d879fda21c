//! Data directories written by earlier builds must open with all their data.
//!
//! The fixtures are in `crates/node/tests/fixtures`, each with a description of its contents.
//! Version 1 was generated at commit `6a17da3` with `cargo test -p tanda-node --test old_data --
//! --ignored generate`. Version 2 adds what is declared without a Fila client, version 3
//! policies and other parameters, version 4 mixed pages, and version 5 their summaries and the
//! checksum tables of segments; each was generated the same way at the commit that added it. Never
//! regenerate them with a later build, which would write its own format.

pub(crate) mod declared;
mod directory;
mod generate;
mod mixed_pages;
mod policies;
mod report;
mod scenes;

use std::sync::Arc;

use tanda_model::Millis;
use tanda_node::{Node, NodeConfig, salvage};
use tanda_wal::mem_disk::MemDisk;

use crate::support::{START, World};

/// The settings that the fixtures were created with.
fn config() -> NodeConfig {
    NodeConfig {
        log: tanda_wal::Config {
            segment_bytes: 16 << 10,
            chunk_bytes: 8 << 10,
            ..tanda_wal::Config::small(LOG_ID, 0)
        },
        ..NodeConfig::new(LOG_ID)
    }
}

const LOG_ID: u128 = 0x0123_4567_89ab_cdef_0123_4567_89ab_cdef;

/// The time at which the fixtures are opened, later than any record in them.
const LATER: Millis = Millis(START.0 + 3_600_000);

/// Describes the contents of a node.
type Describe = fn(World) -> String;

/// Each fixture with the function that describes it.
const DIRECTORIES: [(&str, Describe); 7] = [
    ("v1/queues", report::of),
    ("v1/truncated", report::of),
    ("v1/torn", report::of),
    ("v2/declared", declared::describe),
    ("v3/policies", policies::describe),
    ("v4/mixed_pages", report::of),
    ("v5/summaries", report::of),
];

#[test]
fn old_directories_keep_their_contents() {
    for (name, describe) in DIRECTORIES {
        let disk = directory::load(name);
        let found = describe(World::reopened(disk, LATER, config()));
        let expected = directory::text(&format!("{name}.txt"));
        assert_eq!(found, expected, "in {name}");
    }
}

#[test]
fn an_old_directory_survives_being_opened_again_and_again() {
    for (name, describe) in DIRECTORIES {
        let mut disk = directory::load(name);
        for round in 0..4 {
            let world = World::reopened(disk, LATER, config());
            drop(world.node);
            disk = if round % 2 == 0 {
                world.disk.crash()
            } else {
                world.disk.kill()
            };
        }
        let found = describe(World::reopened(disk, LATER, config()));
        let expected = directory::text(&format!("{name}.txt"));
        assert_eq!(found, expected, "in {name}");
    }
}

#[test]
fn an_old_directory_survives_a_crash_anywhere_in_its_first_opening() {
    for (name, describe) in DIRECTORIES {
        let expected = directory::text(&format!("{name}.txt"));
        for operations in (0..).step_by(3) {
            let disk = directory::load(name);
            disk.crash_after(operations);
            let opened = Node::open(Arc::new(disk.clone()), config(), LATER);
            let is_done = opened.is_ok() && !disk.is_down();
            drop(opened);
            let found = describe(World::reopened(disk.restart(), LATER, config()));
            assert_eq!(found, expected, "in {name} after {operations} operations");
            if is_done {
                break;
            }
        }
    }
}

#[test]
fn an_old_directory_can_be_salvaged_and_holds_the_same() {
    for (name, describe) in DIRECTORIES {
        let disk = directory::load(name);
        let to = MemDisk::new(9);
        let salvaged = salvage(
            &Arc::new(disk),
            Some(LOG_ID),
            Arc::new(to.clone()),
            config(),
        )
        .unwrap();
        assert_eq!(salvaged.faults, [], "in {name}");
        assert_eq!(salvaged.skipped, [], "in {name}");
        assert!(salvaged.messages > 0 && salvaged.lost_contents == 0);
        let found = describe(World::reopened(to, LATER, config()));
        let expected = directory::text(&format!("{name}.txt"));
        assert_eq!(found, expected, "in {name}");
    }
}
