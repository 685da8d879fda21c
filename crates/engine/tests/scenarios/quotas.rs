//! Quotas on queues and stored bytes, and the limit on each fairness key.

use tanda_model::manage::quotas::{ChangeQuota, ListQuotas};
use tanda_model::{
    BindingSpec, Classification, CreateQueueError, DeclareQueue, Destination, Event, NewUser,
    PasswordChange, PublishError, PublishResult, QueueEvent, QueueRequest, QueueSpec, Request,
    Resource, ScriptOutcome, Subject, VhostId, admin::admin_call,
};
use tanda_wire::amqp::Value;

use crate::harness::{Msg, batch, build};
use crate::scenarios::broker::{Broker, CLIENT, job, queue, transient};
use crate::scenarios::declared::{broker, durable, exclusive, with_args};
use crate::scenarios::policies::small;
use crate::scenarios::scripted::{Scripted, classified, msg};
use crate::scenarios::transactions::commit;

/// The content of a message with a one-letter name.
const MESSAGE_BYTES: i64 = 7;

fn vhost() -> Subject {
    Subject::Vhost("/".into())
}

fn anna() -> Subject {
    Subject::User("anna".into())
}

fn by_anna(queue: DeclareQueue) -> DeclareQueue {
    let creator = Some(anna());
    DeclareQueue { creator, ..queue }
}

fn change(subject: Subject, resource: Resource, value: i64) -> ChangeQuota {
    let changes = vec![(resource, Some(value))];
    ChangeQuota { subject, changes }
}

impl Broker {
    fn add_anna(&mut self) {
        let new = NewUser {
            name: "anna".to_owned(),
            password: PasswordChange::Remove,
            tags: None,
        };
        self.call(admin_call::PutUser { new }).unwrap();
    }

    fn limit(&mut self, subject: Subject, resource: Resource, value: i64) {
        self.call(change(subject, resource, value)).unwrap();
    }

    /// The queues and stored bytes of a subject.
    fn used(&mut self, subject: Subject) -> (u64, i64) {
        let subject = Some(subject);
        let status = self.call(ListQuotas { subject }).remove(0);
        (status.queues.used, status.stored_bytes.used.cast_signed())
    }

    /// Publishes a batch, and returns the text of each message that a limit refused.
    fn refusals(&mut self, messages: &[Msg]) -> Vec<Option<String>> {
        let reply = build::reply_to(CLIENT, self.h.token());
        let request = Request::Queue(reply, QueueRequest::Publish(batch(messages)));
        let mut reasons = tanda_model::Reasons::default();
        for output in self.h.handle(request) {
            match output.event {
                Event::Queue(_, QueueEvent::Reasons(texts)) => reasons = texts,
                Event::Queue(_, QueueEvent::Published(results)) => {
                    let text = |result| match result {
                        PublishResult::Stored(_) => None,
                        PublishResult::Refused(PublishError::Limited(limit)) => {
                            Some(reasons.of_limit(limit).to_owned())
                        }
                        other => panic!("{other:?}"),
                    };
                    return results.into_iter().map(text).collect();
                }
                other => panic!("{other:?}"),
            }
        }
        panic!("no reply")
    }

    fn stores(&mut self, messages: &[Msg]) -> Vec<bool> {
        self.refusals(messages)
            .iter()
            .map(Option::is_none)
            .collect()
    }
}

#[test]
fn a_quota_survives_restarts_and_ends_with_its_subject() {
    let mut b = broker();
    assert!(b.call(change(anna(), Resource::Queues, 1)).is_err());
    b.add_anna();
    let name = || "v".to_owned();
    b.call(admin_call::CreateVhost { name: name() }).unwrap();
    b.limit(anna(), Resource::Channels, 3);
    b.limit(Subject::Vhost("v".into()), Resource::Queues, -1);
    let before = b.call(ListQuotas { subject: None });
    assert_eq!(before.len(), 2);
    b.restart(0);
    b.snapshot();
    b.restart(0);
    assert_eq!(b.call(ListQuotas { subject: None }), before);

    b.call(admin_call::DeleteVhost { name: name() }).unwrap();
    b.call(admin_call::CreateVhost { name: name() }).unwrap();
    let name = "anna".to_owned();
    let deleted = b.call(admin_call::DeleteUser { name });
    assert_eq!(deleted, tanda_model::Removal::Done(()));
    b.add_anna();
    assert_eq!(b.call(ListQuotas { subject: None }), []);
    b.restart(0);
    assert_eq!(b.call(ListQuotas { subject: None }), []);
}

#[test]
fn queues_count_for_their_virtual_host_and_their_creator() {
    let mut b = broker();
    b.add_anna();
    b.limit(anna(), Resource::Queues, 2);
    b.limit(vhost(), Resource::Queues, 3);
    let (conn, creator) = (b.client(), Some(anna()));
    b.h.create(QueueSpec {
        creator,
        ..queue("jobs")
    });
    b.declared(conn, by_anna(exclusive("own")));
    assert_eq!(
        b.precondition(conn, by_anna(durable("more"))),
        "cannot declare queue 'more': queue limit of user 'anna' (2) is reached, with 2 in use; \
         delete a queue or raise max-queues"
    );
    b.declared(conn, durable("other"));
    // Neither an existing queue nor a direct reply-to queue needs room.
    b.declared(conn, by_anna(durable("other")));
    b.declared(conn, by_anna(exclusive("amq.rabbitmq.reply-to.1")));
    let refused = b.call(admin_call::CreateQueue {
        spec: queue("more"),
    });
    assert!(matches!(refused, Err(CreateQueueError::OverQuota(it)) if it.subject == vhost()));
    b.send(&[job("a")]);
    b.snapshot();
    b.restart(0);
    assert_eq!(b.used(anna()), (1, MESSAGE_BYTES));
    assert_eq!(b.used(vhost()), (2, MESSAGE_BYTES));
}

#[test]
fn stored_bytes_are_exact_within_a_batch_and_include_pages_and_leases() {
    let mut b = small();
    b.h.create(queue("jobs"));
    b.h.create(queue("other"));
    b.limit(vhost(), Resource::StoredBytes, 42 * MESSAGE_BYTES);
    assert_eq!(b.publish(&[job("a")]), ["a"]);
    assert_eq!(b.stores(&vec![job("x"); 39]), [true; 39]);
    b.restart(0);
    let last = [transient("t"), Msg::to("other").payload("o"), job("z")];
    let text = "stored bytes limit of vhost '/' (294) would be exceeded, with 294 stored; consume \
                messages or raise max-stored-bytes";
    assert_eq!(b.refusals(&last), [None, None, Some(text.to_owned())]);
    b.worker("w", "jobs", Some(1));
    assert_eq!(b.stores(&[job("z")]), [false]);
    b.ack("jobs", ["a"]);
    let (published, _) = commit(&mut b, &[job("y"), job("z")], &[]);
    assert!(published[1].contains("StoredBytes"), "{published:?}");
    assert_eq!(b.stores(&[job("y"), job("z")]), [true, false]);
}

#[test]
fn a_dead_letter_moves_within_a_full_quota_but_is_not_multiplied() {
    let mut b = broker();
    let conn = b.client();
    let arguments = [
        ("x-dead-letter-exchange", Value::text("amq.fanout")),
        ("x-message-ttl", Value::I32(10)),
    ];
    b.declared(conn, with_args("jobs", &arguments));
    for name in ["first", "second"] {
        b.declared(conn, durable(name));
        let spec = BindingSpec {
            vhost: VhostId::DEFAULT,
            source: "amq.fanout".to_owned(),
            destination: Destination::Queue(name.to_owned()),
            key: String::new(),
            args: bytes::Bytes::new(),
        };
        b.call(admin_call::Bind { spec }).unwrap();
    }
    b.send(&[job("a")]);
    b.limit(vhost(), Resource::StoredBytes, 0);
    b.advance(20);
    let depths = ["jobs", "first", "second"].map(|name| b.counts(name).depth);
    assert_eq!(depths, [0, 1, 0]);
}

#[test]
fn a_message_that_waited_for_its_script_meets_the_quota_too() {
    let mut s = Scripted::with(classified("jobs", "v1"));
    let limit = change(vhost(), Resource::StoredBytes, MESSAGE_BYTES);
    s.h.admin(tanda_model::AdminCall::into_request(limit));
    s.send(&[msg("a"), msg("b")]);
    let run = s.h.script_run();
    let outcome = ScriptOutcome::Enqueue(vec![Ok(Classification::default()); 2]);
    let run = Box::new(run);
    let out = format!("{:?}", s.h.handle(Request::ScriptDone { run, outcome }));
    assert!(
        out.contains("(7) would be exceeded, with 7 stored"),
        "{out}"
    );
    assert_eq!(s.counts("jobs").depth, 1);
}

#[test]
fn each_fairness_key_has_its_own_limit_across_priorities_and_pages() {
    let of = |key: &str, priority| Msg {
        priority,
        ..job("x").key(key)
    };
    for is_declared in [false, true] {
        let mut b = small();
        if is_declared {
            let conn = b.client();
            let arguments = [
                ("x-max-length-per-key", Value::I32(30)),
                ("x-max-priority", Value::I32(9)),
            ];
            b.declared(conn, with_args("jobs", &arguments));
            b.define(&[("max-length-per-key", Value::I32(99))]);
        } else {
            b.h.create(queue("jobs"));
            b.define(&[("max-length-per-key", Value::I32(30))]);
        }
        assert_eq!(b.stores(&vec![of("big", 0); 28]), [true; 28]);
        b.restart(0);
        let (published, _) = commit(&mut b, &vec![of("big", 0); 3], &[]);
        assert!(published[2].contains("KeyLength"), "{published:?}");
        let batch = [of("big", 9), of("big", 4), of("big", 1), of("small", 1)];
        let text = "the queue's max-length-per-key (30) is reached for fairness key 'big', with \
                    30 stored; consume messages or raise the limit";
        assert_eq!(
            b.refusals(&batch),
            [None, None, Some(text.to_owned()), None]
        );
        let (vhost, name) = (VhostId::DEFAULT, "jobs".to_owned());
        let message = None;
        let explained = b.call(admin_call::Explain {
            vhost,
            name,
            message,
        });
        assert_eq!(explained.unwrap().details.full_key.unwrap().key, "big");
    }
}

#[test]
fn a_limit_per_key_must_be_positive() {
    let mut b = broker();
    let conn = b.client();
    for value in [Value::I32(0), Value::I32(-1), Value::text("1")] {
        let refusal = b.precondition(conn, with_args("jobs", &[("x-max-length-per-key", value)]));
        assert!(refusal.starts_with("invalid arg 'x-max-length-per-key'"));
    }
}
