//! The alternate exchange that a policy sets.

use tanda_model::manage::policy::{ClearPolicy, SetPolicy};
use tanda_model::{AdminCall, ExchangeSpec, Policy, PolicyKind, VhostId};
use tanda_wire::amqp::Value;

use super::world::{World, durable, table};

#[test]
fn a_policy_gives_exchanges_without_the_argument_an_alternate() {
    let alternate = |name| table(&[("alternate-exchange", Value::text(name))]).into();
    let mut w = World::new();
    for (exchange, queue) in [("spare", "q1"), ("other", "q2")] {
        w.exchange(exchange, "fanout");
        w.bind(exchange, queue, "");
    }
    w.exchange("x-old", "direct");
    let (vhost, kind) = (VhostId::DEFAULT, PolicyKind::Regular);
    let policy = Policy {
        name: "p".to_owned(),
        pattern: "^x-".to_owned(),
        definition: alternate("spare"),
        ..Policy::default()
    };
    w.h.admin(
        SetPolicy {
            vhost,
            kind,
            policy,
        }
        .into_request(),
    );
    w.exchange("x-new", "direct");
    let own = ExchangeSpec {
        args: alternate("other"),
        ..durable("x-own", "direct")
    };
    w.declare(own).unwrap();
    let routes = |w: &mut World| ["x-old", "x-new", "x-own"].map(|name| w.to(name, "k"));
    assert_eq!(routes(&mut w), [vec![1], vec![1], vec![2]]);
    w.h.restart(1);
    w.exchange("x-old", "direct");
    assert_eq!(routes(&mut w), [vec![1], vec![1], vec![2]]);
    let name = "p".to_owned();
    w.h.admin(ClearPolicy { vhost, kind, name }.into_request());
    assert_eq!(routes(&mut w), [vec![], vec![], vec![2]]);
}
