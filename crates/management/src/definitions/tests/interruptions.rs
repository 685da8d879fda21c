//! A second import starts after each request of the first, as after a kill or in a race.

use serde_json::json;
use tanda_model::{AdminCall, VhostId};
use tanda_runtime::client::ClientError;

use super::super::{
    dry_run::{DryRun, finish},
    queue::{Queue, import::QueueImport},
    read,
};
use super::broker;
use crate::admin::Admin;

struct Interrupted<'a> {
    broker: &'a mut DryRun,
    queue: &'a Queue,
    requests_left: i32,
}

impl Admin for Interrupted<'_> {
    async fn ask<C: AdminCall>(&mut self, call: C) -> Result<C::Reply, ClientError> {
        self.requests_left -= 1;
        if self.requests_left == -1 {
            assert!(import(self.broker, self.queue));
        }
        self.broker.ask(call).await
    }

    fn cluster_version(&self) -> u16 {
        self.broker.cluster_version()
    }

    fn is_replicated(&self) -> bool {
        false
    }
}

fn import(target: &mut impl Admin, queue: &Queue) -> bool {
    let vhost = VhostId::DEFAULT;
    let import = QueueImport {
        target,
        vhost,
        queue,
    };
    finish(import.run()).unwrap().is_ok()
}

#[test]
fn another_import_succeeds_after_every_request() {
    let throttles = json!([{"name": "api", "max_deliveries": 5, "window_ms": 1000}]);
    let (own, dead) = (json!({"throttles": throttles}), json!({"max-length": 9}));
    let entries = json!({"queues": [
        {"name": "q", "settings": own},
        {"name": "q", "fila": {}, "settings": own, "dead_letter_queue_settings": dead},
        {"name": "q", "arguments": {"x-dead-letter-queue": true},
         "dead_letter_queue_settings": dead},
    ]});
    let entries = read(entries.to_string().as_bytes(), None).unwrap().queues;
    assert_eq!(entries.len(), 3);
    for queue in entries.iter().map(|it| &it.value.1) {
        for requests_left in 0..8 {
            let broker = &mut broker();
            let mut target = Interrupted {
                broker,
                queue,
                requests_left,
            };
            assert!(import(&mut target, queue));
            // An import succeeds only if the queue has the entry's settings.
            assert!(import(broker, queue));
        }
    }
}
