//! The calls that the driver moves off its I/O thread.

use tanda_model::{KvReply, Outcome};

use super::unavailable::{kv_event, start, token};
use super::*;
use crate::Work;

const GET: &str = r#"{"command":"GET","args":{"key":"k"}}"#;
const SIZES: [(usize, bool); 2] = [(1_000, false), (300_000, true)];

fn text(bytes: usize) -> KvReply {
    KvReply::Document("x".repeat(bytes).into())
}

#[test]
fn every_step_of_a_large_request_is_long() {
    for (bytes, is_long) in SIZES {
        let value = format!(
            r#"{{"type":"utf8_string","value":"{}"}}"#,
            "x".repeat(bytes)
        );
        let args = format!(r#"{{"key":"q","operation":"ENQUEUE","args":{{"value":{value}}}}}"#);
        let enqueue = format!(r#"{{"command":"OP","args":{args}}}"#);
        let batch = format!(r#"{{"command":"BATCH","args":{{"requests":[{GET},{enqueue}]}}}}"#);
        for request in [enqueue, batch] {
            let mut peer = Peer::published();
            let input = frame(Opcode::Command, 1, request.as_bytes());
            assert!(!peer.session.is_long(Work::Bytes(&input[..bytes])));
            assert_eq!(peer.session.is_long(Work::Bytes(&input)), is_long);
            peer.send(&input);
            let (token, outcome) = (token(&mut peer), Outcome::NotExecuted);
            let event = Event::Unavailable { token, outcome };
            assert_eq!(peer.session.is_long(Work::Event(&event)), is_long);
        }
    }
}

#[test]
fn a_small_reply_that_completes_a_large_response_is_long() {
    for (bytes, is_long) in SIZES {
        let args = format!(r#"{{"requests":[{GET},{GET}]}}"#);
        let mut peer = start("BATCH", &args, text(bytes));
        let event = kv_event(&mut peer, text(1));
        assert_eq!(peer.session.is_long(Work::Event(&event)), is_long);
    }
}

#[test]
fn a_write_that_releases_a_large_reply_is_long() {
    for (bytes, is_long) in SIZES {
        let mut config = config();
        (config.dialect, config.limits.reply_bytes_max) = (Dialect::Published, 500);
        let mut peer = Peer::with(config);
        let events = [1, 2].map(|id| {
            peer.ask(id, GET);
            kv_event(&mut peer, text(bytes))
        });
        events.into_iter().for_each(|it| peer.event(it));
        assert!(!peer.session.is_long(Work::Written(1)));
        assert_eq!(peer.session.is_long(Work::Written(bytes)), is_long);
    }
}
