//! A queue that is over its limit, and cannot drop the excess, must not keep the shard busy.

use tanda_model::manage::settings::ChangeSettings;
use tanda_model::settings::Changes;
use tanda_model::{AdminCall, QueueRequest, Request};

use super::{VHOST, scripted, table};
use crate::harness::{batch, build};
use crate::scenarios::broker::{Broker, CLIENT, job};

/// Far more than a search through six messages needs.
const PASSES_MAX: usize = 100;

#[test]
fn parked_messages_over_a_lowered_limit_leave_the_shard_idle() {
    for overflow in ["drop-head", "drop-largest", "reject-publish"] {
        for limit in ["max-length=1", "max-length-bytes=1"] {
            for ordering in ["none", "queue"] {
                let mut b = scripted();
                let parks = "on-enqueue=strict script-failure=park";
                let settings = format!("{parks} overflow={overflow} ordering={ordering}");
                b.define_queue("jobs", &settings).unwrap();
                let messages = ["a", "a", "a", "a", "b", "b"]
                    .map(|it| job("bad").header("fails", "strict").key(it));
                let reply = build::reply_to(CLIENT, b.h.token());
                let publish = QueueRequest::Publish(batch(&messages));
                b.complete(Request::Queue(reply, publish));

                assert!(is_idle_after(&mut b, limit), "{settings} {limit}");
                assert_eq!(b.held("jobs"), (6, 0), "{settings} {limit}");
            }
        }
    }
}

#[test]
fn drop_largest_takes_the_oldest_of_other_keys_if_the_largest_is_parked() {
    let mut b = scripted();
    let parks = "on-enqueue=strict script-failure=park";
    let settings = format!("{parks} overflow=drop-largest ordering-key=g dead-letter-queue=dead");
    b.define_queue("dead", "").unwrap();
    b.define_queue("jobs", &settings).unwrap();
    let ready = ["x0", "x1", "y2", "y3"].map(|it| job(it).key("b").header("g", &it[..1]));
    let parked = ["z"; 6].map(|it| job(it).key("a").header("g", it).header("fails", "strict"));
    for messages in [&ready[..], &parked] {
        let reply = build::reply_to(CLIENT, b.h.token());
        b.complete(Request::Queue(
            reply,
            QueueRequest::Publish(batch(messages)),
        ));
    }
    assert!(is_idle_after(&mut b, "max-length=8"));
    assert_eq!(b.take_all("dead"), "x0 x1");
}

fn is_idle_after(b: &mut Broker, settings: &str) -> bool {
    let change = ChangeSettings {
        vhost: VHOST,
        name: "jobs".to_owned(),
        changes: Changes::parse(&table("", settings)).unwrap(),
    };
    let (reply, request) = (build::reply_to(CLIENT, b.h.token()), change.into_request());
    b.handle(Request::Admin { reply, request });
    (0..PASSES_MAX).any(|_| !b.pass())
}
