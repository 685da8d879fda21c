//! `tanda backup` of a running broker, and `tanda restore`.

use std::{fs, path::Path};

use tanda_test_support::TempDir;

use crate::cli::broker::{Broker, CommandOutput, run, tanda};

fn restore(file: &str, data_dir: &Path) -> CommandOutput {
    let mut command = tanda();
    command.args(["restore", file, "--data-dir"]).arg(data_dir);
    run(command, b"")
}

fn lines(count: u32) -> String {
    (0..count).map(|n| format!("message {n}\n")).collect()
}

#[test]
fn a_restore_has_queued_messages_and_no_acked_ones() {
    let dir = TempDir::new();
    let broker = Broker::start();
    broker.ok("queue create jobs");
    broker.ok("config set region eu");
    broker.ok("vhost add shop");
    let key = dir.file("shop.key");
    fs::write(
        &key,
        broker.ok("key create shop --vhost shop --grant admin:*"),
    )
    .unwrap();
    broker.ok(&format!("config set region us --api-key-file {key}"));
    broker.ok_with("send jobs", &lines(3000));
    let taken = broker.ok("consume jobs --ack --count 10 --raw");
    assert_eq!(taken, lines(10));
    let file = dir.file("one.tanda");
    let said = broker.ok(&format!("backup {file}"));
    assert!(said.contains(&file), "{said}");
    // Later messages are not in the backup, and the broker is unaffected.
    broker.ok_with("send jobs", "later\n");
    assert!(!Path::new(&format!("{file}.partial")).exists());

    let data_dir = dir.join("restored");
    let ran = restore(&file, &data_dir);
    assert_eq!(ran.code, 0, "{ran:?}");
    let restored = Broker::start_in(data_dir);
    assert_eq!(restored.ok("config get region").trim(), "eu");
    let region = restored.ok(&format!("config get region --api-key-file {key}"));
    assert_eq!(region.trim(), "us");
    let all = restored.ok("consume jobs --ack --count 2990 --raw");
    assert_eq!(taken + &all, lines(3000));
    let left = restored.json("queue inspect jobs");
    assert_eq!(left["counts"]["depth"], 0, "{left}");
    let still = broker.json("queue inspect jobs");
    assert_eq!(still["counts"]["depth"], 2991, "{still}");
}

#[test]
fn backup_overwrites_nothing_and_partial_files_are_rejected() {
    let dir = TempDir::new();
    let broker = Broker::start();
    broker.ok("queue create jobs");
    broker.ok_with("send jobs", &lines(100));
    let file = dir.file("one.tanda");
    broker.ok(&format!("backup {file}"));
    let again = broker.run(&format!("backup {file}"));
    assert_eq!(again.code, 2, "{again:?}");

    let full = dir.join("full");
    fs::create_dir_all(&full).unwrap();
    fs::write(full.join("mine"), "x").unwrap();
    let ran = restore(&file, &full);
    assert_eq!(
        (ran.code, ran.err.contains("not empty")),
        (1, true),
        "{ran:?}"
    );

    let whole = fs::read(&file).unwrap();
    for len in [0, 10, whole.len() / 2, whole.len() - 1] {
        let cut = dir.file("cut.tanda");
        fs::write(&cut, &whole[..len]).unwrap();
        let target = dir.join("from-cut");
        let ran = restore(&cut, &target);
        assert_eq!(ran.code, 1, "{len}: {ran:?}");
        assert!(!target.exists() && !dir.join("from-cut.restoring").exists());
    }
    let missing = restore(&dir.file("none"), &dir.join("new"));
    assert_eq!(missing.code, 1, "{missing:?}");
}
