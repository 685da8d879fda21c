//! A snapshot alone, as a backup has it, holds the keys as they were when it began.

use tanda_model::{
    AddedPart, AdminReply, AdminRequest, IndexRange, KvReply, KvWrite, ListSide, Lsn, Millis,
    RemovedPart, TakenFrom,
};

use super::world::{World, add, field, members, pop, push, remove, score, set};

/// Runs `change` after each possible number of slices. `check` compares a restored broker with the
/// expected one: first for the snapshot alone, and then for the snapshot with the log.
pub(super) fn between_all_slices(
    prepare: impl Fn() -> World,
    change: impl Fn(&mut World),
    check: impl Fn(&mut World, &mut World),
) {
    for slices in 0.. {
        let mut w = prepare();
        let at = w.engine.begin_snapshot(Millis(w.now), &w.log);
        let mut records = Vec::new();
        let is_done = (0..slices).any(|_| w.engine.snapshot_slice(1, &mut records));
        change(&mut w);
        while !is_done && !w.engine.snapshot_slice(1, &mut records) {}
        w.engine.assert_invariants();
        let mut records: Vec<_> = records.into_iter().map(|it| (Lsn(1), it)).collect();
        check(
            &mut World::started(&records, w.now),
            &mut w.restarted_at(at),
        );
        records.extend(w.log.0.iter().filter(|it| it.0 >= at).cloned());
        check(&mut World::started(&records, w.now), &mut w.restarted());
        if is_done {
            break;
        }
    }
}

fn with_all_types() -> World {
    let mut w = World::new();
    w.did("first", set("1"));
    for name in ["a", "b", "c"] {
        w.did("map", field(name, "old"));
        w.did("set", add(AddedPart::Members(members(&[name]))));
        w.did("list", push(&[name], ListSide::Back));
        w.did("ranking", score(name, 1.0));
    }
    w.did("last", set("2"));
    w
}

fn trim(start: i64, stop: i64) -> KvWrite {
    remove(RemovedPart::ItemsBut(IndexRange { start, stop }))
}

fn is_exact(change: impl Fn(&mut World)) {
    between_all_slices(with_all_types, change, |restored, expected| {
        assert_eq!(restored.everything(), expected.everything());
        // An event log derives its sequence numbers from the positions.
        assert_eq!(next_positions(restored), next_positions(expected));
    });
}

/// Where the list puts a new item at each end.
fn next_positions(w: &mut World) -> Vec<Option<Box<TakenFrom>>> {
    let position = |side| {
        w.write("list", push(&["next"], side)).ok()?;
        match w.does(pop("list", side, 0)) {
            Ok(KvReply::Taken { origin, .. }) => Some(origin),
            other => panic!("{other:?}"),
        }
    };
    [ListSide::Front, ListSide::Back].map(position).into()
}

#[test]
fn a_key_that_is_replaced_or_takes_the_name_of_another_is_saved_once() {
    let rename = |to: &str| KvWrite::Rename { to: to.into() };
    is_exact(|w| {
        w.did("first", KvWrite::Delete);
        w.did("last", rename("first"));
    });
    for name in ["first", "map", "set", "list", "ranking", "last"] {
        is_exact(|w| {
            w.did(name, KvWrite::Delete);
            w.did(name, set("new"));
        });
    }
}

#[test]
fn changed_elements_are_saved_as_they_were() {
    is_exact(|w| {
        for name in ["c", "a", "d", "c"] {
            w.did("map", field(name, "new"));
            w.did("ranking", score(name, 2.0));
            w.did("set", remove(RemovedPart::Members(members(&[name]))));
            w.did("set", add(AddedPart::Members(members(&["0", "d"]))));
            w.did("list", push(&["new"], ListSide::Back));
            w.does(pop("list", ListSide::Front, 0)).unwrap();
        }
        w.did("map", KvWrite::Delete);
    });
    is_exact(|w| {
        w.did("list", push(&["x", "y"], ListSide::Front));
        w.did("list", trim(1, 3));
        w.did("list", trim(0, 1));
    });
}

#[test]
fn an_item_that_is_put_back_does_not_change_the_snapshot() {
    let take = |w: &mut World| _ = w.ask(1, pop("one", ListSide::Front, 0));
    for is_taken_before in [false, true] {
        let prepare = || {
            let mut w = World::new();
            w.did("one", push(&["a"], ListSide::Back));
            w.did("last", set("1"));
            if is_taken_before {
                take(&mut w);
            }
            w
        };
        let put_back = |w: &mut World| {
            if !is_taken_before {
                take(w);
            }
            let answer = w.taken().pop().unwrap();
            w.undelivered(answer);
        };
        between_all_slices(prepare, put_back, |restored, expected| {
            assert_eq!(restored.everything(), expected.everything());
        });
    }
}

#[test]
fn a_virtual_host_that_is_deleted_meanwhile_has_all_its_keys_or_none() {
    let name = || "v".to_owned();
    let prepare = || {
        let mut w = World::new();
        w.admin(AdminRequest::CreateVhost { name: name() });
        let AdminReply::Vhost(Ok(vhost)) = w.admin(AdminRequest::OpenVhost { name: name() }) else {
            panic!("no vhost");
        };
        w.vhost = vhost;
        w.did("list", push(&["a", "b"], ListSide::Back));
        w.did("map", field("a", "1"));
        w
    };
    let vhost = prepare().vhost;
    between_all_slices(
        prepare,
        |w| _ = w.admin(AdminRequest::DeleteVhost { name: name() }),
        |restored, expected| {
            let count = |w: &World| w.engine.status().key_count(vhost);
            assert!([0, count(expected)].contains(&count(restored)));
        },
    );
}

#[test]
fn a_busy_key_costs_a_snapshot_only_its_original_elements() {
    let mut w = with_all_types();
    w.engine.begin_snapshot(Millis(w.now), &w.log);
    let memory_after_writes = |w: &mut World| {
        for _ in 0..100 {
            w.did("list", push(&["x", "y"], ListSide::Back));
            w.does(pop("list", ListSide::Front, 0)).unwrap();
            w.did("list", trim(-3, -1));
            w.did("map", field("a", "new"));
        }
        w.engine.status().vhost_memory_bytes()
    };
    let first = memory_after_writes(&mut w);
    assert_eq!(memory_after_writes(&mut w), first);
    while !w.engine.snapshot_slice(1, &mut Vec::new()) {}
    assert!(w.engine.status().vhost_memory_bytes() < first);
}

#[test]
fn a_value_that_is_deleted_before_its_turn_counts_once() {
    let mut w = World::new();
    w.did("v", set(&"x".repeat(100_000)));
    w.engine.begin_snapshot(Millis(w.now), &w.log);
    w.did("v", KvWrite::Delete);
    assert!((100_000..110_000).contains(&w.engine.status().vhost_memory_bytes()));
}
