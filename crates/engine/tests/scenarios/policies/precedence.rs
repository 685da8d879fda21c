use tanda_model::manage::policy::SetPolicy;
use tanda_model::{
    AdminCall, AdminRequest, AmqpOverflow, AmqpPolicy, ApplyTo, DeclareQueue, Policy, PolicyKind,
    Request,
};
use tanda_wire::amqp::Value;

use super::{Keys, VHOST, int, policy};
use crate::harness::build;
use crate::scenarios::broker::{Broker, CLIENT, queue};
use crate::scenarios::declared::{args, broker, durable, with_args};

/// The settings of a queue with these arguments, policy and operator policy. They must not depend
/// on whether the queue or the policies came first, or on a restart.
fn resolve(arguments: &Keys<'_>, keys: &Keys<'_>, caps: &Keys<'_>) -> AmqpPolicy {
    let mut b = broker();
    b.declared(CLIENT, with_args("jobs", arguments));
    let own = b.effective("jobs");
    b.define(keys);
    if !caps.is_empty() {
        b.put_policy(PolicyKind::Operator, policy("cap", "", caps))
            .unwrap();
    }
    b.declared(CLIENT, with_args("jobs", arguments));
    b.declared(CLIENT, with_args("jobs-2", arguments));
    let effective = b.effective("jobs");
    assert_eq!(b.effective("jobs-2"), effective);
    b.restart(1);
    assert_eq!(b.effective("jobs"), effective);
    if caps.is_empty() {
        assert!(b.clear_policy("p"));
        assert_eq!(b.effective("jobs"), own);
    }
    *effective.amqp.unwrap()
}

#[test]
fn the_lowest_limit_applies() {
    type Read = fn(&AmqpPolicy) -> Option<u64>;
    let limits: [(&str, Read); 5] = [
        ("message-ttl", |it| it.message_ttl_ms),
        ("expires", |it| it.expires_ms),
        ("max-length", |it| it.max_messages),
        ("max-length-bytes", |it| it.max_bytes),
        ("delivery-limit", |it| it.delivery_limit.map(u64::from)),
    ];
    for (key, read) in limits {
        let argument = format!("x-{key}");
        for [own, set, cap] in [[50, 60, 70], [70, 50, 60], [60, 70, 50]] {
            let found = resolve(
                &[(&argument, int(own))],
                &[(key, int(set))],
                &[(key, int(cap))],
            );
            assert_eq!(read(&found), Some(50), "{key} {own} {set} {cap}");
        }
        assert_eq!(
            read(&resolve(&[], &[(key, int(60))], &[])),
            Some(60),
            "{key}"
        );
    }
}

#[test]
fn other_keys_follow_rabbitmq() {
    let text = Value::text;
    let quorum = ("x-queue-type", text("quorum"));
    let (head, reject) = (text("drop-head"), text("reject-publish"));
    let overflow =
        |own: &Keys<'_>, caps: &Keys<'_>| resolve(own, &[("overflow", reject)], caps).overflow;
    assert_eq!(overflow(&[], &[]), AmqpOverflow::Reject);
    assert_eq!(
        overflow(&[("x-overflow", head)], &[]),
        AmqpOverflow::DropHead
    );
    assert_eq!(
        overflow(&[quorum, ("x-overflow", head)], &[]),
        AmqpOverflow::Reject
    );
    assert_eq!(overflow(&[], &[("overflow", head)]), AmqpOverflow::DropHead);

    let limit = |own: &Keys<'_>, set, caps: &Keys<'_>| {
        resolve(own, &[("delivery-limit", int(set))], caps).delivery_limit
    };
    assert_eq!(limit(&[quorum], 50, &[]), Some(50));
    assert_eq!(limit(&[quorum], -1, &[]), None);
    assert_eq!(
        limit(&[quorum, ("x-delivery-limit", int(-1))], 7, &[]),
        Some(7)
    );
    assert_eq!(limit(&[quorum], -1, &[("delivery-limit", int(7))]), Some(7));

    let keys = [
        ("dead-letter-exchange", text("set")),
        ("dead-letter-routing-key", text("key")),
    ];
    let found = resolve(&[("x-dead-letter-exchange", text("own"))], &keys, &[]);
    assert_eq!(found.dead_letter_exchange.as_deref(), Some("own"));
    assert_eq!(found.dead_letter_routing_key.as_deref(), Some("key"));
}

#[test]
fn the_matching_policy_of_highest_priority_applies() {
    let mut b = broker();
    b.declared(CLIENT, durable("classic"));
    b.declared(
        CLIENT,
        with_args("quorum", &[("x-queue-type", Value::text("quorum"))]),
    );
    b.h.create(queue("fila"));
    let names = |b: &mut Broker| {
        ["classic", "quorum", "fila", "fila.dlq"]
            .map(|name| {
                b.applied(name)
                    .policy
                    .map_or_else(|| "-".to_owned(), |it| it.to_string())
            })
            .join(" ")
    };
    for (name, pattern, apply_to, priority, expected) in [
        ("x", "", ApplyTo::Exchanges, 9, "- - - -"),
        ("s", "", ApplyTo::Streams, 9, "- - - -"),
        ("m", "^(?!quo)", ApplyTo::All, -1, "m - m -"),
        ("n", "", ApplyTo::Queues, -1, "m n m -"),
        ("q", "", ApplyTo::QuorumQueues, 1, "m q m -"),
        ("c", "ass|uor", ApplyTo::ClassicQueues, 2, "c q m -"),
        ("c", "other", ApplyTo::ClassicQueues, 2, "m q m -"),
    ] {
        let policy = Policy {
            apply_to,
            priority,
            ..policy(name, pattern, &[("max-length", int(1))])
        };
        b.put_policy(PolicyKind::Regular, policy).unwrap();
        assert_eq!(names(&mut b), expected, "after {name}");
    }
    let for_streams = policy("a", "", &[("max-age", Value::text("1D"))]);
    b.put_policy(PolicyKind::Regular, for_streams).unwrap();
    assert!(b.clear_policy("m") && !b.clear_policy("m"));
    assert_eq!(names(&mut b), "n q n -");
}

#[test]
fn a_queue_reports_its_effective_definition_and_unused_keys() {
    let mut b = broker();
    let tenant = Value::text("tenant");
    b.declared(CLIENT, with_args("jobs", &[("x-fairness-key", tenant)]));
    b.h.create(queue("jobs-fila"));
    let (ttl, fair) = (("message-ttl", int(5)), ("fairness-key", tenant));
    b.define(&[ttl, ("max-length", int(9)), fair]);
    let caps = [("message-ttl", int(6)), ("max-length", int(8))];
    b.put_policy(PolicyKind::Operator, policy("cap", "", &caps))
        .unwrap();
    let applied = b.applied("jobs");
    assert_eq!(applied.operator_policy.as_deref(), Some("cap"));
    assert_eq!(applied.definition, args(&[ttl, fair, caps[1]]));
    assert_eq!(applied.without_effect, ["fairness-key"]);
    assert_eq!(b.applied("jobs-fila").without_effect, ["message-ttl"]);
    assert_eq!(b.effective("jobs-fila").max_length.unwrap().messages, 8);
}

#[test]
fn many_queues_get_a_policy_in_slices_before_the_reply() {
    let mut b = broker();
    let reply = build::reply_to(CLIENT, 0);
    for n in 0..1_000 {
        let spec = DeclareQueue {
            name: format!("jobs-{n}"),
            ..durable("")
        };
        let request = Request::Admin {
            reply,
            request: AdminRequest::DeclareQueue(Box::new(spec)),
        };
        b.h.engine
            .handle(b.h.now, &mut b.h.journal, request, &mut Vec::new());
    }
    let records = b.h.journal.records.len();
    let call = SetPolicy {
        vhost: VHOST,
        kind: PolicyKind::Regular,
        policy: policy("p", "", &[("max-length", int(1))]),
    };
    b.handle(Request::Admin {
        reply,
        request: call.into_request(),
    });
    let mut passes = 0;
    while b.out.is_empty() {
        b.pass();
        passes += 1;
    }
    assert!(passes >= 3, "{passes} passes");
    assert_eq!(b.h.journal.records.len(), records + 1);
    assert!(b.applied("jobs-999").policy.is_some());
}
