//! The exchanges of unused pub/sub keys are evicted, and no others.

use core::ops::Range;

use tanda_model::{EngineConfig, Limits, PublishResult, PublishTarget, Request, WatchRequest};

use crate::harness::build;
use crate::topology::watches::{spec, sub};
use crate::topology::world::{Msg, World};

/// Allows 20 unused keys.
fn config() -> EngineConfig {
    build::limited_config(Limits {
        exchanges_max: 200,
        ..Limits::default()
    })
}

fn publish(w: &mut World, exchange: &str) {
    let (result, _) = w.publish(&Msg {
        exchange,
        target: PublishTarget::Topic,
        ..Msg::default()
    });
    assert!(matches!(result, PublishResult::Sent { .. }), "{result:?}");
}

/// Publishes to numbered keys, and returns the names of the other exchanges.
fn churn(w: &mut World, keys: Range<u32>) -> Vec<String> {
    keys.for_each(|it| publish(w, &it.to_string()));
    let mut names = w.exchanges();
    names.retain(|it| it.parse::<u32>().is_err());
    names
}

fn watch(w: &mut World, token: u32, exchange: &str) {
    w.h.handle(Request::Watch(
        sub(token),
        WatchRequest::Start(spec(exchange, "#", 1)),
    ));
}

#[test]
fn only_implicit_exchanges_without_bindings_and_watches_are_evicted() {
    for has_snapshot in [false, true] {
        let mut w = World::with(config());
        w.exchange("declared", "topic");
        for name in ["redeclared", "source", "target", "unused", "watched"] {
            publish(&mut w, name);
        }
        w.exchange("redeclared", "topic");
        w.bind("source", "q1", "#");
        w.bind("declared", "target", "#");
        if has_snapshot {
            w.h.take_snapshot();
        }
        w.h.restart(0);
        watch(&mut w, 1, "watched");
        assert_eq!(churn(&mut w, 0..15).len(), 6);
        assert_eq!(
            churn(&mut w, 15..300),
            ["declared", "redeclared", "source", "target", "watched"]
        );
        assert!(w.exchanges().len() <= 25);

        w.delete_queue("q1");
        w.delete("declared", false).unwrap();
        w.h.restart(0);
        assert_eq!(churn(&mut w, 300..340), ["redeclared"]);
    }
}

#[test]
fn a_declaration_at_the_limit_evicts_unused_keys() {
    let mut w = World::with(config());
    churn(&mut w, 0..10);
    (0..195).for_each(|it| w.exchange(&format!("e{it}"), "direct"));
    assert_eq!(w.exchanges().len(), 195);
}

#[test]
fn a_new_leader_waits_for_the_watches_of_its_predecessor() {
    let mut w = World::with(EngineConfig {
        is_replicated: true,
        ..config()
    });
    watch(&mut w, 1, "watched");
    w.h.restart(60_000);
    assert_eq!(churn(&mut w, 0..60), ["watched"]);
    w.h.advance(5_000);
    assert!(churn(&mut w, 60..65).is_empty());
    assert!(w.exchanges().len() <= 20);
}
