//! Topology limits and a full disk.

use tanda_model::{
    AdminReply, AdminRequest, DeclareQueue, ExchangeSpec, Limits, QueueSpec, TopologyCode, VhostId,
};

use crate::harness::build;
use crate::topology::vhosts::create;
use crate::topology::world::{World, binding, durable};

#[test]
fn topology_limits_reject_additions() {
    let limits = Limits {
        exchanges_max: 6,
        bindings_max: 2,
        vhosts_max: 2,
        ..Limits::default()
    };
    let mut w = World::with(build::limited_config(limits));
    w.exchange("x", "fanout");
    let (code, text) = w.declare(durable("y", "fanout")).unwrap_err();
    assert_eq!(code, TopologyCode::PreconditionFailed);
    let expected = "cannot declare exchange 'y' in vhost '/': exchange limit of 6 \
                    (limits.exchanges_max) is reached";
    assert_eq!(text, expected);
    w.bind("x", "q1", "");
    w.bind("x", "q2", "");
    // Repeating an existing binding is allowed.
    w.bind("x", "q2", "");
    let (code, text) = w.try_bind("x", "q3", "", &[]).unwrap_err();
    assert_eq!(code, TopologyCode::ResourceError);
    let expected = "cannot bind to exchange 'x' in vhost '/': binding limit of 2 \
                    (limits.bindings_max) is reached";
    assert_eq!(text, expected);
    let vhost = |name: &str| AdminRequest::CreateVhost {
        name: name.to_owned(),
    };
    assert_eq!(w.ask(vhost("a")), Ok(()));
    let (code, text) = w.ask(vhost("b")).unwrap_err();
    assert_eq!(code, TopologyCode::ResourceError);
    let expected = "cannot create vhost 'b': vhost limit of 2 (limits.vhosts_max) is reached";
    assert_eq!(text, expected);
    assert_eq!(w.ask(vhost("a")), Ok(()));
}

#[test]
fn names_and_keys_have_amqp_length_limits() {
    let mut w = World::new();
    let (long, longer) = ("n".repeat(255), "n".repeat(256));
    w.exchange(&long, "direct");
    w.bind(&long, "q1", &long);
    assert_eq!(w.to(&long, &long), [1]);
    let code = |result: crate::topology::world::Done| result.unwrap_err().0;
    let precondition = TopologyCode::PreconditionFailed;
    assert_eq!(code(w.declare(durable(&longer, "direct"))), precondition);
    assert_eq!(code(w.try_bind(&long, "q1", &longer, &[])), precondition);
    let name = longer;
    assert_eq!(
        code(w.ask(AdminRequest::CreateVhost { name })),
        precondition
    );
}

#[test]
fn full_storage_rejects_topology_additions() {
    let mut w = World::new();
    w.exchange("x", "direct");
    w.bind("x", "q1", "k");
    w.h.engine.conditions().set_storage_full(true);
    let code = |result: crate::topology::world::Done| result.unwrap_err().0;
    assert_eq!(
        code(w.declare(durable("y", "direct"))),
        TopologyCode::Storage
    );
    assert_eq!(code(w.try_bind("x", "q2", "k", &[])), TopologyCode::Storage);
    let transient = ExchangeSpec {
        durable: false,
        ..durable("y", "direct")
    };
    // Transient objects are rejected too, since the full resource may be memory.
    assert_eq!(code(w.declare(transient)), TopologyCode::Storage);
    // Removals still succeed.
    assert_eq!(w.unbind("x", "q1", "k", &[]), Ok(()));
    assert_eq!(w.delete("x", false), Ok(()));
    assert!(w.exchanges().is_empty());
}

#[test]
fn a_virtual_host_leaves_queues_exchanges_and_bindings_to_the_others() {
    let kinds: [fn(&mut World, VhostId, String) -> bool; 4] = [
        |w, vhost, name| {
            w.declare(ExchangeSpec {
                vhost,
                ..durable(&name, "direct")
            })
            .is_ok()
        },
        |w, vhost, name| {
            let mut spec = binding("amq.direct", "amq.fanout", &name, &[]);
            spec.vhost = vhost;
            w.ask(AdminRequest::Bind(spec)).is_ok()
        },
        |w, vhost, name| {
            let spec = Box::new(QueueSpec {
                vhost,
                name,
                ..QueueSpec::default()
            });
            matches!(
                w.h.admin(AdminRequest::CreateQueue(spec)),
                AdminReply::Created(Ok(_))
            )
        },
        |w, vhost, name| {
            let spec = Box::new(DeclareQueue {
                vhost,
                name,
                durable: true,
                ..DeclareQueue::default()
            });
            matches!(
                w.h.admin(AdminRequest::DeclareQueue(spec)),
                AdminReply::QueueDeclared(Ok(_))
            )
        },
    ];
    for add in kinds {
        let limits = Limits {
            queues_max: 40,
            exchanges_max: 40,
            bindings_max: 40,
            ..Limits::default()
        };
        let mut w = World::with(build::limited_config(limits));
        let [first, second, quiet] = ["first", "second", "quiet"].map(|it| create(&mut w, it));
        for leaky in [first, second] {
            assert!(!(0..40).all(|n| add(&mut w, leaky, format!("n{n}"))));
        }
        w.h.restart(0);
        assert!(!add(&mut w, first, "more".to_owned()));
        assert!(add(&mut w, quiet, "more".to_owned()));
        let late = create(&mut w, "late");
        assert!(add(&mut w, late, "more".to_owned()));
    }
}
