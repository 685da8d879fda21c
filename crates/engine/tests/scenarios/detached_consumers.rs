//! The queues of consumers whose connection is detached.

use tanda_model::{AdminRequest, ConnRequest, DeclareQueue, EngineConfig, Request};

use crate::harness::{CONN, Harness, build};
use crate::scenarios::broker::Broker;
use crate::scenarios::declared::{consume, transient_queue};

#[test]
fn a_declaration_that_keeps_an_auto_delete_queue_is_answered_after_its_record() {
    let mut b = Broker::over(Harness::with_config(EngineConfig {
        is_replicated: true,
        ..EngineConfig::default()
    }));
    let auto = DeclareQueue {
        auto_delete: true,
        ..transient_queue("jobs")
    };
    let c = b.client();
    b.declared(c, auto.clone());
    b.consumer(c, "v", consume("jobs", None));
    b.h.handle(Request::Conn(c, ConnRequest::Detach));
    let before = b.h.journal.end;
    let reply = build::reply_to(CONN, 1);
    let request = AdminRequest::DeclareQueue(Box::new(auto));
    let out = b.h.handle(Request::Admin { reply, request });
    assert!(b.h.journal.end > before);
    assert_eq!(out[0].after, b.h.journal.end);
}
