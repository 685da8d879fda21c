//! Unpacks and opens the stored data in `fixtures`.

use std::{fs, process::Command};

use serde_json::Value;
use tanda_test_support::{TempDir, temp_path};

use crate::cli::broker::{Broker, run, tanda};

/// The unpacked fixture; removed when dropped.
pub(super) struct Fixture(TempDir);

impl Fixture {
    pub(super) fn unpack(version: u32) -> Self {
        let root = env!("CARGO_MANIFEST_DIR");
        let archive = format!("{root}/tests/fixtures/format-{version}.tar.gz");
        let dir = TempDir::new();
        let mut tar = Command::new("tar");
        tar.args(["--no-same-owner", "-xzf", &archive, "-C"])
            .arg(dir.path());
        assert!(tar.status().unwrap().success());
        Self(dir)
    }

    /// Starts a broker on the data directory.
    pub(super) fn open(&self, options: &[&str]) -> Broker {
        let data_dir = temp_path();
        fs::rename(self.0.join("data"), &data_dir).unwrap();
        // The second start reads what the first one added.
        let broker = Broker::start_with(data_dir, options).stop_and_start(options);
        self.assert_definitions(&broker);
        broker
    }

    /// Starts a broker on the restored backup.
    pub(super) fn restore(&self) -> Broker {
        let data_dir = temp_path();
        let mut restore = tanda();
        restore.arg("restore").arg(self.0.join("backup.tanda"));
        restore.arg("--data-dir").arg(&data_dir);
        let ran = run(restore, b"");
        assert_eq!(ran.code, 0, "{ran:?}");
        let broker = Broker::start_in(data_dir);
        self.assert_definitions(&broker);
        broker
    }

    /// The fixture's definitions are still exported; entries may have gained fields.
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
