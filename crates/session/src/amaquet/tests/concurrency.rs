//! Concurrent commands: ordering, ids, limits, cancellation, and returning unwritten results.

use tanda_model::{Datum, DatumForm, KvError, KvInput, KvReply, Request, VhostId};
use tanda_wire::amaquet::Opcode;

use super::*;

const GET: &str = r#"{"command":"counter.get","key":"a"}"#;
const POP: &str = r#"{"command":"list.pop","key":"l","wait_ms":500}"#;

fn keys(token: u32, result: Result<KvReply, KvError>) -> Event {
    Event::Kv {
        token,
        vhost: VhostId::DEFAULT,
        result,
    }
}

/// The tokens of the pending requests, which must all be key-value requests.
fn tokens(peer: &mut Peer) -> Vec<u32> {
    let requests = core::iter::from_fn(|| peer.session.next_request());
    let token = |request| {
        let Request::Kv(reply, KvInput::Command(_)) = request else {
            panic!("{request:?}")
        };
        reply.token
    };
    requests.map(token).collect()
}

fn counted(id: u64, value: i64) -> String {
    format!(r#"COMMAND {id} {{"ok":true,"result":{{"value":{value}}}}}"#)
}

/// A popped item, as the engine returns it.
fn taken(text: &str) -> KvReply {
    let item = Datum::new(DatumForm::Text, text.as_bytes());
    // An origin is opaque outside the store, which is the only code that can construct one.
    let origin = r#"{"key":"l","side":"Front","id":1,"position":0,"bounds":[0,1],
        "expires_at":0,"is_declared":false}"#;
    let origin = serde_json::from_str(origin).unwrap();
    KvReply::Taken { item, origin }
}

#[test]
fn replies_are_sent_in_the_engines_order() {
    let mut peer = Peer::open();
    for id in [u64::MAX, 0, 7] {
        peer.ask(id, GET);
    }
    let tokens = tokens(&mut peer);
    for at in [2, 0, 1] {
        peer.event(keys(tokens[at], Ok(KvReply::Integer(1))));
    }
    let all = [counted(7, 1), counted(u64::MAX, 1), counted(0, 1)];
    assert_eq!(peer.read(), all);
    // A duplicate reply is ignored.
    peer.event(keys(tokens[0], Ok(KvReply::Integer(1))));
    assert_eq!(peer.read(), [""; 0]);
}

#[test]
fn a_request_id_is_free_when_its_command_is_answered() {
    let mut peer = Peer::open();
    peer.ask(7, GET);
    let first = tokens(&mut peer);
    peer.ask(7, GET);
    peer.say(Opcode::Hello, 7, "{}");
    peer.say(Opcode::Cancel, 7, r#"{"request_id":7}"#);
    let text = "a command with the request ID 7 is not answered yet";
    let refused = |opcode| failed(opcode, 7, "DUPLICATE_REQUEST", text);
    let all = ["COMMAND", "HELLO", "CANCEL"].map(refused);
    assert_eq!(peer.read(), all);
    peer.event(keys(first[0], Ok(KvReply::Integer(1))));
    peer.ask(7, GET);
    assert_eq!(peer.read(), [counted(7, 1)]);
    let second = tokens(&mut peer);
    assert_ne!(first, second);
    peer.event(keys(first[0], Ok(KvReply::Integer(1))));
    assert_eq!(peer.read(), [""; 0]);
    peer.event(keys(second[0], Ok(KvReply::Integer(2))));
    assert_eq!(peer.read(), [counted(7, 2)]);
}

#[test]
fn commands_over_the_limit_get_overloaded() {
    let mut config = config();
    config.limits.active_per_connection = 1;
    let shared = Arc::clone(&config.shared);
    let mut peer = Peer::with(config);
    peer.ask(7, GET);
    peer.ask(8, "{");
    peer.say(Opcode::Cancel, 9, r#"{"request_id":1}"#);
    let busy = "COMMAND 8 {\"ok\":false,\"error\":{\"code\":\"OVERLOADED\",\"message\":\"1 com\
        mands of this connection are not answered yet\",\"retry_after_ms\":100}}";
    let cancel = r#"CANCEL 9 {"ok":true,"result":{"request_id":1,"cancelled":false}}"#;
    assert_eq!(peer.read(), [busy, cancel]);
    assert_eq!(shared.active(), 1);
    assert_eq!(peer.requests().len(), 2);
}

#[test]
fn commands_of_all_connections_have_a_limit_too() {
    let mut config = config();
    config.limits.active_total = 1;
    config.limits.payload_reservation = 1_024;
    let shared = Arc::clone(&config.shared);
    let mut first = Peer::with(config.clone());
    let mut second = Peer::with(config);
    first.ask(7, GET);
    second.ask(7, GET);
    let busy = "COMMAND 7 {\"ok\":false,\"error\":{\"code\":\"OVERLOADED\",\"message\":\"1 com\
        mands are not answered yet\",\"retry_after_ms\":100}}";
    assert_eq!(second.read(), [busy]);
    drop(first);
    assert_eq!(shared.active(), 0);
    second.ask(7, GET);
    assert_eq!(second.read(), [""; 0]);
    assert_eq!(shared.active(), 1);
    assert!(shared.payload_bytes() > 0);
}

#[test]
fn commands_rejected_by_a_full_inbox_get_overloaded() {
    let mut peer = Peer::open();
    peer.ask(7, GET);
    let request = peer.session.next_request().unwrap();
    peer.session.on_refused(request);
    let busy = "COMMAND 7 {\"ok\":false,\"error\":{\"code\":\"OVERLOADED\",\"message\":\"the b\
        roker has no room for more now\",\"retry_after_ms\":100}}";
    assert_eq!(peer.read(), [busy]);
    // A request without a reply is offered again.
    peer.ask(8, POP);
    let token = tokens(&mut peer)[0];
    peer.say(Opcode::Cancel, 9, r#"{"request_id":8}"#);
    let cancel = peer.session.next_request().unwrap();
    let name = shown_request(&cancel);
    peer.session.on_refused(cancel);
    assert!(!peer.session.wants_read());
    assert_eq!(peer.requests(), [""; 0]);
    peer.pass_ms(2);
    assert_eq!(peer.requests(), [name]);
    assert!(peer.session.wants_read());
    peer.event(keys(token, Err(KvError::Cancelled)));
    let cancelled = failed("COMMAND", 8, "CANCELLED", "the command was cancelled");
    let told = r#"CANCEL 9 {"ok":true,"result":{"request_id":8,"cancelled":true}}"#;
    assert_eq!(peer.read(), [told.to_owned(), cancelled]);
}

#[test]
fn cancel_finds_an_in_flight_command_once() {
    let mut peer = Peer::open();
    peer.ask(7, POP);
    let token = tokens(&mut peer)[0];
    peer.say(Opcode::Cancel, 8, r#"{"request_id":7}"#);
    peer.say(Opcode::Cancel, 8, r#"{"request_id":7}"#);
    peer.say(Opcode::Cancel, 8, r#"{"request_id":8}"#);
    let found = |id: u64, found: bool| {
        format!(r#"CANCEL 8 {{"ok":true,"result":{{"request_id":{id},"cancelled":{found}}}}}"#)
    };
    assert_eq!(
        peer.read(),
        [found(7, true), found(7, true), found(8, false)]
    );
    let cancel = peer.requests();
    assert_eq!(cancel.len(), 1, "{cancel:?}");
    assert!(cancel[0].starts_with("CancelWait"), "{cancel:?}");
    peer.event(keys(token, Err(KvError::Cancelled)));
    peer.say(Opcode::Cancel, 8, r#"{"request_id":7}"#);
    let cancelled = failed("COMMAND", 7, "CANCELLED", "the command was cancelled");
    assert_eq!(peer.read(), [cancelled, found(7, false)]);
    // A non-blocking command completes normally.
    peer.ask(7, GET);
    let token = tokens(&mut peer)[0];
    peer.say(Opcode::Cancel, 8, r#"{"request_id":7}"#);
    assert_eq!(peer.requests(), [""; 0]);
    peer.event(keys(token, Ok(KvReply::Integer(1))));
    assert_eq!(peer.read(), [found(7, true), counted(7, 1)]);
    peer.say(Opcode::Cancel, 8, "{}");
    let text = "request_id is missing; it must be an unsigned 64-bit integer";
    assert_eq!(peer.read(), [failed("CANCEL", 8, "BAD_REQUEST", text)]);
}

#[test]
fn unwritten_results_are_returned_newest_first() {
    let mut peer = Peer::open();
    for id in 2..6 {
        peer.ask(id, POP);
    }
    let tokens = tokens(&mut peer);
    peer.event(keys(tokens[0], Ok(taken("a"))));
    assert_eq!(peer.read().len(), 1);
    peer.event(keys(tokens[1], Ok(taken("b"))));
    peer.event(keys(tokens[2], Ok(taken("c"))));
    let half = peer.session.output().split_to(10);
    peer.session.on_written(half.len());
    peer.session.close();
    peer.event(keys(tokens[3], Ok(taken("d"))));
    let back = peer.requests();
    let with = |at: usize, text: &str| {
        assert!(back[at].starts_with("Kv Undelivered"), "{back:?}");
        assert!(back[at].contains(text), "{back:?}");
    };
    with(0, "\"c\"");
    with(1, "\"b\"");
    assert!(back[2].starts_with("Disconnect"), "{back:?}");
    with(3, "\"d\"");
    assert_eq!(back.len(), 4);
}

#[test]
fn an_oversized_popped_item_is_returned() {
    let mut peer = Peer::open();
    peer.ask(7, POP);
    peer.ask(8, POP);
    let token = tokens(&mut peer)[0];
    peer.event(keys(token, Ok(taken(&"\u{1}".repeat(12 << 20)))));
    let back = peer.requests();
    assert_eq!(back.len(), 2);
    // Otherwise the other command would never be answered.
    assert!(back[0].starts_with("CancelWait"), "{:.20}", back[0]);
    assert!(back[1].starts_with("Kv Undelivered"), "{}", &back[1][..90]);
    let read = peer.read();
    assert!(read[0].contains("PAYLOAD_TOO_LARGE"), "{read:?}");
}

#[test]
fn replies_stay_unencoded_while_the_peer_is_not_reading() {
    let mut config = config();
    config.limits.reply_bytes_max = 100;
    let mut peer = Peer::with(config);
    for id in 1..5 {
        peer.ask(id, POP);
    }
    assert!(peer.session.next_request().is_some());
    let tokens = tokens(&mut peer);
    let long = "x".repeat(200);
    for token in &tokens {
        peer.event(keys(*token, Ok(taken(&long))));
    }
    let first = peer.session.output().len();
    assert!((200..300).contains(&first), "{first}");
    assert!(peer.session.held_bytes() > first + 600);
    assert_eq!(peer.read().len(), 4);
    assert_eq!(peer.session.held_bytes(), 0);
    assert!(peer.session.link.pending.is_empty());
}

#[test]
fn a_shutdown_cancels_blocking_commands_and_answers_the_rest() {
    let mut peer = Peer::open();
    peer.ask(7, POP);
    peer.ask(8, GET);
    let tokens = tokens(&mut peer);
    peer.session.begin_shutdown(START);
    assert!(!peer.session.is_closing());
    assert!(peer.requests()[0].starts_with("CancelWait"));
    peer.event(keys(tokens[0], Err(KvError::Cancelled)));
    peer.event(keys(tokens[1], Ok(KvReply::Integer(1))));
    assert!(peer.session.is_closing());
    let cancelled = failed("COMMAND", 7, "CANCELLED", "the connection is being closed");
    assert_eq!(peer.read(), [cancelled, counted(8, 1)]);
    // The shutdown has a timeout.
    let mut peer = Peer::open();
    peer.ask(8, GET);
    peer.session.begin_shutdown(START);
    assert_eq!(peer.session.next_deadline(), Some(START.after_ms(5_000)));
    peer.pass_ms(5_000);
    assert!(peer.session.is_closing());
}

/// A closed connection looks the same, and anything taken for its peer would be lost.
#[test]
fn a_half_close_cancels_blocking_commands_and_answers_the_rest() {
    let mut peer = Peer::open();
    peer.ask(7, POP);
    peer.ask(8, GET);
    let tokens = tokens(&mut peer);
    peer.session.on_end(START);
    assert!(!peer.session.is_closing());
    assert!(peer.requests()[0].starts_with("CancelWait"));
    peer.event(keys(tokens[0], Err(KvError::Cancelled)));
    peer.event(keys(tokens[1], Ok(KvReply::Integer(1))));
    let cancelled = failed("COMMAND", 7, "CANCELLED", "the connection is being closed");
    assert_eq!(peer.read(), [cancelled, counted(8, 1)]);
    assert!(peer.session.is_closing());
}

#[test]
fn a_log_failure_is_reported() {
    let mut peer = Peer::open();
    peer.ask(7, GET);
    let token = tokens(&mut peer)[0];
    peer.event(Event::StorageFailed { token });
    let text = "the log failed: the outcome of this command is unknown";
    assert_eq!(peer.read(), [failed("COMMAND", 7, "INTERNAL", text)]);
}

#[test]
fn a_blocking_result_is_returned_after_end_of_input() {
    let mut peer = Peer::open();
    peer.ask(7, POP);
    let token = tokens(&mut peer)[0];
    peer.session.on_end(START);
    assert!(peer.requests()[0].starts_with("CancelWait"));
    peer.event(keys(token, Ok(taken("a"))));
    let back = peer.requests();
    assert_eq!(back.len(), 1, "{back:?}");
    assert!(back[0].starts_with("Kv Undelivered"), "{back:?}");
    let cancelled = failed("COMMAND", 7, "CANCELLED", "the connection is being closed");
    assert_eq!(peer.read(), [cancelled]);
    peer.session.close();
    assert!(matches!(&peer.requests()[..], [last] if last.starts_with("Disconnect")));
}

#[test]
fn results_after_end_of_input_are_returned_newest_first() {
    for last_is_answered in [true, false] {
        let mut peer = Peer::open();
        for id in 2..5 {
            peer.ask(id, POP);
        }
        let tokens = tokens(&mut peer);
        peer.session.on_end(START);
        assert_eq!(peer.requests().len(), 3);
        peer.event(keys(tokens[0], Ok(taken("a"))));
        peer.event(keys(tokens[1], Ok(taken("b"))));
        if last_is_answered {
            peer.event(keys(tokens[2], Err(KvError::Cancelled)));
        } else {
            peer.session.close();
        }
        let back = peer.requests();
        assert!(back[0].contains("\"b\""), "{back:?}");
        assert!(back[1].contains("\"a\""), "{back:?}");
    }
}

#[test]
fn a_blocking_command_releases_its_reservation() {
    let config = config();
    let shared = Arc::clone(&config.shared);
    let mut peer = Peer::with(config);
    let padding = " ".repeat(1 << 20);
    peer.ask(7, &format!("{POP}{padding}"));
    assert_eq!((shared.active(), shared.payload_bytes()), (1, 0));
    peer.ask(8, &format!("{GET}{padding}"));
    assert!(shared.payload_bytes() > 1 << 20);
}

/// Clients stop reading at the error, and would miss a later reply.
#[test]
fn the_error_of_a_forced_close_follows_all_replies() {
    let text = "an operator closed the connection: maintenance";
    let last = failed("COMMAND", 0, "CANCELLED", text);
    let mut peer = Peer::open();
    peer.ask(8, GET);
    let token = tokens(&mut peer)[0];
    peer.session.on_forced_close(START, "maintenance");
    assert_eq!((peer.read(), peer.session.summary()), (vec![], None));
    peer.event(keys(token, Ok(KvReply::Integer(1))));
    assert!(peer.session.is_closing());
    assert_eq!(peer.read(), [counted(8, 1), last.clone()]);
    // The wait for the engine has a timeout.
    let mut peer = Peer::open();
    peer.ask(8, GET);
    peer.session.on_forced_close(START, "maintenance");
    peer.pass_ms(1_000);
    assert_eq!(peer.read(), [last]);
}
