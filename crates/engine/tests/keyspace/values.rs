//! Values, counters, and commands common to all key types.

use tanda_model::{
    AddedPart, Condition, Datum, DatumForm, KeyType, KvError, KvOp, KvRead, KvReply, KvWrite,
    ListSide, Millis, RemovedPart, VersionedDatum,
};

use super::world::{START, World, add, bool, datum, field, members, pop, push, remove, score, set};
use crate::harness::build;

fn version(version: u64) -> Result<KvReply, KvError> {
    Ok(KvReply::Version(version))
}

fn value(text: &str, version: u64) -> Result<KvReply, KvError> {
    Ok(KvReply::Value(VersionedDatum {
        value: datum(text),
        version,
    }))
}

fn set_if(text: &str, condition: Condition) -> KvWrite {
    KvWrite::SetValue {
        value: datum(text),
        ttl_ms: None,
        condition,
    }
}

#[test]
fn versions_rise_and_conditions_hold() {
    let mut w = World::new();
    let if_absent = Condition {
        if_absent: true,
        if_version: None,
    };
    let if_version = |version| Condition {
        if_absent: false,
        if_version: Some(version),
    };
    let conflict = |found| Err(KvError::VersionConflict { found });
    assert_eq!(w.write("k", set_if("a", if_version(1))), conflict(0));
    assert_eq!(w.write("k", set_if("a", if_version(0))), version(1));
    assert_eq!(w.write("k", set_if("b", if_version(0))), conflict(1));
    assert_eq!(w.write("k", set_if("b", if_absent)), Err(KvError::Exists));
    assert_eq!(w.write("k", set_if("b", if_version(1))), version(2));
    assert_eq!(w.read("k", KvRead::Value), value("b", 2));
    let delete = |if_version| KvWrite::DeleteValue { if_version };
    assert_eq!(w.write("k", delete(Some(1))), conflict(2));
    assert_eq!(w.write("k", delete(Some(2))), bool(true));
    assert_eq!(w.write("k", delete(Some(2))), bool(false));
    assert_eq!(w.read("k", KvRead::Value), Err(KvError::NotFound));
    // Versions are not reused, so a client holding version 1 or 2 sees the change.
    assert_eq!(w.write("k", set_if("c", if_absent)), version(3));
    assert_eq!(w.write("other", set("d")), version(3));
    let swap = KvWrite::SwapValue {
        value: datum("e"),
        ttl_ms: None,
    };
    let swapped = |previous, version| Ok(KvReply::Swapped { previous, version });
    assert_eq!(w.write("k", swap.clone()), swapped(Some(datum("c")), 4));
    assert_eq!(w.write("new", swap), swapped(None, 3));
}

#[test]
fn many_values_are_read_in_order() {
    let mut w = World::new();
    w.did("a", set("1"));
    w.did("c", set("3"));
    let many = |keys: &[&str]| KvOp::GetMany {
        keys: members(keys),
    };
    let of = |text: &str| {
        Some(VersionedDatum {
            value: datum(text),
            version: 1,
        })
    };
    let all = vec![of("3"), None, of("1"), of("3")];
    assert_eq!(
        w.does(many(&["c", "b", "a", "c"])),
        Ok(KvReply::Values(all))
    );
    w.did("n", build::INCREMENT);
    let found = KeyType::Counter;
    assert_eq!(w.does(many(&["a", "n"])), Err(KvError::WrongType { found }));
}

#[test]
fn counters_add_and_never_wrap() {
    let mut w = World::new();
    let add = |by| KvWrite::AddCounter { by, ttl_ms: None };
    let set = |value| KvWrite::SetCounter {
        value,
        ttl_ms: None,
    };
    let integer = |value| Ok(KvReply::Integer(value));
    assert_eq!(w.read("n", KvRead::Counter), Err(KvError::NotFound));
    assert_eq!(w.write("n", add(-5)), integer(-5));
    assert_eq!(w.write("n", set(i64::MAX)), integer(i64::MAX));
    let overflow = Err(KvError::Overflow { value: i64::MAX });
    assert_eq!(w.write("n", add(1)), overflow);
    assert_eq!(w.read("n", KvRead::Counter), integer(i64::MAX));
    assert_eq!(w.write("n", add(i64::MIN)), integer(-1));
}

#[test]
fn a_key_has_one_type() {
    let mut w = World::new();
    let writes = [
        (KeyType::Value, set("a")),
        (KeyType::Counter, build::INCREMENT),
        (KeyType::Map, field("f", "a")),
        (KeyType::List, push(&["a"], ListSide::Back)),
        (KeyType::Set, add(AddedPart::Members(members(&["a"])))),
        (KeyType::Ranking, score("a", 1.0)),
    ];
    for (of, write) in &writes {
        assert!(w.write(of.name(), write.clone()).is_ok());
    }
    let lock = KvOp::Acquire {
        key: "lock".into(),
        ttl_ms: 1_000,
        wait_ms: 0,
    };
    assert!(w.does(lock).is_ok());
    let kinds = writes.iter().map(|(of, _)| *of).chain([KeyType::Lock]);
    for found in kinds {
        let name = found.name();
        assert_eq!(w.read(name, KvRead::Kind), Ok(KvReply::Kind(found)));
        assert_eq!(w.read(name, KvRead::Exists), bool(true));
        for (of, write) in &writes {
            if *of != found {
                let outcome = w.write(name, write.clone());
                assert_eq!(outcome, Err(KvError::WrongType { found }), "{of:?}");
            }
        }
        for of in [KeyType::Map, KeyType::List, KeyType::Set, KeyType::Ranking] {
            let outcome = w.read(name, KvRead::Length(of));
            let wrong = Err(KvError::WrongType { found });
            assert_eq!(
                outcome,
                if of == found {
                    Ok(KvReply::Count(1))
                } else {
                    wrong
                }
            );
        }
        if found != KeyType::List {
            let outcome = w.does(pop(name, ListSide::Front, 10));
            assert_eq!(outcome, Err(KvError::WrongType { found }));
        }
    }
    assert_eq!(w.engine.status().key_count(w.vhost), 7);
    for (of, _) in &writes {
        assert_eq!(w.write(of.name(), KvWrite::Delete), bool(true));
        assert_eq!(w.write(of.name(), KvWrite::Delete), bool(false));
    }
    assert_eq!(w.engine.status().key_count(w.vhost), 1);
}

#[test]
fn removing_a_missing_entry_is_a_no_op() {
    let mut w = World::new();
    for (part, outcome) in [
        (RemovedPart::Field("f".into()), bool(false)),
        (RemovedPart::Score("m".into()), bool(false)),
        (RemovedPart::Members(members(&["a"])), Ok(KvReply::Count(0))),
        (
            RemovedPart::ItemsBut(tanda_model::IndexRange { start: 0, stop: 1 }),
            Ok(KvReply::Count(0)),
        ),
    ] {
        assert_eq!(w.write("k", remove(part)), outcome);
    }
    assert!(w.log.0.is_empty(), "nothing is written");
    for write in [
        KvWrite::Expire { ttl_ms: 1 },
        KvWrite::Persist,
        KvWrite::Rename { to: "x".into() },
        KvWrite::RenewLock {
            token: 1,
            ttl_ms: 1,
        },
        KvWrite::ReleaseLock { token: 1 },
    ] {
        assert_eq!(w.write("k", write), Err(KvError::NotFound));
    }
    for read in [
        KvRead::Kind,
        KvRead::Ttl,
        KvRead::Value,
        KvRead::Counter,
        KvRead::Field("f".into()),
        KvRead::Fields,
        KvRead::Members,
        KvRead::Contains("m".into()),
        KvRead::Score("m".into()),
        KvRead::Length(KeyType::List),
    ] {
        assert_eq!(w.read("k", read), Err(KvError::NotFound));
    }
}

#[test]
fn keys_expire_on_time() {
    let mut w = World::new();
    let set_for = |ttl_ms| KvWrite::SetValue {
        value: datum("a"),
        ttl_ms,
        condition: Condition::default(),
    };
    let ttl = |ms| Ok(KvReply::TtlMs(ms));
    w.did("k", set_for(Some(100)));
    assert_eq!(w.read("k", KvRead::Ttl), ttl(Some(100)));
    w.now += 99;
    assert_eq!(w.read("k", KvRead::Ttl), ttl(Some(1)));
    w.now += 1;
    // The key is expired even before the timer fires.
    assert_eq!(w.read("k", KvRead::Value), Err(KvError::NotFound));
    assert_eq!(w.read("k", KvRead::Exists), bool(false));
    assert!(w.scan_all(None, 10).is_empty());
    assert_eq!(w.engine.next_deadline(), Some(Millis(START + 100)));
    w.go(0);
    assert_eq!(w.engine.next_deadline(), None);
    assert_eq!(w.engine.status().key_count(w.vhost), 0);
    // Setting a value replaces or clears its expiry.
    w.did("k", set_for(Some(100)));
    w.did("k", set_for(Some(500)));
    assert_eq!(w.read("k", KvRead::Ttl), ttl(Some(500)));
    w.did("k", set_for(None));
    assert_eq!(w.read("k", KvRead::Ttl), ttl(None));
    // Other writes keep an existing key's expiry.
    let counter = |ttl_ms| KvWrite::AddCounter { by: 1, ttl_ms };
    w.did("n", counter(Some(50)));
    w.did("n", counter(Some(5_000)));
    assert_eq!(w.read("n", KvRead::Ttl), ttl(Some(50)));
    let expires = w.write("n", KvWrite::Expire { ttl_ms: 70 });
    assert_eq!(expires, Ok(KvReply::ExpiresAt(Millis(w.now + 70))));
    assert_eq!(w.write("n", KvWrite::Persist), bool(true));
    assert_eq!(w.write("n", KvWrite::Persist), bool(false));
    w.go(1_000);
    assert_eq!(w.read("n", KvRead::Counter), Ok(KvReply::Integer(2)));
    // An expired key can be replaced by one of another type, with a higher version.
    w.did("n", KvWrite::Expire { ttl_ms: 1 });
    w.now += 1;
    assert_eq!(w.write("n", set("a")), Ok(KvReply::Version(7)));
}

#[test]
fn keys_can_be_renamed() {
    let mut w = World::new();
    let rename = |to: &str| KvWrite::Rename { to: to.into() };
    w.did("to", set("x"));
    w.did("to", set("y"));
    w.did("a", set("1"));
    assert_eq!(w.write("a", rename("to")), Err(KvError::Exists));
    assert_eq!(w.write("a", rename("a")), Err(KvError::Exists));
    assert_eq!(w.write("to", KvWrite::Delete), bool(true));
    assert_eq!(w.write("a", rename("to")), bool(true));
    // Versions 1 and 2 belonged to earlier keys with this name.
    assert_eq!(w.read("to", KvRead::Value), value("1", 3));
    assert_eq!(w.read("a", KvRead::Value), Err(KvError::NotFound));
    assert_eq!(w.write("a", set("2")), version(3));
    w.did("l", push(&["i"], ListSide::Back));
    w.did("l", KvWrite::Expire { ttl_ms: 10 });
    assert_eq!(w.write("l", rename("m")), bool(true));
    assert_eq!(w.read("m", KvRead::Ttl), Ok(KvReply::TtlMs(Some(10))));
    w.now += 10;
    assert_eq!(w.write("a", rename("m")), bool(true), "m is over");
}

#[test]
fn payload_formats_are_preserved() {
    let mut w = World::new();
    for form in [DatumForm::Json, DatumForm::Text, DatumForm::Bytes] {
        let value = Datum::new(form, b"1");
        let write = KvWrite::SwapValue {
            value,
            ttl_ms: None,
        };
        assert!(w.write("k", write).is_ok());
        let Ok(KvReply::Value(read)) = w.read("k", KvRead::Value) else {
            panic!("no value");
        };
        assert_eq!(read.value.form, form);
    }
}
