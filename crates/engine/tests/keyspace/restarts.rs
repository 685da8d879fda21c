//! Persistence across restarts, the record format, and invalid records.

use tanda_engine::{Engine, Journal as _, Replica};
use tanda_model::{
    AdminReply, AdminRequest, EngineConfig, IndexRange, KvError, KvRead, KvReply, KvWrite,
    ListSide, Lsn, Millis, RemovedPart, VhostId,
};

use super::world::{START, World, acquire, bool, field, pop, push, remove, score, set};

#[test]
fn tokens_and_versions_grow_across_restarts() {
    let mut w = World::new();
    let token = |w: &mut World| match w.does(acquire("l", 10, 0)) {
        Ok(KvReply::Locked { token, .. }) => token,
        other => panic!("{other:?}"),
    };
    assert_eq!(token(&mut w), 1);
    w.did("v", set("a"));
    assert_eq!(w.write("v", KvWrite::Delete), bool(true));
    assert_eq!(w.write("l", KvWrite::Delete), bool(true));
    let mut again = w.restarted();
    assert_eq!(token(&mut again), 2);
    assert_eq!(again.write("v", set("a")), Ok(KvReply::Version(2)));
    // The same holds for a snapshot, which contains neither the lock nor the value.
    let at = w.engine.begin_snapshot(Millis(w.now), &w.log);
    let mut records = Vec::new();
    while !w.engine.snapshot_slice(1, &mut records) {}
    assert_eq!(at, w.log.end());
    let records: Vec<_> = records.into_iter().map(|it| (Lsn(1), it)).collect();
    let mut captured = World::started(&records, w.now);
    assert_eq!(token(&mut captured), 2);
    assert_eq!(captured.write("v", set("a")), Ok(KvReply::Version(2)));
}

#[test]
fn keys_that_expired_during_downtime_are_removed() {
    let mut w = World::new();
    w.did("v", set("a"));
    w.did("v", KvWrite::Expire { ttl_ms: 100 });
    w.did("w", set("a"));
    let mut later = World::started(&w.log.0, w.now + 100);
    assert_eq!(later.read("v", KvRead::Exists), bool(false));
    assert_eq!(later.read("w", KvRead::Exists), bool(true));
    assert_eq!(later.engine.status().key_count(VhostId::DEFAULT), 1);
}

#[test]
fn keys_are_deleted_with_their_virtual_host() {
    let mut w = World::new();
    let changed = |w: &mut World, request| match w.admin(request) {
        AdminReply::VhostChanged(Ok(())) | AdminReply::VhostDeleted(Ok(_)) => {}
        other => panic!("{other:?}"),
    };
    let name = || "v".to_owned();
    changed(&mut w, AdminRequest::CreateVhost { name: name() });
    let AdminReply::Vhost(Ok(vhost)) = w.admin(AdminRequest::OpenVhost { name: name() }) else {
        panic!("no vhost");
    };
    w.did("k", set("in /"));
    w.vhost = vhost;
    w.did("k", set("in v"));
    assert_eq!(w.engine.status().key_count(vhost), 1);
    let mut again = w.restarted();
    again.vhost = vhost;
    assert!(again.read("k", KvRead::Value).is_ok());
    // An undelivered item cannot return to a deleted virtual host.
    w.did("l", push(&["i"], ListSide::Back));
    w.ask(1, pop("l", ListSide::Front, 0));
    let taken = w.taken().remove(0);
    w.ask(1, pop("l", ListSide::Front, 1_000));
    changed(&mut w, AdminRequest::DeleteVhost { name: name() });
    w.undelivered(taken);
    let answers = w.taken();
    assert_eq!(answers.len(), 1);
    assert_eq!(answers[0].outcome, Err(KvError::VhostNotFound));
    assert_eq!(w.engine.status().key_count(vhost), 0);
    let again = w.restarted();
    assert_eq!(again.engine.status().key_count(vhost), 0);
    assert_eq!(again.engine.status().key_count(VhostId::DEFAULT), 1);
}

#[test]
fn a_follower_frees_deleted_and_trimmed_items() {
    let trim = remove(RemovedPart::ItemsBut(IndexRange { start: 0, stop: 0 }));
    for write in [KvWrite::Delete, trim] {
        let mut w = World::new();
        w.did("l", push(&["item"; 10_000], ListSide::Back));
        w.did("l", write);
        let mut follower = Replica::new(EngineConfig::default());
        for (at, record) in &w.log.0 {
            follower.replay(*at, record).unwrap();
        }
        let before = follower.memory_bytes();
        while follower.sweep() {}
        assert!(follower.memory_bytes() < before / 10);
    }
}

#[test]
fn the_record_encoding_is_stable() {
    let mut w = World::new();
    w.did("k", push(&["hi"], ListSide::Back));
    let [(_, record)] = &w.log.0[..] else {
        panic!("{:?}", w.log);
    };
    let mut expected = vec![28, 1];
    expected.extend([0; 16]);
    expected.extend(START.to_be_bytes());
    // The virtual host; list "k" with id 1 and no expiry; one text item at position 0.
    expected.extend([0, 0, 0, 0, 1, 1, 4, 0, 0, 1, b'k']);
    expected.extend([9, 1, 0, 1, 2, 2, b'h', b'i']);
    assert_eq!(*record, expected);
}

#[test]
fn a_log_with_missing_records_starts_after_salvage() {
    let mut w = World::new();
    w.did("a", push(&["1", "2"], ListSide::Back));
    w.did("a", KvWrite::Delete);
    w.did("a", set("v"));
    w.did("r", score("m", 1.0));
    w.did("m", field("f", "1"));
    // Drop each record, and each pair of records.
    let records = &w.log.0;
    for skipped in 0..records.len() {
        for other in skipped..records.len() {
            let mut replica = Replica::new(EngineConfig::default());
            for (at, record) in records.iter().enumerate() {
                if at == skipped || at == other {
                    continue;
                }
                let lenient = replica.replay_lenient(record.0, &record.1, &mut |_, _| false);
                assert_eq!(lenient, Ok(0));
            }
            assert!(replica.name_lost_queues().is_empty());
            let engine =
                Engine::start(replica, Millis(w.now), &mut super::world::Log::default()).unwrap();
            engine.assert_invariants();
        }
    }
}

#[test]
fn damaged_records_are_refused_and_never_panic() {
    let mut w = World::new();
    w.did("a", push(&["1", "2"], ListSide::Back));
    w.did("r", score("m", 1.0));
    w.did("m", field("f", "1"));
    let records = w.log.0.clone();
    for (at, (_, record)) in records.iter().enumerate() {
        for byte in 26..record.len() {
            for value in [0, 1, 0x7f, 0x80, 0xff] {
                let mut replica = Replica::new(EngineConfig::default());
                let mut is_refused = false;
                for (n, (lsn, record)) in records.iter().enumerate() {
                    let mut record = record.clone();
                    if n == at {
                        record[byte] = value;
                    }
                    is_refused |= replica.replay(*lsn, &record).is_err();
                }
                let mut log = super::world::Log::default();
                if !is_refused && let Ok(engine) = Engine::start(replica, Millis(w.now), &mut log) {
                    engine.assert_invariants();
                }
            }
        }
    }
    let all = IndexRange { start: 0, stop: -1 };
    assert!(w.read("a", KvRead::Items(all)).is_ok());
}
