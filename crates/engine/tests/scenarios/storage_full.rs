//! A full disk rejects operations that need space and allows those that free it.

use tanda_model::{AdminReply, AdminRequest, CreateQueueError, Settlement, UpdateQueueError};

use crate::harness::build;
use crate::scenarios::broker::{Broker, NACK, OK, job, jobs, queue};
use crate::scenarios::scripted::{Scripted, msg, parking};

#[test]
fn a_full_disk_rejects_publishes_and_new_queues_but_not_consumers() {
    let mut b = Broker::with(queue("jobs"));
    b.worker("w", "jobs", Some(3));
    b.send(&[job("a").idempotency("1"), job("b"), job("c"), job("d")]);
    b.got();
    b.h.engine.conditions().set_storage_full(true);
    assert_eq!(
        b.publish(&[job("e"), job("f").idempotency("1")]),
        ["Storage", "Storage"]
    );
    let reply = b.admin(AdminRequest::CreateQueue(Box::new(queue("other"))));
    assert_eq!(reply, AdminReply::Created(Err(CreateQueueError::Storage)));
    let by_ms = 60_000;
    let told = b.settle(
        "jobs",
        &[
            ("a", Settlement::Ack),
            ("b", NACK),
            ("c", Settlement::Extend { by_ms }),
        ],
    );
    assert_eq!(told, [OK, OK, Ok(b.now().after_ms(by_ms))]);
    b.worker("v", "jobs", None);
    assert_eq!(b.got(), ["v: d"]);
    b.advance(1_000);
    assert_eq!(b.got(), ["v: b#2"]);
    let reply = b.admin(build::purge_queue("jobs"));
    assert_eq!(reply, AdminReply::Purged(Ok(0)));
    b.h.engine.conditions().set_storage_full(false);
    b.send(&jobs(["g"]));
    let name = "jobs".to_owned();
    b.h.engine.conditions().set_storage_full(true);
    let reply = b.admin(build::delete_queue(name));
    assert_eq!(reply, AdminReply::Deleted(Ok(())));
}

#[test]
fn a_script_change_releases_parked_messages_on_a_full_disk() {
    let mut s = Scripted::with(parking("jobs", "v1"));
    s.publish(&[msg("a").header("fails", "v1")]);
    assert_eq!(s.counts("jobs").unclassified, 1);
    s.h.engine.conditions().set_storage_full(true);
    let reply = s.update(build::on_enqueue_change(Some("-".repeat(100_000))));
    assert_eq!(reply, AdminReply::Updated(Err(UpdateQueueError::Storage)));
    s.set_script(Some("v2"));
    s.run();
    let counts = s.counts("jobs");
    assert_eq!((counts.unclassified, counts.ready), (0, 1));
}
