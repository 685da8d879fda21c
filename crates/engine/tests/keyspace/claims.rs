//! The claims that map a client's IDs to the leased messages of a queue.

use tanda_model::admin::admin_call::CreateQueue;
use tanda_model::typed::{Action, Argument, Arguments, Claim, Command, Detail, Rights};
use tanda_model::{AdminCall, KvOp, KvReply, Millis, QueueSpec};

use super::world::World;

fn world() -> World {
    let mut w = World::new();
    let spec = QueueSpec {
        name: "q".to_owned(),
        ..QueueSpec::default()
    };
    w.admin(CreateQueue { spec }.into_request());
    w
}

fn act(w: &mut World, action: Action) -> KvReply {
    let command = Command::Key {
        key: "q".into(),
        action,
    };
    w.does(KvOp::Typed(Box::new(command))).unwrap()
}

fn claim(w: &mut World, message: u128, lease_ms: u64) -> Claim {
    let (id, until) = ("m".into(), Millis(w.now + lease_ms));
    let claim = Claim { id, message, until };
    act(w, Action::Claim(claim.clone()));
    claim
}

fn find(w: &mut World, operation: &str) -> Detail {
    let action = Action::Operate {
        operation: operation.into(),
        arguments: Arguments(vec![("id".into(), Argument::Text("m".into()))]),
        rights: Rights {
            consume: true,
            produce: false,
            admin: false,
        },
        wait_ms: 0,
    };
    match act(w, action) {
        KvReply::Object(object) => object.detail,
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_interrupted_settlement_finds_its_claim_again() {
    for operation in ["ACK", "NACK"] {
        let mut w = world();
        let held = claim(&mut w, 1, 1_000);
        for _ in 0..2 {
            assert_eq!(find(&mut w, operation), Detail::Claim(held.clone()));
            w = w.restarted();
        }
        act(&mut w, Action::EndClaim(held));
        assert_eq!(find(&mut w.restarted(), operation), Detail::None);
    }
}

#[test]
fn a_late_end_of_a_claim_leaves_the_next_one() {
    for lease_ms in [999, 1_000, 1_001] {
        let mut w = world();
        let first = claim(&mut w, 1, 1_000);
        claim(&mut w, 1, lease_ms);
        act(&mut w, Action::EndClaim(first));
        assert!(
            matches!(find(&mut w, "ACK"), Detail::Claim(_)),
            "{lease_ms}"
        );
    }
}

#[test]
fn the_search_passes_expired_claims_in_several_steps() {
    let mut w = world();
    for message in 0..600 {
        claim(&mut w, message, 10);
    }
    let held = Detail::Claim(claim(&mut w, 600, 1_000));
    w.go(10);
    let steps = ["ACK"; 3].map(|it| find(&mut w, it));
    assert_eq!(steps, [Detail::Unfinished, Detail::Unfinished, held]);
}

#[test]
fn concurrent_settlements_of_one_id_get_different_messages() {
    let mut w = world();
    let held = [1, 2, 3].map(|message| Detail::Claim(claim(&mut w, message, 1_000)));
    assert_eq!(["ACK"; 3].map(|it| find(&mut w, it)), held);
}

#[test]
fn a_claim_that_arrives_late_does_not_shorten_the_next_one() {
    let mut w = world();
    claim(&mut w, 1, 1_000);
    claim(&mut w, 1, 0);
    w.go(999);
    assert!(matches!(find(&mut w, "ACK"), Detail::Claim(_)));
}
