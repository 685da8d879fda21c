//! Blocking pops and lock waits: fairness, cancellation and disconnects.

use tanda_engine::Journal as _;
use tanda_model::{IndexRange, KvError, KvRead, KvReply, KvWrite, ListSide, Lsn, Millis};

use super::world::{Answer, Outcome, World, acquire, bool, count, item, pop, push, set};
use crate::harness::build;

fn replies(answers: &[Answer]) -> Vec<(u32, String)> {
    answers
        .iter()
        .map(|it| (it.reply.token, item(&it.outcome)))
        .collect()
}

fn of(list: &[(u32, &str)]) -> Vec<(u32, String)> {
    list.iter()
        .map(|(token, text)| (*token, (*text).to_owned()))
        .collect()
}

#[test]
fn waiters_receive_items_in_arrival_order() {
    let mut w = World::new();
    w.ask(1, pop("l", ListSide::Front, 1_000));
    w.ask(2, pop("l", ListSide::Back, 1_000));
    w.ask(1, pop("l", ListSide::Front, 1_000));
    assert!(w.answers.is_empty());
    w.ask(3, build::kv_write("l", push(&["a", "b"], ListSide::Back)));
    let answers = w.taken();
    // The length is reported before waiters take their items.
    assert_eq!(answers[0].outcome, count(2));
    assert_eq!(replies(&answers[1..]), of(&[(1, "a"), (2, "b")]));
    // The whole step is one record, and every reply waits for it.
    assert_eq!(w.log.0.len(), 1);
    assert!(answers.iter().all(|answer| answer.after == w.log.end()));
    assert_eq!(w.read("l", KvRead::Exists), bool(false));
    w.ask(3, build::kv_write("l", push(&["c", "d"], ListSide::Back)));
    assert_eq!(replies(&w.taken()[1..]), of(&[(3, "c")]));
    assert_eq!(item(&w.does(pop("l", ListSide::Front, 0))), "d");
}

#[test]
fn waits_time_out() {
    let mut w = World::new();
    w.ask(1, pop("l", ListSide::Front, 100));
    w.ask(1, pop("l", ListSide::Front, 50));
    assert_eq!(w.engine.next_deadline(), Some(Millis(w.now + 50)));
    w.go(50);
    let answers = w.taken();
    assert_eq!(answers.len(), 1);
    assert_eq!(answers[0].reply.token, 2);
    assert_eq!(answers[0].outcome, Err(KvError::TimedOut));
    assert_eq!(answers[0].after, Lsn::ZERO);
    // A timed-out waiter gets nothing, even if its timer has not fired.
    w.now += 50;
    assert_eq!(w.ask(2, pop("l", ListSide::Front, 100)).token, 3);
    w.ask(3, build::kv_write("l", push(&["a"], ListSide::Back)));
    let answers = w.taken();
    assert_eq!(answers[1].outcome, Err(KvError::TimedOut));
    assert_eq!(replies(&answers[2..]), of(&[(3, "a")]));
}

#[test]
fn waits_are_cancelled_and_forgotten() {
    let mut w = World::new();
    let first = w.ask(1, pop("l", ListSide::Front, 1_000));
    w.ask(2, pop("l", ListSide::Front, 1_000));
    w.ask(3, pop("l", ListSide::Front, 1_000));
    w.cancel(first);
    w.cancel(first);
    let answers = w.taken();
    assert_eq!(answers.len(), 1);
    assert_eq!(answers[0].outcome, Err(KvError::Cancelled));
    w.disconnect(2);
    w.ask(4, build::kv_write("l", push(&["a"], ListSide::Back)));
    assert_eq!(replies(&w.taken()[1..]), of(&[(3, "a")]));
    assert_eq!(w.engine.next_deadline(), None);
}

fn items(w: &mut World) -> String {
    let all = IndexRange { start: 0, stop: -1 };
    match w.read("l", KvRead::Items(all)) {
        Ok(KvReply::Items(items)) => items.iter().map(super::world::text).collect(),
        other => format!("{other:?}"),
    }
}

#[test]
fn undelivered_items_return_to_their_positions() {
    let mut w = World::new();
    w.did("l", push(&["a", "b", "c", "d"], ListSide::Back));
    for side in [ListSide::Front, ListSide::Front, ListSide::Back] {
        w.ask(2, pop("l", side, 0));
    }
    w.did("l", push(&["e"], ListSide::Back));
    w.did("l", push(&["x"], ListSide::Front));
    assert_eq!(items(&mut w), "xce");
    for answer in w.taken().into_iter().rev() {
        w.undelivered(answer);
    }
    assert_eq!(items(&mut w), "xabcde");
    assert!(w.answers.is_empty());
}

#[test]
fn a_returned_item_follows_its_lists_new_name_and_expiry() {
    let mut w = World::new();
    w.did("old", push(&["a", "b", "c"], ListSide::Back));
    w.did("old", KvWrite::Expire { ttl_ms: 500 });
    w.ask(2, pop("old", ListSide::Front, 0));
    w.did("old", KvWrite::Rename { to: "l".into() });
    w.did("l", KvWrite::Persist);
    let answer = w.taken().pop().unwrap();
    w.go(500);
    w.undelivered(answer);
    assert_eq!(items(&mut w), "abc");
    assert_eq!(w.read("old", KvRead::Exists), bool(false));
}

#[test]
fn an_emptied_list_is_restored_with_its_expiry() {
    let mut w = World::new();
    w.did("l", push(&["a", "b"], ListSide::Back));
    w.did("l", KvWrite::Expire { ttl_ms: 500 });
    w.ask(2, pop("l", ListSide::Front, 0));
    w.ask(2, pop("l", ListSide::Front, 0));
    w.ask(3, pop("l", ListSide::Front, 50));
    let answers = w.taken();
    let [first, second] = &answers[..] else {
        panic!("{answers:?}");
    };
    // A returned item goes to the next waiter.
    w.undelivered(second.clone());
    assert_eq!(replies(&w.taken()), of(&[(5, "b")]));
    w.undelivered(first.clone());
    assert_eq!(items(&mut w), "a");
    assert_eq!(w.read("l", KvRead::Ttl), Ok(KvReply::TtlMs(Some(500))));
    // An item does not return once its list has expired.
    w.ask(2, pop("l", ListSide::Front, 0));
    let answer = w.taken().pop().unwrap();
    w.go(500);
    w.undelivered(answer.clone());
    assert_eq!(w.read("l", KvRead::Exists), bool(false));
    // Another key has taken the name.
    w.did("l", set("v"));
    w.undelivered(answer);
    assert!(w.read("l", KvRead::Value).is_ok());
}

#[test]
fn an_item_is_never_given_to_a_closed_connection() {
    let mut w = World::new();
    w.ask(2, pop("l", ListSide::Front, 1_000));
    w.ask(2, pop("l", ListSide::Front, 1_000));
    w.ask(1, build::kv_write("l", push(&["a"], ListSide::Back)));
    let answer = w.taken().pop().unwrap();
    w.undelivered(answer);
    assert!(w.answers.is_empty(), "{:?}", w.answers);
    assert_eq!(items(&mut w), "a");
}

#[test]
fn a_renamed_list_serves_waiters_on_its_new_name() {
    let mut w = World::new();
    w.ask(2, pop("l", ListSide::Front, 1_000));
    w.did("m", push(&["a"], ListSide::Back));
    w.ask(1, build::kv_write("m", KvWrite::Rename { to: "l".into() }));
    assert_eq!(replies(&w.taken()[1..]), of(&[(1, "a")]));
    assert_eq!(w.read("l", KvRead::Exists), bool(false));
}

fn locked(outcome: &Outcome) -> (u64, u64) {
    match outcome {
        Ok(KvReply::Locked {
            token, expires_at, ..
        }) => (*token, expires_at.0),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_lock_has_one_holder() {
    let mut w = World::new();
    let now = w.now;
    let first = w.does(acquire("l", 100, 0));
    assert_eq!(locked(&first), (1, now + 100));
    let held = Err(KvError::Held {
        until: Millis(now + 100),
    });
    assert_eq!(w.does(acquire("l", 100, 0)), held);
    let renew = |token, ttl_ms| KvWrite::RenewLock { token, ttl_ms };
    let until = Ok(KvReply::ExpiresAt(Millis(now + 300)));
    assert_eq!(w.write("l", renew(2, 1)), Err(KvError::StaleToken));
    assert_eq!(w.write("l", renew(1, 300)), until);
    w.disconnect(1);
    w.go(299);
    let release = |token| KvWrite::ReleaseLock { token };
    assert_eq!(w.write("l", release(9)), Err(KvError::StaleToken));
    assert_eq!(w.write("l", release(1)), bool(true));
    assert_eq!(w.write("l", release(1)), Err(KvError::NotFound));
    assert_eq!(locked(&w.does(acquire("l", 5, 0))).0, 2);
    w.now += 5;
    assert_eq!(w.write("l", renew(2, 300)), Err(KvError::NotFound));
    assert_eq!(locked(&w.does(acquire("l", 5, 0))).0, 3);
    let rename = KvWrite::Rename { to: "m".into() };
    let found = tanda_model::KeyType::Lock;
    assert_eq!(w.write("l", rename), Err(KvError::WrongType { found }));
}

#[test]
fn locks_are_granted_to_waiters_in_order() {
    let mut w = World::new();
    w.does(acquire("l", 100, 0)).unwrap();
    for conn in [2, 3, 4, 5] {
        w.ask(conn, acquire("l", 1_000, 10_000));
    }
    w.go(100);
    let answers = w.taken();
    assert_eq!(answers.len(), 1);
    assert_eq!(answers[0].reply.token, 2);
    assert_eq!(locked(&answers[0].outcome), (2, w.now + 1_000));
    assert_eq!(answers[0].after, w.log.end());
    w.ask(1, build::kv_write("l", KvWrite::ReleaseLock { token: 2 }));
    let answers = w.taken();
    assert_eq!(locked(&answers[1].outcome), (3, w.now + 1_000));
    // The grant never reached its client, so the next waiter gets the lock.
    w.undelivered(answers[1].clone());
    let answers = w.taken();
    assert_eq!((answers.len(), locked(&answers[0].outcome).0), (1, 4));
    assert_eq!(answers[0].reply.token, 4);
    w.ask(1, build::kv_write("l", KvWrite::Delete));
    let answers = w.taken();
    assert_eq!(answers[0].outcome, bool(true));
    assert_eq!(locked(&answers[1].outcome).0, 5);
    // When a new request finds an expired lock, existing waiters come first.
    w.ask(6, acquire("l", 1_000, 10_000));
    w.now += 1_000;
    w.ask(7, acquire("l", 1_000, 0));
    let answers = w.taken();
    assert_eq!(locked(&answers[1].outcome).0, 6);
    assert!(matches!(answers[0].outcome, Err(KvError::Held { .. })));
}

#[test]
fn a_lock_that_was_not_waited_for_does_not_come_back() {
    let mut w = World::new();
    w.ask(1, acquire("l", 100, 0));
    let answer = w.taken().pop().unwrap();
    w.undelivered(answer);
    assert_eq!(w.read("l", KvRead::Exists), bool(true));
}
