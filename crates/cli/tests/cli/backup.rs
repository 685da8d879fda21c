//! `tanda backup` of a running broker, and `tanda restore`.

use std::{
    fs,
    io::Write,
    os::unix::fs::{MetadataExt, chown, symlink},
    path::Path,
    process::Stdio,
};

use rustix::process::Signal;
use tanda_test_support::{TempDir, wait_until};

use crate::cli::broker::{Broker, CommandOutput, run, serve, tanda};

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
    assert_eq!(restored.ok("config show region").trim(), "eu");
    let region = restored.ok(&format!("config show region --api-key-file {key}"));
    assert_eq!(region.trim(), "us");
    let all = restored.ok("consume jobs --ack --count 2990 --raw");
    assert_eq!(taken + &all, lines(3000));
    let left = restored.json("queue show jobs");
    assert_eq!(left["counts"]["depth"], 0, "{left}");
    let still = broker.json("queue show jobs");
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
        match len {
            ..=10 => assert!(!target.exists()),
            _ => assert_no_start(&target, "has not finished"),
        }
    }
    let missing = restore(&dir.file("none"), &dir.join("new"));
    assert_eq!(missing.code, 1, "{missing:?}");
}

/// A backup with 100 messages in the queue `jobs`.
fn small_backup(dir: &TempDir) -> String {
    let broker = Broker::start();
    broker.ok("queue create jobs");
    broker.ok_with("send jobs", &lines(100));
    let file = dir.file("small.tanda");
    broker.ok(&format!("backup {file}"));
    file
}

fn assert_serves_backup(data_dir: &Path) {
    let broker = Broker::start_in(data_dir.to_owned());
    assert_eq!(broker.json("queue show jobs")["counts"]["depth"], 100);
}

fn assert_no_start(data_dir: &Path, reason: &str) {
    let ran = run(serve(data_dir), b"");
    assert!(ran.code != 0 && ran.err.contains(reason), "{ran:?}");
}

#[test]
fn a_restore_fills_a_volume_in_place_for_its_owner() {
    let dir = TempDir::new();
    let file = small_backup(&dir);
    let volume = dir.join("volume");
    fs::create_dir_all(volume.join("lost+found")).unwrap();
    // Only root can give the directory to another user.
    drop(chown(&volume, Some(10_001), Some(10_001)));
    let parent_time = || fs::metadata(dir.path()).unwrap().modified().unwrap();
    let before = parent_time();
    assert_eq!(restore(&file, &volume).code, 0);
    assert_eq!(parent_time(), before, "the parent may be read-only");
    let owner = |path: &Path| fs::metadata(path).unwrap().uid();
    let log = fs::read_dir(volume.join("shard-0")).unwrap();
    let others = ["identity", "clock", "shard-0"].map(|it| volume.join(it));
    for path in log.map(|it| it.unwrap().path()).chain(others) {
        assert_eq!(owner(&path), owner(&volume), "{path:?}");
    }
    assert!(restore(&file, &volume).err.contains("not empty"));
    assert_serves_backup(&volume);
}

#[test]
fn a_restore_writes_through_no_link_in_the_volume() {
    let dir = TempDir::new();
    let file = small_backup(&dir);
    fs::write(dir.join("other"), "kept").unwrap();
    for name in ["identity", "identity.new", "clock", "restoring"] {
        let volume = dir.join(name);
        fs::create_dir(&volume).unwrap();
        symlink(dir.join("other"), volume.join(name)).unwrap();
        assert_eq!(restore(&file, &volume).code, 1, "{name}");
        assert_eq!(fs::read(dir.join("other")).unwrap(), b"kept", "{name}");
    }
}

#[test]
fn an_interrupted_restore_does_not_start_and_can_be_repeated() {
    let dir = TempDir::new();
    let file = small_backup(&dir);
    let volume = dir.join("volume");
    let staged = volume.join("restoring");
    // The commit moves these entries, and then the identity.
    for moved in [&[][..], &["shard-0"], &["shard-0", "clock"]] {
        let mut command = tanda();
        command.args(["restore", "-", "--data-dir"]).arg(&volume);
        let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
        let mut input = child.stdin.take().unwrap();
        input.write_all(&fs::read(&file).unwrap()).unwrap();
        wait_until(|| staged.join("shard-0").exists());
        assert!(
            restore(&file, &volume)
                .err
                .contains("another tanda process")
        );
        child.kill().unwrap();
        child.wait().unwrap();
        fs::write(staged.join("clock"), "").unwrap();
        for name in moved {
            fs::rename(staged.join(name), volume.join(name)).unwrap();
        }
        assert_no_start(&volume, "has not finished");
        assert_eq!(restore(&file, &volume).code, 0);
        assert_serves_backup(&volume);
    }
    fs::create_dir(&volume).unwrap();
    assert_eq!(restore("-", &volume).code, 1, "the input is empty");
    assert_no_start(&volume, "has not finished");
}

#[test]
fn a_broker_does_not_start_empty_beside_restored_data() {
    let dir = TempDir::new();
    let volume = dir.join("volume");
    assert_eq!(restore(&small_backup(&dir), &volume.join("data")).code, 0);
    assert_no_start(&volume, "volume/data has");
    fs::rename(volume.join("data"), dir.join("volume.restoring")).unwrap();
    assert_no_start(&volume, "has not finished");
    fs::rename(dir.join("volume.restoring"), &volume).unwrap();
    assert_serves_backup(&volume);
}

#[test]
fn only_a_running_backup_blocks_the_next_to_its_file() {
    let dir = TempDir::new();
    let broker = Broker::start();
    let line = format!("backup {}", dir.file("one"));
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", silent.local_addr().unwrap());
    let mut command = tanda();
    command.args(line.split(' ')).args(["--url", &url]);
    let mut child = command.spawn().unwrap();
    let _connection = silent.accept().unwrap();
    let second = broker.run(&line);
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(second.err.contains("another backup"), "{second:?}");
    fs::write(dir.join("one.partial"), vec![1; 1 << 20]).unwrap();
    broker.ok(&line);
    assert!(!dir.join("one.partial").exists());
}

#[test]
fn simultaneous_backups_take_turns() {
    let dir = TempDir::new();
    let broker = Broker::start();
    let start = |name| {
        let mut command = broker.command(&format!("backup {}", dir.file(name)));
        command.stdout(Stdio::null()).spawn().unwrap()
    };
    broker.signal(Signal::STOP);
    let children = ["a", "b"].map(start);
    wait_until(|| dir.join("a.partial").exists() && dir.join("b.partial").exists());
    broker.signal(Signal::CONT);
    for mut child in children {
        assert!(child.wait().unwrap().success());
    }
}
