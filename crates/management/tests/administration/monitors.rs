//! Monitoring access shows statistics, but no part of a message.

use serde_json::{Value, json};
use tanda_test_support::fila::api_keys::enter;
use tanda_wire::fila::{enqueue::EnqueueItem, queue_admin::CreateQueue};

use super::{Api, HASH, ROOT_KEY};

#[test]
fn routing_keys_and_script_errors_need_a_permission() {
    let api = Api::start();
    let mut peer = enter(&api.server, ROOT_KEY);
    peer.create(&CreateQueue {
        name: "q",
        on_enqueue_script: Some("function on_enqueue() error('private') end"),
        ..CreateQueue::default()
    });
    peer.enqueue_item(&EnqueueItem {
        queue: "q",
        payload: b"x",
        ..EnqueueItem::default()
    });
    let message = json!({
        "routing_key": "private", "payload": "", "payload_encoding": "string", "properties": {},
    });
    api.call("POST exchanges/%2F/amq.topic/publish", &message);
    api.put(
        "users/u",
        &json!({"password_hash": HASH, "tags": "monitoring"}),
    );
    for (read, is_shown) in [("", false), (".*", true)] {
        let permissions = json!({"configure": "", "write": "", "read": read});
        api.put("permissions/%2F/u", &permissions);
        for request in ["GET exchanges", "GET tanda/queues/q/explain"] {
            let (status, answer) = api.call_as("u:test12", request, &Value::Null);
            assert_eq!(status, 200, "{request}");
            assert_eq!(answer.to_string().contains("private"), is_shown, "{answer}");
        }
    }
}
