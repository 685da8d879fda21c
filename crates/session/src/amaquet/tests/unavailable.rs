//! Requests that the cluster could not answer.

use tanda_model::typed::{Claim, DataType, Detail, Object};
use tanda_model::{
    AdminReply, Form, Got, KvReply, MessageId, Outcome, OwnState, PublishResult, QueueEvent,
    Redriven, VhostId,
};
use tanda_wire::amaquet::{Opcode, Payload};

use super::*;
use crate::test_cluster::view;
use crate::test_keys::Keys;

const GET: &str = r#"{"command":"counter.get","key":"a"}"#;

pub(super) fn token(peer: &mut Peer) -> u32 {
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

/// Starts a published command, and answers for the store.
pub(super) fn start(command: &str, args: &str, reply: KvReply) -> Peer {
    let mut peer = Peer::published();
    peer.ask(7, &format!(r#"{{"command":"{command}","args":{args}}}"#));
    let event = kv_event(&mut peer, reply);
    peer.event(event);
    peer
}

/// The store's reply to the last request.
pub(super) fn kv_event(peer: &mut Peer, reply: KvReply) -> Event {
    let (token, vhost, result) = (token(peer), VhostId::DEFAULT, Ok(reply));
    Event::Kv {
        token,
        vhost,
        result,
    }
}

pub(super) fn object(data_type: DataType, id: u64, detail: Detail) -> KvReply {
    KvReply::Object(Box::new(Object {
        data_type,
        id,
        detail,
    }))
}

pub(super) fn operate(operation: &str, data_type: DataType, detail: Detail) -> Peer {
    let args = r#"{"id":"m","available_at_ms":1,"value":{"type":"integer","value":1}}"#;
    let args = format!(r#"{{"key":"q","operation":"{operation}","args":{args}}}"#);
    start("OP", &args, object(data_type, 1, detail))
}

#[test]
fn an_interrupted_creation_or_deletion_reports_its_effect() {
    for nx in [false, true] {
        let args = format!(r#"{{"key":"q","type":"pubsub","nx":{nx}}}"#);
        let mut peer = start("CREATE", &args, object(DataType::Pubsub, 0, Detail::Marked));
        let (token, reply) = (
            token(&mut peer),
            Box::new(AdminReply::ExchangeDeclared(Ok(()))),
        );
        peer.event(Event::Admin { token, reply });
        fail(&mut peer, Outcome::NotExecuted, "ERROR", "was created");
    }
    for (count, code, text) in [(0, "BUSY", "not executed"), (1, "ERROR", "after 1 of")] {
        let objects = vec![("q".into(), DataType::ReliableQueue)];
        let mut peer = start(
            "DEL",
            r#"{"keys":["a","q"]}"#,
            KvReply::Deleted { count, objects },
        );
        fail(&mut peer, Outcome::NotExecuted, code, text);
    }
}

#[test]
fn a_claim_that_is_not_recorded_returns_its_message() {
    let mut peer = operate("CLAIM", DataType::ReliableQueue, Detail::None);
    let content = queues::content(&Payload::Text("a".into()), &[("x-amaquet-id", "m")]);
    let got = Got {
        batch: Some(queues::popped(Form::Amqp, content)),
        remaining: 0,
    };
    let token = token(&mut peer);
    peer.queue_event(token, QueueEvent::Got(Ok(got)));
    fail(&mut peer, Outcome::NotExecuted, "BUSY", "not executed");
    assert!(peer.requests().concat().contains("Unsent"));
}

#[test]
fn a_published_operation_is_busy_only_before_its_effect() {
    let claim = Detail::Claim(Claim {
        id: "m".into(),
        message: 1,
        until: Millis::NEVER,
    });
    let settled = QueueEvent::Settled(vec![Ok(Millis(0))]);
    let stored = QueueEvent::Published(vec![PublishResult::Stored(MessageId(1))]);
    let settlement = (DataType::ReliableQueue, claim, settled);
    let enqueue = (DataType::DelayedQueue, Detail::Sequence(1), stored);
    for (operation, (data_type, detail, effect), code, text) in [
        ("ACK", settlement.clone(), "ok", r#""result":true"#),
        ("NACK", settlement, "ok", r#""result":true"#),
        ("ENQUEUE", enqueue, "ERROR", "is enqueued"),
    ] {
        let mut peer = operate(operation, data_type, detail.clone());
        fail(&mut peer, Outcome::NotExecuted, "BUSY", "not executed");
        assert!(peer.requests().is_empty());

        let mut peer = operate(operation, data_type, detail);
        let token = token(&mut peer);
        peer.queue_event(token, effect);
        fail(&mut peer, Outcome::NotExecuted, code, text);
    }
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

#[test]
fn a_node_without_a_lease_closes_connections_and_refuses_hello_after_a_wait() {
    for (dialect, code) in [(Dialect::Tanda, "OVERLOADED"), (Dialect::Published, "BUSY")] {
        for (ms, is_over) in [(6_999, false), (7_000, true)] {
            let [mut old, mut new] = [(); 2].map(|()| {
                Peer::with(AmaquetConfig {
                    dialect,
                    ..config()
                })
            });
            old.pass_ms_without_lease(ms);
            assert_eq!(old.session.is_closing(), is_over);
            new.arrive_without_lease(ms);
            new.say(Opcode::Hello, 1, "{}");
            for told in [old.bytes(), new.bytes()] {
                let told = String::from_utf8_lossy(&told);
                assert_eq!(told.contains(code), is_over, "{told}");
            }
        }
    }
}
