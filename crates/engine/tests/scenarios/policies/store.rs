use tanda_model::manage::policy::{
    ClearParameter, ListParameters, ListPolicies, ListVhostMetadata, SetParameter, SetPolicy,
    SetVhostMetadata,
};
use tanda_model::{
    DeclareQueue, EngineConfig, ParameterKey, PolicyKind, QueueKind, TopologyCode, VhostId,
    VhostMetadata, admin::admin_call,
};
use tanda_wire::amqp::Value;

use super::{VHOST, int, policy, throttled};
use crate::harness::Harness;
use crate::scenarios::broker::{Broker, CLIENT, queue};
use crate::scenarios::declared::{broker, durable, exclusive, transient_queue, with_args};

fn key(vhost: Option<VhostId>, name: &str) -> ParameterKey {
    ParameterKey {
        vhost,
        component: "c".to_owned(),
        name: name.to_owned(),
    }
}

fn set(b: &mut Broker, key: ParameterKey, value: &str) -> Result<bool, TopologyCode> {
    let value = value.to_owned();
    b.call(SetParameter { key, value }).map_err(|it| it.code)
}

#[test]
fn parameters_survive_restarts_and_end_with_their_virtual_host() {
    let mut b = broker();
    let name = || "shop".to_owned();
    b.call(admin_call::CreateVhost { name: name() }).unwrap();
    let vhost = b.call(admin_call::OpenVhost { name: name() }).unwrap();
    let (kind, stored) = (
        PolicyKind::Operator,
        policy("cap", "", &[("expires", int(9))]),
    );
    let metadata = VhostMetadata {
        description: "the shop".to_owned(),
        tags: vec!["a".to_owned(), "b".to_owned()],
        default_queue_type: Some(QueueKind::Quorum),
    };
    let (policy, copy) = (stored.clone(), metadata.clone());
    assert_eq!(
        b.call(SetPolicy {
            vhost,
            kind,
            policy
        }),
        Ok(true)
    );
    b.call(SetVhostMetadata {
        vhost,
        metadata: copy,
    })
    .unwrap();
    assert_eq!(set(&mut b, key(None, "g"), "1"), Ok(true));
    assert_eq!(set(&mut b, key(None, "g"), "2"), Ok(false));
    assert_eq!(set(&mut b, key(Some(vhost), "gone"), "3"), Ok(true));
    assert!(b.call(ClearParameter {
        key: key(Some(vhost), "gone")
    }));
    for has_snapshot in [false, true] {
        if has_snapshot {
            b.h.take_snapshot();
        }
        b.restart(1);
        assert_eq!(
            b.call(ListPolicies { vhost: None, kind }),
            [(vhost, stored.clone())]
        );
        assert_eq!(b.call(ListVhostMetadata {})[1].1, metadata);
        assert_eq!(b.call(ListParameters { vhost: Some(vhost) }), []);
    }
    b.call(admin_call::DeleteVhost { name: name() }).unwrap();
    assert_eq!(
        set(&mut b, key(Some(vhost), "late"), "1"),
        Err(TopologyCode::NotFound)
    );
    b.restart(1);
    assert_eq!(b.call(ListPolicies { vhost: None, kind }), []);
    let global = b.call(ListParameters { vhost: None });
    assert_eq!(global, [(key(None, "g"), "2".to_owned())]);
}

#[test]
fn the_store_is_bounded_and_its_own_components_are_reserved() {
    let mut b = broker();
    let large = "x".repeat(64 << 10);
    for n in 0..32 {
        assert_eq!(set(&mut b, key(None, &n.to_string()), &large), Ok(true));
    }
    assert_eq!(
        set(&mut b, key(None, "more"), "1"),
        Err(TopologyCode::ResourceError)
    );
    assert_eq!(set(&mut b, key(None, "0"), "smaller"), Ok(false));
    assert_eq!(set(&mut b, key(Some(VHOST), "other scope"), "1"), Ok(true));
    let refused = Err(TopologyCode::PreconditionFailed);
    assert_eq!(set(&mut b, key(Some(VHOST), "a"), &(large + "x")), refused);
    assert_eq!(set(&mut b, key(Some(VHOST), ""), "1"), refused);
    let reserved = ParameterKey {
        component: "policy".to_owned(),
        ..key(Some(VHOST), "p")
    };
    assert_eq!(set(&mut b, reserved, "1"), refused);
}

#[test]
fn invalid_policies_are_refused_with_the_key_and_the_value() {
    let mut b = broker();
    let text = Value::text;
    for (name, value, expected) in [
        ("max-lenght", int(1), "'max-lenght' is not a policy key"),
        ("x-max-length", int(1), "use 'max-length'"),
        ("max-length", int(-1), "-1 is not a valid 'max-length'"),
        (
            "message-ttl",
            text("5"),
            "\"5\" is not a valid 'message-ttl'",
        ),
        ("expires", int(0), "0 is not a valid 'expires'"),
        (
            "overflow",
            text("drop"),
            "use one of drop-head, reject-publish",
        ),
        ("fairness-key", text(""), "1 to 255 bytes"),
        ("throttles", int(3), "it must be an array of tables"),
        (
            "queue-mode",
            text("fast"),
            "\"fast\" is not a valid 'queue-mode'",
        ),
    ] {
        let refused = b.put_policy(PolicyKind::Regular, policy("p", "", &[(name, value)]));
        assert!(
            refused.as_ref().unwrap_err().contains(expected),
            "{refused:?}"
        );
    }
    let limit = [("max-length", int(1))];
    let mut never = policy("p", "", &[]);
    never.definition = throttled(0, None);
    for (invalid, expected) in [
        (never, "throttle 'api'"),
        (policy("p", "(", &limit), "cannot use the pattern \"(\""),
        (policy("p", "(?=(a{999}){999})", &limit), "too large"),
        (policy("p", &"(?!a)".repeat(17), &limit), "too complex"),
        (policy("p", r"(a\g<1>?\g<1>?)", &limit), "too complex"),
        (policy("p", "", &[]), "the definition is empty"),
        (policy("", "", &limit), "1 to 255 bytes"),
    ] {
        let refused = b.put_policy(PolicyKind::Regular, invalid).unwrap_err();
        assert!(refused.contains(expected), "{refused}");
    }
    let fair = policy("p", "", &[("fairness-key", text("t"))]);
    let refused = b.put_policy(PolicyKind::Operator, fair).unwrap_err();
    assert!(refused.contains("an operator policy can set"), "{refused}");
    let mirrored = policy(
        "ha",
        "",
        &[("ha-mode", text("all")), ("max-length", int(1))],
    );
    assert_eq!(mirrored.keys_without_effect(), ["ha-mode"]);
    assert_eq!(b.put_policy(PolicyKind::Regular, mirrored), Ok(true));
}

#[test]
fn the_configured_queue_type_applies_only_to_new_queues() {
    let mut b = Broker::over(Harness::with_config(EngineConfig {
        default_queue_type: QueueKind::Quorum,
        ..EngineConfig::default()
    }));
    let kind = |b: &mut Broker, name: &str| {
        b.declared(CLIENT, durable(name));
        b.effective(name).amqp.unwrap().kind
    };
    b.declared(
        CLIENT,
        with_args("old", &[("x-queue-type", Value::text("classic"))]),
    );
    assert_eq!(kind(&mut b, "old"), QueueKind::Classic);
    assert_eq!(kind(&mut b, "new"), QueueKind::Quorum);
    assert_eq!(kind(&mut b, "new"), QueueKind::Quorum);
    let quorum = [("x-queue-type", Value::text("quorum"))];
    b.declared(CLIENT, with_args("new", &quorum));

    let metadata = VhostMetadata {
        default_queue_type: Some(QueueKind::Classic),
        ..VhostMetadata::default()
    };
    let vhost = VHOST;
    b.call(SetVhostMetadata { vhost, metadata }).unwrap();
    assert_eq!(kind(&mut b, "later"), QueueKind::Classic);
}

#[test]
fn the_default_queue_type_applies_to_declarations_without_a_type() {
    let mut b = broker();
    b.declared(CLIENT, durable("before"));
    b.h.create(queue("fila"));
    let metadata = VhostMetadata {
        default_queue_type: Some(QueueKind::Quorum),
        ..VhostMetadata::default()
    };
    b.call(SetVhostMetadata {
        vhost: VHOST,
        metadata,
    })
    .unwrap();
    let typed = |name, kind| with_args(name, &[("x-queue-type", Value::text(kind))]);
    let auto_delete = DeclareQueue {
        auto_delete: true,
        ..durable("auto")
    };
    for (declare, kind) in [
        (durable("plain"), QueueKind::Quorum),
        (typed("exported", "undefined"), QueueKind::Quorum),
        (typed("classic", "classic"), QueueKind::Classic),
        (exclusive("exclusive"), QueueKind::Classic),
        (transient_queue("transient"), QueueKind::Classic),
        (auto_delete, QueueKind::Classic),
    ] {
        b.declared(CLIENT, declare.clone());
        b.declared(CLIENT, declare.clone());
        assert_eq!(b.effective(&declare.name).amqp.unwrap().kind, kind);
    }
    b.restart(1);
    b.declared(CLIENT, typed("plain", "quorum"));
    b.declared(CLIENT, durable("fila"));
    let refused = b.precondition(CLIENT, durable("before"));
    assert!(
        refused.ends_with("received 'quorum' but current is 'classic'"),
        "{refused}"
    );
}
