//! Blobs that stay in the chunks of their upload.

use tanda_engine::{Engine, Replica};
use tanda_model::typed::{Command, Expiry, Inspection, Precondition, Token, UploadStep};
use tanda_model::{
    Caller, Datum, DatumForm, EngineConfig, KvOp, KvRead, KvReply, KvWrite, Lsn, Millis, VhostId,
};

use super::snapshots::between_all_slices;
use super::world::{World, set};

const CHUNK_BYTES: usize = 5_000;

fn content(seed: u8) -> Vec<u8> {
    (seed..251).cycle().take(4 * CHUNK_BYTES).collect()
}

fn step(w: &mut World, step: UploadStep) {
    let command = Command::Upload {
        id: "u".into(),
        caller: Caller::Anyone,
        connection: 1,
        step,
    };
    w.does(KvOp::Typed(Box::new(command))).unwrap();
}

fn upload(w: &mut World, bytes: &[u8], expiry: Expiry) {
    let begin = UploadStep::Begin {
        key: "k".into(),
        total_bytes: bytes.len() as u64,
        expiry,
        precondition: Precondition::default(),
        is_scoped: false,
    };
    step(w, begin);
    for (index, chunk) in bytes.chunks(CHUNK_BYTES).enumerate().rev() {
        let chunk = Datum::new(DatumForm::Bytes, chunk);
        step(w, UploadStep::Chunk((index * CHUNK_BYTES) as u64, chunk));
    }
}

fn with_blob(mut w: World) -> World {
    upload(&mut w, &content(0), Expiry::Never);
    step(&mut w, UploadStep::Commit);
    w
}

fn value(w: &mut World, key: &str) -> (Vec<u8>, u64) {
    match w.read(key, KvRead::Value) {
        Ok(KvReply::Value(it)) => (it.value.bytes.to_vec(), it.version),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_commit_does_not_log_the_bytes_again() {
    let mut w = with_blob(World::with(EngineConfig::default()));
    assert!(w.log.0.last().unwrap().1.len() < 100);
    // The chunks outlive the idle time of an upload.
    w.go(3_600_000);
    for mut w in [w.restarted(), w] {
        assert_eq!(value(&mut w, "k"), (content(0), 1));
        assert_eq!(w.scan_all(None, 9), ["k"]);
        assert_eq!(w.engine.status().key_count(VhostId::DEFAULT), 1);
        let (offset, length) = (4_999, 5_002);
        let read = w.inspect("k", Inspection::BlobRead { offset, length }, "data");
        let expected = Datum::new(DatumForm::Bytes, &content(0)[4_999..10_001]);
        assert_eq!(read, Some(Token::Plain(expected)));
    }
}

/// The store's invariants fail if chunks outlive their blob.
#[test]
fn a_blob_changes_and_ends_like_any_value() {
    for write in [set("a"), KvWrite::Delete, KvWrite::Expire { ttl_ms: 1 }] {
        let mut w = with_blob(World::new());
        w.did("k", KvWrite::Expire { ttl_ms: 9 });
        w.did("k", KvWrite::Rename { to: "l".into() });
        assert_eq!(value(&mut w, "l"), (content(0), 2));
        w.did("l", write);
        w.go(1);
        assert_eq!(w.restarted().everything(), w.everything());
    }
    let mut w = with_blob(World::new());
    upload(&mut w, &content(1), Expiry::At(Millis(1)));
    step(&mut w, UploadStep::Commit);
    assert_eq!(w.engine.status().key_count(VhostId::DEFAULT), 0);
}

#[test]
fn a_commit_may_come_between_any_slices_of_a_snapshot() {
    for slices in 0.. {
        let mut w = with_blob(World::new());
        upload(&mut w, &content(1), Expiry::Never);
        let at = w.engine.begin_snapshot(Millis(w.now), &w.log);
        let mut records = Vec::new();
        let is_done = (0..slices).any(|_| w.engine.snapshot_slice(1, &mut records));
        step(&mut w, UploadStep::Commit);
        while !is_done && !w.engine.snapshot_slice(1, &mut records) {}
        assert!(records.iter().all(|it| it.len() < 2 * CHUNK_BYTES));
        let mut records: Vec<_> = records.into_iter().map(|it| (Lsn(1), it)).collect();
        records.extend(w.log.0.iter().filter(|it| it.0 >= at).cloned());
        let mut restored = World::started(&records, w.now);
        assert_eq!(value(&mut restored, "k"), (content(1), 2));
        if is_done {
            break;
        }
    }
}

#[test]
fn a_blob_that_lacks_a_chunk_stops_the_start_until_it_is_salvaged() {
    let mut w = with_blob(World::new());
    w.log.0.remove(w.log.0.len() - 2);
    let replica = || {
        let mut replica = Replica::new(EngineConfig::default());
        for (at, record) in &w.log.0 {
            replica.replay(*at, record).unwrap();
        }
        replica
    };
    let start = |replica| Engine::start(replica, Millis(w.now), &mut w.log.clone());
    let error = start(replica()).err().unwrap();
    assert!(error.problem.contains("incomplete blob"), "{error:?}");
    let mut salvaged = replica();
    assert!(salvaged.name_lost_queues().is_empty());
    assert_eq!(
        start(salvaged)
            .unwrap()
            .status()
            .key_count(VhostId::DEFAULT),
        0
    );
}

#[test]
fn a_snapshot_alone_has_the_whole_blob_that_a_commit_or_a_write_replaces() {
    let prepare = || {
        let mut w = with_blob(World::new());
        upload(&mut w, &content(1), Expiry::Never);
        w
    };
    let is_same = |restored: &mut World, expected: &mut World| {
        assert_eq!(value(restored, "k"), value(expected, "k"));
    };
    between_all_slices(prepare, |w| step(w, UploadStep::Commit), is_same);
    between_all_slices(prepare, |w| w.did("k", set("small")), is_same);
}
