//! Which queues are too large to move by themselves.

use tanda_model::manage::work::SampleLargeQueues;

use crate::harness::{CONN, Msg, delivered_ids};
use crate::scenarios::broker::Broker;

#[test]
fn messages_keep_a_queue_in_place_and_keys_and_batches_do_not() {
    let mut b = Broker::with_settings("dedup-key=n batch-header=n");
    let jobs = (0..1_001).map(|it| Msg::to("jobs").header("n", &it.to_string()));
    b.h.publish_ids(&Vec::from_iter(jobs));
    let large = b.call(SampleLargeQueues { from: 0 }).part;
    assert_eq!(Vec::from_iter(large.iter().map(|it| &*it.1)), ["jobs"]);
    b.h.subscribe(CONN, "jobs", None);
    let ids = delivered_ids(&b.h.run());
    b.h.ack("jobs", &ids);
    assert_eq!(b.counts("jobs").remembered_keys, 1_001);
    assert_eq!(b.call(SampleLargeQueues { from: 0 }).part, []);
}
