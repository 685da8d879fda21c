//! A data directory and a backup written by the first release open without loss.
//!
//! `fixtures/README.md` describes their contents.

use std::{fs, path::PathBuf, process::Command};

use serde_json::Value;

use crate::cli::{
    amqp_peer::AmqpPeer,
    broker::{Broker, new_dir, run, tanda},
};

/// The unpacked fixture; removed when dropped.
struct Fixture(PathBuf);

impl Fixture {
    fn unpack() -> Self {
        let archive = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/tests/fixtures/format-1.tar.gz"
        );
        let dir = new_dir();
        fs::create_dir_all(&dir).unwrap();
        let mut tar = Command::new("tar");
        tar.args(["--no-same-owner", "-xzf", archive, "-C"])
            .arg(&dir);
        assert!(tar.status().unwrap().success());
        Self(dir)
    }

    fn assert_held_by(&self, broker: &Broker) {
        self.assert_definitions(broker);
        let jobs: String = (10..=10_000).map(|n| format!("job {n}\n")).collect();
        assert_eq!(broker.ok("consume jobs --ack --raw --count 9991"), jobs);
        // The first of each pair is in the snapshot, the second only in the log.
        for (orders, dead) in [("orders", "dead"), ("orders-late", "dead-late")] {
            let taken = broker.ok(&format!("consume {orders} --ack --raw --count 2"));
            assert_eq!(taken, "first\nsecond\n");
            let left = broker.json(&format!("queue explain {orders}"));
            assert_eq!(left.pointer("/counts/delayed").unwrap(), 1, "{left}");
            let taken = broker.ok(&format!("consume {dead} --ack --raw --count 1"));
            assert_eq!(taken, "rejected\n");
        }
        assert_eq!(broker.ok("config get region"), "eu\n");
        let api_keys = broker.json("key list");
        assert_eq!(api_keys.pointer("/0/name").unwrap(), "worker");
        let amaquet = format!("amaquet --amaquet {}", broker.address("amaquet"));
        let keys = broker.ok_with(&amaquet, "value.get greeting\ncounter.get visits\n");
        assert!(keys.contains("\"hello\"") && keys.contains(":7"), "{keys}");
        let (user, password) = ("anna", "a-long-password");
        let mut anna = AmqpPeer::open_in(&broker.address("amqp"), user, password, "shop").unwrap();
        assert_eq!(anna.declare("anna-1"), Ok(()));
        assert!(anna.declare("anna-é").is_err());
    }

    /// Everything that the release exported is still exported; entries may have gained fields.
    fn assert_definitions(&self, broker: &Broker) {
        let before = fs::read(self.0.join("definitions.json")).unwrap();
        let before: Value = serde_json::from_slice(&before).unwrap();
        let now: Value = serde_json::from_str(&broker.ok("definitions export")).unwrap();
        let lists = before.as_object().unwrap().iter();
        for (name, entries) in lists.filter_map(|(name, it)| Some((name, it.as_array()?))) {
            for entry in entries {
                let fields = entry.as_object().unwrap();
                let is_same = |it: &Value| fields.iter().all(|(key, value)| it[key] == *value);
                let found = now.get(name).and_then(Value::as_array);
                let found = found.unwrap().iter().any(is_same);
                assert!(found, "{name} lacks {entry}");
            }
        }
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.0));
    }
}

#[test]
fn a_format_1_data_directory_opens_intact() {
    let fixture = Fixture::unpack();
    let mut broker = Broker::start_in(fixture.0.join("data"));
    // The second start reads what the first one added.
    broker.kill_and_restart();
    fixture.assert_held_by(&broker);
}

#[test]
fn a_format_1_backup_restores_intact() {
    let (fixture, data_dir) = (Fixture::unpack(), new_dir());
    let mut restore = tanda();
    restore.arg("restore").arg(fixture.0.join("backup.tanda"));
    restore.arg("--data-dir").arg(&data_dir);
    let ran = run(restore, b"");
    assert_eq!(ran.code, 0, "{ran:?}");
    fixture.assert_held_by(&Broker::start_in(data_dir));
}
