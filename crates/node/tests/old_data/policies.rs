//! Policies, virtual host metadata and other parameters.

use std::fmt::Write;

use tanda_model::manage::policy::{
    ClearPolicy, ListParameters, ListPolicies, ListVhostMetadata, SetParameter, SetPolicy,
    SetVhostMetadata,
};
use tanda_model::{
    AdminCall, ApplyTo, DeclareQueue, ParameterKey, Policy, PolicyKind, QueueKind, VhostId,
    VhostMetadata, admin::admin_call,
};
use tanda_wal::mem_disk::MemDisk;

use crate::old_data::declared::{Argument, table};
use crate::old_data::report::ask;
use crate::old_data::{config, declared};
use crate::support::{START, World};

const VHOST: VhostId = VhostId::DEFAULT;

fn call<C: AdminCall>(world: &mut World, call: C) -> C::Reply {
    C::from_reply(ask(world, call.into_request())).unwrap()
}

/// Adds parameters to the declared scene, whose queues have messages.
pub(crate) fn scene() -> MemDisk {
    use Argument::{Number, Text};
    use PolicyKind::{Operator, Regular};
    let later = START.after_ms(60_000);
    let world = &mut World::reopened(declared::scene(), later, config());
    let metadata = VhostMetadata {
        description: "the default".to_owned(),
        tags: vec!["one".to_owned(), "two".to_owned()],
        default_queue_type: Some(QueueKind::Quorum),
    };
    call(
        world,
        SetVhostMetadata {
            vhost: VHOST,
            metadata,
        },
    )
    .unwrap();
    let own = [
        ("max-length", Number(900)),
        ("ordering-key", Text("account")),
    ];
    for (kind, name, keys) in [
        (Regular, "gone", table(&own)),
        (Regular, "ordered", table(&own)),
        (Operator, "cap", table(&[("max-length", Number(500))])),
    ] {
        let policy = Policy {
            name: name.to_owned(),
            pattern: "^(?!dead)".to_owned(),
            apply_to: ApplyTo::Queues,
            priority: -3,
            definition: keys,
        };
        call(
            world,
            SetPolicy {
                vhost: VHOST,
                kind,
                policy,
            },
        )
        .unwrap();
    }
    let name = "gone".to_owned();
    assert!(call(
        world,
        ClearPolicy {
            vhost: VHOST,
            kind: Regular,
            name
        }
    ));
    let spec = DeclareQueue {
        name: "empty".to_owned(),
        durable: true,
        ..DeclareQueue::default()
    };
    call(world, admin_call::DeclareQueue { spec }).unwrap();
    let key = ParameterKey {
        name: "cluster_name".to_owned(),
        ..ParameterKey::default()
    };
    let value = "\"east\"".to_owned();
    call(world, SetParameter { key, value }).unwrap();
    world.disk.kill()
}

pub(crate) fn describe(mut world: World) -> String {
    let (world, mut text) = (&mut world, String::new());
    for kind in [PolicyKind::Regular, PolicyKind::Operator] {
        for (vhost, it) in call(world, ListPolicies { vhost: None, kind }) {
            let fields = (it.name, it.pattern, it.apply_to, it.priority, it.definition);
            writeln!(text, "{kind:?} {vhost:?} {fields:?}").unwrap();
        }
    }
    for (vhost, it) in call(world, ListVhostMetadata {}) {
        let fields = (it.description, it.tags, it.default_queue_type);
        writeln!(text, "vhost {} {fields:?}", vhost.name).unwrap();
    }
    for (key, value) in call(world, ListParameters { vhost: None }) {
        writeln!(text, "global {} {value}", key.name).unwrap();
    }
    for name in ["empty", "plain", "strict", "dead"] {
        let inspect = admin_call::InspectQueue {
            vhost: VHOST,
            name: name.to_owned(),
        };
        let queue = call(world, inspect).unwrap();
        let (config, depth) = (queue.config, queue.counts.depth);
        let fields = (
            config.amqp.unwrap().kind,
            config.max_length,
            config.ordering,
        );
        writeln!(text, "queue {name} {depth} {fields:?}").unwrap();
    }
    text
}
