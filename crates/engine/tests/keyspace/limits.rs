//! Key-value limits and memory accounting.

use tanda_model::{
    AddedPart, EngineConfig, IndexRange, KeyType, KvError, KvInput, KvOp, KvRead, KvRequest,
    KvWrite, Limits, ListSide, RemovedPart, Request, VhostId,
};

use super::world::{World, acquire, add, bool, count, field, pop, push, remove, score, set};
use crate::harness::build;

#[test]
fn a_full_disk_rejects_writes_but_serves_reads() {
    let mut w = World::new();
    w.did("l", push(&["a", "b"], ListSide::Back));
    w.did("v", set("a"));
    w.does(acquire("lock", 1_000, 0)).unwrap();
    w.engine.conditions().set_storage_full(true);
    for write in [
        set("b"),
        KvWrite::SwapValue {
            value: super::world::datum("b"),
            ttl_ms: None,
        },
    ] {
        assert_eq!(w.write("v", write), Err(KvError::Storage));
    }
    let names = super::world::members(&["a"]);
    for write in [
        field("f", "1"),
        score("m", 1.0),
        add(AddedPart::Members(names)),
        push(&["a"], ListSide::Back),
        build::INCREMENT,
    ] {
        assert_eq!(w.write("new", write), Err(KvError::Storage));
    }
    assert_eq!(w.does(acquire("other", 1_000, 0)), Err(KvError::Storage));
    let renew = KvWrite::RenewLock {
        token: 1,
        ttl_ms: 5,
    };
    assert!(w.write("lock", renew).is_ok());
    assert!(w.does(pop("l", ListSide::Front, 0)).is_ok());
    assert_eq!(w.write("v", KvWrite::Delete), bool(true));
}

#[test]
fn keys_are_counted() {
    let limits = Limits {
        keys_max: 2,
        ..Limits::default()
    };
    let mut w = World::with(build::limited_config(limits));
    assert!(w.write("a", set("1")).is_ok());
    assert!(w.write("b", set("1")).is_ok());
    assert_eq!(w.write("c", set("1")), Err(KvError::TooManyKeys { max: 2 }));
    assert!(w.write("a", set("2")).is_ok());
    assert_eq!(w.write("b", KvWrite::Delete), bool(true));
    assert!(w.write("c", set("1")).is_ok());
}

#[test]
fn replies_are_bounded() {
    let mut w = World::new();
    let big = "x".repeat(600_000);
    w.did("l", push(&[&big, &big], ListSide::Back));
    w.did("m", field("a", &big));
    w.did("m", field("b", &big));
    let too_large = Err(KvError::AnswerTooLarge { bytes_max: 1 << 20 });
    let all = IndexRange { start: 0, stop: -1 };
    assert_eq!(w.read("l", KvRead::Items(all)), too_large);
    assert_eq!(w.read("m", KvRead::Fields), too_large);
    let one = IndexRange { start: 1, stop: 1 };
    assert!(w.read("l", KvRead::Items(one)).is_ok());
}

#[test]
fn memory_is_released() {
    let mut w = World::new();
    let empty = w.engine.memory_bytes();
    let items: Vec<String> = (0..5_000).map(|n| format!("item {n}")).collect();
    let items: Vec<&str> = items.iter().map(String::as_str).collect();
    assert_eq!(w.write("l", push(&items, ListSide::Back)), count(5_000));
    let names = super::world::members(&items);
    assert_eq!(w.write("s", add(AddedPart::Members(names))), count(5_000));
    for item in &items[..1_500] {
        w.did("r", score(item, 1.0));
    }
    let full = w.engine.memory_bytes();
    assert!(full > empty + 500_000, "{empty} {full}");
    let kept = remove(RemovedPart::ItemsBut(IndexRange { start: 0, stop: 0 }));
    assert_eq!(w.write("l", kept), count(1));
    for key in ["l", "s", "r"] {
        assert_eq!(w.write(key, KvWrite::Delete), bool(true));
    }
    // Deleted values are freed in slices.
    w.go(0);
    let left = w.engine.memory_bytes();
    assert!(left < empty + 100_000, "{empty} {left}");
    assert!(
        !w.engine
            .run(tanda_model::Millis(w.now), &mut w.log, &mut Vec::new())
    );
}

#[test]
fn a_deleted_virtual_host_has_no_keys() {
    let mut w = World::new();
    let ask = |vhost| {
        Request::Kv(
            build::reply_to(tanda_model::ConnId(1), 1),
            KvInput::Command(KvRequest {
                vhost,
                answer_bytes_max: 10,
                op: KvOp::Read {
                    key: "k".into(),
                    read: KvRead::Length(KeyType::Map),
                },
            }),
        )
    };
    let mut out = Vec::new();
    let now = tanda_model::Millis(w.now);
    w.engine.handle(now, &mut w.log, ask(VhostId(7)), &mut out);
    let tanda_model::Event::Kv { result, .. } = &out[0].event else {
        panic!("{out:?}");
    };
    assert_eq!(*result, Err(KvError::VhostNotFound));
}

#[test]
fn replies_with_many_short_entries_are_bounded() {
    const MOST: usize = (1 << 20) / 16;
    let mut w = World::new();
    w.did("l", push(&vec![""; MOST], ListSide::Back));
    let all = IndexRange { start: 0, stop: -1 };
    assert!(w.read("l", KvRead::Items(all)).is_ok());
    w.did("l", push(&[""], ListSide::Back));
    let too_large = Err(KvError::AnswerTooLarge { bytes_max: 1 << 20 });
    assert_eq!(w.read("l", KvRead::Items(all)), too_large);
}

#[test]
fn a_snapshot_slice_is_bounded_by_bytes() {
    let mut w = World::new();
    let big = "x".repeat(600_000);
    for name in ["a", "b", "c", "d", "e", "f"] {
        w.did(name, set(&big));
        w.did("list", push(&[&big], ListSide::Back));
        w.did("map", field(name, &big));
    }
    w.engine.begin_snapshot(tanda_model::Millis(w.now), &w.log);
    let (mut all_bytes, mut is_done) = (0, false);
    while !is_done {
        let mut records = Vec::new();
        is_done = w.engine.snapshot_slice(256, &mut records);
        let bytes: usize = records.iter().map(Vec::len).sum();
        assert!(bytes < 3 * big.len(), "{bytes} bytes at once");
        all_bytes += bytes;
    }
    assert!(all_bytes > 18 * big.len(), "{all_bytes} bytes in all");
}

#[test]
fn data_over_its_share_of_memory_is_refused_until_some_is_deleted() {
    let mut w = World::with(EngineConfig {
        memory_limit_bytes: 100_000,
        ..EngineConfig::default()
    });
    let measure = |w: &mut World| {
        let now = tanda_model::Millis(w.now);
        w.engine
            .on_memory_measured(now, &mut w.log, 0, &mut Vec::new());
    };
    w.did("large", set(&"x".repeat(70_000)));
    measure(&mut w);
    let Err(KvError::LowMemory { problem }) = w.write("small", set("1")) else {
        panic!("not refused");
    };
    assert!(problem.contains("key-value data in vhost '/'"), "{problem}");
    assert_eq!(w.write("large", KvWrite::Delete), bool(true));
    measure(&mut w);
    w.did("small", set("1"));
}
