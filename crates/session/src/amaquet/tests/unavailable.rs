//! Requests that the cluster could not answer.

use tanda_engine::{AdminReply, Outcome, OwnState, Redriven};
use tanda_wire::amaquet::Opcode;

use super::*;
use crate::test_cluster::view;
use crate::test_keys::Keys;

const GET: &str = r#"{"command":"counter.get","key":"a"}"#;

fn token(peer: &mut Peer) -> u32 {
    let requests = core::iter::from_fn(|| peer.session.next_request());
    requests
        .filter_map(|it| it.reply_to())
        .last()
        .unwrap()
        .token
}

#[track_caller]
fn fail(peer: &mut Peer, outcome: Outcome, code: &str, text: &str) {
    let token = token(peer);
    peer.event(Event::Unavailable { token, outcome });
    let told = peer.read().concat();
    assert!(told.contains(code) && told.contains(text), "{told}");
}

#[test]
fn only_a_command_without_effect_invites_a_retry() {
    let mut peer = Peer::open();
    peer.ask(7, GET);
    fail(
        &mut peer,
        Outcome::NotExecuted,
        "OVERLOADED",
        "not executed",
    );
    peer.ask(7, GET);
    fail(&mut peer, Outcome::Unknown, "INTERNAL", "unknown");
    for _ in 0..2 {
        peer.say(Opcode::Subscribe, 8, r#"{"key":"bus","channel":"a"}"#);
        fail(&mut peer, Outcome::Unknown, "OVERLOADED", "SUBSCRIBE 8");
    }
    peer.ask(9, r#"{"command":"queue.redrive","queue":"q.dlq"}"#);
    let done = Redriven {
        redriven: 3,
        ..Redriven::default()
    };
    let (token, reply) = (token(&mut peer), Box::new(AdminReply::Redriven(Ok(done))));
    peer.event(Event::Admin { token, reply });
    fail(
        &mut peer,
        Outcome::NotExecuted,
        "INTERNAL",
        "3 messages were",
    );
}

#[test]
fn the_lookup_of_the_virtual_host_is_repeated() {
    let mut peer = Peer::with(AmaquetConfig {
        vhost: "other".to_owned(),
        ..config()
    });
    peer.say(Opcode::Hello, 1, "");
    let (token, outcome) = (token(&mut peer), Outcome::NotExecuted);
    peer.event(Event::Unavailable { token, outcome });
    peer.ask(7, GET);
    assert!(peer.read()[1].contains("OVERLOADED"));
    assert!(peer.requests().concat().contains("OpenVhost"));
}

#[test]
fn a_stale_node_checks_no_key() {
    let mut keys = Keys::new();
    keys.create("root", None);
    let mut peer = Peer::with(AmaquetConfig {
        authentication: Authentication::On,
        ..config()
    });
    peer.session.on_keys(START, &keys.table());
    for (state, expected) in [
        (OwnState::Stale, "OVERLOADED"),
        (OwnState::Current, "key_id"),
    ] {
        peer.session.on_cluster(START, &view(Some(2), state));
        peer.say(Opcode::Auth, 1, r#"{"api_key":"root"}"#);
        assert!(peer.read()[0].contains(expected));
    }
}
